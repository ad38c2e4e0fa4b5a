"""A repository of backups: finding, marking and deleting them (docs/formats/backups.md).

Several processes may use a repository at once, without locks. Invariants:

- A backup is complete only while both BEGUN and COMPLETE exist. BEGUN is written once, so a writer
  that outlives the deletion of its backup cannot bring that backup back.
- BEGUN names all objects that the backup inherits, and is written before any object of its own. A
  sweep lists the objects first and the backups afterwards, so it sees every user of those objects.
- Only a forced deletion writes DELETING beside the mark of a reader that lives (marks.py).

All backups of a chain lie under the name that their volume had when it began. Those from after a
rename have a mark with the new name, and an alias under that name leads to their directory. Where
the storage ignores case, a volume whose name is taken in another spelling gets a directory of its
own in the same way.

Calls block and raise CurveError. Several threads may share a repository.
"""

from __future__ import annotations

import contextlib
import json
import logging
import random
import re
import socket
import threading
from collections.abc import Callable, Collection, Iterable, Iterator
from dataclasses import replace
from functools import partial
from itertools import groupby, islice
from typing import Any, TypeVar

from curve_py.backup import documents, marks, unreadable
from curve_py.backup.documents import ID_PATTERN, Document, Index, Manifest, Segment
from curve_py.backup.layout import (
    BACKUP_KEY,
    BEGUN,
    COMPLETE,
    DAMAGED,
    DELETING,
    MARKER,
    NAME_PATTERN,
    NAMED,
    PROGRESS,
    READER,
    UNKNOWN_KEY,
    Backup,
    pointers_prefix,
)
from curve_py.backup.links import Link, link_among
from curve_py.backup.location import NeedsVirtualHostError
from curve_py.backup.named import BoundName
from curve_py.backup.objects import BATCH_KEYS_MAX, Guard, open_objects
from curve_py.backup.parallel import in_order
from curve_py.backup.sweep import Sweep
from curve_py.backup.unreadable import Trial, UnreadableError, until_judged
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
    UnsupportedError,
)
from curve_py.proto.transfer_pb2 import TransferSecrets

_log = logging.getLogger(__name__)

# A full bucket raises the first error, and a full directory the second.
FULL_ERRORS = (NoSpaceError, HostExhaustedError)

_MARKER_BYTES_MAX = 64 * 1024
_READS_MAX = 4
_WITNESSES_LISTED, _WITNESSES_READ = 1000, 3
_UNDELETABLE_MAX = 16  # objects, after which a deletion gives up
_REMEMBERED_BYTES_MAX = 8 * 1024**2
# A process downloads only a few large documents at once.
_SMALL_BYTES = 1024**2
_large_downloads = threading.BoundedSemaphore(4)
_LARGE_WAIT_SECONDS = 60.0

_Result = TypeVar("_Result")
_Document = TypeVar("_Document", bound=Document)


class Repository:
    listed_objects_max = 5_000_000  # in one listing of backups

    def __init__(
        self,
        url: str,
        secrets: TransferSecrets | None = None,
        *,
        create: bool = False,
        guard: Guard = contextlib.nullcontext,
        remember_indexes: bool = False,
    ) -> None:
        """Raises NotFoundError if there is no repository at the URL, unless `create` is set.
        `remember_indexes` suits one attempt at a backup, which needs each of them several times.
        """
        self._remembered: dict[tuple[str, str], bytes] = {}  # by key and checksum
        self._spare_bytes = _REMEMBERED_BYTES_MAX if remember_indexes else 0
        self.objects = open_objects(url, secrets, guard)
        self.name = url if isinstance(url, BoundName) else None
        # Carries out each read and each listing of backups, and may repeat them.
        self.patience: Callable[[Callable[[], Any]], Any] = until_judged
        self.suspect_seconds = unreadable.SUSPECT_SECONDS
        self.recipient: str | None = None  # in the marker when it was last read (encryption.py)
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
            self.write_marker("", replace=False)
            self.check_present()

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
            version, self.recipient = self.read(MARKER, self._parse_marker, 0, _MARKER_BYTES_MAX)
        except NotFoundError:
            raise NotFoundError(
                f"Host {socket.gethostname()} finds no backups at {self.url}: {MARKER} is missing.",
                "Check the URL."
                if self.objects.location.bucket
                else "Check the URL. The directory must also be mounted where the workers run.",
            ) from None
        if version != documents.VERSION:
            raise documents.newer_format(f"The repository {self.url}")

    def write_marker(self, recipient: str | None, *, replace: bool = True) -> None:
        marker = {"format": "curve-backups", "version": documents.VERSION, "recipient": recipient}
        self.objects.put(MARKER, json.dumps(marker).encode(), replace=replace)
        self.recipient = recipient

    def _parse_marker(self, data: bytes) -> tuple[object, str | None]:
        try:
            marker = json.loads(data)
            version, recipient = marker["version"], marker.get("recipient")
        except (ValueError, LookupError, TypeError, RecursionError):
            raise CorruptError(
                f"The object {MARKER} in {self.url} is corrupt.",
                'Replace its content with {"format": "curve-backups", "version": 1}.',
            ) from None
        is_valid = recipient is None or re.fullmatch("(age1[a-z0-9]{58})?", str(recipient))
        return version, recipient if is_valid else UNKNOWN_KEY

    # --- Reading --------------------------------------------------------------------------------

    def read(self, key: str, parse: Callable[[bytes], _Result], offset: int, size: int) -> _Result:
        """`parse` raises CorruptError for wrong bytes. They may have been damaged on their way, so
        the object counts as corrupt only when two reads in a row have returned the same. An object
        that keeps failing while others are delivered is corrupt too (unreadable.py).
        """

        def get() -> bytes:
            return self.objects.get(key, offset, size)

        trial = self._trial(f"The object {key} cannot be read", partial(self._witness, key, size))

        def read_until_certain() -> _Result:
            last = None
            for _ in range(_READS_MAX):
                data = get() if key == MARKER else trial.attempt(get, (offset, size))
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

    def holds(self, key: str, size: int) -> bool:
        """Like `Objects.holds`, but False for an object that is missing or keeps failing."""
        trial = self._trial(f"The object {key} cannot be read", partial(self._witness, key, 1))
        request = partial(self.objects.holds, key, size)
        try:
            return bool(self.patience(lambda: trial.attempt(request, (size - 1, 1))))
        except UnreadableError:
            return False
        except NotFoundError:
            self.check_present()  # a directory may have been unmounted
            return False

    def _trial(
        self, failure: str, witness: Callable[[], object], remedy: str = documents.DAMAGE_REMEDY
    ) -> Trial:
        return Trial(self.url, failure, remedy, witness, self.suspect_seconds)

    def _witness(self, key: str = "", size: int = 0) -> None:
        """Raises unless other objects are delivered. A pack is also compared with other packs,
        because a faulty network or proxy may pass only small answers.
        """
        self.objects.get(MARKER, 0, _MARKER_BYTES_MAX)
        if not key.endswith(".pack"):
            return
        folder = "/".join(key.split("/")[:2]) + "/"
        others = [
            other
            for other, size_bytes in islice(self.objects.sizes(folder), _WITNESSES_LISTED)
            if other != key and other.endswith(".pack") and 2 * size_bytes >= size
        ]
        for other in random.sample(others, min(len(others), _WITNESSES_READ)):
            with contextlib.suppress(UnavailableError):
                self.objects.get(other, 0, size)
                return
        if others:
            raise UnavailableError(
                f"{self.url} delivers small objects, but none of the packs in {folder} that were "
                "tried.",
                "Check the server's disks, the network, and any proxy in front of the server.",
            )

    def document(self, key: str, kind: type[_Document], sha256: str = "") -> _Document:
        def decode(data: bytes) -> _Document:
            if sha256 and documents.checksum(data) != sha256:
                raise documents.corrupt(key)
            if sha256 and len(data) <= self._spare_bytes:
                self._spare_bytes -= len(data)
                self._remembered[key, sha256] = data
            return kind.decode(data, key)

        def decode_if_small(data: bytes) -> _Document | None:
            return decode(data) if len(data) < _SMALL_BYTES else None

        if known := self._remembered.get((key, sha256)):
            return kind.decode(known, key)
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
        if name and not re.fullmatch(f"{NAME_PATTERN}(@{NAME_PATTERN})?", name):
            raise _not_a_name(name)
        if not name:
            return self.stored("")
        volume, _, short_name = name.partition("@")
        found = self.filed_under(volume, short_name)
        # A bucket may hold the copy of a directory that ignored case.
        if self.objects.ignores_case or (short_name and not re.fullmatch(ID_PATTERN, short_name)):
            found = list(in_order(self._named_by_manifest, found))
        return [backup for backup in found if backup.answers_to(name)]

    def _named_by_manifest(self, backup: Backup) -> Backup:
        with contextlib.suppress(UnsupportedError):  # a newer cluster shares the repository
            if manifest := self.readable_manifest(backup):
                return backup.named_as(manifest.snapshot.name)
        return backup

    def filed_under(self, volume: str, short_name: str = "") -> list[Backup]:
        """The backups to which a volume's name leads, oldest first. It reads no manifest, so some
        may be of a volume whose name differs in case.
        """
        own = self.spelling(volume)
        renamed = [
            backup
            for directory in self.directories(f"renamed/{volume}/")
            if directory != own
            for backup in self.stored(directory, short_name)
            if NAMED + volume in backup.files
        ]
        return renamed + self.stored(own, short_name)

    def spelling(self, directory: str) -> str:
        """The name of the directory of backups that the storage opens for this one."""
        return self.objects.spelling("backups/", directory)

    def directories(self, prefix: str) -> list[str]:
        """Returns the directories to which the aliases or pointers below `prefix` lead."""
        names = (key.removeprefix(prefix) for key in self.patience(partial(self._listed, prefix)))
        valid = (name for name in names if re.fullmatch(NAME_PATTERN, name))
        return list(dict.fromkeys(map(self.spelling, valid)))

    def page(self, name: str, after: str, count: int) -> list[Backup]:
        """Up to `count` of `backups(name)` that follow the place `after`. Volumes come in the order
        of the store's listing, and only this part of it is read.
        """
        start = after and f"backups/{after}/~"  # sorts after all objects of that backup
        last = BACKUP_KEY.fullmatch(start)
        if after and not last:
            raise InvalidError(
                f"{after!r:.300} is no place in a list of backups.",
                "Give the value that came with the previous page, or none for the first page.",
            )
        if name:

            def rank(backup: Backup) -> tuple[bool, str, str]:
                return backup.volume == name.partition("@")[0], backup.volume, backup.backup_id

            passed = rank(Backup(last[1], last[2], last[3])) if last else ()
            return sorted((b for b in self.backups(name) if rank(b) > passed), key=rank)[:count]
        keys = filter(None, map(BACKUP_KEY.fullmatch, self._keys("backups/", start)))
        places = groupby(keys, lambda key: (key[1], key[2], key[3]))
        found = [
            Backup(*place, frozenset(key[4] for key in files))
            for place, files in islice(places, min(count, self.listed_objects_max + 1))
        ]
        if any(each.place == after for each in found):
            raise UnsupportedError(
                f"The server of {self.url} cannot begin a listing after a given object.",
                "List the backups of one volume, or all with `curve backup list --limit 0`.",
            )
        return found

    def stored(self, directory: str, short_name: str = "") -> list[Backup]:
        """The backups that can share objects, or those of them with this snapshot name or id."""
        prefix = f"backups/{directory}/" if directory else "backups/"
        files: dict[tuple[str, str, str], set[str]] = {}
        for key in self.patience(partial(self._listed, prefix)):
            if (match := BACKUP_KEY.fullmatch(key)) and short_name in ("", match[2], match[3]):
                files.setdefault((match[1], match[2], match[3]), set()).add(match[4])
        return [Backup(*place, frozenset(files[place])) for place in sorted(files)]

    def anew(self, backup: Backup) -> list[Backup]:
        """The backup as it is now, or nothing."""
        return self.stored(backup.volume, backup.backup_id)

    def times(self, backup: Backup) -> marks.Times:
        times: marks.Times = self.patience(partial(marks.times_of, self.objects, backup))
        return times

    def _listed(self, prefix: str) -> list[str]:
        return list(self._keys(prefix))

    def _keys(self, prefix: str, after: str = "") -> Iterator[str]:
        for count, key in enumerate(self.objects.keys(prefix, after)):
            if count == self.listed_objects_max:
                raise InvalidError(
                    f"{self.url} has more than {count} objects below {prefix}.",
                    "Ask for one volume, or for pages: with `cursor` in the REST API, or with "
                    "`curve backup list --limit N`.",
                )
            yield key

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
        """Reads a manifest of the backup, by default its newest."""
        file = file or next((each for each in (COMPLETE, PROGRESS) if each in backup.files), BEGUN)
        return self.document(backup.key(file), Manifest)

    def readable_manifest(self, backup: Backup) -> Manifest | None:
        with contextlib.suppress(NotFoundError, CorruptError):
            return self.manifest(backup)
        return None

    def index(self, backup: Backup, segment: Segment) -> Index:
        return self.document(backup.data_key(segment.name), Index, segment.sha256)

    def own_bytes(self, backup: Backup) -> int:
        """Returns the size of the objects that the backup has written and that still exist."""
        return sum(size for _, size in self.objects.sizes(backup.data_key(f"{backup.backup_id}/")))

    # --- Marks ----------------------------------------------------------------------------------

    def mark_name(self, backup: Backup, volume: str) -> Backup:
        """Lets the backup be found under this name of its volume."""
        if backup.name == f"{volume}@{backup.snapshot}" or volume == backup.volume:
            return backup
        self.objects.put(f"renamed/{volume}/{backup.volume}", b"")
        self.objects.put(backup.key(NAMED + volume), b"")
        return replace(backup, files=backup.files | {NAMED + volume})

    def mark_link(self, backup: Backup, link: Link) -> None:
        """Each backup renews the pointer, because a deleter may have missed the previous one."""
        self.objects.put(backup.key(link.file), b"")
        self.objects.put(pointers_prefix(link.chain) + backup.volume, b"")

    def mark_reader(self, backup: Backup, reader: str, cluster: str = "") -> None:
        """Keeps the backup from being deleted. `reader` is TIME@VOLUME, in that cluster."""
        self.objects.put(backup.key(READER + reader), cluster.encode())

    def is_reader_of(self, backup: Backup, reader: str, cluster: str) -> bool:
        with contextlib.suppress(NotFoundError, UnreadableError):
            found = self.read(backup.key(READER + reader), bytes, 0, len(cluster) + 1)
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

    def delete(
        self,
        backups: list[Backup],
        *,
        thorough: bool = True,
        force: bool = False,
        ended: Collection[str] = (),
        spare: Callable[[Backup, str], None] | None = None,
    ) -> int:
        """Deletes backups of one directory, and the objects that no other backup uses. Returns the
        bytes of those objects. `Sweep.unused` explains `thorough`. If an object cannot be deleted,
        it raises UnreadableError after it has deleted the others.

        Without `force`, a backup stays if it has a reader that is not among the `ended` loads.
        `spare` then gets both. Without `spare`, that ends the deletion with ConflictError.
        """
        freed_bytes, doomed, refusal = 0, [], None
        # The marked ones come first, so that a refusal leaves everything as it was.
        for backup in sorted(backups, key=lambda each: not each.readers):
            is_decided = force or DELETING in backup.files
            with contextlib.nullcontext("") if is_decided else self._turn(backup, ended) as reader:
                if not reader:
                    freed_bytes += self._begin_deletion(backup)
                    doomed.append(backup)
                elif spare:
                    spare(backup, reader)
                else:
                    refusal = marks.being_read(backup, reader)
                    break
        if doomed:
            freed_bytes += self._finish_deletion(doomed, thorough)
        if refusal:
            raise refusal
        return freed_bytes

    @contextlib.contextmanager
    def _turn(self, backup: Backup, ended: Collection[str]) -> Iterator[str]:
        """Yields a reader of the backup, if it has one. New readers wait until the block ends."""
        lease = marks.new_lease(marks.DELETE)
        try:
            with contextlib.suppress(*FULL_ERRORS):  # then no reader can write a mark either
                marks.write_lease(self.objects, backup, lease)
            yield marks.live_reader(self.objects, backup, self.times(backup), lease, ended)
        finally:
            marks.drop_lease(self.objects, backup, lease)

    def _begin_deletion(self, backup: Backup) -> int:
        """Returns the bytes that it had to free first."""
        freed_bytes = 0
        try:
            self.objects.put(backup.key(DELETING), b"")
        except FULL_ERRORS:
            if COMPLETE in backup.files:
                raise
            freed_bytes = self._empty_unfinished(backup)
            self.objects.put(backup.key(DELETING), b"")
        self._try_delete(backup.key(BEGUN))  # if it stays, so does DELETING
        return freed_bytes

    def _finish_deletion(self, backups: list[Backup], thorough: bool) -> int:
        sweep, directory = Sweep(self, backups), backups[0].volume
        unused = sweep.unused(thorough=thorough)
        failures = self.delete_objects(unused)
        chains = {link.chain for each in sweep.survivors if (link := each.link)}
        for backup in backups:
            last = backup.key(DELETING)
            keys = [key for key in self.objects.keys(backup.key("")) if key != last]
            link = link_among(key.rpartition("/")[2] for key in keys)
            if link and link.chain not in chains:
                self.objects.delete(pointers_prefix(link.chain) + directory)
            failures += self.delete_objects(keys) or filter(None, [self._try_delete(last)])
        claims = [] if sweep.survivors else list(self.objects.keys(claims_prefix(directory)))
        if claims and not self.stored(directory):
            failures += self.delete_objects(claims)
        if failures:
            raise failures[0]
        return sum(unused.values())

    def _empty_unfinished(self, backup: Backup) -> int:
        """Writes nothing. No backup can build on one that has lost BEGUN before it had COMPLETE."""
        self.objects.delete(backup.key(BEGUN))
        if any(COMPLETE in each.files for each in self.anew(backup)):
            return 0
        own = dict(self.objects.sizes(backup.data_key(f"{backup.backup_id}/")))
        self.delete_objects(own)
        return sum(own.values())

    def delete_objects(self, keys: Iterable[str]) -> list[UnreadableError]:
        """Returns an error for each object that cannot be deleted, or raises one if many cannot."""
        rest = iter(keys)
        failures: list[UnreadableError] = []
        while batch := list(dict.fromkeys(islice(rest, BATCH_KEYS_MAX))):
            with contextlib.suppress(CurveError):  # a proxy may pass only single deletions
                batch = self.objects.delete_batch(batch)
            for failure in filter(None, in_order(self._try_delete, batch, 16)):
                failures.append(failure)
                if len(failures) == _UNDELETABLE_MAX:
                    raise failure
        return failures

    def _try_delete(self, key: str) -> UnreadableError | None:
        remedy = "Repair it on the server, or delete it there."
        trial = self._trial(f"The object {key} cannot be deleted", self._witness, remedy)
        try:
            until_judged(lambda: trial.attempt(lambda: self.objects.delete(key)))
        except UnreadableError as error:
            _log.info("an object cannot be deleted", extra={"url": self.url, "object": key})
            return error
        return None


def claims_prefix(volume: str) -> str:
    return f"claims/volumes/{volume}/"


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
