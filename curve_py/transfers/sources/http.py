"""A file on an HTTP server as a source.

If the server has ranges and a validator, each read is a request. Some servers ignore If-Match, so
the client itself compares each response with the pinned version. From any other server, the file
is downloaded in one response. Any thread; may block.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterator
from dataclasses import replace

from urllib3 import BaseHTTPResponse

from curve_py.backup.blocks import Range
from curve_py.backup.unreadable import read_image
from curve_py.errors import NotFoundError, UnavailableError
from curve_py.transfers.sources.formats import HEAD_BYTES
from curve_py.transfers.sources.http_client import HttpClient
from curve_py.transfers.sources.pin import Pin, changed_error

_CONTENT_RANGE = re.compile(r"bytes ([0-9]{1,18})-([0-9]{1,18})/([0-9]{1,18})")
_PIECE_BYTES = 256 * 1024


def probe(client: HttpClient) -> tuple[Pin, bytes, bool]:
    """Returns the file's version, its first bytes, and whether it can be read by ranges. Otherwise
    the version's size is 0 if the server does not state it.
    """
    with client.get(f"0-{HEAD_BYTES - 1}") as (response, host):
        head = response.read(HEAD_BYTES)
        if (found := _content_range(response)) and found[0] == 0:
            pin = _pin(response, host, found[2])
            if pin.tag or pin.modified:
                return pin, head, True
    with client.get() as (response, host):
        pin = _pin(response, host, response.length_remaining or 0)
        head = response.read(HEAD_BYTES)
    return replace(pin, nonce="" if pin.tag or pin.modified else os.urandom(8).hex()), head, False


def download(client: HttpClient, pin: Pin) -> Iterator[bytes]:
    """Yields the whole of the version `pin`."""
    size_bytes = 0
    with client.get() as (response, host):
        _check_version(client.name, pin, _pin(response, host, response.length_remaining or 0))
        has_plain_end = (
            response.length_remaining is None and "Transfer-Encoding" not in response.headers
        )
        while piece := response.read(_PIECE_BYTES):
            size_bytes += len(piece)
            yield piece
    # The file may have been overwritten while the server was sending it.
    with client.get() as (response, host):
        _check_version(client.name, pin, _pin(response, host, response.length_remaining or 0))
        # If only the end of the connection ends the file, a broken one looks the same.
        if has_plain_end and sum(map(len, response.stream(_PIECE_BYTES, False))) != size_bytes:
            raise UnavailableError(
                f"Two downloads of {client.name} differ in their size.",
                "Check the network and the server.",
            )


class RangeSource:
    def __init__(self, client: HttpClient, pin: Pin) -> None:
        self._client, self._pin = client, pin
        self.size_bytes = pin.size_bytes

    def data_ranges(self, offset: int) -> Iterator[Range]:
        if offset < self.size_bytes:
            yield offset, self.size_bytes - offset

    def read(self, offset: int, size: int) -> bytes:
        return read_image(self._read, self._client.name, self.size_bytes, offset, size)

    def _read(self, offset: int, size: int) -> bytes:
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
            stated = response.headers.get("Content-Range", "").removeprefix("bytes */")
            if response.status == 416 and stated.isdecimal() and int(stated) != self.size_bytes:
                raise changed_error(name)
            if found := _content_range(response):
                _check_version(name, self._pin, _pin(response, host, found[2]))
                if first == found[0] <= found[1] <= last:
                    size = found[1] - first + 1
                    if len(data := response.read(size + 1)) == size:
                        return data
            elif not _is_page(response):
                _check_version(name, self._pin, _pin(response, host, self.size_bytes))
            raise UnavailableError(
                f"The server of {name} does not answer with the requested range.",
                "Check the server and any proxy in front of it.",
            )


def _is_page(response: BaseHTTPResponse) -> bool:
    """A maintenance page or an error message says nothing about the image."""
    is_text = re.search("text/|html|json|xml", response.headers.get("Content-Type", ""))
    return response.status != 200 or bool(is_text)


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
