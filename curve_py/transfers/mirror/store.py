"""A mirror's objects in a repository: their names, and the deletion of those that no round needs.

Invariants: only a site's document is ever overwritten. Every other object has a random name below
the number of the round that wrote it, and is reached through a chain of checksums that begins in a
site's document. With a key, that document is signed. Calls block and raise CurveError. Several
threads may share a store.
"""

from __future__ import annotations

import contextlib
import hmac
import re
import secrets
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from itertools import chain, islice
from typing import TypeVar

from curve_py.backup import documents
from curve_py.backup.documents import Document, Manifest, Segment
from curve_py.backup.encryption import admit
from curve_py.backup.keys import Key
from curve_py.backup.layout import UNKNOWN_KEY, Backup
from curve_py.backup.parallel import in_order
from curve_py.backup.repository import Repository
from curve_py.backup.unreadable import UnreadableError
from curve_py.errors import ConflictError, CorruptError, InvalidError, NotFoundError
from curve_py.transfers.mirror.documents import Member, RoundDocument, RoundEntry, Site, number_of

_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,127}")
_NAMES = "mirrors/.names/"  # an empty object for each mirror
_SITE = re.compile("[0-9a-f]{16}")
_SITE_BYTES_MAX = 64 * 1024
_SITES_MAX = 8  # that are read; more than two stop the mirror
_TAG_BYTES = 32
_Document = TypeVar("_Document", bound=Document)


@dataclass(frozen=True, slots=True, order=True)
class RoundPlace(Backup):
    """Lets the writer and the reader of backups work on a round. `volume` is the mirror's name."""

    def data_key(self, name: str) -> str:
        number, _, rest = name.partition("-")
        return f"mirrors/{self.volume}/rounds/{number}/{rest.replace('/', '-')}"


def mirror_names(repository: Repository) -> list[str]:
    names = (key.removeprefix(_NAMES) for key in repository.objects.keys(_NAMES))
    return [name for name in names if _NAME.fullmatch(name)]


class MirrorStore:
    def __init__(self, repository: Repository, name: str, key: Key | None) -> None:
        if not _NAME.fullmatch(name):
            raise InvalidError(
                f"'{name}' is no mirror name: letters, digits, '.', '_' and '-' are allowed, a "
                "letter or digit first."
            )
        self.repository, self.name, self.key = repository, name, key
        self._objects = repository.objects
        self._prefix = f"mirrors/{name}/"
        self._key_of = self.place("").data_key

    def place(self, round_id: str) -> RoundPlace:
        return RoundPlace(self.name, round_id, "")

    def check_name(self) -> None:
        """Two mirrors must not share a folder, in which each would delete the other's rounds."""
        if (taken := self._objects.spelling(_NAMES, self.name)) != self.name:
            raise ConflictError(
                f"{self.repository.url} ignores the case of names, and has a mirror '{taken}'.",
                f"Write '{taken}' if you mean that mirror, and otherwise choose another name.",
            )

    def check_encryption(self, *, is_new: bool = False) -> None:
        """A repository with a key takes only encrypted mirrors. Both clusters hold a mirror's
        private key, so that may be another one than the key of the backups.
        """
        if is_new or not self.key:
            admit(self.repository, UNKNOWN_KEY if self.key else "", is_new=is_new)

    # --- Sites ----------------------------------------------------------------------------------

    def site_ids(self) -> list[str]:
        prefix = self._prefix + "sites/"
        names = (key.removeprefix(prefix) for key in self._objects.keys(prefix))
        return list(islice(filter(_SITE.fullmatch, names), _SITES_MAX))

    def sites(self, ids: Iterable[str], *, verify: bool = True) -> dict[str, Site | None]:
        """None stands for a document that is corrupt, or is not signed with this store's key."""

        def parse(data: bytes) -> Site:
            tag, body = data[:_TAG_BYTES], data[_TAG_BYTES:]
            if verify and not hmac.compare_digest(tag, self._tag(body)):
                raise documents.corrupt(key)
            return Site.decode(body, key)

        found: dict[str, Site | None] = {}
        for site_id in ids:
            key = f"{self._prefix}sites/{site_id}"
            try:
                found[site_id] = self.repository.read(key, parse, 0, _SITE_BYTES_MAX)
            except CorruptError:
                found[site_id] = None
            except NotFoundError:
                self.repository.check_present()
        return found

    def _tag(self, body: bytes) -> bytes:
        secret = self.key.identities[0] if self.key else ""
        return hmac.digest(secret.encode(), f"curve mirror {self.name} ".encode() + body, "sha256")

    def publish(self, site_id: str, site: Site, *, is_new: bool) -> None:
        self.repository.check_present()  # a directory may have been unmounted
        if is_new:
            self._objects.put(_NAMES + self.name, b"")
        body = site.encode()
        self._objects.put(f"{self._prefix}sites/{site_id}", self._tag(body) + body)

    def remove_site(self, site_id: str) -> None:
        self._objects.delete(f"{self._prefix}sites/{site_id}")

    def leave(self, site_id: str) -> None:
        """The last site deletes the rounds, and keeps the name taken until they are gone."""
        if set(self.site_ids()) <= {site_id}:
            self._delete(self._objects.keys(self._prefix + "rounds/"))
        self.remove_site(site_id)
        if not self.site_ids():  # also if both have left at once
            self.delete_all()

    def delete_all(self) -> None:
        self._delete(self._objects.keys(self._prefix + "rounds/"))
        self._delete(self._objects.keys(self._prefix + "sites/"))
        self._objects.delete(_NAMES + self.name)

    # --- Rounds ---------------------------------------------------------------------------------

    def put(self, round_id: str, kind: str, document: Document) -> tuple[str, str]:
        """Returns the new object's name and its checksum."""
        name, data = f"{round_id}/{secrets.token_hex(8)}.{kind}", document.encode()
        self._objects.put(self._key_of(name), data)
        return name, documents.checksum(data)

    def get(self, name: str, sha256: str, kind: type[_Document]) -> _Document:
        return self.repository.document(self._key_of(name), kind, sha256)

    def discard(self, name: str) -> None:
        self._delete([self._key_of(name)])

    def round(self, entry: RoundEntry) -> RoundDocument:
        return self.get(entry.document, entry.sha256, RoundDocument)

    def manifest(self, member: Member) -> Manifest:
        return self.get(member.manifest, member.sha256, Manifest)

    def last_number(self) -> int:
        return max((number for number, _ in self._numbered()), default=0)

    def _numbered(self) -> Iterator[tuple[int, str]]:
        prefix = self._prefix + "rounds/"
        for key in self._objects.keys(prefix):
            if match := re.match("([0-9]{6,12})/", key.removeprefix(prefix)):
                yield int(match[1]), key

    # --- Expiry ---------------------------------------------------------------------------------

    def expire(self, old: RoundEntry, successor: RoundEntry) -> None:
        """Deletes what the oldest round needs and its successor does not, and all else that has its
        number: the objects of interrupted workers, and of a primary that was replaced.

        It may be repeated after an interruption, because the round's document goes last. It
        raises NotFoundError or CorruptError, and deletes nothing, if the successor is damaged.
        """
        try:
            before = self.round(old)
        except NotFoundError:  # it has expired already
            self.repository.check_present()
            return
        except CorruptError:
            before = RoundDocument()
        after, number = self.round(successor), number_of(old.id)
        # All that the successor needs of this number, or of the dropped indexes, is in these.
        recent = [m for m in after.members if number_of(m.manifest) >= number]
        manifests = {member.key: self.manifest(member) for member in recent}
        indexes = [
            segment
            for manifest in manifests.values()
            for segment in manifest.segments.values()
            if number_of(segment.name) >= number
        ]
        needed = chain(
            (each.manifest for each in after.members),
            (each.name for each in indexes),
            self._packs(indexes, are_needed=True),
        )
        kept = {hash(self._key_of(name)) for name in needed}
        dropped, dropped_manifests = self._dropped(before, after, manifests)
        last = self._key_of(old.document)
        later = [*(self._key_of(each.name) for each in dropped), *dropped_manifests]
        spared = {*later, last}
        first = chain(
            map(self._key_of, self._packs(dropped, are_needed=False)),
            self._objects.keys(f"{self._prefix}rounds/{old.id.partition('-')[0]}/"),
            (key for n, key in (self._numbered() if old.full else ()) if n < number),
        )
        unused = (key for key in first if hash(key) not in kept and key not in spared)
        self._delete(chain(unused, later))
        self._delete([last])

    def _dropped(
        self, before: RoundDocument, after: RoundDocument, manifests: dict[str, Manifest]
    ) -> tuple[list[Segment], list[str]]:
        """The indexes, and the keys of the manifests, that only the earlier round has."""
        indexes, keys = [], []
        for member in before.members:
            if (successor := after.member(member.key)) and successor.manifest == member.manifest:
                continue
            keys.append(self._key_of(member.manifest))
            staying = manifests[member.key].segments if member.key in manifests else {}
            with contextlib.suppress(NotFoundError, CorruptError):
                segments = self.manifest(member).segments
                indexes += [each for n, each in segments.items() if staying.get(n) != each]
        return indexes, keys

    def _packs(self, indexes: Iterable[Segment], *, are_needed: bool) -> Iterator[str]:
        def packs_of(segment: Segment) -> list[str]:
            with contextlib.suppress(*(() if are_needed else (NotFoundError, CorruptError))):
                return list(self.repository.index(self.place(""), segment).pack_blocks)
            return []

        return chain.from_iterable(in_order(packs_of, indexes))

    def _delete(self, keys: Iterable[str]) -> None:
        """An object that cannot be deleted stays until the next full round expires."""
        with contextlib.suppress(UnreadableError):
            self.repository.delete_objects(keys)
