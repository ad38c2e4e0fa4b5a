"""A repository of backups: its layout, and finding and deleting backups (docs/formats/backups.md).

Several processes may use a repository at once, without locks. Invariants:

- A backup is complete only while both BEGUN and COMPLETE exist. BEGUN is written once, so a writer
  that outlives the deletion of its backup cannot bring that backup back.
- BEGUN names all objects that the backup inherits, and is written before any object of its own. A
  sweep lists the objects first and the backups afterwards, so it sees every user of those objects.

All backups of a chain lie under the name that their volume had when it began. Those from after a
rename have a mark with the new name, and an alias under that name leads to their directory.

Calls block and raise CurveError. Several threads may share a repository.
"""

from __future__ import annotations

import contextlib
import json
import re
import socket
import threading
from collections import deque
from collections.abc import Callable, Iterable
from dataclasses import dataclass, replace
from functools import partial
from itertools import islice
from typing import Any, TypeVar

from curve_py.backup import documents
from curve_py.backup.documents import ID_PATTERN, Document, Index, Manifest, Segment
from curve_py.backup.location import NeedsVirtualHostError
from curve_py.backup.named import BoundName
from curve_py.backup.objects import Guard, open_objects
from curve_py.backup.parallel import in_order
from curve_py.errors import (
    BusyError,
    ConflictError,
    CorruptError,
    CurveError,
    HostExhaustedError,
    InvalidError,
    NoSpaceError,
    NotFoundError,
    UnavailableError,
)
from curve_py.proto.transfer_pb2 import TransferSecrets

MARKER = "curve-repository.json"
BEGUN, PROGRESS, COMPLETE = "begun.json.zst", "progress.json.zst", "complete.json.zst"
DELETING = "deleting"
DAMAGED = "damaged"
READER = "reader-"
NAMED = "named-"
FULL_ERRORS = (NoSpaceError, HostExhaustedError)  # of a bucket, and of a directory

_NAME = r"[A-Za-z0-9][A-Za-z0-9._-]{0,127}"
_KEY = re.compile(rf"backups/({_NAME})/({ID_PATTERN})@({_NAME})/([^/]+)")
_MARKER_BYTES_MAX = 64 * 1024
_READS_MAX = 4
# A process downloads only a few large documents at once.
_SMALL_BYTES = 1024**2
_large_downloads = threading.BoundedSemaphore(4)
_LARGE_WAIT_SECONDS = 60.0

_Result = TypeVar("_Result")
_Document = TypeVar("_Document", bound=Document)


@dataclass(frozen=True, slots=True, order=True)
class Backup:
    """A backup's directory as a listing showed it. The backups of a volume sort by age."""

    volume: str  # the name of its directory
    backup_id: str
    snapshot: str  # the part of its name after "@"
    files: frozenset[str] = frozenset()

    @property
    def name(self) -> str:
        later_names = (file.removeprefix(NAMED) for file in self.files if file.startswith(NAMED))
        volume = max((each for each in later_names if re.fullmatch(_NAME, each)), default="")
        return f"{volume or self.volume}@{self.snapshot}"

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
    listed_objects_max = 5_000_000  # in one listing of backups

    def __init__(
        self,
        url: str,
        secrets: TransferSecrets | None = None,
        *,
        create: bool = False,
        guard: Guard = contextlib.nullcontext,
    ) -> None:
        """Raises NotFoundError if there is no repository at the URL, unless `create` is set."""
        self.objects = open_objects(url, secrets, guard)
        self.name = url if isinstance(url, BoundName) else None
        # Carries out each read and each listing of backups, and may repeat them.
        self.patience: Callable[[Callable[[], Any]], Any] = lambda request: request()
        try:
            try:
                self.check_present()
            except NeedsVirtualHostError:
                if self.name:
                    raise
                virtual = replace(self.objects.location, addressing="virtual")
                self.objects = open_objects(str(virtual), secrets)
                self.check_present()
        except NotFoundError:
            if not create or self.name:
                raise
            marker = {"format": "curve-backups", "version": documents.VERSION}
            self.objects.put(MARKER, json.dumps(marker).encode())

    @property
    def url(self) -> str:
        return str(self.objects.location)

    @property
    def reference(self) -> str:
        """What an order to the cluster calls it: its name, or else its URL."""
        return str(self.name or self.url)

    def check_present(self) -> None:
        """The marker tells a repository from a mistyped URL or a directory that is not mounted."""
        try:
            version = self.read(MARKER, self._version_in, 0, _MARKER_BYTES_MAX)
        except NotFoundError:
            raise NotFoundError(
                f"Host {socket.gethostname()} finds no backups at {self.url}: {MARKER} is missing.",
                "Check the URL."
                if self.objects.location.bucket
                else "Check the URL. The directory must also be mounted where the workers run.",
            ) from None
        if version != documents.VERSION:
            raise documents.newer_format(f"The repository {self.url}")

    def _version_in(self, marker: bytes) -> object:
        try:
            return json.loads(marker)["version"]
        except (ValueError, LookupError, TypeError, RecursionError):
            raise CorruptError(
                f"The object {MARKER} in {self.url} is corrupt.",
                'Replace its content with {"format": "curve-backups", "version": 1}.',
            ) from None

    # --- Reading --------------------------------------------------------------------------------

    def read(self, key: str, parse: Callable[[bytes], _Result], offset: int, size: int) -> _Result:
        """`parse` raises CorruptError for wrong bytes. They may have been damaged on their way, so
        the object counts as corrupt only when two reads in a row have returned the same.
        """

        def read_until_certain() -> _Result:
            last = None
            for _ in range(_READS_MAX):
                data = self.objects.get(key, offset, size)
                try:
                    return parse(data)
                except CorruptError:
                    if data == last:
                        raise
                last = data
            raise UnavailableError(
                f"Each read of {key} in {self.url} returns other bytes.",
                "Check the network, and any proxy in front of the server.",
            )

        result: _Result = self.patience(read_until_certain)
        return result

    def document(self, key: str, kind: type[_Document], sha256: str = "") -> _Document:
        def decode(data: bytes) -> _Document:
            if sha256 and documents.checksum(data) != sha256:
                raise documents.corrupt(key)
            return kind.decode(data, key)

        def decode_if_small(data: bytes) -> _Document | None:
            return decode(data) if len(data) < _SMALL_BYTES else None

        if small := self.read(key, decode_if_small, 0, _SMALL_BYTES):
            return small
        if not _large_downloads.acquire(timeout=_LARGE_WAIT_SECONDS):
            raise BusyError(f"{key} waits for other large downloads.", "Try again.")
        try:
            return self.read(key, decode, 0, documents.DOCUMENT_BYTES_MAX)
        finally:
            _large_downloads.release()

    # --- Finding --------------------------------------------------------------------------------

    def backups(self, name: str = "") -> list[Backup]:
        """All backups, or those that match VOLUME, VOLUME@SNAPSHOT or VOLUME@ID, oldest first."""
        if name and not re.fullmatch(f"{_NAME}(@{_NAME})?", name):
            raise _not_a_name(name)
        volume, _, short_name = name.partition("@")
        prefix = f"renamed/{volume}/"
        aliases = self.patience(partial(self._listed, prefix)) if volume else []
        directories = (key.removeprefix(prefix) for key in aliases)
        renamed = [
            backup
            for directory in directories
            if re.fullmatch(_NAME, directory) and directory != volume
            for backup in self.stored(directory, short_name)
            if NAMED + volume in backup.files
        ]
        return renamed + self.stored(volume, short_name)

    def stored(self, directory: str, short_name: str = "") -> list[Backup]:
        """The backups that can share objects, or those of them with this snapshot name or id."""
        prefix = f"backups/{directory}/" if directory else "backups/"
        files: dict[tuple[str, str, str], set[str]] = {}
        for key in self.patience(partial(self._listed, prefix)):
            if (match := _KEY.fullmatch(key)) and short_name in ("", match[2], match[3]):
                files.setdefault((match[1], match[2], match[3]), set()).add(match[4])
        return [Backup(*place, frozenset(files[place])) for place in sorted(files)]

    def anew(self, backup: Backup) -> list[Backup]:
        """The backup as it is now, or nothing."""
        return self.stored(backup.volume, backup.backup_id)

    def _listed(self, prefix: str) -> list[str]:
        keys = list(islice(self.objects.keys(prefix), self.listed_objects_max + 1))
        if len(keys) > self.listed_objects_max:
            raise InvalidError(
                f"{self.url} has more than {self.listed_objects_max} objects below {prefix}.",
                "Ask for the backups of one volume, or use `curve backup list`.",
            )
        return keys

    def find(self, name: str) -> Backup:
        """The backup VOLUME@SNAPSHOT or VOLUME@ID. A complete and intact one is preferred."""
        if "@" not in name:
            raise _not_a_name(name)
        found = self.backups(name)
        if not found:
            raise NotFoundError(
                f"There is no backup '{name}' in {self.url}.", "See: curve backup list"
            )
        # Another volume may have taken the former name of a renamed one.
        found = [backup for backup in found if backup.name == name] or found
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

        namesakes = self.stored(backup.volume, backup.snapshot)
        others = (each for each in namesakes if each.backup_id != backup.backup_id)
        return [backup, *filter(is_same, others)]

    def manifest(self, backup: Backup, file: str = "") -> Manifest:
        """By default the newest one that the backup has."""
        file = file or next((each for each in (COMPLETE, PROGRESS) if each in backup.files), BEGUN)
        return self.document(backup.key(file), Manifest)

    def readable_manifest(self, backup: Backup) -> Manifest | None:
        with contextlib.suppress(NotFoundError, CorruptError):
            return self.manifest(backup)
        return None

    def index(self, backup: Backup, segment: Segment) -> Index:
        return self.document(backup.data_key(segment.name), Index, segment.sha256)

    def own_bytes(self, backup: Backup) -> int:
        """Of the objects that the backup has written and that are still there."""
        return sum(size for _, size in self.objects.sizes(backup.data_key(f"{backup.backup_id}/")))

    # --- Marks ----------------------------------------------------------------------------------

    def mark_name(self, backup: Backup, volume: str) -> Backup:
        """Lets the backup be found under this name of its volume."""
        if backup.name == f"{volume}@{backup.snapshot}" or volume == backup.volume:
            return backup
        self.objects.put(f"renamed/{volume}/{backup.volume}", b"")
        self.objects.put(backup.key(NAMED + volume), b"")
        return replace(backup, files=backup.files | {NAMED + volume})

    def mark_reader(self, backup: Backup, reader: str, cluster: str = "") -> None:
        """Keeps the backup from being deleted. `reader` is TIME@VOLUME, in that cluster."""
        self.objects.put(backup.key(READER + reader), cluster.encode())

    def is_reader_of(self, backup: Backup, reader: str, cluster: str) -> bool:
        with contextlib.suppress(NotFoundError):
            found = self.objects.get(backup.key(READER + reader), 0, len(cluster) + 1)
            return found == cluster.encode()
        return False

    def unmark_reader(self, backup: Backup, reader: str) -> None:
        self.objects.delete(backup.key(READER + reader))

    def mark_damaged(self, backup: Backup) -> bool:
        """Returns False if the mark cannot be written, as with read-only credentials."""
        if backup.is_damaged:
            return True
        try:
            self.check_present()
            self.objects.put(backup.key(DAMAGED), b"")
            now = self.anew(backup)
            if not any(DELETING not in b.files and b.files & {BEGUN, COMPLETE} for b in now):
                self.objects.delete(backup.key(DAMAGED))  # its deletion has taken the objects
        except CurveError:
            return False
        return True

    # --- Deleting -------------------------------------------------------------------------------

    def delete(self, backups: list[Backup]) -> int:
        """Deletes backups of one directory, and the objects that no other backup uses. Returns the
        bytes of those objects.
        """
        freed_bytes = 0
        for backup in backups:
            try:
                self.objects.put(backup.key(DELETING), b"")
            except FULL_ERRORS:
                if COMPLETE in backup.files:
                    raise
                freed_bytes += self._empty_unfinished(backup)
                self.objects.put(backup.key(DELETING), b"")
            self.objects.delete(backup.key(BEGUN))
        if backups:
            freed_bytes += self._sweep(backups[0].volume)
        for backup in backups:
            last = backup.key(DELETING)
            self._delete_all([key for key in self.objects.keys(backup.key("")) if key != last])
            self.objects.delete(last)
        if backups:
            claims = list(self.objects.keys(claims_prefix(backups[0].volume)))
            if claims and not self.stored(backups[0].volume):
                self._delete_all(claims)
        return freed_bytes

    def _empty_unfinished(self, backup: Backup) -> int:
        """Writes nothing. No backup can build on one that has lost BEGUN before it had COMPLETE."""
        self.objects.delete(backup.key(BEGUN))
        if any(COMPLETE in each.files for each in self.anew(backup)):
            return 0
        own = dict(self.objects.sizes(backup.data_key(f"{backup.backup_id}/")))
        self._delete_all(own)
        return sum(own.values())

    def _sweep(self, volume: str) -> int:
        prefix = f"data/{volume}/"
        names = ((key.removeprefix(prefix), size) for key, size in self.objects.sizes(prefix))
        sizes = {name: size for name, size in names if re.match(f"{ID_PATTERN}/", name)}
        unused = set(sizes)
        seen: set[str] = set()  # ids of backups
        read: set[Segment] = set()
        # A new backup may take over from one that is deleted meanwhile, so the list is read again.
        while new := [backup for backup in self.stored(volume) if backup.backup_id not in seen]:
            for backup in new:
                seen.add(backup.backup_id)
                if DELETING not in backup.files:
                    unused -= {name for name in unused if name.startswith(backup.backup_id)}
                    self._keep_used(backup, unused, read)
        self._delete_all(prefix + name for name in unused)
        return sum(map(sizes.__getitem__, unused))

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
            now = self.anew(backup)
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
