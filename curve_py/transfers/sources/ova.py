"""Compares an archive with its OVF descriptors (.ovf) and manifests (.mf).

Both are optional, and so are the sizes in a descriptor. One that is present but cannot be read is a
refusal, because it may name a disk that is missing or damaged. Only disks count, because people
edit a descriptor without renewing its digest. Calls block. They raise UncheckedError, or else
EOFError or ValueError with the flaw of a damaged archive.
"""

from __future__ import annotations

import hashlib
import posixpath
import re
import unicodedata
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from urllib.parse import unquote
from xml.parsers import expat

from curve_py.errors import InvalidError
from curve_py.parsing.sizes import format_size
from curve_py.parsing.user_files import decode_text
from curve_py.transfers.sources.members import DISK_NAME, MACOS_ATTRIBUTES, File, shown

TEXT_BYTES_MAX = 16 << 20  # of all descriptors, and of all manifests
MARKUP_MAX = 250_000  # tags, attributes and entities of a descriptor, which each take memory
_FOREIGN = re.compile(rf"{MACOS_ATTRIBUTES}|(^|/)META-INF/")  # the second is Java's
_DECLARATION = re.compile(r"<\?xml[^>]*>\s*+")
_BARE_AMPERSAND = re.compile(r"&(?!(?:amp|lt|gt|quot|apos|#[0-9]+|#x[0-9a-fA-F]+);)")
_CONTROLS = dict.fromkeys(set(range(32)) - set(b"\t\n\r"))
_HARD_DISK = "17"  # as a ResourceType
_LINE_CHARACTERS_MAX = 8192
# The form of OVF and OpenSSL, and that of sha256sum.
_TAGGED = re.compile(r"(?P<algorithm>[\w/-]+)\s*\((?P<name>.+)\)\s*=\s*(?P<digest>\w*+)")
_UNTAGGED = re.compile(r"(?P<algorithm>)(?P<digest>[0-9a-fA-F]{32,128})\s++\*?(?P<name>.+)")
_ALGORITHMS = {32: "md5", 40: "sha1", 56: "sha224", 64: "sha256", 96: "sha384", 128: "sha512"}
_CHUNK_NUMBER = re.compile(r"\.[0-9]{9}$")

Digests = dict[str, dict[str, str]]  # by the path of a file or chunk, and then by algorithm


class UncheckedError(Exception):
    """Has a clause that says why a descriptor or manifest cannot be read."""


def described_disks(files: Sequence[File], archive_name: str) -> list[File]:
    """The files that descriptors name as disks. Raises InvalidError for a delta."""
    disks: list[File] = []
    for path, content in _texts(files, ".ovf", "descriptors"):
        descriptor = _parse_descriptor(path, content)
        references = [descriptor.files.get(each, {"href": each}) for each in descriptor.disk_ids]
        for file_id, reference in zip(descriptor.disk_ids, references, strict=True):
            if file_id in descriptor.delta_ids:
                raise InvalidError(
                    f"{shown(reference['href'])} in {archive_name} is a delta, which needs "
                    "a parent disk.",
                    "Merge the machine's snapshots in its hypervisor, and export it again.",
                )
        for reference in references:
            found = _referenced(files, posixpath.dirname(path), reference, len(references) == 1)
            disks += [each for each in found if each not in disks]
    return disks


def stated_digests(files: Sequence[File], disk: File, *, is_described: bool) -> Digests:
    """What manifests state of `disk`. Unless a descriptor names it, they also list the disks."""
    present = {posixpath.normpath(path) for file in files for path in file.paths}
    own = {_base_name(path): path for path in disk.paths}
    own_paths, disk_name = (
        {posixpath.normpath(path) for path in own.values()},
        _base_name(disk.path),
    )
    digests: Digests = {}
    for manifest, content in _texts(files, ".mf", "manifests"):
        for name, algorithm, digest in _entries(manifest, content):
            path = posixpath.normpath(posixpath.join(posixpath.dirname(manifest), name))
            if path in present and path not in own_paths:
                continue
            base_name = _base_name(name)
            if own_path := own.get(base_name) or own.get(_base_name(unquote(name))):
                algorithm = _algorithm(manifest, algorithm, digest)
                if digests.setdefault(own_path, {}).setdefault(algorithm, digest) != digest:
                    raise ValueError(f"the manifest states different digests of {own_path}")
            elif _CHUNK_NUMBER.sub("", base_name) == disk_name or (
                not is_described and DISK_NAME.search(name) and not base_name.endswith(".iso")
            ):
                raise EOFError(f"it lacks {path}")
    return digests


def verified(disk: File, digests: Digests) -> Iterator[bytes]:
    """Reads the disk once, and raises in place of its end if it has another digest."""
    hashes = {
        path: [hashlib.new(algorithm, usedforsecurity=False) for algorithm in stated]
        for path, stated in digests.items()
    }
    for member in disk.members:
        fed = [each for path in {disk.path, member.path} for each in hashes.get(path, [])]
        for piece in member.pieces():
            for each in fed:
                each.update(piece)
            yield piece
    for path, stated in digests.items():
        if [each.hexdigest() for each in hashes[path]] != list(stated.values()):
            raise ValueError(f"{path} does not have the digest that the manifest states")


def _texts(files: Sequence[File], suffix: str, what: str) -> Iterator[tuple[str, bytes]]:
    texts = [e for e in files if e.path.lower().endswith(suffix) and not _FOREIGN.search(e.path)]
    if sum(each.size_bytes for each in texts) > TEXT_BYTES_MAX:
        raise UncheckedError(f"its {what} ({suffix}) have more than {format_size(TEXT_BYTES_MAX)}")
    for each in texts:
        if not each.size_bytes:  # as a failed export leaves it
            raise UncheckedError(f"{each.path} is empty")
        yield each.path, b"".join(each.pieces())


# --- Descriptors ----------------------------------------------------------------------------------


@dataclass(slots=True)
class _Descriptor:
    """Collects what expat reads. It builds no tree, and ignores the prefixes of namespaces."""

    files: dict[str, dict[str, str]] = field(default_factory=dict)  # their attributes, by id
    disk_ids: dict[str, None] = field(default_factory=dict)  # of files, in order
    delta_ids: set[str] = field(default_factory=set)
    _text: list[str] = field(default_factory=list)  # since the last start tag
    _item: dict[str, str] = field(default_factory=dict)  # of the hardware that is being read

    def read(self, content: bytes | str) -> _Descriptor:
        parser = expat.ParserCreate()
        parser.buffer_text = True
        parser.StartElementHandler, parser.EndElementHandler = self._start, self._end
        parser.CharacterDataHandler = self._text.append
        parser.EntityDeclHandler = parser.AttlistDeclHandler = self._refuse_definition
        parser.Parse(content, True)
        return self

    def _start(self, tag: str, prefixed: dict[str, str]) -> None:
        self._text.clear()
        tag = tag.rpartition(":")[2]
        attributes = {name.rpartition(":")[2]: value for name, value in prefixed.items()}
        if tag == "File" and {"id", "href"} <= attributes.keys():
            if self.files.setdefault(attributes["id"], attributes) != attributes:
                raise ValueError("two files have the same id")
        elif tag == "Disk" and (file_id := attributes.get("fileRef")):  # otherwise it is blank
            self.disk_ids[file_id] = None
            if attributes.get("parentRef"):
                self.delta_ids.add(file_id)

    def _end(self, tag: str) -> None:
        tag = tag.rpartition(":")[2]
        if tag in ("ResourceType", "HostResource"):
            self._item[tag] = "".join(self._text).strip()
        elif tag in ("Item", "StorageItem"):
            file_id = self._item.get("HostResource", "").partition("/file/")[2]
            if file_id and self._item.get("ResourceType") == _HARD_DISK:
                self.disk_ids[file_id] = None
            self._item.clear()
        self._text.clear()

    def _refuse_definition(self, *_: object) -> None:
        raise ValueError("it has definitions in a DOCTYPE")  # which can expand without limit


def _parse_descriptor(path: str, content: bytes) -> _Descriptor:
    if sum(map(content.count, b"<=&")) > MARKUP_MAX:
        raise UncheckedError(f"{path} has more than {MARKUP_MAX:,} tags, attributes and entities")
    flaws = (expat.ExpatError, LookupError, ValueError)  # the others come from an encoding
    with suppress(*flaws):
        return _Descriptor().read(content)
    # An edited annotation often has a bare "&", or is saved in an encoding other than the declared.
    text = _BARE_AMPERSAND.sub("&amp;", _decoded(content).lstrip())
    if _DECLARATION.fullmatch(text):  # it describes nothing
        return _Descriptor()
    try:
        return _Descriptor().read(text.translate(_CONTROLS))
    except flaws as error:
        raise UncheckedError(f"{path} is not valid XML ({error})") from None


def _referenced(
    files: Sequence[File], folder: str, reference: dict[str, str], is_only: bool
) -> list[File]:
    """Only a single reference is matched loosely, so that no file stands in for a missing one."""
    href, size = reference["href"], reference.get("size", "")
    paths = {posixpath.normpath(posixpath.join(folder, each)) for each in (href, unquote(href))}
    found = [each for each in files if posixpath.normpath(each.path) in paths]
    if is_only and not found:
        found = [each for each in files if _loose(each.path) in map(_loose, paths)]
    if not found:
        raise EOFError(f"it lacks the disk {href}")
    is_chunked = "chunkSize" in reference or found[0].path != found[0].members[0].path
    if is_chunked and size.isdecimal() and found[0].size_bytes < int(size):
        raise EOFError(f"it lacks the last chunks of {href}")
    return found


# --- Manifests ------------------------------------------------------------------------------------


def _entries(path: str, content: bytes) -> Iterator[tuple[str, str, str]]:
    """The name, algorithm and digest in each line."""
    for found in re.finditer(r"[^\r\n]+", _decoded(content)):
        line = found[0].strip().strip("\ufeff\0\x1a")
        if not line or line.startswith("#"):
            continue
        is_short = len(line) <= _LINE_CHARACTERS_MAX
        if not (entry := is_short and (_TAGGED.fullmatch(line) or _UNTAGGED.fullmatch(line))):
            raise UncheckedError(f"{path} has a line that states no digest ({line[:40]})")
        yield entry["name"].strip(), entry["algorithm"], entry["digest"].lower()


def _algorithm(manifest: str, stated: str, digest: str) -> str:
    """hashlib's name for it."""
    name = re.sub(r"^sha2?-", "sha", stated.lower()).replace("-", "_")
    name = name or _ALGORITHMS.get(len(digest), "")
    if name not in hashlib.algorithms_guaranteed or name.startswith("shake"):
        raise UncheckedError(f"{manifest} has a digest of an unknown kind ({stated or digest})")
    return name


# --- Texts and names ------------------------------------------------------------------------------


def _decoded(content: bytes) -> str:
    """Names are compared without their non-ASCII characters, so these may be lost."""
    return decode_text(content, errors="replace")


def _loose(path: str) -> str:
    """The same for all spellings that Windows, macOS and their encodings give a path."""
    path = unicodedata.normalize("NFC", posixpath.normpath(path.replace("\\", "/")))
    return re.sub(r"[^\0-\x7f]+", "?", path).lower()


def _base_name(path: str) -> str:
    return posixpath.basename(_loose(path))
