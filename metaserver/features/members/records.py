"""The records of the cluster itself: its identity, its features and its metaservers."""

from __future__ import annotations

from dataclasses import dataclass
from typing import NamedTuple

from curve_py.features import PRUNING, RELEASE_OF_LOG_11, stated_log_version
from metaserver.domain.log_version import LOG_0_5


@dataclass(frozen=True, slots=True)
class Cluster:
    cluster_id: bytes
    name: str
    created_at_ms: int


@dataclass(frozen=True, slots=True)
class Agreement:
    """The features of the cluster, as masks (curve_py/features.py)."""

    required: int = 0  # of every server; the stores are enabling them, or have done so
    enabled: int = 0  # by every store that has replicas, so they may be used
    log_version: int = 0  # of the log, if above that of release 0.2.0, which stops at this field
    release: str = ""  # set from log version 11 on, because release 0.3.0 stops at this field
    past_0_4: bool = False  # likewise from log version 12 on, for release 0.4.0
    completed: int = 0  # the log version of the last upgrade that was completed, from 13 on

    def __post_init__(self) -> None:
        version = max(self.log_version, stated_log_version(self.required))
        object.__setattr__(self, "log_version", version)
        if version >= PRUNING.log_version:
            object.__setattr__(self, "release", RELEASE_OF_LOG_11)
        object.__setattr__(self, "past_0_4", version >= LOG_0_5)


@dataclass(frozen=True, slots=True)
class Member:
    node_id: bytes
    peer_address: str
    grpc_address: str
    leaving: bool = False
    added_at_ms: int = 0  # 0: it is older than the roster


@dataclass(frozen=True, slots=True)
class Roster:
    """The metaservers that the cluster should have. It has none until a command changes them."""

    version: int  # at least the time in ms, so that it also rises across a restore
    members: tuple[Member, ...]
    former_ids: tuple[bytes, ...] = ()  # never admitted again (R1)
    list_digests: tuple[bytes, ...] = ()  # of all lists and of former addresses, for stale files


class MemberView(NamedTuple):
    """What a running metaserver says about itself."""

    configured_ids: tuple[bytes, ...] = ()  # its settings' members, without those that leave
    contradicted: bool = False
