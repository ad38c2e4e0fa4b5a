"""The records of the cluster itself: its identity, its version and its metaservers."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple

from curve_py.base.features import GUARDS, PRUNING
from metaserver.domain.log_version import LOG_0_3, LOG_0_4, LOG_0_5


@dataclass(frozen=True, slots=True)
class Cluster:
    cluster_id: bytes
    name: str
    created_at_ms: int


@dataclass(frozen=True, slots=True)
class Agreement:
    """The cluster's version, and the stores' formats as masks (curve_py/base/features.py).

    The last two fields only stop old metaservers, and follow from the version.
    """

    # Every server must support these formats. The stores are enabling them, or have done so.
    required: int = 0
    # Every store that has replicas has enabled these formats, so they may be used.
    enabled: int = 0
    # The cluster's version, if it is above that of release 0.2.0. A metaserver of that release
    # stops when it meets this field.
    log_version: int = 0
    release: str = ""  # set from log version 11 on, because release 0.3.0 stops at this field
    past_0_4: bool = False  # likewise from log version 12 on, for release 0.4.0

    def __post_init__(self) -> None:
        implied = LOG_0_4 if self.required & PRUNING else LOG_0_3 if self.required & GUARDS else 0
        version = max(self.log_version, implied)
        object.__setattr__(self, "log_version", version)
        if version >= LOG_0_4:
            object.__setattr__(self, "release", "0.4")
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
    # The digests of all lists of members and of former addresses, by which stale files are
    # recognized.
    list_digests: tuple[bytes, ...] = ()


class MemberView(NamedTuple):
    """What a running metaserver says about itself."""

    configured_ids: tuple[bytes, ...] = ()  # its settings' members, without those that leave
    contradicted: bool = False


def staying_ids(members: Sequence[Member]) -> set[bytes]:
    return {member.node_id for member in members if not member.leaving}
