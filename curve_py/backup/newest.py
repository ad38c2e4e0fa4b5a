"""Chooses the backup that a restore takes if it names only a volume. Blocks."""

from __future__ import annotations

from curve_py.backup.layout import Backup
from curve_py.backup.parallel import in_order
from curve_py.backup.repository import Repository
from curve_py.errors import ConflictError, NotFoundError


def to_restore(repository: Repository, name: str) -> Backup:
    """The backup VOLUME@SNAPSHOT or VOLUME@ID, or the newest one of VOLUME. Raises CurveError."""
    return repository.find(name) if "@" in name or not name else _newest(repository, name)


def _newest(repository: Repository, volume: str) -> Backup:
    """Of those that are complete and not damaged, by the time of their snapshots.

    A volume may succeed another under its name, as after a restore. Volumes whose backups alternate
    have lived side by side, for example in two clusters, and only the user can choose.
    """
    usable = [each for each in repository.backups(volume) if each.is_usable]
    # Another volume may have taken the former name of a renamed one.
    usable = [each for each in usable if each.name.startswith(f"{volume}@")] or usable
    manifests = in_order(repository.readable_manifest, usable)
    found = [(m.snapshot, each) for m, each in zip(manifests, usable, strict=True) if m]
    if not found:
        raise NotFoundError(
            f"There is no complete and intact backup of volume '{volume}' in {repository.url}.",
            "See: curve backup list",
        )
    found.sort(key=lambda pair: pair[0].taken_at_ms)
    last, newest = found[-1]
    first = next(at for at, (each, _) in enumerate(found) if each.is_of_same_volume(last))
    if rivals := [backup for each, backup in found[first:] if not each.is_of_same_volume(last)]:
        raise ConflictError(
            f"Several volumes have been backed up as '{volume}' at the same time.",
            f"Choose a backup by its id. The newest of two of them: {newest.unique_name}, "
            f"{rivals[-1].unique_name}",
        )
    return newest
