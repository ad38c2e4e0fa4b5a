"""The state of each feature of a cluster, and the servers that it waits for, from a survey.

The metaservers decide (metaserver/service/agreements.py); this module only explains. Does no I/O;
any thread.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from itertools import islice

from curve_py.features import EXPLICIT_FEATURES, FEATURES, GUARDS, NEWEST_LOG, PRUNING, Feature
from curve_py.proto import meta_pb2 as pb
from curve_py.rules.health.findings import Draft, finding
from curve_py.rules.health.remedies import if_decided, run
from curve_py.rules.health.survey import Survey
from curve_py.version import UNREPORTED_VERSION

_WHILE_OFF = {
    GUARDS: "some safeguards against data loss are inactive",
    PRUNING: "the stores keep records of all deleted volumes and snapshots",
}


@dataclass(frozen=True, slots=True)
class AwaitedServer:
    role: str  # metaserver or chunkserver
    address: str
    version: str  # "": unknown
    needs: str  # upgrade; start: it is down; enable: its store has yet to enable the feature


@dataclass(frozen=True, slots=True)
class FeatureState:
    name: str
    purpose: str
    state: str  # off; enabling: older programs are already shut out; on
    waits_for: tuple[AwaitedServer, ...]


def feature_states(survey: Survey) -> list[FeatureState]:
    states = [_feature_state(feature, survey) for feature in FEATURES]
    if survey.status.log_awaits_enable:
        newest = replace(FEATURES[-1], log_version=survey.status.leader.log_version)
        purpose = f"version {newest.log_version} of the metaservers' log"
        states.append(FeatureState(NEWEST_LOG, purpose, "off", (*_metaservers(newest, survey),)))
    return states


def feature_findings(survey: Survey) -> Iterator[Draft]:
    """One notice is enough, because its remedy enables all features."""
    for subject, sentence in islice(_unused(survey), 1):
        remedy = if_decided("you are sure that you will not downgrade", run("feature enable"))
        yield finding("feature_off", subject, sentence, remedy)


def _unused(survey: Survey) -> Iterator[tuple[str, str]]:
    status = survey.status
    for feature in EXPLICIT_FEATURES:
        state = _feature_state(feature, survey)
        is_possible = status.leader.log_version >= feature.log_version and not state.waits_for
        if state.state == "off" and is_possible and not status.features_automatic & feature.bit:
            yield (
                feature.name,
                f"All servers support the feature '{feature.name}', but it is off, so "
                f"{_WHILE_OFF[feature]}.",
            )
    newest = replace(FEATURES[-1], log_version=status.leader.log_version)
    is_on = status.features_enabled & newest.bit
    if status.log_awaits_enable and is_on and not any(_metaservers(newest, survey)):
        yield (
            NEWEST_LOG,
            "All metaservers are upgraded, but the upgrade is not complete. Completing it also "
            "turns TLS for data on in a strict cluster.",
        )


def _feature_state(feature: Feature, survey: Survey) -> FeatureState:
    status = survey.status
    if status.features_enabled & feature.bit:
        state, awaited = "on", []
    elif status.features_required & feature.bit:
        state, awaited = "enabling", [*_chunkservers(feature, status)]
    else:
        state, awaited = "off", [*_metaservers(feature, survey), *_chunkservers(feature, status)]
    return FeatureState(feature.name, feature.purpose, state, tuple(awaited))


def _metaservers(feature: Feature, survey: Survey) -> Iterator[AwaitedServer]:
    for member in survey.status.leader.members:
        address = member.grpc_address
        node = survey.nodes.get(address)
        if isinstance(node, pb.NodeStatus):
            if node.log_version < feature.log_version:
                version = node.version or UNREPORTED_VERSION
                yield AwaitedServer("metaserver", address, version, "upgrade")
        elif member.state != pb.MEMBER_STATE_LEAVING:
            yield AwaitedServer("metaserver", address, "", "start")


def _chunkservers(feature: Feature, status: pb.ClusterStatus) -> Iterator[AwaitedServer]:
    for each in status.chunkservers:
        if each.life == pb.CHUNKSERVER_LIFE_REMOVED:
            continue
        is_required = bool(status.features_required & feature.bit)
        if is_required and each.features.enabled & feature.bit:
            continue
        if each.state != pb.CHUNKSERVER_STATE_UP:
            needs = "start"
        elif not each.HasField("features"):
            continue  # an older leader drops what chunkservers say about features
        elif not each.features.supported & feature.bit:
            needs = "upgrade"
        elif is_required:
            needs = "enable"
        else:
            continue
        is_heard = each.HasField("features") and each.incarnation
        version = each.version or (UNREPORTED_VERSION if is_heard else "")
        yield AwaitedServer("chunkserver", each.data_address, version, needs)
