"""The operations on named repositories. The code that opens one is imported only when needed."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from curve_py.client.core.calls import Calling, Operation, Rpc
from curve_py.errors import (
    ConflictError,
    CurveError,
    ErrorKind,
    ExistsError,
    InvalidError,
    NotFoundError,
)
from curve_py.proto import repository_pb2 as pb
from curve_py.records.repositories import RepositoryInfo, repository_info

if TYPE_CHECKING:
    from curve_py.backup.named import Call
    from curve_py.backup.repository import Repository


# True: those of the usual AWS settings. False: none. Or an access key id and its secret key.
Credentials = bool | tuple[str, str]


def locate(url: str) -> Operation[str]:
    """Makes a name usable in the `Blocking` steps that follow. A URL stays as it is."""
    from curve_py.backup.location import is_name
    from curve_py.backup.named import bind

    found: str = (yield Calling(partial(bind, url))) if is_name(url.strip()) else url
    return found


def get(name: str) -> Operation[RepositoryInfo]:
    request = pb.RepositoryRequest(name=name, with_users=True)
    return repository_info((yield Rpc("GetRepository", request)))


def list_repositories() -> Operation[list[RepositoryInfo]]:
    answer = yield Rpc("ListRepositories", pb.ListRepositoriesRequest())
    return [repository_info(each) for each in answer.repositories]


def delete(name: str) -> Operation[None]:
    yield Rpc("DeleteRepository", pb.RepositoryRequest(name=name))


def create(
    name: str, url: str, key_file: Path | str | None, pool: str, credentials: Credentials
) -> Operation[RepositoryInfo]:
    request = pb.PutRepositoryRequest(name=name, create=True, url=url, pool=pool)
    return (yield from _change(request, key_file, credentials))


def update(
    name: str,
    url: str,
    key_file: Path | str | None,
    no_encryption: bool,
    credentials: Credentials | None,
) -> Operation[RepositoryInfo]:
    if key_file and no_encryption:
        raise InvalidError("--key-file and --no-encryption exclude each other.", "Give one.")
    if not (url or key_file or no_encryption) and credentials is None:
        raise InvalidError("No change is named.", "Give --credentials, --url or --key-file.")
    request = pb.PutRepositoryRequest(name=name, url=url, key="" if no_encryption else None)
    return (yield from _change(request, key_file, credentials))


def _change(
    request: pb.PutRepositoryRequest, key_file: Path | str | None, credentials: Credentials | None
) -> Operation[RepositoryInfo]:
    def work(call: Call) -> RepositoryInfo:
        from curve_py.backup.keys import read_key

        if key := read_key(key_file):
            request.key = "\n".join(key.identities) or key.recipient
        if isinstance(credentials, tuple):
            request.secrets.access_key_id, request.secrets.secret_access_key = credentials
        stores = None if credentials is None else bool(credentials)
        return put(call, request, stores_credentials=stores)

    changed: RepositoryInfo = yield Calling(work)
    return changed


def put(
    call: Call, request: pb.PutRepositoryRequest, *, stores_credentials: bool | None
) -> RepositoryInfo:
    """Tries new credentials or a new URL first, so that a mistake stops no backup. Blocks.

    Without `secrets` in the request, the usual AWS settings apply. If `stores_credentials` is None,
    the credentials change only with the URL.
    """
    from curve_py.backup.objects import InBucket, check_abilities
    from curve_py.backup.repository import Repository

    if not re.fullmatch("[ -~]*", request.secrets.access_key_id):  # an error would quote it
        raise InvalidError("An access key id is one line of ASCII.", "Correct the credentials.")
    known, repository = _known(call, request), None
    if request.url or stores_credentials is not None:
        url = request.url or known.url
        if stores_credentials is None:
            stores_credentials = known.has_credentials or known.url.startswith("file:")
        if url != known.url:
            _check_moved(known, request)
        repository = Repository(url, request.secrets, create=url != known.url)
        objects = repository.objects
        check_abilities(objects)
        request.url = url
        if url != known.url:
            place = objects.exact_location() if isinstance(objects, InBucket) else objects.location
            request.url = str(place)
        request.ClearField("secrets")
        if stores_credentials:
            request.secrets.CopyFrom(objects.secrets)
    with _setting_key(call, known, request, repository):
        return repository_info(call("PutRepository", request))


@contextlib.contextmanager
def _setting_key(
    call: Call, known: pb.NamedRepository, request: pb.PutRepositoryRequest, at: Repository | None
) -> Iterator[None]:
    """Records the key in the repository before the cluster resumes its tasks with it, and takes
    that back if the cluster refuses. Only an update replaces or removes a key.
    """
    from curve_py.backup import encryption
    from curve_py.backup.keys import parse_key
    from curve_py.backup.named import bind
    from curve_py.backup.repository import Repository

    wanted, replaces = known.recipient, request.HasField("key") and not request.create
    if request.HasField("key"):
        wanted = request.key and parse_key(request.key).recipient
    if request.managed_by and wanted == known.recipient:  # the operator repeats its requests
        replaces = False
    if not replaces and request.url in ("", known.url):
        yield
        return
    repository = at or Repository(bind(request.name, call))
    before = repository.recipient
    if wanted and not encryption.key_of(repository):
        encryption.check_no_plain_mirror(repository)
    if replaces:
        repository.write_marker(wanted)
    else:
        encryption.admit(repository, wanted)
    try:
        yield
    except CurveError as error:
        if error.kind not in (ErrorKind.UNAVAILABLE, ErrorKind.TIMEOUT):  # it may have committed
            with contextlib.suppress(CurveError):
                repository.write_marker(before)
        raise


def _known(call: Call, request: pb.PutRepositoryRequest) -> pb.NamedRepository:
    """A mistyped name must not create a repository at the URL."""
    from curve_py.backup.location import is_name
    from curve_py.backup.named import BoundName, bind

    if not is_name(request.name):
        raise InvalidError(
            "A repository's name has up to 128 letters, digits, '.', '_' and '-'.",
            "Begin it with a letter or a digit, and give it before the URL.",
        )
    try:
        found = bind(request.name, call, with_users=True)
    except NotFoundError:
        if request.create:
            return pb.NamedRepository()
        raise
    if request.create:
        message = f"Repository '{request.name}' exists."
        raise ExistsError(message, "Change it with `curve repository update`.")
    assert isinstance(found, BoundName)
    return found.record


def _check_moved(known: pb.NamedRepository, request: pb.PutRepositoryRequest) -> None:
    """Loads and mirrors go on at the new address, so it must have what they read."""
    from curve_py.backup.repository import Repository, check_complete
    from curve_py.transfers.mirror.store import mirror_names

    if not (known.needed_backups or known.needed_mirrors):
        return
    try:
        repository = Repository(request.url, request.secrets)
        for backup in set(known.needed_backups):
            check_complete(repository.find(backup))
        if missing := set(known.needed_mirrors) - set(mirror_names(repository)):
            raise NotFoundError(f"{repository.url} has no mirror '{min(missing)}'.")
    except NotFoundError as error:
        raise ConflictError(
            f"Restores or mirrors still read repository '{known.name}'. {error.message}",
            "Copy the repository's objects to the new address first.",
        ) from None
