"""Compares an OVA with its descriptor (.ovf) and its manifest (.mf).

Both are optional, and so are the sizes in a descriptor. Only disks count, because people edit a
descriptor without renewing its digest. Calls block, and raise EOFError or ValueError with the flaw.
"""

from __future__ import annotations

import hashlib
import posixpath
import re
from collections.abc import Callable, Iterator, Mapping
from urllib.parse import unquote
from xml.etree import ElementTree

from curve_py.sources.source import Source
from curve_py.sources.staging import windows_of

_TEXT_BYTES_MAX = 16 << 20  # a larger file is neither a descriptor nor a manifest
_DIGEST = re.compile(r"(?im)^SHA(?:2-)?(1|256|512) ?\((.+)\) ?= ?([0-9a-f]+)\s*$")
_CHUNK = r"(\.[0-9]{9})?"


def check_references(files: Mapping[str, Source]) -> bool:
    """Returns whether a descriptor names disks. `files` are by path, with their chunks joined."""
    has_disks = False
    for folder, text in _texts(files, ".ovf"):
        try:
            root = ElementTree.fromstring(text)
        except (ElementTree.ParseError, LookupError, ValueError):
            continue
        disk_ids = {_attributes(each).get("fileRef") for each in root.iterfind(".//{*}Disk")}
        for file in map(_attributes, root.iterfind("{*}References/{*}File")):
            if file.get("id", "") in disk_ids:
                _check_present(files, folder, file)
                has_disks = True
    return has_disks


def check_digests(
    files: Mapping[str, Source], disk_path: str, progress: Callable[[int, int], None]
) -> None:
    """`files` are by path, with each chunk by itself."""
    for folder, text in _texts(files, ".mf"):
        for bits, name, stated in _DIGEST.findall(text.decode("utf-8-sig", "replace")):
            path = posixpath.normpath(posixpath.join(folder, name))
            if not re.fullmatch(re.escape(disk_path) + _CHUNK, path):
                continue
            if path in files:
                if _digest(files[path], f"sha{bits}", progress) != stated.lower():
                    raise ValueError(f"{path} does not have the digest that the manifest states")
            elif path != disk_path:  # the digest of all chunks together adds nothing
                raise EOFError(f"it lacks {path}")


def _check_present(files: Mapping[str, Source], folder: str, file: Mapping[str, str]) -> None:
    href, size = file.get("href", ""), file.get("size", "")
    paths = [posixpath.normpath(posixpath.join(folder, each)) for each in (href, unquote(href))]
    found = next((files[each] for each in paths if each in files), None)
    if found is None:
        raise EOFError(f"it lacks the disk {href}")
    if "chunkSize" in file and size.isdecimal() and found.size_bytes < int(size):
        raise EOFError(f"it lacks the last chunks of {href}")


def _texts(files: Mapping[str, Source], suffix: str) -> Iterator[tuple[str, bytes]]:
    for path, file in files.items():
        if path.lower().endswith(suffix) and file.size_bytes <= _TEXT_BYTES_MAX:
            yield posixpath.dirname(path), bytes(file.read(0, file.size_bytes))


def _attributes(element: ElementTree.Element) -> dict[str, str]:
    return {name.rpartition("}")[2]: value for name, value in element.items()}


def _digest(file: Source, algorithm: str, progress: Callable[[int, int], None]) -> str:
    digest = hashlib.new(algorithm, usedforsecurity=False)
    for window in windows_of(file, progress):
        digest.update(window)
    return digest.hexdigest()
