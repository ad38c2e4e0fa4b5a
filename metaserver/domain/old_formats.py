"""How the log and the snapshots of releases up to 0.5.0 state the cluster's version.

Those releases agreed on the stores' formats bit by bit, and each stopped its predecessor with a
field of its own. Their entries must replay as they did (R16), and a leader still writes two of
them to agree on the stores' formats. Invariants: both masks of the agreement only gain bits, and
`enabled` is a subset of `required`. Pure.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import Any

from curve_py.base.features import GUARDS, STORE_FORMATS
from curve_py.records.qos import NO_LIMITS
from metaserver.domain import fates
from metaserver.domain.command import QUIET, Command, handles
from metaserver.domain.log_version import LOG_0_2, LOG_0_3, LOG_0_4, LOG_0_5, since
from metaserver.domain.results import Done
from metaserver.domain.state import MetaState
from metaserver.domain.touches import NOTHING
from metaserver.features.access.records import KeyRecord
from metaserver.features.attachments.records import NODE_CHARACTERS_MAX_FORMERLY, Node
from metaserver.features.chunkservers.records import Chunkserver
from metaserver.features.events.records import Event
from metaserver.features.gateways.records import Export, Gateway
from metaserver.features.members.records import Agreement, Roster
from metaserver.features.pools.records import NO_SETTINGS, DeletedPool, Growth, Pool
from metaserver.features.restore.records import Restoration
from metaserver.features.shares.records import Share
from metaserver.features.volumes.records import Volume

# What a snapshot's header states below the cluster version 13. The records say the rest.
OLD_HEADER_VERSIONS = (1, 2, 3, 4)


@since(LOG_0_2)
@since(LOG_0_3, "log_version")
@since(LOG_0_4, "release")
@since(LOG_0_5, "past_0_4")
@dataclass(frozen=True, slots=True)
class RequireFeatures(Command[Done]):
    """Shuts older programs out. Without any bit, it only records its request id."""

    features: int
    request_id: bytes = b""
    log_version: int = 0  # this and the next two are as in Agreement
    release: str = ""
    past_0_4: bool = False


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class ConfirmFeatures(Command[Done]):
    """Every store has durably enabled these required formats."""

    features: int
    request_id: bytes = b""


# It raises the log only to version 12, whatever the floor is. CompleteUpgrade raises it further.
REQUIRE_STORE_FORMATS = RequireFeatures(STORE_FORMATS, b"", LOG_0_5, "0.4", past_0_4=True)
CONFIRM_STORE_FORMATS = ConfirmFeatures(STORE_FORMATS)


def stores_are_at_floor(state: MetaState) -> bool:
    """Whether no store with replicas can be opened by a program that lacks one of its formats."""
    return state.agreement.enabled == STORE_FORMATS


def has_guards(state: MetaState) -> bool:
    """For commands whose effect changed when release 0.3.0 agreed on its formats."""
    return bool(state.agreement.enabled & GUARDS)


@handles(RequireFeatures, NOTHING, fates.REPORTED, QUIET)
def require_features(state: MetaState, command: RequireFeatures) -> Done:
    known = state.agreement
    return _put(state, replace(known, required=known.required | command.features))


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


def is_newer_than_0_1(record: Any) -> bool:
    """Release 0.2.0 wrote snapshots that show their log version only through such records."""
    match record:
        case Volume():
            return record.qos != NO_LIMITS or record.trashed is not None
        case Pool():
            is_grown = bool(record.original_count) or record.growth is not Growth.UNSTATED
            return is_grown or record.settings != NO_SETTINGS
        case Chunkserver():
            return bool(record.disk_class or record.maintenance_until_ms)
        case Node():
            return max(len(record.node_id), len(record.zone)) > NODE_CHARACTERS_MAX_FORMERLY
    new = (Event, Agreement, Share, Gateway, Export, DeletedPool, Roster, Restoration, KeyRecord)
    return isinstance(record, new)
