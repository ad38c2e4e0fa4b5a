"""The commands that begin and end the maintenance of chunkservers.

Invariant: no command leaves a copyset without a majority outside maintenance. Old logs are replayed
with this check, so it never changes (R16). Whether a server may stop is decided before the command
is proposed (curve_py/rules/stopping.py).
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace

from curve_py.base.types import copyset_text
from metaserver.domain import fates
from metaserver.domain.command import Command, handles
from metaserver.domain.event_texts import TIME_WAS_OVER, Text, store_names
from metaserver.domain.log_version import LOG_0_2, since
from metaserver.domain.results import Done, Reason, RefusedError
from metaserver.domain.state import MetaState
from metaserver.domain.touches import NOTHING
from metaserver.features.chunkservers.commands.lives import need_chunkserver
from metaserver.features.chunkservers.records import Chunkserver
from metaserver.features.pools.records import Pool


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class SetMaintenance(Command[Done]):
    request_id: bytes
    store_ids: tuple[bytes, ...]
    until_ms: int  # 0 ends it


def _set(state: MetaState, command: SetMaintenance) -> Text:
    action = "maintenance.on" if command.until_ms else "maintenance.off"
    return Text(action, store_names(state, *command.store_ids))


@handles(SetMaintenance, NOTHING, fates.SERVERS, _set)
def set_maintenance(state: MetaState, command: SetMaintenance) -> Done:
    stores = [need_chunkserver(state, store_id) for store_id in command.store_ids]
    if stopping := entering(state.chunkservers, command):
        for copyset_id, copyset in state.copysets.items():
            if not stopping.isdisjoint(copyset.replicas):
                voters = [state.chunkservers[store_id] for store_id in copyset.replicas]
                _check_majority(state.pools[copyset_id >> 32], copyset_id, voters, stopping)
    changed = [store for store in stores if store.maintenance_until_ms != command.until_ms]
    for store in changed:
        _put(state, store, command.until_ms)
    return Done(changed=bool(changed))


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class ExpireMaintenance(Command[Done]):
    """Ends the maintenance only if its time is over at `at_ms`."""

    store_id: bytes
    at_ms: int
    request_id: bytes = b""


def _expired(state: MetaState, command: ExpireMaintenance) -> Text:
    return Text("maintenance.off", store_names(state, command.store_id), reason=TIME_WAS_OVER)


@handles(ExpireMaintenance, NOTHING, fates.DUE, _expired)
def expire_maintenance(state: MetaState, command: ExpireMaintenance) -> Done:
    store = state.chunkservers.get(command.store_id)
    if store is None or not 0 < store.maintenance_until_ms <= command.at_ms:
        return Done(changed=False)
    _put(state, store, 0)
    return Done(changed=True)


def entering(chunkservers: Mapping[bytes, Chunkserver], command: SetMaintenance) -> set[bytes]:
    """The stores whose maintenance begins. An extension stops nothing more, so it is no risk."""
    known = chunkservers.keys() & command.store_ids
    return {i for i in known if command.until_ms and not chunkservers[i].maintenance_until_ms}


def _check_majority(
    pool: Pool, copyset_id: int, voters: Collection[Chunkserver], stopping: Collection[bytes]
) -> None:
    others = [voter for voter in voters if voter.store_id not in stopping]
    resting = [voter.data_address for voter in others if voter.maintenance_until_ms]
    causes = [f" Chunkserver {address} is in maintenance." for address in resting]
    serving_count = len(others) - len(causes)
    if 2 * serving_count > len(voters) or (
        pool.breaks_ties and serving_count == len(voters) - 1 == 1
    ):
        return
    if pool.breaks_ties:
        remedy = (
            "Wait until the copyset has another replica that serves, and is not in maintenance."
        )
    elif len(voters) < 3:
        remedy = "A pool with fewer than 3 replicas needs all of them. Drain the chunkserver."
    elif 2 * len(others) <= len(voters):
        remedy = f"Take one {pool.failure_domain} at a time."
    else:
        remedy = "Wait until the other chunkservers serve again, and end their maintenance."
    raise RefusedError(
        Reason.CONFLICT,
        f"This maintenance would stop I/O: copyset {copyset_text(copyset_id)} of pool "
        f"'{pool.name}' would keep {serving_count} of {len(voters)} replicas.{''.join(causes)}",
        remedy,
    )


def _put(state: MetaState, store: Chunkserver, until_ms: int) -> None:
    state.chunkservers[store.store_id] = replace(store, maintenance_until_ms=until_ms)
    state.next_version()
    state.changes.topology = True
