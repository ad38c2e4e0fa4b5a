"""Deletes the backups of a volume that its schedule no longer keeps.

claims.py chooses them. A backup that is being read stays until a later run. Calls block and raise
CurveError.
"""

from __future__ import annotations

from curve_py.backup.claims import Claim, Item, Renew
from curve_py.backup.documents import Manifest
from curve_py.backup.layout import Backup
from curve_py.backup.links import origin_of
from curve_py.backup.notes import ClusterNotes
from curve_py.backup.parallel import in_order
from curve_py.backup.repository import Repository, claims_prefix

THOROUGH_RUNS = 32  # one in so many also frees what no expired backup has used
# So many claimed backups are checked at each end. Each passes both ends in its life.
_CHECKED_AT_EACH_END = 2


class Retention:
    """One run of a schedule. It is created as soon as the run's backup has begun."""

    def __init__(
        self, repository: Repository, newest: Backup, manifest: Manifest, renew: Renew
    ) -> None:
        self._repository, self._newest, self._origin = repository, newest, origin_of(manifest)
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
        stored = self._repository.stored(self._newest.volume)
        leftovers = {b.backup_id for b in stored if b.state == "deleting" or self._is_abandoned(b)}
        backups = [
            each
            for each in stored
            if each.backup_id not in leftovers
            and (not each.link or each.link.origin == self._origin)
        ]
        claimed = [each for each in backups if self._claim.lists(each.backup_id)]
        self._claim.expire(
            self._items(backups, unread=set(claimed[_CHECKED_AT_EACH_END:-_CHECKED_AT_EACH_END])),
            keep,
            lambda ids: self._delete({*ids, *leftovers}, notes),
            dated=lambda: self._items(backups, unread=set()),
        )

    def _items(self, backups: list[Backup], unread: set[Backup]) -> list[Item]:
        def item_of(backup: Backup) -> Item | None:
            if backup in unread:
                return Item(backup.backup_id, None, backup.is_usable)
            if (manifest := self._repository.readable_manifest(backup)) is None:
                if backup.is_complete:
                    self._repository.mark_damaged(backup)
                return Item(backup.backup_id, None, is_usable=False)
            item = Item(backup.backup_id, manifest.written_at_ms, backup.is_usable)
            return item if origin_of(manifest) == self._origin else None

        return list(filter(None, in_order(item_of, backups)))

    def _delete(self, ids: set[str], notes: ClusterNotes) -> set[str]:
        """Returns the ids of those that are spared."""
        stored = self._repository.stored(self._newest.volume)
        expired = [each for each in stored if each.backup_id in ids]
        # The random part of the id chooses, so the volumes of a policy take different turns.
        thorough = int(self._newest.backup_id.partition("-")[2], 16) % THOROUGH_RUNS == 0
        return {each.backup_id for each in notes.delete_unread(expired, thorough=thorough)}
