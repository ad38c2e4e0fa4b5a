"""Mirrors, their volumes and their lag."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from curve_py.proto import mirror_pb2 as pb
from curve_py.records.by_name import record_from


@dataclass(frozen=True, slots=True)
class MirrorVolumeInfo:
    name: str
    volume_id: int
    size_bytes: int
    is_share: bool
    snapshot: str  # of the newest complete round; empty: there is none


@dataclass(frozen=True, slots=True)
class MirrorInfo:
    """This cluster's side of a mirror."""

    name: str
    role: str  # "primary", "demoting", "standby", "resyncing" or "ending"
    state: str  # "ok", "lagging", "split", "stopped", "failing", "incomplete" or "unknown"
    url: str
    encrypted: bool
    every_seconds: int
    pool: str  # in which it creates standby volumes
    lag_seconds: float  # the age of the standby's data, if `lag_known`
    synced_at_ms: int  # the time of that data; 0: the standby has none
    round: int  # the newest one that this side has sent or applied
    round_at_ms: int  # the time of that round's data
    peer_role: str  # empty: no other cluster is known
    peer_cluster: str
    problem: str
    remedy: str
    is_busy: bool  # a round is under way
    size_bytes: int  # of that round, as far as it is known
    done_bytes: int
    volume_count: int
    volumes: tuple[MirrorVolumeInfo, ...]  # empty in a list of mirrors
    kept_as: str = ""  # after a resync: the name of the snapshots that have the diverged data
    lag_known: bool = True
    missing: tuple[str, ...] = ()  # what a promotion would lack, each with its remedy
    former: tuple[str, ...] = ()  # volumes that were members; empty in a list of mirrors
    peer_round: int = 0  # the other side's newest round, as far as it is known
    mirror_id: str = ""  # the same in both clusters


@dataclass(frozen=True, slots=True)
class MirrorClones:
    """The result of a drill."""

    names: tuple[str, ...]
    round_at_ms: int  # the time of their data


OnMirror = Callable[[MirrorInfo], None]


def mirror_info(message: pb.Mirror) -> MirrorInfo:
    return record_from(
        MirrorInfo,
        message,
        url=message.target.url,
        encrypted=bool(message.target.recipient),
        lag_seconds=message.lag_ms / 1000,
        volumes=tuple(
            MirrorVolumeInfo(m.name, m.volume_id, m.size_bytes, m.is_share, m.snapshot)
            for m in message.members
        ),
        lag_known=bool(message.synced_at_ms) and not message.lag_unknown,
        missing=tuple(f"{each.problem} {each.remedy}" for each in message.gaps),
    )
