"""The commands that found the cluster, and with which it agrees on a feature.

Invariants: both masks of the agreement only gain bits, and `enabled` is a subset of `required`.
docs/formats/control-plane.md has the steps of an agreement.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from curve_py.features import GUARDS, LAYERS, LOADING, PRUNING, stated_log_version, stated_release
from metaserver.domain import fates
from metaserver.domain.command import QUIET, Command, handles
from metaserver.domain.log_version import (
    LOG_0_2,
    LOG_0_3,
    LOG_0_4,
    LOG_0_5,
    LOG_0_6,
    NEWEST,
    since,
    version_of,
)
from metaserver.domain.results import Done
from metaserver.domain.state import MetaState
from metaserver.domain.touches import NOTHING
from metaserver.features.members.records import Agreement, Cluster

# Above a version that somebody has: more changes than were made since.
VERSIONS_AHEAD = 1 << 32
# Nobody has one above it, and what is raised above it still fits 64 bits.
VERSION_MAX = 1 << 62

# The request id of InitCluster says which version has founded the cluster. A field could not say
# so: older metaservers may be among the founders, and they stop at unknown fields.
FOUNDING_REQUEST_ID = b"founded by log13"
_FOUNDERS_FEATURES = {
    b"founded by log 5": LAYERS.bit | LOADING.bit,  # version 0.2.0
    b"founded by log10": LAYERS.bit | LOADING.bit | GUARDS.bit,  # version 0.3.0
    b"founded by log11": LAYERS.bit | LOADING.bit | GUARDS.bit | PRUNING.bit,  # version 0.4.0
    b"founded by log12": LAYERS.bit | LOADING.bit | GUARDS.bit | PRUNING.bit,  # version 0.5.0
    FOUNDING_REQUEST_ID: LAYERS.bit | LOADING.bit | GUARDS.bit | PRUNING.bit,
}


def automatic_features(state: MetaState) -> int:
    """The features that the cluster enables by itself, which are those that its founder knew.

    An upgrade alone therefore never rules out a downgrade. The state remembers its founding for
    REMEMBERED_MAX requests.
    """
    return _FOUNDERS_FEATURES.get(_founders_mark(state), 0)


def _founders_mark(state: MetaState) -> bytes:
    for request_id in _FOUNDERS_FEATURES:
        founding = state.remembered.get(request_id)
        if founding is not None and founding.command == InitCluster.__name__:
            return request_id
    return b""


def has_layers(state: MetaState) -> bool:
    return bool(state.agreement.enabled & LAYERS.bit)


def has_guards(state: MetaState) -> bool:
    """Whether commands, fields and rules of log version 10 may be used."""
    return bool(state.agreement.enabled & GUARDS.bit)


def has_pruning(state: MetaState) -> bool:
    """Whether the formats of release 0.4.0 may be used, with those of log version 11."""
    return bool(state.agreement.enabled & PRUNING.bit)


@since(LOG_0_2)
@since(LOG_0_3, "log_version")
@since(LOG_0_4, "release")
@since(LOG_0_5, "past_0_4")
@dataclass(frozen=True, slots=True)
class RequireFeatures(Command[Done]):
    """Begins an agreement. Older programs are shut out from here on.

    Without any feature, it only raises the log version, or records its request id.
    """

    features: int
    request_id: bytes = b""
    log_version: int = 0  # shuts out metaservers of version 0.2.0
    release: str = ""  # shuts out those of version 0.3.0
    past_0_4: bool = False  # shuts out those of version 0.4.0


def requiring(features: int, readers_of: int) -> RequireFeatures:
    """The command at which every metaserver stops that lacks a feature of `readers_of`."""
    return RequireFeatures(
        features, log_version=stated_log_version(readers_of), release=stated_release(readers_of)
    )


@since(LOG_0_6)
@dataclass(frozen=True, slots=True)
class CompleteUpgrade(Command[Done]):
    """Raises the log to this release's version, and records that its defaults have been applied."""

    version: int
    request_id: bytes = b""


@handles(CompleteUpgrade, NOTHING, fates.REPORTED, QUIET)
def complete_upgrade(state: MetaState, command: CompleteUpgrade) -> Done:
    known = state.agreement
    return _put(state, replace(known, completed=max(known.completed, command.version)))


def log_awaits_enable(state: MetaState) -> bool:
    return state.agreement.completed < NEWEST and _founders_mark(state) != FOUNDING_REQUEST_ID


def founders_version(state: MetaState) -> RequireFeatures | CompleteUpgrade | None:
    """The command that raises the log to the version of the cluster's founder, if it is due."""
    if _founders_mark(state) == FOUNDING_REQUEST_ID:
        return CompleteUpgrade(NEWEST) if state.agreement.completed < NEWEST else None
    features = automatic_features(state)
    command = requiring(0, readers_of=features)
    return command if features and state.log_version < version_of(command) else None


@handles(RequireFeatures, NOTHING, fates.REPORTED, QUIET)
def require_features(state: MetaState, command: RequireFeatures) -> Done:
    known = state.agreement
    return _put(state, replace(known, required=known.required | command.features))


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class ConfirmFeatures(Command[Done]):
    """Ends an agreement: every store has durably enabled these required features."""

    features: int
    request_id: bytes = b""


@handles(ConfirmFeatures, NOTHING, fates.REPORTED, QUIET)
def confirm_features(state: MetaState, command: ConfirmFeatures) -> Done:
    known = state.agreement
    enabled = known.enabled | command.features & known.required
    return _put(state, replace(known, enabled=enabled))


def _put(state: MetaState, agreement: Agreement) -> Done:
    if agreement == state.agreement:
        return Done(changed=False)
    state.agreement = agreement
    state.next_version()
    state.changes.topology = True
    return Done(changed=True)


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
