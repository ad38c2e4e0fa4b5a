"""Creates records for the volumes and snapshots that only the chunkservers know.

Their names, labels and exact sizes are lost. Each keeps its id, and with that its UUID. A family
whose layout cannot be inferred gets no record, and its data stays where it is. Pure, any thread.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import asdict, replace

from curve_py.base.command_text import command_text
from curve_py.base.types import SECTOR_BYTES
from curve_py.parsing.sizes import format_size
from curve_py.rules.placement import CHUNK_BYTES, region_of
from metaserver.domain.data_loss import inherited_loss
from metaserver.domain.labels import labels_of_copy
from metaserver.domain.reach import copyset_count, reached_copysets, region_count
from metaserver.domain.results import Reason, RefusedError
from metaserver.domain.serials import is_hidden_serial
from metaserver.domain.state import MetaState
from metaserver.domain.survey import SeenLayer
from metaserver.features.attachments.records import NO_EPOCHS
from metaserver.features.restore.reconciling.layouts import (
    UNSTRIPED,
    Footprint,
    Layout,
    Stated,
    families,
    possible_counts,
    size_covering,
    size_with,
)
from metaserver.features.restore.reconciling.projects import LaterOwners
from metaserver.features.restore.reconciling.sides import Sides
from metaserver.features.restore.records import Difference
from metaserver.features.snapshots.records import Snapshot
from metaserver.features.volumes.records import Branch, Volume, moves_in


class NewVolumes:
    """Changes the state in place, once. The state still has all volumes of the backup."""

    def __init__(
        self,
        state: MetaState,
        survey: Sides,
        stated: Stated,
        at_ms: int,
        left: Sequence[Volume],
        telling_after: int | None,
        later: LaterOwners | None,
    ) -> None:
        """`left` has the places that moved volumes had, and where their clones still are.
        Serials above `telling_after` show whether a snapshot is hidden; with None, no serial does.
        """
        self._state, self._survey, self._stated, self._at_ms = state, survey, stated, at_ms
        self._telling_after, self._later = telling_after, later
        self._known = dict(state.volumes)
        self._layouts: dict[int, dict[Layout, None]] = {i: {} for i in state.pools}
        for volume in (*self._known.values(), *left):
            self._layouts[volume.pool_id][self._layout_of(volume)] = None

    def run(self) -> Iterator[Difference]:
        """Raises RefusedError if the stated stripes are wrong."""
        state, survey = self._state, self._survey
        new = {
            i
            for i in survey.volume_ids()
            if i not in self._known
            and survey.data_id(i) not in state.deletions
            and not survey.is_deleted(i)
        }
        if strangers := {*self._stated.stripes, *self._stated.placements} - new:
            raise RefusedError(
                Reason.INVALID,
                f"No volume that is newer than the backup has the id {min(strangers)}.",
                "Take the ids for --stripes and --placement from the report of --dry-run.",
            )
        for family in families(survey, new):
            yield from self._recover_family(family, [i for i in family if i in new])

    def _recover_family(self, family: Sequence[int], ids: Sequence[int]) -> Iterator[Difference]:
        pool = self._state.pools[self._survey.pool_of(ids[0])]
        footprint = Footprint(self._survey, family, possible_counts(pool, self._at_ms))
        stated = next(filter(None, map(self._stated.stripes.get, ids)), None)
        placement_id = next(filter(None, map(self._stated.placements.get, ids)), None)
        relative = next((self._known[i] for i in family if i in self._known), None)
        if relative:
            layouts = [self._layout_of(relative)]
        elif placement_id:
            layouts = footprint.placed(stated or UNSTRIPED, placement_id)
        else:
            layouts = footprint.infer(stated or UNSTRIPED, self._layouts[pool.pool_id])
        layout = next(iter(layouts), None)
        if placement_id and not (layout and layout.placement_id == placement_id):
            raise RefusedError(
                Reason.INVALID,
                f"The chunks of volume {ids[0]} do not lie as the stated placement would put them.",
                "Correct --placement. The report of --dry-run has the placements that fit.",
            )
        if stated and not (layout and (layout.stripe_unit_bytes, layout.stripe_count) == stated):
            raise RefusedError(
                Reason.INVALID,
                f"The chunks of volume {ids[0]} do not lie as the stated stripes would put them.",
                "Correct --stripes. The report of --dry-run has the counts that fit.",
            )
        possible = [] if stated or relative else footprint.stripe_counts(layout)
        fitting = ", ".join(map(str, possible[:8])) + (", ..." if possible[8:] else "")
        option = f"--stripes {ids[0]}=UNIT:COUNT"
        if layout is None:
            yield Difference(
                "layout_unknown",
                str(ids[0]),
                f"Volume {ids[0]} is newer than the backup, and its layout is unknown. Its data, "
                "and that of its snapshots and clones, stays on the chunkservers.",
                f"If it is striped, restore with {option}."
                + (f" These counts fit: {fitting}." if possible else ""),
            )
            return
        self._layouts[pool.pool_id][layout] = None
        for volume_id in ids:  # a volume has a lower id than its snapshots, and they than clones
            volume = self._record(volume_id, layout)
            self._state.put_volume(volume)
            yield from _report(volume)
        if layouts[1:]:
            yield _report_rivals(ids[0], layouts)
        is_borrowed = footprint.is_spread and layout.placement_id not in family
        if possible or (is_borrowed and not (stated or relative)):
            yield Difference(
                "layout_assumed",
                str(ids[0]),
                f"Volume {ids[0]} is taken as not striped"
                + (f", but these counts fit too: {fitting}." if possible else "."),
                f"If it is striped, do not write to it, and restore with {option}.",
            )

    def _layout_of(self, volume: Volume) -> Layout:
        return Layout(
            volume.placement_id,
            copyset_count(self._state.pools[volume.pool_id], volume),
            volume.stripe_unit_bytes,
            volume.stripe_count,
            volume.region_chunks,
        )

    def _record(self, volume_id: int, layout: Layout) -> Volume:
        state, survey = self._state, self._survey
        chain = max((list(c.chain(volume_id)) for c in survey.traces(volume_id).values()), key=len)
        own, ancestor = chain[0], self._known_ancestor(chain)
        volume = Volume(
            volume_id=volume_id,
            name=self._name(own),
            pool_id=survey.pool_of(volume_id),
            size_bytes=ancestor.size_bytes if ancestor else 0,
            sector_bytes=ancestor.sector_bytes if ancestor else SECTOR_BYTES,
            labels=labels_of_copy(state, ancestor) if ancestor else (),
            created_at_ms=self._at_ms,
            version=0,
            next_epoch=1,
            fence=NO_EPOCHS,
            fence_seq=0,
            fenced_seq=0,
            attachments=(),
            snapshot=Snapshot(own.owner_id, own.serial) if own.is_snapshot else None,
            hidden=self._is_hidden(own),
            lost_at_ms=inherited_loss(state, ancestor) if ancestor else 0,
            moves=moves_in(survey.data_id(volume_id)),
            **asdict(layout),
        )
        chunk = max(chain[-1].base_chunks - 1, survey.last_chunk(volume_id))
        volume = replace(volume, size_bytes=size_with(volume, chunk))
        if volume.snapshot:
            return replace(volume, size_bytes=self._snapshot_bytes(volume, layout, chunk))
        base = next((layer for layer in chain if layer.owner_id != volume_id), None)
        if volume.hidden or base is None:
            return volume
        source = state.volumes.get(base.name_id or base.owner_id)
        if source and source.copy_of:
            source = state.volumes.get(source.copy_of, source)
        elif source and source.hidden and source.snapshot:  # the clone of a volume
            source = state.volumes.get(source.snapshot.volume_id, source)
        return replace(
            volume,
            source_id=source.volume_id if source else base.name_id or base.owner_id,
            source_name=source.name if source else f"recovered-{base.owner_id}",
            branch=self._unfinished_branch(chain),
        )

    def _snapshot_bytes(self, snapshot: Volume, layout: Layout, chunk: int) -> int:
        """A snapshot cannot be resized later, so its size covers all of its last chunk with data.

        It ends before a copyset that never saw its volume, because a clone would fail there.
        """
        assert snapshot.snapshot is not None
        survey, width, owner_id = self._survey, layout.stripe_count, snapshot.snapshot.volume_id
        if survey.chunks(snapshot.volume_id):
            snapshot = replace(snapshot, size_bytes=size_covering(snapshot, chunk))
        seen = {*survey.traces(snapshot.volume_id), *survey.traces(owner_id)}
        for region in range(region_of(chunk, width, layout.region_chunks), region_count(snapshot)):
            copyset_id = snapshot.pool_id << 32 | layout.index_of(region)
            row, column = divmod(region, width)
            first_chunk = row * layout.region_chunks * width
            if (
                first_chunk + column > chunk
                and copyset_id in survey.contents
                and copyset_id not in seen
            ):
                return first_chunk * CHUNK_BYTES + column * layout.stripe_unit_bytes
        return snapshot.size_bytes

    def _is_hidden(self, layer: SeenLayer) -> bool:
        """The leader discards a hidden snapshot, so a doubtful one is taken for a user's."""
        is_telling = self._telling_after is not None and layer.serial > self._telling_after
        return layer.loading or (
            layer.is_snapshot and is_telling and is_hidden_serial(layer.serial)
        )

    def _name(self, layer: SeenLayer) -> str:
        later, is_hidden = self._later, self._is_hidden(layer)
        name = f"{'.' if is_hidden else ''}recovered-{layer.name_id}"
        if layer.is_snapshot:
            owner = self._state.volumes.get(layer.owner_id)
            prefix = owner.name if owner and owner.is_plain else f"recovered-{layer.owner_id}"
            is_known = later and layer.name_id in later.names
            if later and is_known and later.project_of(prefix) != later.owner(layer.name_id):
                prefix = later.recovered_name(layer.name_id, layer.owner_id)
            name = f"{prefix}@{name}"
        elif later and not is_hidden:
            name = later.recovered_name(layer.name_id, layer.name_id)
        while self._state.find_volume(name, 0):
            name += "-1"
        return name

    def _known_ancestor(self, chain: Sequence[SeenLayer]) -> Volume | None:
        """The nearest one that the backup knows."""
        ids = (i for layer in chain for i in (layer.name_id, layer.owner_id))
        return next((self._known[i] for i in ids if i in self._known), None)

    def _unfinished_branch(self, chain: Sequence[SeenLayer]) -> Branch | None:
        """Returns the branch of a clone that has reached only some copysets. No client can have
        attached such a clone.
        """
        head, parent = chain[:2]
        traces = self._survey.traces(head.name_id)
        snapshot = self._state.volumes.get(parent.name_id)
        if (
            snapshot is None
            or parent.owner_id == head.owner_id
            or self._survey.is_deleted(parent.name_id)
            or any(head.name_id in contents.fences for contents in traces.values())
            or all(c.copyset_id in traces for c in reached_copysets(self._state, snapshot))
        ):
            return None
        return Branch(head.serial, snapshot.volume_id, snapshot.size_bytes, snapshot.size_bytes)


def _report_rivals(volume_id: int, layouts: Sequence[Layout]) -> Difference:
    first, *others = (str(each.placement_id) for each in layouts)
    return Difference(
        "placement_assumed",
        str(volume_id),
        f"Volume {volume_id} is taken to have the placement {first}, but these fit too: "
        f"{', '.join(others)}. With a wrong one, parts of it read as zeros.",
        f"Check it read-only. If it lacks data, restore with --placement {volume_id}=NUMBER.",
    )


def _report(volume: Volume) -> Iterator[Difference]:
    name = volume.name
    if volume.is_listed_snapshot:
        size = format_size(volume.size_bytes)
        text = f"A snapshot was taken. It is now '{name}', with {size}, which covers all its data."
        yield Difference("snapshot_recovered", name, text)
    elif not volume.hidden:
        origin = f"cloned from '{volume.source_name}'" if volume.source_id else "created"
        yield Difference(
            "volume_recovered",
            name,
            f"A volume was {origin}. It is now '{name}', with {format_size(volume.size_bytes)}.",
            command_text("If it was larger, run `curve volume resize {} SIZE` first.", name),
        )
