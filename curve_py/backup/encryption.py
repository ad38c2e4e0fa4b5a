"""The key of a repository, and the one rule about it: nothing is written there without that key.

The marker records the public key. Anyone who can write the bucket can change it, so it only ever
refuses a writer, and never supplies the key for which data is encrypted. That comes from the user,
or from the cluster's name for the repository. Calls block and raise CurveError.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from itertools import islice

from curve_py.backup.documents import Document, Manifest
from curve_py.backup.layout import UNKNOWN_KEY, Backup
from curve_py.backup.parallel import in_order
from curve_py.backup.repository import Repository
from curve_py.base.command_text import command_text
from curve_py.errors import ConflictError, CorruptError, CurveError, NotFoundError, UnsupportedError

# The bounds of the search for what a repository without a key already holds.
_BACKUPS_LISTED_MAX, _MANIFESTS_READ_MAX, _OBJECTS_LISTED_MAX = 1000, 100, 1000
_SITE_TAG_BYTES, _SITE_BYTES_MAX = 32, 64 * 1024


class _Site(Document):
    """The part of a mirror's site (docs/formats/mirrors.md) that matters here."""

    recipient: str = ""


def admit(repository: Repository, recipient: str, *, is_new: bool = False) -> None:
    """Raises ConflictError unless data may be written for this public key, or plain without one.

    The first key becomes that of the repository. That stops all who write plain data there, so an
    order that `is_new` is refused instead if it finds any.
    """
    if recipient and not key_of(repository):
        if is_new:
            check_no_plain_mirror(repository)
            _check_no_plain_schedule(repository)
        _record(repository, recipient)
    found = key_of(repository)
    if found and not recipient:
        raise ConflictError(
            f"Repository {repository.url} has a key, and takes nothing that is not encrypted.",
            "Give its key with --key-file, or store that for all its backups with `curve "
            "repository create` or `update`. For plain data, use another prefix.",
        )
    if found not in ("", UNKNOWN_KEY) and recipient not in (found, UNKNOWN_KEY):
        raise ConflictError(
            f"Repository {repository.url} encrypts for another key, {found}.",
            "If that key is yours, give it to this backup, schedule or policy. Otherwise use "
            "another prefix, or replace the key: curve repository update NAME --key-file FILE",
        )


def key_of(repository: Repository) -> str:
    """The public key, UNKNOWN_KEY or nothing. Versions before 0.6.0 recorded none, and their
    backups do not tell for which keys they are encrypted.
    """
    if repository.recipient is not None:
        return repository.recipient
    names = islice(repository.objects.keys("metadata/"), _OBJECTS_LISTED_MAX)
    is_encrypted = any(name.endswith(".age") for name in names) or any(
        manifest.encryption for _, manifest in _manifests(repository)
    )
    found = UNKNOWN_KEY if is_encrypted else ""
    with contextlib.suppress(CurveError):  # the next writer searches again
        _record(repository, found)
    return found if repository.recipient is None else repository.recipient


def _record(repository: Repository, recipient: str) -> None:
    """Records the key. If two writers race, both then use the key that stayed in the marker."""
    repository.check_present()
    if not repository.recipient:
        repository.write_marker(recipient)
        repository.check_present()


def _manifests(repository: Repository) -> Iterator[tuple[bool, Manifest]]:
    """Some manifests, each with whether it is the newest of its volume. Those come first."""

    def read(backup: Backup) -> Manifest | None:
        with contextlib.suppress(UnsupportedError):  # a newer cluster shares the repository
            return repository.readable_manifest(backup)
        return None

    listed = repository.page("", "", _BACKUPS_LISTED_MAX)
    newest = {each.volume: each for each in listed}
    chosen = list(dict.fromkeys([*newest.values(), *listed]))[:_MANIFESTS_READ_MAX]
    for backup, manifest in zip(chosen, in_order(read, chosen), strict=True):
        if manifest:
            yield newest[backup.volume] == backup, manifest


def _check_no_plain_schedule(repository: Repository) -> None:
    for is_newest, manifest in _manifests(repository):
        if is_newest and manifest.schedule and not manifest.encryption:
            raise ConflictError(
                f"A schedule has put plain backups like '{manifest.snapshot.name}' into "
                f"{repository.url}, and would fail once that has a key.",
                "Use another prefix, or store the key for all its backups: --key-file FILE with "
                "`curve repository create` or `update`.",
            )


def check_no_plain_mirror(repository: Repository) -> None:
    """A mirror keeps its encryption for life, so a new key would stop it."""

    def parse(data: bytes) -> _Site:
        return _Site.decode(data[_SITE_TAG_BYTES:], key)

    for name in islice(repository.directories("mirrors/.names/"), _MANIFESTS_READ_MAX):
        for key in islice(repository.objects.keys(f"mirrors/{name}/sites/"), 1):
            with contextlib.suppress(NotFoundError, CorruptError):
                if not repository.read(key, parse, 0, _SITE_BYTES_MAX).recipient:
                    raise ConflictError(
                        f"Mirror '{name}' in {repository.url} is not encrypted, and would stop "
                        "once that has a key.",
                        command_text(
                            "Use another prefix, or run `curve mirror disable {}` on both sides.",
                            name,
                        ),
                    )
