"""The roster: the replicated list of the metaservers that the cluster should have.

A cluster has none until a command changes its metaservers. Plain values, any thread.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import NamedTuple

from metaserver.domain.log_version import LOG_0_2, since


@dataclass(frozen=True, slots=True)
class Member:
    node_id: bytes
    peer_address: str
    grpc_address: str
    leaving: bool = False
    added_at_ms: int = 0  # 0: it is older than the roster


@dataclass(frozen=True, slots=True)
class Roster:
    version: int  # at least the time in ms, so that it also rises across a restore
    members: tuple[Member, ...]
    former_ids: tuple[bytes, ...] = ()  # never admitted again (R1)
    list_digests: tuple[bytes, ...] = ()  # of this list and earlier ones, to recognise stale files


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class SetRoster:
    """Changes nothing unless the present roster has `known_version` (0: there is none)."""

    roster: Roster
    known_version: int
    request_id: bytes = b""


class MemberView(NamedTuple):
    """What a running metaserver says about itself."""

    configured_ids: tuple[bytes, ...] = ()  # its settings' members, without those that leave
