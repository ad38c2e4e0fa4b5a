"""The calls that manage snapshots. A snapshot is opened and cloned by its name, "VOLUME@NAME"."""

from __future__ import annotations

import builtins
from collections.abc import Callable, Generator, Iterator, Mapping, Sequence
from contextlib import ExitStack
from pathlib import Path

from curve_py.client.core.calls import run
from curve_py.client.core.connection import Connection, VolumeOpener
from curve_py.client.snapshots import operations
from curve_py.client.snapshots.diff import RangeScan, check_opened, look_up
from curve_py.records.snapshots import OfferInfo, ScheduleInfo, SnapshotInfo
from curve_py.records.volumes import VolumeInfo


class Snapshots:
    """The snapshots of a cluster and their schedules. Every method blocks and raises CurveError."""

    def __init__(self, cluster: Connection) -> None:
        self._volumes = VolumeOpener(cluster)
        self._client = cluster.client

    def create(
        self,
        names: str | Sequence[str],
        *,
        group: str = "",
        labels: Mapping[str, str] | None = None,
    ) -> builtins.list[SnapshotInfo]:
        """Takes a snapshot for each "VOLUME@NAME". The volumes may be in use. All snapshots of one
        call show the same point in time, and either all are taken or none. The cluster names a
        group of several, unless `group` does.
        """
        return run(self._client, operations.create(names, group, labels))

    def get(self, name: str, *, with_space: bool = False) -> SnapshotInfo:
        """Returns the snapshot. With `with_space`, it asks the chunkservers for `freed_bytes`."""
        return run(self._client, operations.get(name, with_space))

    def list(
        self,
        volume: str = "",
        *,
        group: str = "",
        with_space: bool = False,
        only_attached: bool = False,
    ) -> Iterator[SnapshotInfo]:
        """Yields the snapshots, oldest first: all of them, or those of a volume or a group."""
        pages = operations.SnapshotPages(volume, group, with_space, only_attached)
        while pages.has_more:
            yield from run(self._client, pages.next_page())

    def delete(self, name: str, *, force: bool = False) -> None:
        """Deletes the snapshot. Its clones keep their data, and its space returns in the
        background. An attached snapshot is deleted only with `force`.
        """
        run(self._client, operations.delete(name, force))

    def rollback(self, name: str) -> VolumeInfo:
        """Gives the volume the content of this snapshot. The volume must not be in use. It keeps
        its size and all its snapshots, and loses what was written since the newest one.
        """
        return run(self._client, operations.rollback(name))

    def offer(self, name: str, projects: str | Sequence[str]) -> SnapshotInfo:
        """Lets these projects clone the snapshot too. "*" stands for all, also later ones."""
        return run(self._client, operations.offer(name, projects))

    def withdraw(self, name: str, projects: str | Sequence[str] | None = None) -> SnapshotInfo:
        """Ends the offers to these projects, or every offer. The clones keep their data."""
        return run(self._client, operations.withdraw(name, projects))

    def offers(self, project: str = "") -> builtins.list[OfferInfo]:
        """Returns what is offered to the project: by default to that of the key, or else to any."""
        return run(self._client, operations.offers(project))

    def diff(
        self,
        snapshot: str,
        base: str | None = None,
        offset: int = 0,
        *,
        progress: Callable[[int, int], None] | None = None,
    ) -> Generator[tuple[int, int]]:
        """Yields the allocated ranges of the snapshot as (offset, length), merged and in order,
        from the 4 KiB sector that contains `offset`. With `base`, another snapshot of the same
        volume, it yields the ranges that may differ between the two.

        The snapshots stay attached until the generator ends or is closed, so an asyncio caller that
        may stop early uses `contextlib.aclosing`. `progress` gets the offset that the search has
        reached, and the snapshot's size.
        """
        found = run(self._client, look_up(snapshot, base))
        scan = RangeScan(found[0].size_bytes, offset, *found[1:])
        with ExitStack() as stack:
            for each in reversed(found):  # the attachment of the base keeps it from being deleted
                volume = stack.enter_context(self._volumes.open(each.name, raw=True))
                check_opened(each, volume.attachment.volume_id)
            for window in scan.windows():
                bitmap = volume.block_status(*window, changed_since=scan.base_of(window))
                yield from scan.take(window, bitmap)
                if progress:
                    progress(sum(window), found[0].size_bytes)

    def schedule(
        self,
        volume: str,
        every: int | str,
        keep: int,
        *,
        name: str = "",
        backup_to: str = "",
        keep_backups: int | None = None,
        key_file: Path | str | None = None,
        rate: int | str | None = 0,
        no_backup: bool = False,
        no_encryption: bool = False,
    ) -> tuple[ScheduleInfo, ...]:
        """Has the cluster take a snapshot of the volume at an interval and keep the newest `keep`.
        `every` is a number of seconds or a text such as "1h". The schedule is named after its
        interval by default, and replaces one with its name. Returns the volume's schedules. With
        `backup_to`, it also backs each snapshot up as `Backups.create` does, and keeps the newest
        `keep_backups` (by default `keep`, or as many as before if that is more). A replaced
        schedule keeps its backups unless `no_backup` ends them, and with `rate=None` their rate.
        Only `no_encryption` lets them become plain. `deletions` says what the change deletes.
        """
        return run(
            self._client,
            operations.schedule(
                volume,
                every,
                keep,
                name,
                backup_to,
                keep_backups,
                key_file,
                rate,
                no_backup,
                no_encryption,
            ),
        )

    def schedules(self, volume: str) -> tuple[ScheduleInfo, ...]:
        """Returns the volume's schedules."""
        return run(self._client, operations.schedules(volume))

    def unschedule(self, volume: str, names: str | Sequence[str]) -> tuple[ScheduleInfo, ...]:
        """Removes the named schedules and returns the others. Their snapshots stay."""
        return run(self._client, operations.unschedule(volume, names))
