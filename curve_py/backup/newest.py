"""Chooses the backup that a name means, where several volumes have had that name. Blocks."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterable
from dataclasses import replace
from typing import NamedTuple

from curve_py.backup.documents import Manifest
from curve_py.backup.layout import BEGUN, DAMAGED, Backup, pointers_prefix
from curve_py.backup.links import chain_of_volume
from curve_py.backup.ownership import Asker, writer_text
from curve_py.backup.parallel import in_order
from curve_py.backup.repository import Repository
from curve_py.errors import ConflictError, CorruptError, NotFoundError, UnsupportedError

Tell = Callable[[str], None]


class _Candidate(NamedTuple):
    backup: Backup
    manifest: Manifest  # without its segments

    def __str__(self) -> str:
        writer = f" of {writer_text(self.manifest)}" if self.manifest.cluster else ""
        return self.backup.unique_name + writer


def to_restore(repository: Repository, name: str, asker: Asker, tell: Tell) -> Backup:
    """The backup VOLUME@SNAPSHOT or VOLUME@ID, or the newest one of VOLUME. `tell` learns of a
    namesake's backup that was passed over. Raises CurveError.
    """
    if "@" in name or not name:
        return repository.find(name)
    complete = _complete(repository, name, asker)
    # The asker's own backups count even if all are damaged, because no other can stand in for them.
    meant = (
        [each for each in complete if asker.is_of_volume(each.manifest)]
        or [each for each in _bearing(name, complete) if asker.is_of_cluster(each.manifest)]
        or _bearing(name, complete)
    )
    others = [each for each in _bearing(name, complete) if each.backup.is_usable]
    usable = [each for each in meant if each.backup.is_usable]
    if not usable:
        raise NotFoundError(
            f"There is no complete and intact backup of volume '{name}' in {repository.url}.",
            f"Another volume of that name has {others[-1]}."
            if others
            else "See: curve backup list",
        )
    newest = usable[-1]
    if rivals := _rivals(usable):
        raise ConflictError(
            f"Several volumes have been backed up as '{name}' at the same time.",
            f"Choose a backup by its id. The newest of two of them: {newest}, {rivals[-1]}",
        )
    if others and others[-1].manifest.snapshot.taken_at_ms > newest.manifest.snapshot.taken_at_ms:
        tell(f"Another volume named '{name}' has a newer backup: {others[-1]}.")
    elif not asker.is_of_cluster(newest.manifest):
        own = newest.manifest.snapshot
        if older := [each for each in others if not each.manifest.snapshot.is_of_same_volume(own)]:
            tell(f"Another volume named '{name}' has an older backup: {older[-1]}.")
    return newest.backup


def to_delete(repository: Repository, name: str, asker: Asker) -> Backup:
    """The backup VOLUME@SNAPSHOT or VOLUME@ID. If the asker's volume has backups here, only an id
    means one of another cluster. Raises CurveError.
    """
    backup = repository.find(name)
    volume, _, short_name = name.partition("@")
    if asker.volume is None or short_name == backup.backup_id:
        return backup
    for found in _read(repository, [backup]):
        if not asker.is_of_cluster(found.manifest) and any(
            asker.is_of_volume(each.manifest) for each in _complete(repository, volume, asker)
        ):
            raise ConflictError(
                asker.remark(*found),
                f"To delete it all the same, name it by its id: {backup.unique_name}",
            )
    return backup


def _complete(repository: Repository, volume: str, asker: Asker) -> list[_Candidate]:
    """Returns the complete backups with this volume name, and those of the asker's volume under
    former names, oldest first.
    """
    named = {each.place: each for each in repository.backups(volume)}
    listed = dict(named)
    if asker.volume_uuid:
        chain = chain_of_volume(asker.volume_uuid)
        for directory in repository.directories(pointers_prefix(chain)):
            stored = repository.stored(directory)
            listed |= {
                each.place: each for each in stored if each.link and each.link.chain == chain
            }
    found = [
        each
        for each in _read(repository, (each for each in listed.values() if each.is_complete))
        if asker.is_of_volume(each.manifest)
        or (each.backup.place in named and each.backup.answers_to(volume))
    ]
    return sorted(found, key=lambda each: each.manifest.snapshot.taken_at_ms)


def _read(repository: Repository, backups: Iterable[Backup]) -> list[_Candidate]:
    def read(backup: Backup) -> _Candidate | None:
        manifest = repository.readable_manifest(backup)
        if manifest is None and backup.is_complete:
            with contextlib.suppress(NotFoundError, CorruptError, UnsupportedError):
                manifest = repository.manifest(backup, BEGUN)  # it still says whose backup it is
                backup = replace(backup, files=backup.files | {DAMAGED})
        if manifest is None:
            return None
        manifest.segments = {}  # a volume may have thousands of large manifests
        return _Candidate(backup.named_as(manifest.snapshot.name), manifest)

    return list(filter(None, in_order(read, list(backups))))


def _bearing(volume: str, found: list[_Candidate]) -> list[_Candidate]:
    """Another volume may have taken the former name of a renamed one."""
    return [each for each in found if each.backup.name.startswith(f"{volume}@")] or found


def _rivals(found: list[_Candidate]) -> list[_Candidate]:
    """The backups of volumes that have lived beside that of the last one. Only the user can choose
    between those, whereas a volume may succeed another under its name, as after a restore.
    """
    last = found[-1].manifest
    own = (each.manifest.snapshot for each in found)
    first_ms = next(each.taken_at_ms for each in own if each.is_of_same_volume(last.snapshot))

    def is_rival(other: Manifest) -> bool:
        since_ms = first_ms
        if other.cluster and last.cluster and other.cluster.id != last.cluster.id:
            since_ms = last.snapshot.volume_created_at_ms or first_ms
        is_later = other.snapshot.taken_at_ms > since_ms
        return is_later and not other.snapshot.is_of_same_volume(last.snapshot)

    return [each for each in found if is_rival(each.manifest)]
