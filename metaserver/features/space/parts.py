"""Divides used space into named parts, and says what deleting each would free.

The stores count space by *owner*: the data id of the volume that wrote a layer, which may be
deleted by now. A `Ledger` takes any set of records, such as those of a pool, and turns the figures
of one owner into parts. Invariant: the parts of an owner add up to its `total_bytes`. Each call
is short, so the caller can work in slices. Thread: the asyncio loop.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection
from dataclasses import dataclass, field
from enum import StrEnum

from curve_py.base.command_text import command_text
from curve_py.parsing.sizes import format_size
from curve_py.records.space import SpacePart
from metaserver.domain.layer_ports import OwnerSpace
from metaserver.domain.state import MetaState
from metaserver.features.transfers.records import TransferKind
from metaserver.features.volumes.records import Volume, data_id, plain_id

_NAMES_MAX = 6  # in one note


class Kind(StrEnum):
    VOLUME = "volume"
    SNAPSHOTS = "snapshots"
    TRASH = "trash"
    DELETED = "deleted volume"
    COPY = "copy"
    IMAGE_COPY = "image copy"
    FREEING = "being freed"
    OVERHEAD = "overhead"
    UNKNOWN = "unknown"


@dataclass(slots=True)
class _Owner:
    volume: Volume | None = None  # None: it is deleted, or has moved to another pool
    snapshots: list[Volume] = field(default_factory=list)  # those that users see
    copy_of: int = 0  # the snapshot of which it is an image copy
    clones: set[str] = field(default_factory=set)  # the names of the volumes that read its layers
    former_name: str = ""  # as its clones remember it


def owner_of(record: Volume) -> int:
    volume_id = record.snapshot.volume_id if record.snapshot else record.volume_id
    return data_id(volume_id, record.moves)


class Ledger:
    def __init__(self, state: MetaState) -> None:
        self._state = state
        self._owners: dict[int, _Owner] = defaultdict(_Owner)
        self._moves = {t.move.target_id: t for t in state.transfers.moves.values() if t.move}

    def add(self, record: Volume) -> None:
        """Takes a volume or a snapshot, which may be hidden or in the trash."""
        owner_id = owner_of(record)
        owner, lineage = self._owners[owner_id], self._state.lineage
        if record.snapshot is None:
            owner.volume = record
        elif record.is_listed_snapshot:
            owner.snapshots.append(record)
        owner.copy_of = owner.copy_of or record.copy_of
        parent = lineage.layers.get(lineage.parent_of(record.volume_id))
        if parent and (source_id := data_id(parent.volume_id, record.moves)) != owner_id:
            source = self._owners[source_id]
            clone = self._state.stored_as(owner_id) or record
            source.clones.add(clone.name.partition("@")[0])
            source.former_name = source.former_name or clone.source_name.partition("@")[0]

    def parts_of(self, owner_id: int, space: OwnerSpace) -> list[SpacePart]:
        """Call it after all records were added. Parts without space are left out."""
        owner = self._owners.get(owner_id) or _Owner()
        if owner.copy_of:
            parts = [self._image_copy(owner, space)]
        elif owner.volume is None:
            parts = [_deleted(plain_id(owner_id), owner, space)]
        elif owner.volume.hidden:
            parts = [self._hidden(owner.volume, space)]
        else:
            own_bytes = min(space.live_bytes, space.total_bytes)
            parts = [
                self._volume(owner.volume, owner, space, own_bytes),
                self._older(owner.volume, owner, space, space.total_bytes - own_bytes),
            ]
        return [each for each in parts if each.used_bytes]

    def _volume(self, volume: Volume, owner: _Owner, space: OwnerSpace, used: int) -> SpacePart:
        freed = min(used, space.head_bytes if owner.snapshots else space.live_unshared_bytes)
        kind, notes = Kind.VOLUME, []
        tasks = self._state.transfers.of(volume.volume_id)
        if volume.trashed:
            kind = Kind.TRASH
            notes.append(command_text("Run `curve trash purge --id {}`.", volume.volume_id))
        elif load := next((each for each in tasks if each.kind is TransferKind.LOAD), None):
            kind = Kind.COPY
            notes.append(f"Task {load.transfer_id} is filling it.")
        elif volume.mirror and volume.mirror.unfinished:
            kind = Kind.COPY
            notes.append(f"Mirror '{volume.mirror.name}' is filling it.")
        elif freed and self._state.pools[volume.pool_id].settings.trash_seconds:
            notes.append("It would go to the trash first.")
        if freed < used and (owner.snapshots or space.shared_bytes):
            keepers = "snapshots" if owner.snapshots else "clones"
            notes.append(f"Its {keepers} would keep {format_size(used - freed)}.")
        return SpacePart(kind, volume.name, volume.volume_id, used, freed, " ".join(notes))

    def _older(self, volume: Volume, owner: _Owner, space: OwnerSpace, used: int) -> SpacePart:
        """The data that the volume has overwritten or discarded, and that is still there."""
        named = volume.name, volume.volume_id, used
        if owner.snapshots:
            unshared = space.total_bytes - space.shared_bytes - space.live_unshared_bytes
            freed = max(0, min(used, unshared))
            note = _deleting(owner.snapshots)
            if freed < used and space.shared_bytes:
                note += f" {_kept(owner.clones, used - freed)}"
            return SpacePart(Kind.SNAPSHOTS, *named, freed, note)
        if move := self._state.transfers.moves.get(volume.volume_id):
            note = f"The hidden snapshots of task {move.transfer_id}, which moves the volume."
            return SpacePart(Kind.COPY, *named, note=note)
        if space.shared_bytes:
            return SpacePart(Kind.SNAPSHOTS, *named, note=_kept(owner.clones, used))
        return SpacePart(Kind.FREEING, *named)

    def _hidden(self, hidden: Volume, space: OwnerSpace) -> SpacePart:
        used, task = space.total_bytes, self._moves.get(hidden.volume_id)
        if task is None:
            return SpacePart(Kind.COPY, "", 0, used)
        volume = self._state.volumes.get(task.volume_id)
        note = command_text(
            "It is moving here; `curve task cancel {}` deletes the copy.", task.transfer_id
        )
        return SpacePart(Kind.COPY, (volume or task).name, task.volume_id, used, used, note)

    def _image_copy(self, owner: _Owner, space: OwnerSpace) -> SpacePart:
        original = self._state.volumes.get(owner.copy_of)
        note = "It spreads the clones of this snapshot over more disks, and goes with both."
        name = original.name if original else ""
        return SpacePart(Kind.IMAGE_COPY, name, owner.copy_of, space.total_bytes, note=note)


def _deleted(volume_id: int, owner: _Owner, space: OwnerSpace) -> SpacePart:
    used = space.total_bytes
    if owner.snapshots:
        newest = max(owner.snapshots, key=lambda each: each.volume_id)
        notes = [
            _deleting(owner.snapshots),
            command_text(
                "To keep one in another pool, first run `curve volume clone {} NAME --pool POOL`.",
                newest.name,
            ),
        ]
        if space.shared_bytes:
            notes.append(_kept(owner.clones, space.shared_bytes))
        name, freed = newest.name.partition("@")[0], used - space.shared_bytes
        return SpacePart(Kind.DELETED, name, volume_id, used, freed, " ".join(notes))
    if space.shared_bytes:
        note = _kept(owner.clones, used)
        return SpacePart(Kind.DELETED, owner.former_name, volume_id, used, note=note)
    return SpacePart(Kind.FREEING, "", 0, used)


def _deleting(snapshots: Collection[Volume]) -> str:
    names = [each.name for each in snapshots]
    if len(names) > _NAMES_MAX:
        listing = command_text("`curve snapshot list {}`", names[0].partition("@")[0])
        return f"Delete all {len(names)} snapshots, which {listing} shows."
    return command_text("Run `curve snapshot delete" + " {}" * len(names) + "`.", *names)


def _kept(clones: Collection[str], size_bytes: int) -> str:
    names = sorted(clones)[:_NAMES_MAX]
    if len(clones) > len(names):
        names.append(f"{len(clones) - len(names)} more")
    listed = f" ({', '.join(names)})" if names else ""
    return (
        f"Clones{listed} keep up to {format_size(size_bytes)} until they are deleted or flattened."
    )
