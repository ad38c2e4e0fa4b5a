"""How far an upgrade has come, and the servers that it waits for, from a survey.

The metaservers decide (metaserver/service/cluster_version.py); this module only explains. Does no
I/O; any thread.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass

from curve_py.base.features import NEWEST_LOG, PURPOSES, feature_names
from curve_py.proto import meta_pb2 as pb
from curve_py.rules.health.findings import Draft, finding
from curve_py.rules.health.remedies import if_decided, run
from curve_py.rules.health.survey import Survey


@dataclass(frozen=True, slots=True)
class AwaitedServer:
    role: str  # metaserver or chunkserver
    address: str
    version: str  # "": unknown
    needs: str  # upgrade; start: it is down; enable: its store has yet to take this step


@dataclass(frozen=True, slots=True)
class FeatureState:
    name: str
    purpose: str
    state: str  # off; enabling: older programs are already shut out; on
    waits_for: tuple[AwaitedServer, ...]


def feature_states(survey: Survey) -> list[FeatureState]:
    status = survey.status
    states = []
    for name, purpose in PURPOSES.items():
        if name in feature_names(status.features_enabled):
            states.append(FeatureState(name, purpose, "on", ()))
        else:
            state = "enabling" if name in feature_names(status.features_required) else "off"
            states.append(FeatureState(name, purpose, state, (*_chunkservers(name, status),)))
    if status.log_awaits_enable:
        purpose = f"version {status.leader.log_version} of the metaservers' log"
        states.append(FeatureState(NEWEST_LOG, purpose, "off", (*_metaservers(survey),)))
    return states


def feature_findings(survey: Survey) -> Iterator[Draft]:
    if survey.status.log_awaits_enable and not any(_metaservers(survey)):
        yield finding(
            "feature_off",
            NEWEST_LOG,
            "All metaservers are upgraded, but the upgrade is not complete.",
            if_decided("you are sure that you will not downgrade", run("feature enable")),
        )


def _metaservers(survey: Survey) -> Iterator[AwaitedServer]:
    """Those that are down, or older than the leader."""
    leader = survey.status.leader
    for member in leader.members:
        node = survey.nodes.get(member.grpc_address)
        if isinstance(node, pb.NodeStatus):
            if node.log_version < leader.log_version:
                yield AwaitedServer("metaserver", member.grpc_address, node.version, "upgrade")
        elif member.state != pb.MEMBER_STATE_LEAVING:
            yield AwaitedServer("metaserver", member.grpc_address, "", "start")


def _chunkservers(name: str, status: pb.ClusterStatus) -> Iterator[AwaitedServer]:
    for each in status.chunkservers:
        is_removed = each.life == pb.CHUNKSERVER_LIFE_REMOVED
        if not is_removed and name not in feature_names(each.features.enabled):
            needs = "enable" if each.state == pb.CHUNKSERVER_STATE_UP else "start"
            yield AwaitedServer("chunkserver", each.data_address, each.version, needs)
