"""Deletes the backups of a volume that its schedule no longer keeps.

claims.py chooses them. A backup from which a volume is being loaded stays until a later run. Calls
block and raise CurveError.
"""

from __future__ import annotations

import contextlib

from curve_py.backup.claims import Claim, Item, Renew
from curve_py.backup.documents import Manifest, checksum
from curve_py.backup.notes import ClusterNotes
from curve_py.backup.parallel import in_order
from curve_py.backup.repository import Backup, Repository, claims_prefix
from curve_py.errors import CorruptError


def _origin(manifest: Manifest) -> str:
    """Neither a volume that has taken over the name of a lost one, nor a known copy of the cluster,
    has the origin of the earlier backups.
    """
    volume = f"{manifest.snapshot.volume_uuid} {manifest.snapshot.volume_created_at_ms}"
    return checksum(f"{manifest.schedule} {volume} {manifest.copied_at_ms}".encode())[:16]


class Retention:
    """One run of a schedule. It is created as soon as the run's backup has begun."""

    def __init__(
        self, repository: Repository, newest: Backup, manifest: Manifest, renew: Renew
    ) -> None:
        self._repository, self._newest, self._origin = repository, newest, _origin(manifest)
        folder = f"{claims_prefix(newest.volume)}{self._origin}/"
        self._claim = Claim(repository, folder, renew, newest.backup_id)

    def drop_abandoned(self, notes: ClusterNotes) -> None:
        """Frees what earlier runs have left unfinished, which this one may need the space of."""
        stored = self._repository.stored(self._newest.volume)
        if abandoned := {each.backup_id for each in stored if self._is_abandoned(each)}:
            self._delete(abandoned, notes)

    def _is_abandoned(self, backup: Backup) -> bool:
        name = backup.backup_id
        return not backup.is_complete and name < self._newest.backup_id and self._claim.lists(name)

    def apply(self, keep: int, notes: ClusterNotes) -> None:
        """Keeps `keep` backups that are complete and not damaged, the new one included."""
        repository = self._repository
        backups = repository.stored(self._newest.volume)
        items, leftovers = [], set()
        manifests = in_order(repository.readable_manifest, backups)
        for backup, manifest in zip(backups, manifests, strict=True):
            name = backup.backup_id
            if backup.state == "deleting" or self._is_abandoned(backup):
                leftovers.add(name)
            elif manifest is None:
                if backup.is_complete:
                    repository.mark_damaged(backup)
                items.append(Item(name, None, is_usable=False))
            elif _origin(manifest) == self._origin:
                items.append(Item(name, manifest.written_at_ms, backup.is_usable))
        self._claim.expire(items, keep, lambda ids: self._delete({*ids, *leftovers}, notes))

    def _delete(self, ids: set[str], notes: ClusterNotes) -> set[str]:
        """Returns the ids of those that are spared."""
        unmarked = [
            each
            for each in self._repository.stored(self._newest.volume)
            if each.backup_id in ids and (each.state == "deleting" or not each.readers)
        ]
        with notes.deleting(unmarked) as restored:
            unread = [each for each in unmarked if each.unique_name not in restored]
            # The sweep has marked the backup that is in its way. The deletion stays unfinished
            # until that backup expires too, and must not fail the runs that replace it.
            with contextlib.suppress(CorruptError):
                self._repository.delete(unread)
        return ids - {each.backup_id for each in unread}
