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

from curve_py.backup.claims import Claim, Item, Renew, read_claims
from curve_py.backup.encryption import admit
from curve_py.backup.keys import Key, decrypt, read_key
from curve_py.backup.named import stored_key
from curve_py.backup.repository import Repository
from curve_py.backup.unreadable import UnreadableError
from curve_py.base.types import uuid_text
from curve_py.errors import ConflictError, CorruptError, NotFoundError
from curve_py.proto import meta_pb2
from curve_py.proto import transfer_pb2 as pb
from curve_py.service.auth import WINDOW_MS
from curve_py.service.meta_client import MetaClient

_TIME = "%Y%m%dT%H%M%S.%f"
_KEY = re.compile(
    r"metadata/([0-9a-f-]{36})-[0-9]+/"
    r"(([0-9]{8}T[0-9]{6}\.[0-9]{3})Z(-scheduled)?)\.jsonl\.zst(\.age)?"
)
_CHOICES_MAX = 3
_PIECE_BYTES = 1024  # Zstandard can expand such a piece to 32 MiB.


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
        """The directory tells apart even two clusters that were founded with the same id."""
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
    client: MetaClient,
    repository: Repository,
    recipient: str = "",
    keep: int = 0,
    renew: Renew = lambda _: pb.BackupClaim(),
) -> MetadataBackupInfo:
    """Backs up the present state. With `keep`, the backup is a scheduled one, and only so many of
    the cluster's scheduled backups stay.
    """
    if repository.name:
        named = repository.name.record
        if named.pool:
            message = f"Repository '{named.name}' takes only volumes of pool '{named.pool}'."
            raise ConflictError(message, "Use another repository.")
        if named.recipient and recipient not in ("", named.recipient):
            message = f"Repository '{named.name}' encrypts for another key."
            raise ConflictError(message, "Leave the key out.")
        recipient = named.recipient or recipient
    if not (recipient or keep):  # the leader has done this for a schedule
        recipient = stored_key(repository.reference, client.call)
    admit(repository, recipient, is_new=not keep)
    cluster = client.call("GetClusterInfo", meta_pb2.GetClusterInfoRequest())
    data, piece = bytearray(), pb.MetadataPiece(more=True)
    while piece.more:
        request = pb.ReadMetadataRequest(capture_id=piece.capture_id, offset_bytes=len(data))
        piece = client.call("ReadMetadata", request)
        data += piece.data
    name = f"{datetime.now(UTC).strftime(_TIME)[:-3]}Z{'-scheduled' if keep else ''}"
    since_ms = cluster.copied_at_ms or cluster.created_at_ms
    directory = f"metadata/{uuid_text(cluster.cluster_id)}-{since_ms}"
    key = f"{directory}/{name}.jsonl.zst{recipient and '.age'}"
    claim = Claim(repository, f"claims/{directory}/", renew, name) if keep else None
    repository.objects.put(key, Key(recipient).encrypt(bytes(data)) if recipient else bytes(data))
    new = _info(key)
    assert new is not None
    if claim:
        listed = (each for each in list_backups(repository) if each.directory == directory)
        scheduled = {each.name: each for each in listed if each.scheduled}

        def delete(names: list[str]) -> list[str]:
            return [old for old in names if repository.delete_objects([scheduled[old].object_key])]

        # A backup that is dated after the new one is older all the same: a clock was wrong.
        by_age = sorted(scheduled.values(), key=lambda b: not _is_after(b, new.created_at_ms))
        claim.expire([Item(b.name, b.created_at_ms) for b in by_age], keep, delete)
    return new


def _is_after(backup: MetadataBackupInfo, at_ms: int) -> bool:
    return backup.created_at_ms > at_ms + WINDOW_MS


def fetch(
    url: str, name: str = "", key_file: Path | None = None
) -> tuple[MetadataBackupInfo, Iterator[bytes]]:
    """Returns the named backup or the newest one, with the pieces of its snapshot. The iterator
    raises CorruptError, at the latest in place of its end.
    """
    repository = Repository(url)
    backup, data = _download(repository, name)
    if backup.encrypted:
        data = decrypt(data, read_key(key_file), f"Metadata backup '{backup.name}'")
    return backup, _decompressed(data, backup)


def _download(repository: Repository, name: str) -> tuple[MetadataBackupInfo, bytes]:
    """One request reads it all, so it needs no mark. A schedule may delete it just before that."""
    for _ in range(_CHOICES_MAX):
        backup = _choose(repository, name)
        try:
            return backup, repository.read(backup.object_key, bytes, 0, 0)
        except NotFoundError:
            continue
        except UnreadableError as error:
            raise CorruptError(error.message, "Name an older backup.") from None
    raise NotFoundError(
        f"{repository.url} lists the object {backup.object_key}, but does not deliver it.",
        "Try again, or name an older backup.",
    )


def _choose(repository: Repository, name: str) -> MetadataBackupInfo:
    found = [backup for backup in list_backups(repository) if name in ("", backup.name)]
    if not found:
        raise NotFoundError(
            f"There is no metadata backup {name and f'{name!r} '}in {repository.url}.",
            "See: curve metadata list",
        )
    if len(newest := _newest_of_each_cluster(repository, found)) > 1:
        raise ConflictError(
            f"{repository.url} has the metadata of several clusters, or of copies of one.",
            f"Name the backup. The newest are {'; '.join(newest[:10])}. See: curve metadata list",
        )
    backup = found[-1]
    if len(found) > 1 and _is_after(backup, round(1000 * datetime.now(UTC).timestamp())):
        raise ConflictError(
            f"Metadata backup '{backup.name}' is dated in the future, so it may not be the newest.",
            "Check this machine's clock, or name the backup. See: curve metadata list",
        )
    return backup


def _newest_of_each_cluster(repository: Repository, backups: list[MetadataBackupInfo]) -> list[str]:
    """Describes them. A copy's newest backup must not be taken for that of its original."""
    by_directory = {each.directory: each for each in backups}
    if len(by_directory) > 1 or len(backups) == 1:
        return [
            f"{b.name} (founded or copied {_time_text(int(directory.rpartition('-')[2]))})"
            for directory, b in by_directory.items()
        ]
    claims = list(filter(None, read_claims(repository, f"claims/{backups[0].directory}/").values()))
    names = {each.name for each in backups}
    return sorted(
        {
            max(claim.backups & names)
            + (f" (restored {_time_text(claim.restored_at_ms)})" if claim.restored_at_ms else "")
            for claim in claims
            if claim.backups & names
            and not any(
                claim.backups < later.backups
                or max(claim.written_at_ms, claim.restored_at_ms) < later.restored_at_ms
                for later in claims
            )
        }
    )


def _time_text(at_ms: int) -> str:
    return datetime.fromtimestamp(at_ms // 1000, UTC).strftime("%Y-%m-%d %H:%M:%S UTC")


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
