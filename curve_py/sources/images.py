"""Raw and qcow2 disk images in a file, on an HTTP server or in S3.

`inspect_image` describes the present version of an image. `open_image` reads exactly that version,
possibly much later and, unless the description says `local`, on another host. Both may block.
"""

from __future__ import annotations

import os
import re
from contextlib import ExitStack
from functools import partial
from urllib.parse import unquote

from curve_py.errors import InvalidError
from curve_py.proto import transfer_pb2 as pb
from curve_py.sizes import format_size
from curve_py.sources import http
from curve_py.sources.file import open_file
from curve_py.sources.formats import FORMATS, HEAD_BYTES, check_qcow2, detect_format
from curve_py.sources.http_client import HttpClient
from curve_py.sources.pin import Pin
from curve_py.sources.qcow2 import Qcow2Source, check_tools
from curve_py.sources.source import Source
from curve_py.types import URL_CHARACTERS_MAX, VOLUME_BYTES_MAX
from curve_py.user_files import expand_home

_FORMS = "Give a path, or a file://, http://, https:// or s3:// URL."


def inspect_image(
    text: str, image_format: str = "", secrets: pb.TransferSecrets | None = None
) -> pb.LoadSource:
    """Describes the image at the path or URL `text`. Raises CurveError.

    `image_format` is "raw", "qcow2", or empty to detect it. `secrets` has AWS credentials to use
    instead of the environment's. The result's `url` has no secret, and its `size_bytes` need not
    be a multiple of a sector.
    """
    _check_arguments(text, image_format)
    source = pb.LoadSource(format=image_format)
    with ExitStack() as stack:
        file, head = _inspect_file(stack, text, secrets, source)
        source.format = detect_format(source.url, image_format, head)
        is_qcow2 = source.format == "qcow2"
        source.size_bytes = check_qcow2(source.url, head) if is_qcow2 else file.size_bytes
        if source.size_bytes > VOLUME_BYTES_MAX:
            raise InvalidError(
                f"The disk in {source.url} is larger than a volume can be.",
                f"Name an image of at most {format_size(VOLUME_BYTES_MAX)}.",
            )
        if is_qcow2:
            check_tools()
            if not isinstance(file, http.DownloadSource):  # which would be downloaded twice
                disk = Qcow2Source(file, source.url, source.size_bytes)
                stack.callback(disk.close)
                disk.check_tail()
    return source


def open_image(source: pb.LoadSource) -> Source:
    """Opens what `inspect_image` has described. A server is first contacted by a read."""
    pin = Pin.parse(source.version)
    if source.format == "qcow2":
        check_tools()
    file: Source
    match _scheme(source.url):
        case "http" | "https":
            client = HttpClient(source.secrets.url or source.url)
            file = (http.DownloadSource if source.local else http.RangeSource)(client, pin)
        case "s3":
            from curve_py.sources.s3 import S3Source  # boto3 takes long to import

            file = S3Source(source.url, source.secrets, pin)
        case _ if source.local:
            file = open_file(source.url, pin)
        case _:
            raise InvalidError(
                f"A worker does not read the local file {source.url}.",
                "Run `curve volume import` on the host that has the file.",
            )
    return Qcow2Source(file, source.url, source.size_bytes) if source.format == "qcow2" else file


def _inspect_file(
    stack: ExitStack, text: str, secrets: pb.TransferSecrets | None, source: pb.LoadSource
) -> tuple[Source, bytes]:
    """Sets the URL, version, secrets and `local` of `source`. Returns the file and its head."""
    file: Source
    match scheme := _scheme(text):
        case "http" | "https":
            client = HttpClient(text)
            stack.callback(client.close)
            pin, head, ranged = http.probe(
                client, partial(detect_format, client.name, source.format)
            )
            source.url, source.version, source.local = client.name, pin.text(), not ranged
            if client.has_secret:
                source.secrets.url = text
            return (http.RangeSource if ranged else http.DownloadSource)(client, pin), head
        case "s3":
            from curve_py.sources.s3 import S3Source

            file = stored = S3Source(text, secrets)
            source.url, source.version = stored.name, stored.pin.text()
            source.secrets.CopyFrom(stored.bucket.secrets)
        case "file" | "":
            source.url, source.local = _path(text), True
            file = local = open_file(source.url)
            source.version = local.pin.text()
        case _:
            raise InvalidError(f"An image cannot be read from a {scheme}:// URL.", _FORMS)
    stack.callback(file.close)
    return file, bytes(file.read(0, min(HEAD_BYTES, file.size_bytes)))


def _check_arguments(text: str, image_format: str) -> None:
    if image_format and image_format not in FORMATS:
        raise InvalidError(f"{image_format!r} is not a supported format.", "Give raw or qcow2.")
    if not 0 < len(text) <= URL_CHARACTERS_MAX:
        raise InvalidError(
            f"An image's path or URL has 1 to {URL_CHARACTERS_MAX} characters.", _FORMS
        )
    _check_characters(text)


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
