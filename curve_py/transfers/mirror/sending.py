"""Copies the snapshots of a round into the repository, with the writer of backups.

Invariant: in a member's manifest, each segment that has changed since round `since` has an index,
even an empty one, and each changed block is in a pack of the round in which it last changed, or of
a later one. Calls block and raise CurveError.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import AbstractContextManager
from fractions import Fraction
from typing import Any, Protocol

from curve_py.backup.changes import Changes, Snapshot
from curve_py.backup.documents import Description, Encryption, Manifest
from curve_py.backup.parallel import Throttle
from curve_py.backup.writer import BackupWriter
from curve_py.proto.mirror_pb2 import MirrorPart, MirrorRound, MirrorWork
from curve_py.transfers.mirror.documents import (
    Member,
    RoundDocument,
    RoundEntry,
    number_of,
    volume_fields,
)
from curve_py.transfers.mirror.store import MirrorStore


class Pass(Protocol):
    """What a worker gives to its work on one round."""

    @property
    def throttle(self) -> Throttle: ...

    def turn(self) -> AbstractContextManager[object]:
        """Surrounds a step that holds buffers."""
        ...

    def save(self, cursor: str) -> None:
        """The next pass over this round gets the cursor."""
        ...

    def show(self, done_bytes: int, size_bytes: int) -> None: ...


class _RoundWriter(BackupWriter):
    sparse_share = Fraction(1, 5)  # so that a round sends at most a quarter more than has changed
    keeps_empty_indexes = True
    turn: Callable[[], AbstractContextManager[object]]

    def _store(self, pack: Any) -> Any:
        with self.turn():
            return super()._store(pack)


class Sender:
    def __init__(
        self,
        store: MirrorStore,
        work: MirrorWork,
        run: Pass,
        open_part: Callable[[MirrorPart], AbstractContextManager[Snapshot]],
    ) -> None:
        self._store, self._work, self._run, self._open = store, work, run, open_part
        self._round_id = work.current.id
        self._saved = work.cursor.partition(" ")[0]
        self._done_bytes = 0

    def send(self, *, full: bool) -> MirrorRound:
        """Raises NotFoundError or CorruptError if an object that it builds on is damaged."""
        work, store = self._work, self._store
        store.check_encryption()
        document = RoundDocument(full=full or not work.rounds)
        if work.cursor:
            saved = store.get(self._saved, work.cursor.partition(" ")[2], RoundDocument)
            document = saved if saved.full or not full else document
        previous = RoundDocument() if document.full else store.round(RoundEntry.of(work.rounds[-1]))
        for member, part in zip(document.members, work.parts, strict=False):
            member.volume = volume_fields(part.volume)  # an older worker may have begun the round
        for part in work.parts[len(document.members) :]:
            base = previous.member(part.key) if part.base_id else None
            with self._open(part) as snapshot:
                document.members.append(self._member(document, part, base, snapshot))
            document.open_manifest = None
        name, sha256 = store.put(self._round_id, "round", document)
        store.repository.check_present()  # a directory may have been unmounted
        return MirrorRound(id=self._round_id, document=name, sha256=sha256, full=document.full)

    def _member(
        self, document: RoundDocument, part: MirrorPart, base: Member | None, snapshot: Snapshot
    ) -> Member:
        store, run, volume = self._store, self._run, volume_fields(part.volume)
        compared = (part.base_id, part.base_bytes) if base else (0, 0)
        changes = Changes(snapshot, part.volume.size_bytes, run.throttle, *compared)
        if base and next(changes.candidates(), None) is None:
            return base.model_copy(update={"volume": volume})
        manifest = document.open_manifest = document.open_manifest or self._begun(part, base)
        place, before = store.place(self._round_id), self._done_bytes
        writer = _RoundWriter(store.repository, place, manifest, snapshot, compared, run.throttle)
        writer.turn = run.turn
        writer.copy(
            lambda total_bytes: run.show(before + manifest.read_bytes, before + total_bytes),
            lambda: self._save(document),
        )
        self._done_bytes += manifest.read_bytes
        manifest.next_window = None
        name, sha256 = store.put(self._round_id, "manifest", manifest)
        since = base.since if base else number_of(self._round_id)
        return Member(volume=volume, since=since, manifest=name, sha256=sha256)

    def _begun(self, part: MirrorPart, base: Member | None) -> Manifest:
        volume, key = part.volume, self._store.key
        described = Description(
            name=part.open_name,
            uuid=self._round_id,
            volume_uuid=part.key,
            size_bytes=volume.size_bytes,
            taken_at_ms=self._work.current.taken_at_ms,
            stripe_unit_bytes=volume.stripe_unit_bytes,
            stripe_count=volume.stripe_count,
        )
        return Manifest(
            snapshot=described,
            encryption=Encryption(recipient=key.recipient, wrapped_key=b"", tag="")
            if key
            else None,
            segments=self._store.manifest(base).segments if base else {},
            next_window=0,
        )

    def _save(self, document: RoundDocument) -> None:
        name, sha256 = self._store.put(self._round_id, "progress", document)
        self._run.save(f"{name} {sha256}")
        outdated, self._saved = self._saved, name
        if outdated:
            self._store.discard(outdated)
