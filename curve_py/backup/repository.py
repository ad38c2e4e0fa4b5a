"""A repository of backups: its layout, and finding and deleting backups (docs/formats/backups.md).

Several processes may use a repository at once, without locks. Invariants:

- A backup is complete only while both BEGUN and COMPLETE exist. BEGUN is written once, so a writer
  that outlives the deletion of its backup cannot bring that backup back.
- BEGUN names all objects that the backup inherits, and is written before any object of its own. A
  sweep lists the objects first and the backups afterwards, so it sees every user of those objects.

Calls block and raise CurveError. Several threads may share a repository.
"""

from __future__ import annotations

import contextlib
import json
import re
import socket
from collections import deque
from collections.abc import Iterable
from dataclasses import dataclass

from curve_py.backup import documents
from curve_py.backup.documents import ID_PATTERN, Index, Manifest, Segment
from curve_py.backup.objects import open_objects
from curve_py.backup.parallel import in_order
from curve_py.errors import ConflictError, CorruptError, CurveError, InvalidError, NotFoundError
from curve_py.proto.transfer_pb2 import TransferSecrets

MARKER = "curve-repository.json"
BEGUN, PROGRESS, COMPLETE = "begun.json.zst", "progress.json.zst", "complete.json.zst"
DELETING = "deleting"
DAMAGED = "damaged"
READER = "reader-"

_NAME = r"[A-Za-z0-9][A-Za-z0-9._-]{0,127}"
_KEY = re.compile(rf"backups/({_NAME})/({ID_PATTERN})@({_NAME})/([^/]+)")


@dataclass(frozen=True, slots=True, order=True)
class Backup:
    """A backup's directory as a listing showed it. The backups of a volume sort by age."""

    volume: str
    backup_id: str
    snapshot: str  # the part of its name after "@"
    files: frozenset[str] = frozenset()

    @property
    def name(self) -> str:
        return f"{self.volume}@{self.snapshot}"

    @property
    def unique_name(self) -> str:
        return f"{self.volume}@{self.backup_id}"

    @property
    def state(self) -> str:
        if DELETING in self.files:
            return "deleting"
        return "complete" if self.files >= {BEGUN, COMPLETE} else "incomplete"

    @property
    def is_complete(self) -> bool:
        return self.state == "complete"

    @property
    def is_damaged(self) -> bool:
        return DAMAGED in self.files

    @property
    def is_usable(self) -> bool:
        return self.is_complete and not self.is_damaged

    @property
    def readers(self) -> list[str]:
        """The loads that have marked it, each as TIME@VOLUME."""
        return sorted(file.removeprefix(READER) for file in self.files if file.startswith(READER))

    def key(self, file: str) -> str:
        return f"backups/{self.volume}/{self.backup_id}@{self.snapshot}/{file}"

    def data_key(self, name: str) -> str:
        return f"data/{self.volume}/{name}"


class Repository:
    def __init__(
        self, url: str, secrets: TransferSecrets | None = None, *, create: bool = False
    ) -> None:
        """Raises NotFoundError if there is no repository at the URL, unless `create` is set."""
        self.objects = open_objects(url, secrets)
        self.url = str(self.objects.location)
        try:
            self.check_present()
        except NotFoundError:
            if not create:
                raise
            marker = {"format": "curve-backups", "version": documents.VERSION}
            self.objects.put(MARKER, json.dumps(marker).encode())

    def check_present(self) -> None:
        """The marker tells a repository from a mistyped URL or a directory that is not mounted."""
        try:
            version = json.loads(self.objects.get(MARKER))["version"]
        except NotFoundError:
            raise NotFoundError(
                f"Host {socket.gethostname()} finds no backups at {self.url}: {MARKER} is missing.",
                "Check the URL."
                if self.objects.location.bucket
                else "Check the URL. The directory must also be mounted where the workers run.",
            ) from None
        except (ValueError, LookupError, TypeError):
            raise CorruptError(
                f"The object {MARKER} in {self.url} is corrupt.",
                'Replace its content with {"format": "curve-backups", "version": 1}.',
            ) from None
        if version != documents.VERSION:
            raise documents.newer_format(f"The repository {self.url}")

    # --- Finding --------------------------------------------------------------------------------

    def backups(self, name: str = "") -> list[Backup]:
        """All backups, or those that match VOLUME, VOLUME@SNAPSHOT or VOLUME@ID. Sorted."""
        if name and not re.fullmatch(f"{_NAME}(@{_NAME})?", name):
            raise _not_a_name(name)
        volume, _, short_name = name.partition("@")
        files: dict[tuple[str, str, str], set[str]] = {}
        for key in self.objects.keys(f"backups/{volume}/" if volume else "backups/"):
            if (match := _KEY.fullmatch(key)) and short_name in ("", match[2], match[3]):
                files.setdefault((match[1], match[2], match[3]), set()).add(match[4])
        return [Backup(*directory, frozenset(files[directory])) for directory in sorted(files)]

    def find(self, name: str) -> Backup:
        """The backup VOLUME@SNAPSHOT or VOLUME@ID. A complete and intact one is preferred."""
        if "@" not in name:
            raise _not_a_name(name)
        found = self.backups(name)
        if not found:
            raise NotFoundError(
                f"There is no backup '{name}' in {self.url}.", "See: curve backup list"
            )
        complete = [backup for backup in found if backup.is_complete]
        identities = (self.manifest(each).snapshot.exact_identity for each in complete)
        if len(complete) > 1 and len(set(identities)) > 1:
            raise ConflictError(
                f"Several different backups are named '{name}'.",
                f"Choose one by its id: {', '.join(b.unique_name for b in complete)}",
            )
        return ([each for each in complete if each.is_usable] or complete or found)[-1]

    def attempts(self, backup: Backup) -> list[Backup]:
        """The backup, and the unfinished or repeated ones of the same snapshot."""
        own = self.readable_manifest(backup)

        def is_same(other: Backup) -> bool:
            found = self.readable_manifest(other)
            return bool(
                own and found and found.snapshot.exact_identity == own.snapshot.exact_identity
            )

        others = (each for each in self.backups(backup.name) if each.backup_id != backup.backup_id)
        return [backup, *filter(is_same, others)]

    def manifest(self, backup: Backup, file: str = "") -> Manifest:
        """By default the newest one that the backup has."""
        file = file or next((each for each in (COMPLETE, PROGRESS) if each in backup.files), BEGUN)
        return Manifest.decode(self.objects.get(backup.key(file)), backup.key(file))

    def readable_manifest(self, backup: Backup) -> Manifest | None:
        with contextlib.suppress(NotFoundError, CorruptError):
            return self.manifest(backup)
        return None

    def index(self, backup: Backup, segment: Segment) -> Index:
        key = backup.data_key(segment.name)
        data = self.objects.get(key)
        if documents.checksum(data) != segment.sha256:
            raise documents.corrupt(key)
        return Index.decode(data, key)

    # --- Marks ----------------------------------------------------------------------------------

    def mark_reader(self, backup: Backup, reader: str) -> None:
        """Keeps the backup from being deleted. `reader` is TIME@VOLUME."""
        self.objects.put(backup.key(READER + reader), b"")

    def unmark_reader(self, backup: Backup, reader: str) -> None:
        self.objects.delete(backup.key(READER + reader))

    def mark_damaged(self, backup: Backup) -> bool:
        """Returns False if the mark cannot be written, as with read-only credentials."""
        if backup.is_damaged:
            return True
        try:
            self.check_present()
            self.objects.put(backup.key(DAMAGED), b"")
            now = self.backups(backup.unique_name)
            if not any(DELETING not in b.files and b.files & {BEGUN, COMPLETE} for b in now):
                self.objects.delete(backup.key(DAMAGED))  # its deletion has taken the objects
        except CurveError:
            return False
        return True

    # --- Deleting -------------------------------------------------------------------------------

    def delete(self, backups: list[Backup]) -> None:
        """Deletes backups of one volume, and the objects that no other backup uses."""
        for backup in backups:
            self.objects.put(backup.key(DELETING), b"")
            self.objects.delete(backup.key(BEGUN))
        if backups:
            self._sweep(backups[0].volume)
        for backup in backups:
            last = backup.key(DELETING)
            self._delete_all([key for key in self.objects.keys(backup.key("")) if key != last])
            self.objects.delete(last)
        if backups:
            claims = list(self.objects.keys(claims_prefix(backups[0].volume)))
            if claims and not self.backups(backups[0].volume):
                self._delete_all(claims)

    def _sweep(self, volume: str) -> None:
        prefix = f"data/{volume}/"
        names = (key.removeprefix(prefix) for key in self.objects.keys(prefix))
        unused = {name for name in names if re.match(f"{ID_PATTERN}/", name)}
        seen: set[str] = set()  # ids of backups
        read: set[Segment] = set()
        # A new backup may take over from one that is deleted meanwhile, so the list is read again.
        while new := [backup for backup in self.backups(volume) if backup.backup_id not in seen]:
            for backup in new:
                seen.add(backup.backup_id)
                if DELETING not in backup.files:
                    unused -= {name for name in unused if name.startswith(backup.backup_id)}
                    self._keep_used(backup, unused, read)
        self._delete_all(prefix + name for name in unused)

    def _keep_used(self, backup: Backup, unused: set[str], read: set[Segment]) -> None:
        """Takes the objects that the backup has inherited out of `unused`."""
        if not backup.files & {BEGUN, COMPLETE}:
            return
        try:
            manifest = self.manifest(backup, COMPLETE if COMPLETE in backup.files else BEGUN)
            segments = set(manifest.segments.values()) - read
            unused.difference_update(segment.name for segment in segments)
            for index in in_order(lambda segment: self.index(backup, segment), segments):
                unused.difference_update(index.pack_blocks)
            read |= segments
        except (NotFoundError, CorruptError) as error:
            now = self.backups(backup.unique_name)
            if now == [backup]:
                self.mark_damaged(backup)
                raise CorruptError(
                    f"No space was freed, because it is unknown which objects backup "
                    f"'{backup.name}' needs. {error.message}",
                    f"Repair or delete {backup.unique_name}, and repeat this deletion.",
                ) from None
            if now and DELETING not in now[0].files:  # it was completed meanwhile
                self._keep_used(now[0], unused, read)

    def _delete_all(self, keys: Iterable[str]) -> None:
        deque(in_order(self.objects.delete, keys, 16), maxlen=0)


def claims_prefix(volume: str) -> str:
    return f"claims/volumes/{volume}/"


def being_restored(backup: Backup, reader: str) -> ConflictError:
    return ConflictError(
        f"Volume '{reader.partition('@')[2]}' is still being loaded from backup "
        f"'{backup.name}', and would lose data without it.",
        "Wait for the load (curve task list). If that volume is gone, use --force.",
    )


def _not_a_name(name: str) -> InvalidError:
    return InvalidError(
        f"'{name}' is not the name of a backup.", "Write VOLUME@SNAPSHOT, like data@monday."
    )


def check_complete(backup: Backup) -> None:
    if backup.state == "deleting":
        raise ConflictError(
            f"Backup '{backup.name}' is being deleted.",
            "If the deletion was interrupted, repeat `curve backup delete`.",
        )
    if not backup.is_complete:
        missing = backup.key(BEGUN if COMPLETE in backup.files else COMPLETE)
        raise ConflictError(
            f"Backup '{backup.name}' is incomplete: {missing} is missing.",
            "Wait for it (curve task list), resume it with `curve backup create`, or delete it.",
        )
