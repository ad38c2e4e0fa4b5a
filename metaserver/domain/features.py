"""The commands with which a cluster agrees on a feature (docs/formats/control-plane.md).

Part of the state machine (machine.py); must not know time, randomness, the network (R16).
Invariants: both masks of the agreement only gain bits, and `enabled` is a subset of `required`.
Thread: the asyncio loop.
"""

from __future__ import annotations

from curve_py.features import GUARDS
from metaserver.domain import commands as cmd
from metaserver.domain.entities import Agreement, Done, Result
from metaserver.domain.state import MetaState

# The request id of InitCluster in a cluster that this version or a later one has founded. A field
# could not say so: older metaservers may be among the founders, and they stop at unknown fields.
FOUNDING_REQUEST_ID = b"founded by log 5"


def is_newly_founded(state: MetaState) -> bool:
    """True while the state remembers such a founding, which is for REMEMBERED_MAX requests."""
    founding = state.remembered.get(FOUNDING_REQUEST_ID)
    return founding is not None and founding.command == cmd.InitCluster.__name__


def has_guards(state: MetaState) -> bool:
    """Whether commands, fields and rules of log version 10 may be used."""
    return bool(state.agreement.enabled & GUARDS.bit)


def require_features(state: MetaState, command: cmd.RequireFeatures) -> Result:
    known = state.agreement
    return _put(state, Agreement(known.required | command.features, known.enabled))


def confirm_features(state: MetaState, command: cmd.ConfirmFeatures) -> Result:
    known = state.agreement
    enabled = known.enabled | command.features & known.required
    return _put(state, Agreement(known.required, enabled))


def _put(state: MetaState, agreement: Agreement) -> Result:
    if agreement == state.agreement:
        return Done(changed=False)
    state.agreement = agreement
    state.next_version()
    state.changes.topology = True
    return Done(changed=True)
