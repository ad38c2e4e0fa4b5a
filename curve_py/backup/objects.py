"""Named objects in a bucket or a directory: all that a repository needs of its storage.

An object appears whole or not at all, is durable when `put` returns, and is in every listing that
begins after that. Calls block and raise CurveError. Several threads may share a store.
"""

from __future__ import annotations

import contextlib
import errno
import os
import secrets as random
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Any, Protocol

from curve_py.backup import file_access
from curve_py.backup.layout import MARKER, are_twins
from curve_py.backup.location import Location, parse_location
from curve_py.backup.named import BoundName, repository_remedy
from curve_py.backup.unreadable import ArchivedError, RequestFailedError, UnreadableError
from curve_py.base.chart import own_release
from curve_py.base.files import sync_folder
from curve_py.base.host_errors import explain
from curve_py.errors import (
    ConflictError,
    CorruptError,
    InvalidError,
    NotFoundError,
    UnauthenticatedError,
    UnavailableError,
    UnsupportedError,
)
from curve_py.proto.transfer_pb2 import TransferSecrets

if TYPE_CHECKING:
    from types_boto3_s3.type_defs import GetObjectOutputTypeDef, ObjectTypeDef

    from curve_py.backup.s3 import Sign

SIGNED_SECONDS = 900  # as much as S3 lets clocks differ
OBJECT_BYTES_MAX = 1024**3
BATCH_KEYS_MAX = 1000
STANDARD_CLASS = "STANDARD"
# What a network or FUSE file system answers while its server is away.
_AWAY = (errno.EIO, errno.ESTALE, errno.ENOTCONN, errno.ETIMEDOUT, errno.EHOSTDOWN)
# What a file system answers for a bad sector, or for corruption that it has found.
_BAD_FILE = (errno.EIO, errno.EBADMSG, errno.EUCLEAN)

# Surrounds each call to a directory, which has no timeout and may hang with its server.
Guard = Callable[[], contextlib.AbstractContextManager[object]]


class Objects(Protocol):
    location: Location
    secrets: TransferSecrets  # with which another process can open `location`
    keeps_versions: bool  # as the answers so far have shown; a deletion then frees no space

    @property
    def ignores_case(self) -> bool:
        """Whether keys that differ only in case name one object, as on exFAT and SMB."""
        ...

    def spelling(self, prefix: str, name: str) -> str:
        """The name with which the object or folder `name` below `prefix` was created, if any."""
        ...

    def get(self, key: str, offset: int = 0, size: int = 0) -> bytes:
        """Reads at most `size` bytes, or with 0 the whole object. Raises NotFoundError."""
        ...

    def holds(self, key: str, size: int) -> bool:
        """Whether so many bytes can be read, and not only from the temporary copy of an archived
        object. It reads the last of them, and raises like `get`.
        """
        ...

    def put(self, key: str, data: bytes, *, replace: bool = True) -> None:
        """Without `replace`, an object that exists stays as it is, unless two writers race."""
        ...

    def delete(self, key: str) -> None:
        """A missing object is no error."""
        ...

    def delete_batch(self, keys: Sequence[str]) -> list[str]:
        """Tries to delete up to BATCH_KEYS_MAX objects with one request. Returns those left."""
        ...

    def keys(self, prefix: str, after: str = "") -> Iterator[str]:
        """Yields the keys below `prefix`, which ends with a slash, from behind the key `after`."""
        ...

    def sizes(self, prefix: str) -> Iterator[tuple[str, int]]:
        """Like `keys`, each with the size of its object."""
        ...

    def entries(self, prefix: str) -> Iterator[tuple[str, int, str]]:
        """Like `sizes`, each with its storage class."""
        ...

    def times(self, prefix: str) -> Iterator[tuple[str, float]]:
        """Like `keys`, each with the time of its writing, in seconds by the storage's clock."""
        ...


def open_objects(
    url: str, secrets: TransferSecrets | None = None, guard: Guard = contextlib.nullcontext
) -> Objects:
    if isinstance(url, BoundName):
        if url.record.has_credentials:
            return _SignedByCluster(url)
        url, secrets = url.record.url, None
    location = parse_location(url)
    return InBucket(location, secrets) if location.bucket else _InDirectory(location, guard)


def check_abilities(objects: Objects) -> None:
    """Tries each kind of request that a backup needs, so that none is refused only at its end."""
    key = f"probes/{random.token_hex(8)}"
    objects.put(key, b"probe", replace=False)
    try:
        is_listed, part = key in objects.keys("probes/"), objects.get(key, 1, 3)
    finally:
        objects.delete(key)
    if not is_listed or part != b"rob":
        flaw = "does not return a part of an object" if is_listed else "lists new objects late"
        raise UnsupportedError(
            f"The server of {objects.location} {flaw}, so backups there would not be safe.",
            "Use another store, or reach this one without a cache in front of it.",
        )


class InBucket:
    ignores_case = False

    def __init__(
        self,
        location: Location,
        secrets: TransferSecrets | None,
        sign: Sign | None = None,
        if_refused: str = "",
    ) -> None:
        from curve_py.backup.s3 import Bucket

        self._bucket = bucket = Bucket(location, secrets, sign)
        bucket.if_refused = if_refused or bucket.if_refused
        self.location, self.secrets = bucket.location, bucket.secrets
        self.keeps_versions = False
        self._client, self._errors = bucket.client, bucket.errors
        self._root = location.path and f"{location.path}/"

    @contextlib.contextmanager
    def _about(self, key: str) -> Iterator[dict[str, Any]]:
        with self._errors(self._root + key):
            yield {"Bucket": self.location.bucket, "Key": self._root + key}

    def spelling(self, prefix: str, name: str) -> str:
        return name

    def _check(self, answer: Mapping[str, object]) -> None:
        if not answer.get("ETag"):
            raise self._bucket.not_s3()
        self.keeps_versions |= answer.get("VersionId", "null") != "null"

    def get(self, key: str, offset: int = 0, size: int = 0) -> bytes:
        limit = size or OBJECT_BYTES_MAX

        def read(answer: GetObjectOutputTypeDef) -> bytes:
            with self._about(key), contextlib.closing(answer["Body"]) as body:
                self._check(answer)
                if offset and not answer.get("ContentRange", "").startswith(f"bytes {offset}-"):
                    raise self._bucket.not_s3()
                is_within = answer.get("ContentLength", limit + 1) <= limit
                return body.read(None if is_within else limit)

        try:
            answer = self._ask_for(key, offset, size)
            with contextlib.suppress(UnavailableError):  # boto3 repeats no broken body
                return read(answer)
            return read(self._ask_for(key, offset, size))
        except ArchivedError as error:
            raise UnreadableError(error.message, error.remedy) from None
        except CorruptError:  # the range begins beyond the end
            return b""

    def holds(self, key: str, size: int) -> bool:
        try:
            answer = self._ask_for(key, size - 1, 1)
        except (ArchivedError, CorruptError):
            return False
        with self._about(key), contextlib.closing(answer["Body"]) as body:
            self._check(answer)
            return bool(body.read(1)) and "expiry-date" not in answer.get("Restore", "")

    def _ask_for(self, key: str, offset: int, size: int) -> GetObjectOutputTypeDef:
        with self._about(key) as arguments:
            if size:
                arguments["Range"] = f"bytes={offset}-{offset + size - 1}"
            return self._client.get_object(**arguments)

    def put(self, key: str, data: bytes, *, replace: bool = True) -> None:
        if not replace:
            # Servers that lack conditional writes refuse them in many ways.
            with contextlib.suppress(UnsupportedError, InvalidError):
                with contextlib.suppress(ConflictError):
                    self._put(key, data, IfNoneMatch="*")
                return
            with contextlib.suppress(NotFoundError):
                self.get(key, 0, 1)
                return
        self._put(key, data)

    def _put(self, key: str, data: bytes, **options: Any) -> None:
        from curve_py.backup.s3 import content_md5

        digest = content_md5(data)  # A bucket with Object Lock takes no upload without one.
        with self._about(key) as arguments:
            self._check(
                self._client.put_object(**arguments, **options, Body=data, ContentMD5=digest)
            )

    def delete(self, key: str) -> None:
        with contextlib.suppress(NotFoundError), self._about(key) as arguments:
            self._client.delete_object(**arguments)

    def delete_batch(self, keys: Sequence[str]) -> list[str]:
        deleted: set[str] = set()
        # Servers that lack this request, or its checksum, refuse it in many ways.
        refusals = UnsupportedError, InvalidError, UnauthenticatedError
        with contextlib.suppress(*refusals), self._errors():
            answer = self._client.delete_objects(
                Bucket=self.location.bucket,
                Delete={"Objects": [{"Key": self._root + key} for key in keys]},
            )
            deleted = {each.get("Key", "") for each in answer.get("Deleted", ())}
        return [key for key in keys if self._root + key not in deleted]

    def keys(self, prefix: str, after: str = "") -> Iterator[str]:
        return (each[0] for each in self.entries(prefix, after))

    def sizes(self, prefix: str) -> Iterator[tuple[str, int]]:
        return (each[:2] for each in self.entries(prefix))

    def entries(self, prefix: str, after: str = "") -> Iterator[tuple[str, int, str]]:
        for key, found in self._listing(prefix, after):
            yield key, found.get("Size", 0), found.get("StorageClass", STANDARD_CLASS)

    def times(self, prefix: str) -> Iterator[tuple[str, float]]:
        for key, found in self._listing(prefix):
            yield key, found["LastModified"].timestamp() if "LastModified" in found else 0.0

    def _listing(self, prefix: str, after: str = "") -> Iterator[tuple[str, ObjectTypeDef]]:
        start: dict[str, Any] = {"StartAfter": self._root + after} if after else {}
        with self._errors():
            pages = self._client.get_paginator("list_objects_v2")
            for page in pages.paginate(
                Bucket=self.location.bucket, Prefix=self._root + prefix, **start
            ):
                for found in page.get("Contents", ()):
                    yield found["Key"].removeprefix(self._root), found

    def exact_location(self) -> Location:
        """Returns the location with the region that a listing has shown, because a signed URL
        follows no redirect.
        """
        return replace(self.location, region=self._bucket.stated_region or self.location.region)

    def signed_url(self, action: str, key: str, continuation: str = "", after: str = "") -> str:
        """Permits its holder this one request. It does not block."""
        if action not in ("get", "put", "delete", "list") or (action == "list") != key.endswith(
            "/"
        ):
            raise InvalidError("A request gets, puts or deletes an object, or lists a folder.")
        with self._about(key) as arguments:
            if action == "list":
                arguments.update(Prefix=arguments.pop("Key"), EncodingType="url")
                arguments.update({"ContinuationToken": continuation} if continuation else {})
                arguments.update({"StartAfter": self._root + after} if after else {})
            method = "list_objects_v2" if action == "list" else f"{action}_object"
            return self._client.generate_presigned_url(method, arguments, SIGNED_SECONDS)


class _SignedByCluster(InBucket):
    """The bucket of a named repository, whose credentials stay in the cluster."""

    def __init__(self, name: BoundName) -> None:
        remedy = repository_remedy(name, name.record.managed_by)
        super().__init__(parse_location(name.record.url), None, self._sign, remedy)
        self._name = name

    def _sign(self, method: str, arguments: Mapping[str, Any]) -> str:
        if "Key" in arguments:
            return self._name.use(method.lower(), arguments["Key"].removeprefix(self._root))
        folder = arguments["Prefix"].removeprefix(self._root)
        after = arguments.get("StartAfter", "").removeprefix(self._root)
        return self._name.use("list", folder, arguments.get("ContinuationToken", ""), after=after)

    def put(self, key: str, data: bytes, *, replace: bool = True) -> None:
        if key.startswith("backups/"):
            self._name.use("mark", key, data=data)
        else:
            super().put(key, data, replace=replace)

    def delete_batch(self, keys: Sequence[str]) -> list[str]:
        return list(keys)  # a signature would not cover the keys


class _InDirectory:
    keeps_versions = False

    def __init__(self, location: Location, guard: Guard) -> None:
        self.location, self.secrets = location, TransferSecrets()
        self._root, self._guard = Path(location.path), guard

    @contextlib.contextmanager
    def _about(self, key: str) -> Iterator[Path]:
        try:
            with self._guard():
                yield self._root / key
        except FileNotFoundError:
            raise NotFoundError(f"{self._root / key} is missing.") from None
        except OSError as error:
            if error.errno in _AWAY + _BAD_FILE:
                message = f"{self._root / key} cannot be reached: {error.strerror}."
                kind = RequestFailedError if error.errno in _BAD_FILE else UnavailableError
                raise kind(message, "Check its file system and mount.") from None
            error.filename = error.filename or str(self._root / key)
            explained = explain(error)
            if error.errno == errno.EROFS and own_release():
                remedy = "Mount it with the chart's backups.volumes and backups.volumeMounts."
                raise type(explained)(explained.message, remedy) from None
            raise explained from None

    @cached_property
    def ignores_case(self) -> bool:
        with self._about(MARKER.upper()) as path:
            return path.exists()

    def spelling(self, prefix: str, name: str) -> str:
        if not self.ignores_case:
            return name
        with contextlib.suppress(NotFoundError), self._about(prefix) as path:
            return next((each for each in os.listdir(path) if are_twins(each, name)), name)
        return name

    def get(self, key: str, offset: int = 0, size: int = 0) -> bytes:
        with self._about(key) as path, open(path, "rb") as file:
            file.seek(offset)
            return file.read(min(size or OBJECT_BYTES_MAX, os.fstat(file.fileno()).st_size))

    def holds(self, key: str, size: int) -> bool:
        return bool(self.get(key, size - 1, 1))

    def put(self, key: str, data: bytes, *, replace: bool = True) -> None:
        with self._about(key) as path:
            fresh = path.with_name(f".{random.token_hex(8)}.new")
            self._create_folder(path.parent)
            try:
                # The marker has no secret, and every user of the directory must read it.
                created = file_access.create_file(fresh, self._root.stat(), is_public=key == MARKER)
                with open(created, "wb") as file:
                    file.write(data)
                    file.flush()
                    os.fsync(file.fileno())
                if replace or not path.exists():
                    fresh.replace(path)
            finally:
                fresh.unlink(missing_ok=True)
            sync_folder(path.parent)

    def _create_folder(self, folder: Path) -> None:
        if not folder.is_dir():
            self._create_folder(folder.parent)
            top = self._root if self._root in folder.parents else folder.parent
            file_access.create_folder(folder, top.stat())
            sync_folder(folder.parent)

    def delete(self, key: str) -> None:
        with contextlib.suppress(NotFoundError), self._about(key) as path:
            path.unlink()
            sync_folder(path.parent)
            with contextlib.suppress(OSError):  # it is not empty
                path.parent.rmdir()

    def delete_batch(self, keys: Sequence[str]) -> list[str]:
        return list(keys)

    def keys(self, prefix: str, after: str = "") -> Iterator[str]:
        entries: list[str] = []
        with contextlib.suppress(NotFoundError), self._about(prefix) as path:
            entries = sorted(prefix + _entry_name(each) for each in os.scandir(path))
        for key in entries:
            if key.endswith("/") and (key > after or after.startswith(key)):
                yield from self.keys(key, after)
            elif key > after:
                yield key

    def sizes(self, prefix: str) -> Iterator[tuple[str, int]]:
        return ((key, found.st_size if found else 0) for key, found in self._statuses(prefix))

    def times(self, prefix: str) -> Iterator[tuple[str, float]]:
        return ((key, found.st_mtime if found else 0.0) for key, found in self._statuses(prefix))

    def _statuses(self, prefix: str) -> Iterator[tuple[str, os.stat_result | None]]:
        for key in self.keys(prefix):
            with contextlib.suppress(NotFoundError):
                found = None  # one bad file must not hide the others
                with contextlib.suppress(RequestFailedError), self._about(key) as path:
                    found = path.stat()
                yield key, found

    def entries(self, prefix: str) -> Iterator[tuple[str, int, str]]:
        return ((*each, STANDARD_CLASS) for each in self.sizes(prefix))


def _entry_name(entry: os.DirEntry[str]) -> str:
    return f"{entry.name}/" if entry.is_dir() else entry.name
