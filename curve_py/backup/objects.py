"""Named objects in a bucket or a directory: all that a repository needs of its storage.

An object appears whole or not at all, is durable when `put` returns, and is in every listing that
begins after that. Calls block and raise CurveError. Several threads may share a store.
"""

from __future__ import annotations

import contextlib
import errno
import os
import secrets as random
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Protocol

from curve_py.backup.location import Location, parse_location
from curve_py.errors import ConflictError, NotFoundError, UnavailableError, UnsupportedError
from curve_py.files import sync_folder
from curve_py.host_errors import explain
from curve_py.proto.transfer_pb2 import TransferSecrets

OBJECT_BYTES_MAX = 1024**3
# What a network or FUSE file system answers while its server is away.
_AWAY = (errno.EIO, errno.ESTALE, errno.ENOTCONN, errno.ETIMEDOUT, errno.EHOSTDOWN)


class Objects(Protocol):
    location: Location
    secrets: TransferSecrets  # with which another process can open `location`

    def get(self, key: str, offset: int = 0, size: int = 0) -> bytes:
        """`size` 0 reads the whole object. Raises NotFoundError."""
        ...

    def put(self, key: str, data: bytes, *, replace: bool = True) -> None:
        """Without `replace`, an object that exists stays as it is, if the storage can do that."""
        ...

    def delete(self, key: str) -> None:
        """A missing object is no error."""
        ...

    def keys(self, prefix: str) -> Iterator[str]:
        """Yields the keys below `prefix`, which ends with a slash."""
        ...


def open_objects(url: str, secrets: TransferSecrets | None = None) -> Objects:
    location = parse_location(url)
    return _InBucket(location, secrets) if location.bucket else _InDirectory(location)


class _InBucket:
    def __init__(self, location: Location, secrets: TransferSecrets | None) -> None:
        from curve_py.backup.s3 import Bucket

        bucket = Bucket(location, secrets)
        self.location, self.secrets = bucket.location, bucket.secrets
        self._client, self._errors = bucket.client, bucket.errors
        self._root = location.path and f"{location.path}/"

    @contextlib.contextmanager
    def _about(self, key: str) -> Iterator[dict[str, Any]]:
        with self._errors(self._root + key):
            yield {"Bucket": self.location.bucket, "Key": self._root + key}

    def get(self, key: str, offset: int = 0, size: int = 0) -> bytes:
        with self._about(key) as arguments:
            if size:
                arguments["Range"] = f"bytes={offset}-{offset + size - 1}"
            answer = self._client.get_object(**arguments)
            with contextlib.closing(answer["Body"]) as body:
                is_huge = answer.get("ContentLength", 0) > OBJECT_BYTES_MAX
                return body.read(OBJECT_BYTES_MAX if is_huge else None)

    def put(self, key: str, data: bytes, *, replace: bool = True) -> None:
        if not replace:
            with contextlib.suppress(UnsupportedError):
                with contextlib.suppress(ConflictError), self._about(key) as arguments:
                    self._client.put_object(**arguments, Body=data, IfNoneMatch="*")
                return
        with self._about(key) as arguments:
            self._client.put_object(**arguments, Body=data)

    def delete(self, key: str) -> None:
        with contextlib.suppress(NotFoundError), self._about(key) as arguments:
            self._client.delete_object(**arguments)

    def keys(self, prefix: str) -> Iterator[str]:
        with self._errors():
            pages = self._client.get_paginator("list_objects_v2")
            for page in pages.paginate(Bucket=self.location.bucket, Prefix=self._root + prefix):
                for found in page.get("Contents", ()):
                    yield found["Key"].removeprefix(self._root)


class _InDirectory:
    def __init__(self, location: Location) -> None:
        self.location, self.secrets = location, TransferSecrets()
        self._root = Path(location.path)

    @contextlib.contextmanager
    def _about(self, key: str) -> Iterator[Path]:
        try:
            yield self._root / key
        except FileNotFoundError:
            raise NotFoundError(f"{self._root / key} is missing.") from None
        except OSError as error:
            if error.errno in _AWAY:
                message = f"{self._root / key} cannot be reached: {error.strerror}."
                raise UnavailableError(message, "Check its file system and mount.") from None
            error.filename = error.filename or str(self._root / key)
            raise explain(error) from None

    def get(self, key: str, offset: int = 0, size: int = 0) -> bytes:
        with self._about(key) as path, open(path, "rb") as file:
            file.seek(offset)
            return file.read(min(size or os.fstat(file.fileno()).st_size, OBJECT_BYTES_MAX))

    def put(self, key: str, data: bytes, *, replace: bool = True) -> None:
        with self._about(key) as path:
            fresh = path.with_name(f".{random.token_hex(8)}.new")
            self._create_folder(path.parent)
            try:
                with open(fresh, "xb") as file:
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
            folder.mkdir(0o770 if folder == self._root else 0o777, exist_ok=True)
            sync_folder(folder.parent)

    def delete(self, key: str) -> None:
        with contextlib.suppress(NotFoundError), self._about(key) as path:
            path.unlink()
            sync_folder(path.parent)
            with contextlib.suppress(OSError):  # it is not empty
                path.parent.rmdir()

    def keys(self, prefix: str) -> Iterator[str]:
        entries: list[tuple[str, bool]] = []
        with contextlib.suppress(NotFoundError), self._about(prefix) as path:
            entries = sorted((entry.name, entry.is_dir()) for entry in os.scandir(path))
        for name, is_folder in entries:
            yield from self.keys(f"{prefix}{name}/") if is_folder else [prefix + name]
