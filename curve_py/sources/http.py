"""A file on an HTTP server as a source.

If the server has ranges and a validator, each read is a request. Some servers ignore If-Match, so
the client itself compares each response with the pinned version. From any other server, the file
is downloaded in one response to a temporary file. Any thread; may block.
"""

from __future__ import annotations

import io
import os
import re
import shutil
import tempfile
import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from dataclasses import replace

from urllib3 import BaseHTTPResponse

from curve_py.errors import ClosedError, HostExhaustedError, NotFoundError, UnavailableError
from curve_py.host_errors import explain
from curve_py.sizes import format_size
from curve_py.sources.file import FileSource
from curve_py.sources.formats import HEAD_BYTES
from curve_py.sources.http_client import HttpClient
from curve_py.sources.pin import Pin, changed_error
from curve_py.sources.source import Range

_CONTENT_RANGE = re.compile(r"bytes ([0-9]{1,18})-([0-9]{1,18})/([0-9]{1,18})")
_PIECE_BYTES = 256 * 1024


def probe(client: HttpClient, check_head: Callable[[bytes], object]) -> tuple[Pin, bytes, bool]:
    """Returns the file's version, its first bytes, and whether it can be read by ranges.

    `check_head` may refuse the file before it is read to its end in order to learn its size.
    """
    with client.get(f"0-{HEAD_BYTES - 1}") as (response, host):
        head = response.read(HEAD_BYTES)
        if (found := _content_range(response)) and found[0] == 0:
            pin = _pin(response, host, found[2])
            if pin.tag or pin.modified:
                return pin, head, True
    with client.get() as (response, host):
        stated_bytes = response.length_remaining
        head = response.read(HEAD_BYTES)
        check_head(head)
        size_bytes = stated_bytes or len(head)
        _check_space(client.name, size_bytes)
        while stated_bytes is None and (piece := response.read(_PIECE_BYTES)):
            size_bytes += len(piece)
            _check_space(client.name, size_bytes)
        pin = _pin(response, host, size_bytes)
    return replace(pin, nonce="" if pin.tag or pin.modified else os.urandom(8).hex()), head, False


class RangeSource:
    def __init__(self, client: HttpClient, pin: Pin) -> None:
        self._client, self._pin = client, pin
        self.size_bytes = pin.size_bytes

    def data_ranges(self, offset: int) -> Iterator[Range]:
        if offset < self.size_bytes:
            yield offset, self.size_bytes - offset

    def read(self, offset: int, size: int) -> bytes:
        data = b""
        try:
            while len(data) < size:  # a server may send only the beginning of a range
                data += self._read_some(offset + len(data), offset + size - 1)
        except NotFoundError as error:  # also a reverse proxy's answer while its server is away
            raise UnavailableError(error.message, error.remedy) from None
        return data

    def close(self) -> None:
        self._client.close()

    def _read_some(self, first: int, last: int) -> bytes:
        name = self._client.name
        with self._client.get(f"{first}-{last}") as (response, host):
            if response.status == 416:
                raise changed_error(name)
            if found := _content_range(response):
                _check_version(name, self._pin, _pin(response, host, found[2]))
                if first == found[0] <= found[1] <= last:
                    size = found[1] - first + 1
                    if len(data := response.read(size + 1)) == size:
                        return data
            elif "html" not in response.headers.get("Content-Type", ""):  # no maintenance page
                _check_version(name, self._pin, _pin(response, host, self.size_bytes))
            raise UnavailableError(
                f"The server of {name} does not answer with the requested range.",
                "Check the server and any proxy in front of it.",
            )


class DownloadSource:
    """The first call downloads the file. `close` interrupts that."""

    def __init__(self, client: HttpClient, pin: Pin) -> None:
        self._client, self._pin = client, pin
        self.size_bytes = pin.size_bytes
        self._lock = threading.Lock()
        self._copy: FileSource | None = None
        self._closed = False

    def data_ranges(self, offset: int) -> Iterator[Range]:
        yield from self._downloaded().data_ranges(offset)

    def read(self, offset: int, size: int) -> bytes:
        return self._downloaded().read(offset, size)

    def close(self) -> None:
        self._closed = True
        with self._lock:
            self._client.close()
            if self._copy is not None:
                self._copy.close()

    def _downloaded(self) -> FileSource:
        with self._lock, ExitStack() as on_failure:
            self._check_open()
            if self._copy is None:
                try:
                    file = on_failure.enter_context(tempfile.TemporaryFile(buffering=0))
                    self._download(file)
                except OSError as error:
                    error.filename = error.filename or tempfile.tempdir
                    raise explain(error) from None
                self._copy = FileSource(file, self._client.name)
                on_failure.pop_all()
            return self._copy

    def _download(self, file: io.FileIO) -> None:
        name = self._client.name
        with (
            self._client.get() as (response, host),
            open(file.fileno(), "wb", closefd=False) as copy,
        ):
            _check_version(name, self._pin, _pin(response, host, self.size_bytes))
            while copy.tell() <= self.size_bytes and (piece := response.read(_PIECE_BYTES)):
                self._check_open()
                if piece == bytes(len(piece)):
                    copy.seek(len(piece), os.SEEK_CUR)
                else:
                    copy.write(piece)
            size_bytes = copy.truncate()
        # The file may have been overwritten while the server was sending it.
        with self._client.get() as (response, host):
            _check_version(name, self._pin, _pin(response, host, size_bytes))

    def _check_open(self) -> None:
        if self._closed:
            raise ClosedError(f"The image {self._client.name} was closed.")


def _content_range(response: BaseHTTPResponse) -> tuple[int, ...] | None:
    """The first and last offset of a partial response, and the size of the file."""
    found = _CONTENT_RANGE.fullmatch(response.headers.get("Content-Range", ""))
    return tuple(map(int, found.groups())) if found and response.status == 206 else None


def _pin(response: BaseHTTPResponse, host: str, size_bytes: int) -> Pin:
    tag, modified = response.headers.get("ETag", ""), response.headers.get("Last-Modified", "")
    return Pin(size_bytes, "" if tag.startswith("W/") else tag, modified, host)


def _check_version(name: str, pinned: Pin, seen: Pin) -> None:
    # Mirrors compute ETags in their own ways, but they keep a file's date.
    by_date = pinned.modified and seen.host != pinned.host and seen.tag != pinned.tag
    if by_date or not pinned.tag:
        expected, found = pinned.modified, seen.modified
    else:
        expected, found = pinned.tag, seen.tag
    if expected and not found:
        raise UnavailableError(
            f"The server of {name} no longer says which version of the image it sends.",
            "Check that the server and any proxy in front of it send ETag and Last-Modified.",
        )
    if (found, seen.size_bytes) != (expected, pinned.size_bytes):
        raise changed_error(name)


def _check_space(name: str, size_bytes: int) -> None:
    where = tempfile.gettempdir()
    if size_bytes > (free_bytes := shutil.disk_usage(where).free):
        raise HostExhaustedError(
            f"{name} must be downloaded whole, but {where} has {format_size(free_bytes)} free.",
            "Name a larger directory in TMPDIR, or use a server that supports ranges and ETags.",
        )
