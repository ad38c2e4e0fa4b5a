"""The commands with which a cluster agrees on a feature (docs/formats/control-plane.md).

Part of the state machine (machine.py); must not know time, randomness, the network (R16).
Invariants: both masks of the agreement only gain bits, and `enabled` is a subset of `required`.
Thread: the asyncio loop.
"""

from __future__ import annotations

from dataclasses import replace

from curve_py.features import GUARDS, LAYERS, LOADING
from metaserver.domain import commands as cmd
from metaserver.domain.entities import Agreement, Done, Result
from metaserver.domain.state import MetaState

# The request id of InitCluster says which version has founded the cluster. A field could not say
# so: older metaservers may be among the founders, and they stop at unknown fields.
FOUNDING_REQUEST_ID = b"founded by log10"
_FOUNDERS_FEATURES = {
    b"founded by log 5": LAYERS.bit | LOADING.bit,  # version 0.2.0
    FOUNDING_REQUEST_ID: LAYERS.bit | LOADING.bit | GUARDS.bit,
}


def automatic_features(state: MetaState) -> int:
    """The features that the cluster enables by itself, which are those that its founder knew.

    An upgrade alone therefore never rules out a downgrade. The state remembers its founding for
    REMEMBERED_MAX requests.
    """
    for request_id, features in _FOUNDERS_FEATURES.items():
        founding = state.remembered.get(request_id)
        if founding is not None and founding.command == cmd.InitCluster.__name__:
            return features
    return 0


def has_guards(state: MetaState) -> bool:
    """Whether commands, fields and rules of log version 10 may be used."""
    return bool(state.agreement.enabled & GUARDS.bit)


def require_features(state: MetaState, command: cmd.RequireFeatures) -> Result:
    known = state.agreement
    return _put(state, replace(known, required=known.required | command.features))


def confirm_features(state: MetaState, command: cmd.ConfirmFeatures) -> Result:
    known = state.agreement
    enabled = known.enabled | command.features & known.required
    return _put(state, replace(known, enabled=enabled))


def _put(state: MetaState, agreement: Agreement) -> Result:
    if agreement == state.agreement:
        return Done(changed=False)
    state.agreement = agreement
    state.next_version()
    state.changes.topology = True
    return Done(changed=True)
