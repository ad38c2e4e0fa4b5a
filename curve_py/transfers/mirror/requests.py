"""Checks a repository from the caller's machine, and builds the request that sets up a mirror.

A mistake in the URL, the credentials, the name or the key thus fails the call. Calls block and
raise CurveError.
"""

from __future__ import annotations

from curve_py.backup.keys import Key
from curve_py.backup.named import BoundName
from curve_py.backup.repository import Repository
from curve_py.backup.requests import backup_target
from curve_py.base.command_text import command_text
from curve_py.errors import (
    ConflictError,
    ExistsError,
    InvalidError,
    NotFoundError,
    UnauthenticatedError,
)
from curve_py.proto.mirror_pb2 import CreateMirrorRequest, Mirror
from curve_py.proto.transfer_pb2 import TransferSecrets
from curve_py.transfers.mirror.documents import SENDING_ROLES, Site
from curve_py.transfers.mirror.store import MirrorStore, mirror_names


def key_for(url: str, given: Key | None, known: Mirror) -> Key | None:
    """A new mirror takes the key of its named repository, whose private half only the cluster has.
    An existing mirror keeps its key, which the other cluster needs too.
    """
    if given or not isinstance(url, BoundName):
        return given
    if not known.name and url.record.recipient and not url.record.has_private_key:
        raise InvalidError(
            f"Repository '{url}' has only a public key, and a mirror needs the private one.",
            "Give it to the mirror or to the repository: --key-file FILE",
        )
    recipient = known.target.recipient if known.name else url.record.recipient
    return Key(recipient) if recipient else None


def _request(
    name: str, url: str, secrets: TransferSecrets | None, key: Key | None, rate: int
) -> tuple[CreateMirrorRequest, MirrorStore]:
    is_named = isinstance(url, BoundName)
    if key and not (key.identities or is_named):
        raise InvalidError(
            "Both clusters read an encrypted mirror, so each needs the private key.",
            "Give the file that `curve backup keygen` has written.",
        )
    target = backup_target(url, secrets, key, rate, keep=1)
    store = MirrorStore(Repository(url if is_named else target.url, target.secrets), name, key)
    store.check_name()
    target.keep, target.secrets.data_key = 0, key.identities[0] if key and key.identities else ""
    return CreateMirrorRequest(name=name, target=target), store


def enable_request(
    name: str,
    url: str,
    secrets: TransferSecrets | None,
    key: Key | None,
    rate: int,
    *,
    exists: bool,
    replace: bool = False,
    known: Mirror | None = None,
) -> CreateMirrorRequest:
    """`exists` says that the cluster has this mirror. With that mirror as `known`, `url` may be a
    new address. The caller adds the volumes.
    """
    request, store = _request(name, url, secrets, key, rate)
    _note_move(request, store, known, may_be_empty=replace)
    if not exists or request.moves:
        store.check_encryption(is_new=True)
    if not exists and store.site_ids():
        if not replace:
            raise ExistsError(
                f"{request.target.url} has a mirror '{name}' of another cluster.",
                command_text(
                    "Run `curve mirror follow {}`, or choose another name. If no cluster uses "
                    "that mirror any more, --replace deletes it from the repository.",
                    name,
                ),
            )
        store.delete_all()
    return request


def follow_request(
    name: str,
    url: str,
    secrets: TransferSecrets | None,
    key: Key | None,
    rate: int,
    *,
    exists: bool,
    replace: bool = False,
    known: Mirror | None = None,
) -> CreateMirrorRequest:
    repository = Repository(url, secrets)  # a mistyped URL must not create one
    request, store = _request(name, url, secrets, key, rate)
    sites = _verified_sites(store)
    if not sites:
        raise NotFoundError(
            f"{repository.url} has no mirror '{name}'.",
            f"Its mirrors are: {', '.join(mirror_names(repository)[:20]) or 'none'}.",
        )
    _note_move(request, store, known, may_be_empty=False)
    # Of two primaries, the one that was promoted later has taken over from the other.
    source_id = max(sites, key=lambda i: (sites[i].role in SENDING_ROLES, sites[i].since_ms))
    for site_id in () if exists else set(store.site_ids()) - {source_id}:
        if not replace:
            who = f"cluster {sites[site_id].cluster!r}" if site_id in sites else "a cluster"
            raise ConflictError(
                f"Mirror '{name}' has two sides already.",
                f"With --replace, this cluster takes the place of {who}, which must be lost.",
            )
        store.remove_site(site_id)
    request.follows = sites[source_id].mirror_id
    request.every_seconds = sites[source_id].every_seconds
    return request


def _note_move(
    request: CreateMirrorRequest, store: MirrorStore, known: Mirror | None, *, may_be_empty: bool
) -> None:
    """A mistyped address must not part the two sides."""
    place = request.target.url.partition("?")[0]
    if not (known and known.mirror_id) or known.target.url.partition("?")[0] == place:
        return
    found = {each.mirror_id for each in _verified_sites(store).values()}
    if found - {known.mirror_id}:
        raise ConflictError(f"{place} has another mirror '{known.name}'.", "Check the address.")
    if not (found or may_be_empty):
        raise ConflictError(
            f"Mirror '{known.name}' uses the repository {known.target.url}, and is not in {place}.",
            "To move it, copy that repository first, or give --replace to send all data again.",
        )
    request.moves = True


def _verified_sites(store: MirrorStore) -> dict[str, Site]:
    ids = store.site_ids()
    # Without the private key, only the worker can check the signatures.
    public = store.key.recipient if store.key and not store.key.identities else ""
    found = store.sites(ids, verify=not public).items()
    sites = {i: each for i, each in found if each and public in ("", each.recipient)}
    if sites:
        return sites
    for each in filter(None, store.sites(ids, verify=False).values()):
        if not each.recipient:
            raise InvalidError(
                f"Mirror '{store.name}' is not encrypted.",
                "Leave --key-file out, and use no repository that has a key.",
            )
        how = " with another key" if store.key else ""
        raise UnauthenticatedError(
            f"Mirror '{store.name}' is encrypted{how}.",
            "Give the private key that the other cluster has: --key-file FILE",
        )
    return {}
