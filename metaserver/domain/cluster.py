"""The commands that found the cluster and raise its versions."""

from __future__ import annotations

from dataclasses import dataclass

from metaserver.domain import fates
from metaserver.domain.command import QUIET, Command, handles
from metaserver.domain.log_version import LOG_0_6, LOG_0_7, since
from metaserver.domain.results import Done
from metaserver.domain.state import MetaState
from metaserver.domain.touches import NOTHING
from metaserver.features.members.records import Cluster

# Above a version that somebody has: more changes than were made since.
VERSIONS_AHEAD = 1 << 32
# Nobody has one above it, and what is raised above it still fits 64 bits.
VERSION_MAX = 1 << 62


@since(LOG_0_6)
@since(LOG_0_7, "past_0_6")
@dataclass(frozen=True, slots=True)
class CompleteUpgrade(Command[Done]):
    """Raises the cluster's version, which rules out a downgrade.

    Invariant: a metaserver that does not know `version` stops at this entry. Otherwise it would
    apply later commands by the old rules, and its state would differ from that of the others.
    """

    version: int
    request_id: bytes = b""
    past_0_6: bool = False  # release 0.6.0 accepts any version, but stops at this field

    def __post_init__(self) -> None:
        object.__setattr__(self, "past_0_6", self.version > LOG_0_6)


@handles(CompleteUpgrade, NOTHING, fates.REPORTED, QUIET)
def complete_upgrade(state: MetaState, command: CompleteUpgrade) -> Done:
    is_new = command.version > state.log_version
    state.raise_log_version(command.version)
    return Done(changed=is_new)


@dataclass(frozen=True, slots=True)
class InitCluster(Command[Cluster]):
    """The first command of a cluster; later ones change nothing."""

    cluster_id: bytes
    name: str
    at_ms: int
    request_id: bytes = b""


@handles(InitCluster, NOTHING, fates.FOUNDED, QUIET)
def init_cluster(state: MetaState, command: InitCluster) -> Cluster:
    if state.cluster is None:
        state.cluster = Cluster(command.cluster_id, command.name, command.at_ms)
        state.next_version()
        state.changes.topology = True
    return state.cluster


@dataclass(frozen=True, slots=True)
class RaiseVersions(Command[Done]):
    """Somebody has a newer table than the state: these metaservers came back from an older one.
    `version` is above all that were given out since, so that nobody takes a new table for an old.
    """

    version: int
    request_id: bytes = b""


@handles(RaiseVersions, NOTHING, fates.RENUMBERED, QUIET)
def raise_versions(state: MetaState, command: RaiseVersions) -> Done:
    if command.version <= state.counters.version:
        return Done(changed=False)
    state.counters.version = state.counters.topology_version = command.version
    state.changes.topology = True
    return Done(changed=True)
