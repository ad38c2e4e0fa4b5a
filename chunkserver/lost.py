"""A store that is damaged so that it cannot start is told to the metaservers, which rebuild what it
held at once instead of after `gone_after_seconds`.

Owns: `identity.json` beside the store, written at each good start: whose store this was when it can
no longer say so itself. Nothing is ever formatted or opened because of it.
Invariant (R1): a store is reported lost only when what lies at the configured places still names
it and nothing there names another: wrong devices are no lost store. Blocks; before the loop runs.
"""

from __future__ import annotations

import json
import logging
import os
import socket
from dataclasses import dataclass
from pathlib import Path

from chunkserver.devices import open_uncached
from chunkserver.ports import NativeStore
from chunkserver.settings import ChunkserverSettings
from curve_py.access.credential import Credential
from curve_py.base.files import write_durably
from curve_py.base.types import uuid_bytes, uuid_text
from curve_py.errors import CorruptError, CurveError, FencedError
from curve_py.linux.signatures import ANCHOR_MAGIC, COPY_OFFSETS, SUPERBLOCK_MAGIC
from curve_py.proto import common_pb2
from curve_py.proto import meta_pb2 as pb
from curve_py.service.meta_client import MetaClient

_log = logging.getLogger(__name__)

# Superblocks and anchors of the log, two copies each: docs/formats/store.md, wal.md.
_STORE_ID = slice(16, 32)
_GENERATION = slice(64, 72)  # of an anchor; formatting writes 1, and each start adds to it
# The metaservers do not believe it of a store that they have heard within the last seconds.
_REPORT_SECONDS = 15.0


@dataclass(frozen=True, slots=True)
class Identity:
    store_id: bytes
    cluster_id: bytes
    removed: bool = False  # from the cluster, for good


def remember(settings: ChunkserverSettings, native: NativeStore, *, removed: bool = False) -> None:
    """After a good start, and when the store was removed: raises FencedError at each later start,
    also when no metaserver can be asked. A directory that cannot be written is no reason not to
    serve.
    """
    identity = Identity(native.store_id, native.cluster_id, removed)
    known = recall(settings)
    if known == identity:
        return
    if known == Identity(native.store_id, native.cluster_id, removed=True):
        raise FencedError(
            f"The store {uuid_text(native.store_id)} was removed from its cluster.",
            "Make a new store: a removed one is never let in again.",
        )
    fields = {"store_id": uuid_text(native.store_id), "cluster_id": uuid_text(native.cluster_id)}
    if removed:
        fields["removed"] = "yes"
    try:
        write_durably(_path(settings), json.dumps(fields))
    except OSError as error:
        _log.warning("the store's identity is not kept", extra={"error": str(error)})


def was_served(settings: ChunkserverSettings) -> bool:
    """A store had a good start there. Also where nobody can read any more which one."""
    return os.path.exists(_path(settings))  # False also where nobody may look


def has_used_log(settings: ChunkserverSettings) -> bool:
    """The log shows that a store was started, even where its data and identity are gone."""
    return any(
        head.startswith(ANCHOR_MAGIC) and int.from_bytes(head[_GENERATION], "little") > 1
        for head in _heads(settings.wal)
    )


def recall(settings: ChunkserverSettings) -> Identity | None:
    """None: it was never kept, or is damaged too."""
    try:
        fields = json.loads(_path(settings).read_text())
        ids = (uuid_bytes(fields["store_id"]), uuid_bytes(fields["cluster_id"]))
        return Identity(*ids, "removed" in fields)
    except (OSError, ValueError, KeyError, TypeError, AttributeError):
        return None


def is_named(settings: ChunkserverSettings, store_id: bytes) -> bool:
    """Something at the configured places names this store, nothing names another, and log and data
    are not exchanged.
    """
    data, log = _heads(settings.data), _heads(settings.wal)
    if any(head.startswith(ANCHOR_MAGIC) for head in data):
        return False
    if any(head.startswith(SUPERBLOCK_MAGIC) for head in log):
        return False
    named = {
        head[_STORE_ID]
        for heads, magic in ((data, SUPERBLOCK_MAGIC), (log, ANCHOR_MAGIC))
        for head in heads
        if head.startswith(magic) or head[_STORE_ID] == store_id
    }
    return named == {store_id}


def is_absent(path: Path, store_id: bytes) -> bool:
    """The path leads nowhere, or to a disk without this store. One that cannot be read is there."""
    heads = _heads(path)
    return all(head[_STORE_ID] != store_id for head in heads) if heads else not path.exists()


def report_lost(
    settings: ChunkserverSettings, credential: Credential, damage: CorruptError
) -> None:
    """Tells the metaservers, if it is sure whose store it is. Returns in bounded time."""
    identity = recall(settings)
    if identity is None or not is_named(settings, identity.store_id):
        _log.warning("nobody is told that the store is lost: it is not certain whose it was")
        return
    request = pb.HeartbeatRequest(
        cluster_id=identity.cluster_id,
        store_id=identity.store_id,
        incarnation=0,
        report=common_pb2.StoreReport(failure=damage.message),
        pid=os.getpid(),
        hostname=socket.gethostname(),
    )
    told = {"store": uuid_text(identity.store_id)}
    try:
        with MetaClient(settings.metaservers, credential) as client:
            client.call("Heartbeat", request, _REPORT_SECONDS)
    except CurveError as error:
        _log.warning("no metaserver was told of the loss", extra={**told, "error": str(error)})
        return
    _log.error("the metaservers were told that the store is lost", extra=told)


def _path(settings: ChunkserverSettings) -> Path:
    return settings.store_path / "identity.json"


def _heads(path: Path) -> list[bytes]:
    """The beginnings of both copies, as far as they can be read."""
    found = []
    try:
        with open_uncached(path) as file:
            for offset in COPY_OFFSETS:
                file.seek(offset)
                found.append(file.read(_GENERATION.stop))
    except (OSError, CurveError):
        pass
    return found
