"""The calls of api.py for asyncio."""

from __future__ import annotations

import builtins
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Mapping, Sequence
from contextlib import AsyncExitStack
from pathlib import Path
from typing import TYPE_CHECKING

from curve_py.client.core.calls import run_async
from curve_py.client.snapshots import operations
from curve_py.client.snapshots.diff import RangeScan, check_opened, look_up
from curve_py.records.snapshots import ScheduleInfo, SnapshotInfo
from curve_py.records.volumes import VolumeInfo

if TYPE_CHECKING:
    from curve_py.client.async_cluster import AsyncCluster


class AsyncSnapshots:
    """`Snapshots` for asyncio. Every method raises CurveError."""

    def __init__(self, cluster: AsyncCluster) -> None:
        self._cluster = cluster
        self._client = cluster.client

    async def create(
        self,
        names: str | Sequence[str],
        *,
        group: str = "",
        labels: Mapping[str, str] | None = None,
    ) -> builtins.list[SnapshotInfo]:
        """Takes a snapshot for each "VOLUME@NAME". See `Snapshots.create`."""
        return await run_async(self._client, operations.create(names, group, labels))

    async def get(self, name: str, *, with_space: bool = False) -> SnapshotInfo:
        """Returns the snapshot. See `Snapshots.get`."""
        return await run_async(self._client, operations.get(name, with_space))

    async def list(
        self, volume: str = "", *, group: str = "", with_space: bool = False
    ) -> AsyncIterator[SnapshotInfo]:
        """Yields the snapshots, oldest first: all of them, or those of a volume or a group."""
        pages = operations.SnapshotPages(volume, group, with_space)
        while pages.has_more:
            for snapshot in await run_async(self._client, pages.next_page()):
                yield snapshot

    async def delete(self, name: str, *, force: bool = False) -> None:
        """Deletes the snapshot. See `Snapshots.delete`."""
        await run_async(self._client, operations.delete(name, force))

    async def rollback(self, name: str) -> VolumeInfo:
        """Gives the volume the content of this snapshot. See `Snapshots.rollback`."""
        return await run_async(self._client, operations.rollback(name))

    async def diff(
        self,
        snapshot: str,
        base: str | None = None,
        offset: int = 0,
        *,
        progress: Callable[[int, int], None] | None = None,
    ) -> AsyncGenerator[tuple[int, int]]:
        """Yields allocated or changed ranges. See `Snapshots.diff`. A caller that may stop early
        uses `contextlib.aclosing`, so that the snapshots are detached at once.
        """
        found = await run_async(self._client, look_up(snapshot, base))
        scan = RangeScan(found[0].size_bytes, offset, *found[1:])
        async with AsyncExitStack() as stack:
            for each in reversed(found):  # the attachment of the base keeps it from being deleted
                volume = await self._cluster.volumes().open(each.name)
                await stack.enter_async_context(volume)
                check_opened(each, volume.attachment.volume_id)
            for window in scan.windows():
                bitmap = await volume.block_status(*window, changed_since=scan.base_of(window))
                for extent in scan.take(window, bitmap):
                    yield extent
                if progress:
                    progress(sum(window), found[0].size_bytes)

    async def schedule(
        self,
        volume: str,
        every: int | str,
        keep: int,
        *,
        name: str = "",
        backup_to: str = "",
        keep_backups: int | None = None,
        key_file: Path | str | None = None,
        rate: int | str = 0,
        no_backup: bool = False,
        no_encryption: bool = False,
    ) -> tuple[ScheduleInfo, ...]:
        """Has the cluster take snapshots at an interval. See `Snapshots.schedule`."""
        return await run_async(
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

    async def schedules(self, volume: str) -> tuple[ScheduleInfo, ...]:
        """Returns the volume's schedules."""
        return await run_async(self._client, operations.schedules(volume))

    async def unschedule(self, volume: str, names: str | Sequence[str]) -> tuple[ScheduleInfo, ...]:
        """Removes the named schedules and returns the others. Their snapshots stay."""
        return await run_async(self._client, operations.unschedule(volume, names))
