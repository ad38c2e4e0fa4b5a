"""The manifests and indexes of a repository (docs/formats/backups.md), and their encoding.

A repository is outside the cluster's control, so every document is validated when it is read, and
the memory for that is bounded for the whole process. No I/O, any thread.
"""

from __future__ import annotations

import hashlib
import json
import threading
from typing import Annotated, Literal, NamedTuple, Self

import zstandard
from pydantic import AfterValidator, BaseModel, ConfigDict, Field, ValidationError, model_validator

from curve_py.backup.blocks import WINDOW_BYTES
from curve_py.base.types import BLOCK_BYTES, VOLUME_BYTES_MAX
from curve_py.errors import CorruptError, CurveError, UnsupportedError

VERSION = 1
WINDOW_BLOCKS = WINDOW_BYTES // BLOCK_BYTES
SEGMENT_WINDOWS = 1024
SEGMENT_BYTES = SEGMENT_WINDOWS * WINDOW_BYTES
# A manifest takes about 125 bytes and 4 values for each segment with data.
SEGMENTS_MAX = 128 * 1024
SMALL_INDEX_FRAMES = 2 * SEGMENT_WINDOWS  # So many frames take about 1 MiB of memory.
DOCUMENT_BYTES_MAX = 24 * 1024**2  # decompressed
_EXPANSION_MAX = 64  # Most of a large document is checksums, which compress to a half.
_VALUES_MAX = 6 * SEGMENTS_MAX
_PACK_BYTES_MAX = 32 * WINDOW_BYTES
_LABELS_CHARACTERS_MAX = 64 * 1024
_decoding = threading.Lock()  # Parsing holds the GIL in any case.
ID_PATTERN = r"[0-9]{6,12}-[0-9a-f]{8}"
DATA_PATTERN = rf"{ID_PATTERN}/[0-9a-f]{{16}}\.(pack|index)"
DAMAGE_REMEDY = (
    "Bring the object back from a copy or an earlier version in the bucket, and verify again. "
    "Otherwise `curve backup restore --output FILE --skip-damaged` saves the rest."
)

_FIRST_ERROR = Field(fail_fast=True)
_DataName = Annotated[str, Field(pattern=f"^{DATA_PATTERN}$")]
_Count = Annotated[int, Field(ge=0, le=VOLUME_BYTES_MAX)]
_LabelText = Annotated[str, Field(max_length=_LABELS_CHARACTERS_MAX)]
_Mask = Annotated[int, Field(gt=0, lt=1 << WINDOW_BLOCKS)]  # one bit per block of a window


def checksum(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()


def compress(data: bytes | memoryview) -> bytes:
    return zstandard.ZstdCompressor(level=1, write_checksum=True).compress(data)


def decompress(data: bytes, name: str, bytes_max: int) -> bytes:
    try:
        if 0 < zstandard.frame_content_size(data) <= bytes_max:
            return zstandard.ZstdDecompressor().decompress(data)
    except zstandard.ZstdError:
        pass
    raise corrupt(name)


def corrupt(name: str) -> CorruptError:
    return CorruptError(f"The object {name} is corrupt.", DAMAGE_REMEDY)


def newer_format(name: str) -> UnsupportedError:
    return UnsupportedError(f"{name} has a newer format than version {VERSION}.", "Upgrade Curve.")


def blocks_of(mask: int) -> list[int]:
    return [block for block in range(WINDOW_BLOCKS) if mask >> block & 1]


def block_ranges(mask: int) -> list[tuple[int, int]]:
    """The first block and the end of each run."""
    firsts, lasts = blocks_of(mask & ~(mask << 1)), blocks_of(mask & ~(mask >> 1))
    return [(first, last + 1) for first, last in zip(firsts, lasts, strict=True)]


class Document(BaseModel):
    model_config = ConfigDict(
        defer_build=True, ser_json_bytes="hex", val_json_bytes="hex", str_max_length=4096
    )

    version: Literal[1] = 1

    def encode(self) -> bytes:
        return compress(self.model_dump_json(exclude_none=True).encode())

    @classmethod
    def decode(cls, data: bytes, name: str) -> Self:
        """Raises CorruptError or UnsupportedError."""
        bytes_max = min(DOCUMENT_BYTES_MAX, 1024**2 + _EXPANSION_MAX * len(data))
        with _decoding:
            found = cls._parse(decompress(data, name, bytes_max), name)
        if isinstance(found, CurveError):
            raise found
        return found

    @classmethod
    def _parse(cls, text: bytes, name: str) -> Self | CurveError:
        """A raised error would keep `text` in memory, through its traceback."""
        if sum(map(text.count, b",[{")) > _VALUES_MAX:
            return corrupt(name)
        try:
            # In one step, pydantic would copy the input for each of its errors.
            return cls.model_validate(json.loads(text))
        except ValidationError as error:
            is_newer = error.errors(include_input=False)[0]["loc"] == ("version",)
            return newer_format(name) if is_newer else corrupt(name)
        except (ValueError, RecursionError):
            return corrupt(name)


class Frame(NamedTuple):
    """Some blocks of one window, which are compressed and encrypted together."""

    window: Annotated[int, Field(ge=0, lt=SEGMENT_WINDOWS)]  # in the segment
    stored: _Mask  # the blocks in the frame
    live: _Mask  # the stored blocks that this backup uses
    pack: _DataName
    offset: Annotated[int, Field(ge=0, le=_PACK_BYTES_MAX)]
    length: Annotated[int, Field(gt=0, le=2 * WINDOW_BYTES)]
    sha256: str


class Index(Document):
    """Where the blocks of one segment are. A block that is live in no frame reads as zeros."""

    frames: Annotated[list[Frame], _FIRST_ERROR] = []
    # How many blocks each of the frames' packs stores.
    pack_blocks: Annotated[dict[_DataName, int], _FIRST_ERROR] = {}

    @model_validator(mode="after")
    def _is_consistent(self) -> Self:
        if any(f.live & ~f.stored or f.pack not in self.pack_blocks for f in self.frames):
            raise ValueError("a frame contradicts itself or the list of packs")
        return self


class Segment(NamedTuple):
    name: _DataName  # the name of the segment's index
    sha256: str
    blocks: _Count  # the number of live blocks

    @property
    def has_small_index(self) -> bool:
        return self.blocks <= SMALL_INDEX_FRAMES  # each frame has a live block


class Encryption(BaseModel):
    model_config = Document.model_config

    recipient: str  # the public half of the data key
    wrapped_key: bytes  # the data key, encrypted for the user's key
    tag: str  # lets the cluster that created the data key recognize it


def _few(labels: dict[str, str]) -> dict[str, str]:
    """A listing keeps the labels of many backups."""
    if sum(64 + len(key) + len(value) for key, value in labels.items()) > _LABELS_CHARACTERS_MAX:
        raise ValueError("too many labels")
    return labels


class Description(BaseModel):
    """What a backup records of its snapshot."""

    model_config = Document.model_config

    name: str  # VOLUME@NAME
    uuid: str
    volume_uuid: str
    snapshot_id: int = 0
    volume_id: int = 0
    volume_created_at_ms: int = 0  # 0: the volume was deleted before the backup
    size_bytes: _Count
    taken_at_ms: _Count
    stripe_unit_bytes: Annotated[int, Field(ge=0, lt=2**32)]
    stripe_count: Annotated[int, Field(ge=0, lt=2**32)]
    sector_bytes: Literal[512, 4096] = 4096
    content: str = "unknown"  # or "new", "raw", "ext4", "xfs"
    share: bool = False
    group: str = ""
    labels: Annotated[dict[_LabelText, _LabelText], _FIRST_ERROR, AfterValidator(_few)] = {}
    nonce: int = 0

    @property
    def identity(self) -> str:
        return identity_of(self.uuid, self.taken_at_ms)

    def is_of_same_volume(self, other: Description) -> bool:
        times = {self.volume_created_at_ms, other.volume_created_at_ms} - {0}
        return self.volume_uuid == other.volume_uuid and len(times) <= 1

    @property
    def exact_identity(self) -> tuple[str, int]:
        """The schedules of a cluster and of its clone can take snapshots with the same identity."""
        return self.identity, self.nonce


def identity_of(uuid: str, taken_at_ms: int) -> str:
    """A cluster that is founded again with its old id repeats UUIDs, but not their times."""
    return f"{uuid}/{taken_at_ms}"


class Writer(BaseModel):
    """The cluster that began a backup."""

    model_config = Document.model_config

    id: str
    name: str


class Manifest(Document):
    snapshot: Description
    schedule: str = ""  # the schedule that created the backup and will delete it
    copied_at_ms: _Count = 0  # not 0: a copy of the cluster wrote it
    cluster: Writer | None = None  # versions before 0.7.0 record none
    base: str = ""  # the name of the backup whose objects it began with
    base_identity: str = ""  # the identity of that backup's snapshot
    encryption: Encryption | None = None
    written_at_ms: _Count = 0
    read_bytes: _Count = 0  # the bytes that were read from the snapshot
    stored_bytes: _Count = 0  # added to the repository
    # By number; the others read as zeros.
    segments: Annotated[dict[_Count, Segment], _FIRST_ERROR] = {}
    # Only while it is incomplete: it has the base's content from this window of the volume on.
    next_window: _Count | None = None
    open_index: Index | None = None  # the index of a partly finished segment

    @property
    def data_bytes(self) -> int:
        """The total size of the blocks that are not zero."""
        return sum(segment.blocks for segment in self.segments.values()) * BLOCK_BYTES
