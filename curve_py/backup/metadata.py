"""Backups of the metaservers' state in a repository (docs/formats/backups.md).

Each is one object, so it is complete if it exists. Calls block and raise CurveError.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

import zstandard

from curve_py.backup.keys import Key, decrypt, read_key
from curve_py.backup.repository import Repository
from curve_py.errors import ConflictError, CorruptError, NotFoundError
from curve_py.proto import meta_pb2
from curve_py.proto import transfer_pb2 as pb
from curve_py.service.meta_client import MetaClient
from curve_py.types import uuid_text

_TIME = "%Y%m%dT%H%M%S.%f"
_KEY = re.compile(
    r"metadata/([0-9a-f-]{36})-[0-9]+/"
    r"(([0-9]{8}T[0-9]{6}\.[0-9]{3})Z(-scheduled)?)\.jsonl\.zst(\.age)?"
)
_PIECE_BYTES = 16 * 1024


@dataclass(frozen=True, slots=True, order=True)
class MetadataBackupInfo:
    name: str  # begins with the time in UTC
    cluster_id: str
    created_at_ms: int
    scheduled: bool  # the schedule created it and will delete it
    encrypted: bool
    object_key: str

    @property
    def directory(self) -> str:
        """It tells apart even two clusters that were founded with the same id."""
        return self.object_key.rpartition("/")[0]


def list_backups(repository: Repository) -> list[MetadataBackupInfo]:
    """Oldest first."""
    return sorted(filter(None, map(_info, repository.objects.keys("metadata/"))))


def _info(key: str) -> MetadataBackupInfo | None:
    if not (match := _KEY.fullmatch(key)):
        return None
    at_ms = round(1000 * datetime.strptime(match[3], _TIME).replace(tzinfo=UTC).timestamp())
    return MetadataBackupInfo(match[2], match[1], at_ms, bool(match[4]), bool(match[5]), key)


def store(
    client: MetaClient, repository: Repository, recipient: str = "", keep: int = 0
) -> MetadataBackupInfo:
    """Backs up the present state. With `keep`, the backup is a scheduled one, and only so many of
    the cluster's scheduled backups stay.
    """
    cluster = client.call("GetClusterInfo", meta_pb2.GetClusterInfoRequest())
    data, piece = bytearray(), pb.MetadataPiece(more=True)
    while piece.more:
        request = pb.ReadMetadataRequest(capture_id=piece.capture_id, offset_bytes=len(data))
        piece = client.call("ReadMetadata", request)
        data += piece.data
    name = f"{datetime.now(UTC).strftime(_TIME)[:-3]}Z{'-scheduled' if keep else ''}"
    directory = f"metadata/{uuid_text(cluster.cluster_id)}-{cluster.created_at_ms}"
    key = f"{directory}/{name}.jsonl.zst{recipient and '.age'}"
    repository.objects.put(key, Key(recipient).encrypt(bytes(data)) if recipient else bytes(data))
    new = _info(key)
    assert new is not None
    if keep:
        own = [b for b in list_backups(repository) if b.directory == directory and b != new]
        for old in [backup for backup in reversed(own) if backup.scheduled][keep - 1 :]:
            repository.objects.delete(old.object_key)
    return new


def fetch(
    url: str, name: str = "", key_file: Path | None = None
) -> tuple[MetadataBackupInfo, Iterator[bytes]]:
    """Returns the named backup or the newest one, with the pieces of its snapshot. The iterator
    raises CorruptError, at the latest in place of its end.
    """
    repository = Repository(url)
    found = [backup for backup in list_backups(repository) if name in ("", backup.name)]
    if not found:
        raise NotFoundError(
            f"There is no metadata backup {name and f'{name!r} '}in {repository.url}.",
            "See: curve metadata list",
        )
    if len({backup.directory for backup in found}) > 1:
        raise ConflictError(
            f"{repository.url} has the metadata of several clusters.",
            "Name the backup. See: curve metadata list",
        )
    backup = found[-1]
    data = repository.objects.get(backup.object_key)
    if backup.encrypted:
        data = decrypt(data, read_key(key_file), f"Metadata backup '{backup.name}'")
    return backup, _decompressed(data, backup)


def _decompressed(data: bytes, backup: MetadataBackupInfo) -> Iterator[bytes]:
    corrupt = CorruptError(f"The object {backup.object_key} is corrupt.", "Name an older backup.")
    stream = zstandard.ZstdDecompressor().decompressobj()
    try:
        for offset in range(0, len(data), _PIECE_BYTES):
            yield stream.decompress(data[offset : offset + _PIECE_BYTES])
    except zstandard.ZstdError:
        raise corrupt from None
    if not stream.eof:
        raise corrupt
