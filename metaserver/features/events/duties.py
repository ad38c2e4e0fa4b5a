"""Records what happens without a command.

That is the election of this leader, and each change of a chunkserver's state.
Thread: the asyncio loop.
"""

from __future__ import annotations

from curve_py.base.disk_faults import describe_fault
from curve_py.base.types import EventKind
from metaserver.domain.event_texts import Text, store_names
from metaserver.domain.health_view import StoreState
from metaserver.service.event_origin import event_of
from metaserver.service.health import Health
from metaserver.service.passes import every
from metaserver.service.replicator import Replicator

_LOOK_SECONDS = 1.0
_ACTIONS = {state: f"chunkserver.{state}" for state in StoreState}


class Observer:
    """One per process; `run` is a duty of the leader."""

    def __init__(self, replicator: Replicator, health: Health) -> None:
        self._replicator = replicator
        self._health = health

    async def run(self) -> None:
        replicator = self._replicator
        await replicator.record(event_of(Text("metaserver.lead", replicator.leader_address())))
        earlier = self._last_actions()
        recorded: dict[bytes, str] = {}

        async def one_pass() -> None:
            for store in list(replicator.state.chunkservers.values()):
                state = self._health.state_of(store.store_id)
                if store.is_removed or state is StoreState.UNKNOWN:
                    continue
                name, action = store_names(replicator.state, store.store_id), _ACTIONS[state]
                first = earlier.get(name, _ACTIONS[StoreState.UP])
                if action != recorded.get(store.store_id, first):
                    reason = self._reason(store.store_id, state)
                    await replicator.record(event_of(Text(action, name, reason=reason)))
                    recorded[store.store_id] = action

        await every(_LOOK_SECONDS, one_pass)

    def _last_actions(self) -> dict[str, str]:
        """What earlier leaders have last recorded about each chunkserver's state."""
        found: dict[str, str] = {}
        for event in self._replicator.state.events.newest_first(EventKind.DECISION):
            if event.action in _ACTIONS.values():
                found.setdefault(event.subject, event.action)
        return found

    def _reason(self, store_id: bytes, state: StoreState) -> str:
        heartbeat = self._health.heartbeat(store_id)
        if fault := self._health.live().disk_fault(store_id):
            return f"Its store is closed: {describe_fault(fault)}."
        if state is StoreState.FAILED and heartbeat is not None:
            return heartbeat.report.failure
        if state is StoreState.UP:
            return "Its heartbeats arrive again."
        return f"No heartbeat has arrived for {self._health.live().silent_seconds(store_id):.0f} s."
