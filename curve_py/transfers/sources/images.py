"""Disk images in a file, on an HTTP server or in S3.

`inspect_image` describes the present version of an image on a server, and `open_image` reads
exactly that version, possibly much later and on another host. `prepare_image` also takes images
that only this process can load: local files, and those that must first be read whole. All block.
"""

from __future__ import annotations

import os
import re
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from urllib.parse import unquote

from curve_py.backup.patience import Patience
from curve_py.base.types import URL_CHARACTERS_MAX, VOLUME_BYTES_MAX
from curve_py.errors import CorruptError, InvalidError
from curve_py.parsing.user_files import expand_home
from curve_py.proto import transfer_pb2 as pb
from curve_py.transfers.sources import http, sector_size, staging
from curve_py.transfers.sources.compression import COMMANDS
from curve_py.transfers.sources.file import open_file
from curve_py.transfers.sources.formats import HEAD_BYTES, detect_format, parse_format, refuse_other
from curve_py.transfers.sources.http_client import HttpClient
from curve_py.transfers.sources.pin import Pin
from curve_py.transfers.sources.qemu import QemuSource
from curve_py.transfers.sources.source import Source
from curve_py.transfers.sources.unpacking import Unpacker
from curve_py.transfers.sources.wholeness import check_whole

_FORMS = "Give a path, or a file://, http://, https:// or s3:// URL."


@dataclass(frozen=True, slots=True)
class Image:
    # Its `url` has no secret, and its `size_bytes` need not be a multiple of a sector.
    source: pb.LoadSource
    open: Callable[[], Source]
    sector_reason: str  # a clause that explains `source.sector_bytes`


@dataclass(frozen=True, slots=True)
class Following:
    """How a caller learns of a file that is read whole."""

    progress: Callable[[int, int], None] = lambda done_bytes, total_bytes: None
    tell: Callable[[str], None] = lambda why_it_waits: None


@dataclass(frozen=True, slots=True)
class _Found:
    """The file as it is published."""

    source: pb.LoadSource  # with its URL, secrets and `local`
    pin: Pin
    head: bytes
    # Either it can be read anywhere, or only as a whole.
    open: Callable[[], Source] | None
    download: Callable[[], Iterator[bytes]] | None = None


def inspect_image(
    text: str, image_format: str = "", secrets: pb.TransferSecrets | None = None
) -> pb.LoadSource:
    """Describes an image that a worker can load on demand. Raises CurveError.

    `image_format` is empty to detect it. `secrets` has AWS credentials to use instead of the
    environment's.
    """
    image_format = parse_format(image_format)
    with ExitStack() as stack:
        found = _find(stack, text, secrets)
        file = Unpacker(found.source.url, image_format)
        stack.enter_context(file.completing_commands())
        wrapping = file.wrapping(found.head)
        if not wrapping and image_format != "raw":
            refuse_other(file.name, found.head, found.pin.size_bytes)
        if found.open is None or wrapping:
            packed = "is compressed" if wrapping in COMMANDS else "is in an archive"
            flaw = packed if wrapping else "is on a server without ranges"
            raise InvalidError(
                f"The image {found.source.url} {flaw}, so it cannot be loaded on demand.",
                "Serve it unpacked, from S3 or with Range requests and ETags, or load it with "
                "`curve volume import`.",
            )
        file.open = found.open
        return _describe(found, file, image_format).source


@contextmanager
def prepare_image(
    text: str, image_format: str = "", sha256: str = "", following: Following | None = None
) -> Iterator[Image]:
    """If its source says `local`, the image can be opened only inside the block. With `sha256`, it
    has the bytes that were checked. Raises CurveError.
    """
    image_format, sha256 = parse_format(image_format), staging.parse_sha256(sha256)
    following = following or Following()
    with ExitStack() as stack:
        found = _find(stack, text, None)
        file = stack.enter_context(closing(Unpacker(found.source.url, image_format)))
        with file.completing_commands():
            _fetch(found, file, image_format, sha256, following)
            checked = replace(found, pin=replace(found.pin, sha256=sha256))
            image = _describe(checked, file, image_format)
        yield image


def image_place(text: str) -> str:
    """The path or the URL as an import records it. It asks no server. Raises InvalidError."""
    match _scheme(_check_characters(text)):
        case "http" | "https":
            return HttpClient(text).name
        case "file" | "":
            return _path(text)
    return text


def is_unchanged(text: str, version: str, following: Following | None = None) -> bool:
    """Whether the image can be shown to have the content of an earlier `LoadSource.version`.

    If the validators do not show it but that version has a digest, the image is read whole. Raises
    CurveError.
    """
    pin = Pin.parse(version)
    with ExitStack() as stack:
        found = _find(stack, text, None)
        is_device = found.source.local and Path(found.source.url).is_block_device()
        if pin.is_same_version(found.pin) and not is_device:  # a device has no validator
            return True
        if not pin.sha256:
            return False
        try:
            _read_whole(found, pin.sha256, following or Following(), partial(deque, maxlen=0))
        except CorruptError:
            return False
    return True


def open_image(source: pb.LoadSource) -> Source:
    """Opens what `inspect_image` has described. A server is first contacted by a read."""
    pin = Pin.parse(source.version)
    file: Source
    match _scheme(source.url):
        case "http" | "https":
            file = http.RangeSource(HttpClient(source.secrets.url or source.url), pin)
        case "s3":
            from curve_py.transfers.sources.s3 import S3Source  # boto3 takes long to import

            file = S3Source(source.url, source.secrets, pin)
        case _:
            raise InvalidError(
                f"A worker does not read the local file {source.url}.",
                "Run `curve volume import` on the host that has the file.",
            )
    return _disk_in(file, source.url, pin.format or source.format, source.size_bytes)


def _disk_in(file: Source, name: str, image_format: str, size_bytes: int = 0) -> Source:
    return file if image_format == "raw" else QemuSource(file, name, image_format, size_bytes)


def _fetch(found: _Found, file: Unpacker, given: str, sha256: str, following: Following) -> None:
    """Brings `file` to the image itself, with as few copies as possible."""
    wrapping = file.wrapping(found.head)
    if given != "raw" and not wrapping:
        refuse_other(file.name, found.head, found.pin.size_bytes)
    compression = wrapping if wrapping in COMMANDS else ""
    if found.open and not compression and (found.source.local or not (sha256 or wrapping)):
        file.open = found.open
        if sha256:
            _read_whole(found, sha256, following, partial(deque, maxlen=0))
    else:
        _read_whole(found, sha256, following, partial(file.copy, compression=compression))
        found.source.local = True
    if wrapping:
        file.unpack(following.progress)


def _read_whole(
    found: _Found, sha256: str, following: Following, use: Callable[[Iterator[bytes]], object]
) -> None:
    patience, name = Patience(following.tell), found.source.url

    def attempt(pieces: Iterator[bytes]) -> None:
        def progress(done_bytes: int) -> None:
            following.progress(done_bytes, found.pin.size_bytes)

        use(staging.verified(name, pieces, sha256, progress))

    if download := found.download:
        return patience(lambda: attempt(download()))
    assert found.open
    with closing(found.open()) as file, closing(staging.pieces_of(file, patience)) as pieces:
        return attempt(pieces)


def _describe(found: _Found, unpacked: Unpacker, given: str) -> Image:
    open_plain, name = unpacked.open, unpacked.name
    with ExitStack() as stack:
        file = stack.enter_context(closing(open_plain()))
        size = min(HEAD_BYTES, file.size_bytes)
        head, tail = (bytes(file.read(at, size)) for at in (0, file.size_bytes - size))
        image_format = detect_format(name, unpacked.path, given, head, tail, file.size_bytes)
        disk = stack.enter_context(closing(_disk_in(file, name, image_format)))
        if not disk.size_bytes:
            raise InvalidError(f"The disk in {name} is empty.", "Name another image.")
        if disk.size_bytes > VOLUME_BYTES_MAX:
            raise InvalidError(
                f"The disk in {name} is larger than a volume can be.",
                f"Name an image of at most {VOLUME_BYTES_MAX} bytes.",
            )
        if isinstance(disk, QemuSource):
            disk.check_tail()
        check_whole(disk, name, image_format, given)
        is_raw_file = image_format == "raw" and name == found.source.url and not _scheme(name)
        found.source.sector_bytes, reason = sector_size.detect(disk, name if is_raw_file else "")
    # The metaservers' log knows only two formats of images.
    source, is_known = found.source, image_format in ("raw", "qcow2")
    source.format, source.size_bytes = image_format if is_known else "qcow2", disk.size_bytes
    source.version = replace(found.pin, format="" if is_known else image_format).text()
    return Image(
        source, lambda: _disk_in(open_plain(), name, image_format, source.size_bytes), reason
    )


def _find(stack: ExitStack, text: str, secrets: pb.TransferSecrets | None) -> _Found:
    if not 0 < len(text) <= URL_CHARACTERS_MAX:
        raise InvalidError(
            f"An image's path or URL has 1 to {URL_CHARACTERS_MAX} characters.", _FORMS
        )
    match scheme := _scheme(_check_characters(text)):
        case "http" | "https":
            client = stack.enter_context(closing(HttpClient(text)))
            pin, head, has_ranges = http.probe(client)
            source = pb.LoadSource(url=client.name)
            if client.has_secret:
                source.secrets.url = text
            if has_ranges:
                return _Found(source, pin, head, partial(http.RangeSource, client, pin))
            return _Found(source, pin, head, None, partial(http.download, client, pin))
        case "s3":
            from curve_py.transfers.sources.s3 import S3Source

            stored = stack.enter_context(closing(S3Source(text, secrets)))
            source = pb.LoadSource(url=stored.name, secrets=stored.bucket.secrets)
            reopen = partial(S3Source, stored.name, secrets, stored.pin)
            return _Found(source, stored.pin, _head(stored), reopen)
        case "file" | "":
            source = pb.LoadSource(url=_path(text), local=True)
            with closing(open_file(source.url)) as local:  # a device is opened exclusively
                reopen_file = partial(open_file, source.url, local.pin)
                return _Found(source, local.pin, _head(local), reopen_file)
    raise InvalidError(f"An image cannot be read from a {scheme}:// URL.", _FORMS)


def _head(file: Source) -> bytes:
    return bytes(file.read(0, min(HEAD_BYTES, file.size_bytes)))


def _check_characters(text: str) -> str:
    if re.search("[\x00-\x1f\x7f\ud800-\udfff]", text):
        raise InvalidError(
            "The image's path or URL has a control character, or is not UTF-8.",
            "Correct it, or give the file another name.",
        )
    return text


def _scheme(text: str) -> str:
    found = re.match(r"([A-Za-z][A-Za-z0-9+.-]*)://", text)
    return found[1].lower() if found else ""


def _path(text: str) -> str:
    if not _scheme(text):
        return _check_characters(os.fspath(expand_home(text).absolute()))
    host, _, path = text.partition("://")[2].partition("/")
    if host not in ("", "localhost"):
        raise InvalidError(f"{text} names a host.", "Write file:///PATH, with three slashes.")
    return _check_characters(f"/{unquote(path)}")
