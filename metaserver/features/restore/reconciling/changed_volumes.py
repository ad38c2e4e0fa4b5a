"""Applies to the volume records what the copysets show: deletions, sizes, cuts and branches.

Invariants: a record is deleted only if a copyset has or had its deletion, or if it is a pending
snapshot that no user has seen; a volume's size reaches every chunk that has its data; a volume that
may have data is not NEW; no rollback is ordered that the backup does not hold. Pure, any thread.
"""

from __future__ import annotations

from collections.abc import Iterator, Set
from dataclasses import replace

from curve_py.base.command_text import command_text
from curve_py.parsing.sizes import format_size
from metaserver.domain.reach import reached_copysets
from metaserver.domain.snapshot_index import By
from metaserver.domain.state import MetaState
from metaserver.domain.survey import SeenLayer
from metaserver.features.restore.reconciling.layouts import size_covering, size_with
from metaserver.features.restore.reconciling.sides import Sides
from metaserver.features.restore.records import Difference
from metaserver.features.volumes.records import Deletion, Volume, VolumeContent, facts_of


class ChangedVolumes:
    """Changes the state in place, once."""

    def __init__(
        self, state: MetaState, survey: Sides, unread: Set[int], backup_version: int
    ) -> None:
        self._state, self._survey = state, survey
        self._unread = unread
        self._backup_version = backup_version
        self.shortened: set[int] = set()  # copysets that have lost a cut which the backup knows

    def run(self) -> Iterator[Difference]:
        state = self._state
        yield from self._delete()
        yield from self._settle_pending()
        for volume in list(state.volumes.values()):
            if volume.snapshot:
                yield from self._check_cut(volume)
            else:
                yield from self._check_heads(volume)
                yield from self._grow(volume)
            self._correct(state.volumes[volume.volume_id])

    def _reached(self, volume: Volume) -> set[int]:
        return {copyset.copyset_id for copyset in reached_copysets(self._state, volume)}

    def _named(self, volume_id: int) -> dict[int, SeenLayer]:
        """The layer that has this name, by copyset."""
        traces = self._survey.traces(volume_id).items()
        return {i: each.named[volume_id] for i, each in traces if volume_id in each.named}

    def _delete(self) -> Iterator[Difference]:
        state, survey = self._state, self._survey
        for volume_id in filter(survey.is_deleted, survey.volume_ids()):
            stored_id = survey.data_id(volume_id)
            state.put_deletion(Deletion(stored_id, survey.pool_of(volume_id), str(volume_id)))
        for volume in [v for v in state.volumes.values() if survey.is_deleted(v.volume_id)]:
            self._remove(volume)
            if volume.is_plain or volume.is_listed_snapshot:
                yield Difference("deleted", volume.name, f"'{volume.name}' was deleted.")

    def _remove(self, volume: Volume) -> None:
        """The whole pool gets the deletion, because the volume may have grown before it."""
        self._state.drop_volume(volume)
        self._state.put_deletion(Deletion(volume.data_id, volume.pool_id, volume.name))

    def _settle_pending(self) -> Iterator[Difference]:
        """An attempt whose cuts are all there shows one point in time (R15)."""
        state = self._state
        for attempt in sorted(
            {facts_of(v).attempt for v in state.volumes.values() if v.is_pending}
        ):
            group = [state.volumes[i] for i in sorted(state.snapshots.find(By.ATTEMPT, attempt))]
            is_complete = not any(map(self._without_cut, group))
            for snapshot in group:
                if not is_complete or state.find_volume(snapshot.name, 0):
                    self._remove(snapshot)
                    continue
                state.put_volume(replace(snapshot, snapshot=replace(facts_of(snapshot), attempt=0)))
                if not snapshot.hidden:
                    text = f"Snapshot '{snapshot.name}' was completed."
                    yield Difference("snapshot_recovered", snapshot.name, text)

    def _without_cut(self, snapshot: Volume) -> set[int]:
        return self._reached(snapshot) - self._unread - self._named(snapshot.volume_id).keys()

    def _check_cut(self, snapshot: Volume) -> Iterator[Difference]:
        facts, lacking = facts_of(snapshot), self._without_cut(snapshot)
        if facts.serial > self._backup_version:  # its size is an estimate, and may reach too far
            lacking &= self._survey.traces(facts.volume_id).keys()
        if lacking and not facts.damaged:
            self._state.put_volume(replace(snapshot, snapshot=replace(facts, damaged=True)))
            if snapshot.hidden:
                return
            if facts.serial <= self._backup_version:
                self.shortened |= lacking
            yield Difference(
                "snapshot_damaged",
                snapshot.name,
                f"{len(lacking)} copysets lack their part of snapshot '{snapshot.name}'.",
                command_text("Run `curve snapshot delete {}`.", snapshot.name),
            )

    def _check_heads(self, volume: Volume) -> Iterator[Difference]:
        """An interrupted rollback looks like an abandoned snapshot, so it is only reported."""
        heads = self._named(volume.volume_id)
        serials = {head.serial for head in heads.values()}
        newest = max(serials, default=0)
        if newest <= self._backup_version or len(serials) == 1:
            return
        layers = self._survey.layers(volume.volume_id)
        if not any(x.serial == newest and x.name_id != volume.volume_id for x in layers):
            yield Difference(
                "rollback_unfinished",
                volume.name,
                f"A rollback or a failed snapshot of '{volume.name}' reached only some copysets.",
                "If a rollback was running when the metaservers were lost, repeat it.",
            )

    def _grow(self, volume: Volume) -> Iterator[Difference]:
        """A volume grows only on proof, because it cannot shrink, and its user may have put
        something at its very end, such as a copy of the partition table.
        """
        state = self._state
        ids = volume.volume_id, *state.snapshots.find(By.VOLUME_ID, volume.volume_id)
        chunks = [chunk for i in ids for _, chunk in self._survey.chunks(i)]
        if not chunks:
            return
        size_bytes, covering = size_with(volume, max(chunks)), size_covering(volume, max(chunks))
        if size_bytes > volume.size_bytes:
            state.put_volume(replace(volume, size_bytes=size_bytes))
            yield Difference(
                "volume_grown",
                volume.name,
                f"Volume '{volume.name}' has data beyond {format_size(volume.size_bytes)}, so it "
                f"has {format_size(size_bytes)} now.",
                command_text(
                    "If it was larger, run `curve volume resize {} SIZE` first.", volume.name
                ),
            )
        elif covering > size_bytes and not volume.hidden:
            yield Difference(
                "size_uncertain",
                volume.name,
                f"Volume '{volume.name}' has {format_size(size_bytes)}. If it was resized, it may "
                f"have data up to {format_size(covering)}, which reads and backups now leave out.",
                command_text(
                    "If it was larger, run `curve volume resize {} SIZE` first.", volume.name
                ),
            )

    def _correct(self, volume: Volume) -> None:
        survey, branch = self._survey, volume.branch
        if volume.content is VolumeContent.NEW and (
            survey.chunks(volume.volume_id) or self._reached(volume) & self._unread
        ):
            volume = replace(volume, content=VolumeContent.UNKNOWN)
        if volume.source_id and self._is_flat(volume):
            volume = replace(volume, source_id=0, source_name="", flattening=False)
        # Neither a later cut nor the deletion of its snapshot can precede a branch's confirmation.
        # Any other branch is sent again, which changes nothing in a copyset that has it.
        if branch and (
            survey.is_deleted(branch.snapshot_id)
            or any(head.serial > branch.serial for head in self._named(volume.volume_id).values())
        ):
            volume = replace(volume, branch=replace(branch, confirmed=True))
        if volume is not self._state.volumes[volume.volume_id]:
            self._state.put_volume(volume)

    def _is_flat(self, clone: Volume) -> bool:
        """Whether it has its branch everywhere, and reads no layer of another volume."""
        owners = {layer.owner_id for layer in self._survey.layers(clone.volume_id)}
        is_known = not (clone.is_branching or self._reached(clone) & self._unread)
        return is_known and owners == {clone.volume_id}
