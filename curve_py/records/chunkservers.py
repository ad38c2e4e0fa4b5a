"""The state and the space of chunkservers."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from curve_py.base.features import feature_names
from curve_py.base.types import uuid_bytes, uuid_text
from curve_py.errors import InvalidError
from curve_py.proto import meta_pb2 as pb
from curve_py.records.by_name import record_from


def store_id_bytes(text: str) -> bytes:
    """Raises InvalidError."""
    try:
        return uuid_bytes(text)
    except (ValueError, AttributeError, TypeError):
        raise InvalidError(
            f"'{text}' is no store id.", "`chunkservers()` and `curve chunkserver list` have them."
        ) from None


CHUNKSERVER_STATES = {
    pb.CHUNKSERVER_STATE_UP: "up",
    pb.CHUNKSERVER_STATE_DOWN: "down",
    pb.CHUNKSERVER_STATE_GONE: "gone",
    pb.CHUNKSERVER_STATE_FAILED: "failed",
}
_CHUNKSERVER_LIVES = {
    pb.CHUNKSERVER_LIFE_DRAINING: "draining",
    pb.CHUNKSERVER_LIFE_REMOVED: "removed",
}


@dataclass(frozen=True, slots=True)
class ChunkserverInfo:
    store_id: str
    state: str  # up, down, gone, failed, unknown
    data_address: str
    admin_address: str
    http_address: str
    zone: str
    server: str
    hostname: str
    pid: int
    capacity_bytes: int
    used_bytes: int
    reserved_bytes: int  # reserved for acknowledged writes that are not flushed yet
    wal_capacity_bytes: int
    wal_used_bytes: int
    replica_count: int
    leader_count: int
    heartbeat_age_ms: int
    life: str  # in_service, draining, removed
    assigned_count: int  # its replicas, including those that are moving to it
    failure: str  # why its store has failed, or ""
    version: str = ""  # "": it was not heard
    io_path: str = ""  # file, block or nvme-passthrough; "": unknown
    features_supported: tuple[str, ...] = ()  # by its program; empty also if `version` is unknown
    features_enabled: tuple[str, ...] = ()  # in its store
    disk_class: str = ""  # nvme, ssd, hdd or a name that the operator chose; "": unknown
    maintenance_until_ms: int = 0  # 0: it is not in maintenance
    unfit: str = ""  # why it avoids leading: link, disk or deposed; "": it is fit
    growth_obstacle: str = ""  # why its store is smaller than its device or its settings allow
    shared_disk: str = ""  # the stores of a server that have the same name here are on one disk

    @property
    def name(self) -> str:
        """Its server and the start of its store id. Both are replicated, so a chunkserver keeps
        its name while it is down, and several on one server differ.
        """
        return f"{self.server}-{self.store_id[:8]}"

    @property
    def condition(self) -> str:
        """State, life and maintenance in a few words, for people."""
        if self.life == "removed":
            return "removed"
        words = [] if self.state == "up" else [self.state]
        if self.life == "draining":
            words.append("draining" if self.assigned_count else "drained")
        if self.maintenance_until_ms:
            words.append("maintenance")
        return ", ".join(words) or "up"


def chunkserver_info(message: pb.Chunkserver) -> ChunkserverInfo:
    usage = message.usage
    is_up = message.state == pb.CHUNKSERVER_STATE_UP
    return record_from(
        ChunkserverInfo,
        message,
        store_id=uuid_text(message.store_id),
        state=CHUNKSERVER_STATES.get(message.state, "unknown"),
        capacity_bytes=usage.capacity_bytes or message.capacity_bytes,
        used_bytes=usage.used_bytes,
        reserved_bytes=usage.reserved_bytes,
        wal_capacity_bytes=usage.wal_capacity_bytes,
        wal_used_bytes=usage.wal_used_bytes,
        leader_count=message.leader_count if is_up else 0,  # its last report is out of date
        life=_CHUNKSERVER_LIVES.get(message.life, "in_service"),
        features_supported=feature_names(message.features.supported),
        features_enabled=feature_names(message.features.enabled),
        unfit=message.unfitness.cause if is_up else "",
    )


@dataclass(frozen=True, slots=True)
class UnreachableStore:
    """A chunkserver that has not answered the metaserver; `message` is one sentence."""

    store_id: str
    data_address: str
    message: str


def unreachable_stores(messages: Iterable[pb.UnreachableStore]) -> tuple[UnreachableStore, ...]:
    return tuple(
        UnreachableStore(uuid_text(each.store_id), each.data_address, each.message)
        for each in messages
    )
