"""The phases of a chunkserver that leaves its node, and of the heir that takes its place.

Invariants: a store that is up is only drained, which can be taken back. A lost store is removed
only once its replicas have somewhere to go, and the leader refuses that if it may have the only
copy of a write (R21). A claim is deleted only after a snapshot has shown its store as removed.
Pure, any thread.
"""

from __future__ import annotations

from curve_py.errors import ConflictError
from kube_operator.node_life import MANAGED_LABEL
from kube_operator.objects import has_ended, node_of
from kube_operator.places import HANDS_OVER, LEAVING, OFFERED_NODES, STORE, Phase, Place
from kube_operator.servers.plan import Do, Plan, Step, Stop
from kube_operator.servers.snapshot import Fate, Snapshot

CROWD_SECONDS = 1800.0  # without a free node, after which a store joins others on theirs
_REMOVAL = "Its store is being removed."


class NoRoomError(ConflictError):
    """Waiting does not help, until a node is added."""

    def __init__(self) -> None:
        super().__init__(
            "No node is free for it.",
            "Add a node that may run this server. If its own node only reboots, uncordon that, "
            f"and give it the label {MANAGED_LABEL}=false.",
        )


class Stores:
    """Adds to one plan."""

    def __init__(self, seen: Snapshot, plan: Plan) -> None:
        self._seen, self._plan = seen, plan

    def fate_of(self, place: Place) -> Fate:
        seen = self._seen
        if place.is_leaving and any(store.life == "removed" for store in seen.stores_of(place)):
            return Fate.IS_LOST  # also if its node has returned since
        if place.heir_of and seen.fate_of(place) is Fate.STAYS:
            owners = (each for each in seen.places if each.uid == place.heir_of)
            if place.node in seen.evicting or all(self.fate_of(e) is Fate.STAYS for e in owners):
                return Fate.LEAVES  # it could not restart there, or it is not needed
        return seen.fate_of(place, 1 in seen.replica_counts and place.node in seen.only_copies)

    def keep(self, place: Place) -> None:
        """Takes back what `move` has begun."""
        if place.is_leaving:
            for store in (each for each in self._seen.stores_of(place) if each.life == "draining"):
                self._plan.do(Do.UNDRAIN, place, store.store_id)
            self._plan.do(Do.NOTE, place, LEAVING, None)
            self._plan.do(Do.TELL, place, "ServerStays", f"It stays on {place.node}.")

    def move(self, place: Place, fate: Fate) -> str:
        """Plans the next step, and says what the place waits for. Raises ConflictError."""
        if not place.is_leaving:
            cause = "is lost" if fate is Fate.IS_LOST else "moves to other nodes"
            text = f"The data of {place.name} on {place.node} {cause}."
            self._plan.do(Do.TELL, place, "ServerLeaves", text)
            return self._enter(place, Phase.LEAVING, text)
        needs_heir = not (place.heir_of or place.is_automatic)
        try:
            return self._bequeath(place, fate) if needs_heir else self._dissolve(place, fate)
        except NoRoomError:
            self._enter(place, Phase.LEAVING, "")
            raise

    def _enter(self, place: Place, phase: Phase, cause: str) -> str:
        if place.phase is not phase:
            self._plan.do(Do.NOTE, place, LEAVING, f"{phase} {self._seen.time:.0f}")
        return cause

    def _bequeath(self, place: Place, fate: Fate) -> str:
        seen, plan = self._seen, self._plan
        heirs = [each for each in seen.places if each.heir_of == place.uid and not each.is_deleted]
        heir = next((each for each in heirs if self.fate_of(each) is Fate.STAYS), None)
        has_waited = place.phase is Phase.LEAVING and place.since < seen.time - CROWD_SECONDS
        offered = seen.nodes_for_store(place, may_crowd=has_waited or bool(heir))
        if heir and not heir.node and heir.notes[OFFERED_NODES].split() != offered:
            plan.stop(Do.DISCARD, heir)
            return self._enter(place, Phase.LEAVING, "The free nodes have changed.")
        if offered and not heir:
            # The next snapshot shows which nodes are left for another heir.
            if all(step.action is not Do.CREATE_HEIR for step in plan.steps):
                plan.do(Do.CREATE_HEIR, place, " ".join(offered))
            return "Its heir is being created."
        if heir and not (
            STORE in heir.notes and any(s.state == "up" for s in seen.stores_of(heir))
        ):
            cause = f"Its heir, the Pod {heir.name}, has not started."
            return self._enter(place, Phase.COPYING, cause)
        if remaining := self._empty(place, fate, has_room=bool(heir)):
            return self._enter(place, Phase.COPYING, remaining)
        if not heir:
            raise NoRoomError
        if heir.node not in seen.admitting(place):
            raise ConflictError(f"Its heir cannot restart on {heir.node}.", "Uncordon that node.")
        if heir.node not in seen.guarded and heir in seen.at_stake:
            raise ConflictError(f"The drain guard of the node {heir.node} has not started.")
        if self._remove(place):
            return _REMOVAL
        note = Step(Do.NOTE, heir, HANDS_OVER, f"{Phase.HANDING_OVER} {seen.time:.0f}")
        plan.stops.append(Stop(place.uid, [note, Step(Do.RESTART, heir)], [place], [heir]))
        return self._enter(place, Phase.VACATED, "It restarts on the volume of its heir.")

    def _dissolve(self, place: Place, fate: Fate) -> str:
        """For a chunkserver that needs no heir. A new node gets its automatic stores anyway."""
        seen = self._seen
        is_starting = node_of(place.pod) and not (seen.stores_of(place) or place.has_crashed)
        if fate is Fate.LEAVES and is_starting:
            return "It is still starting."  # its store could register after the claim is gone
        try:
            # A wiped node must let its automatic store go before it can get a new one.
            remaining = self._empty(place, fate, place.is_automatic and place.has_found_no_data)
        except NoRoomError:
            others = (each for each in seen.places if each.pod and not each.is_metaserver)
            if seen.nodes_for_store(place) or any(STORE not in each.notes for each in others):
                return self._enter(place, Phase.COPYING, "A new chunkserver has not started.")
            raise
        if remaining and any(store.life != "removed" for store in seen.stores_of(place)):
            return self._enter(place, Phase.COPYING, remaining)
        if self._remove(place):
            return _REMOVAL
        self._plan.stop(Do.DISCARD, place)
        return self._enter(place, Phase.VACATED, "Its claim is being deleted.")

    def _empty(self, place: Place, fate: Fate, has_room: bool) -> str:
        """Returns nothing once all replicas are elsewhere."""
        stores = self._seen.stores_of(place)
        count = sum(store.assigned_count for store in stores)
        done = ("removed", "draining") if fate is Fate.LEAVES else ("removed",)
        if due := [store for store in stores if store.life not in done]:
            if count and not (has_room or self._has_room_without(place)):
                raise NoRoomError
            action = Do.DRAIN if fate is Fate.LEAVES else Do.REMOVE_LOST
            self._plan.steps += [Step(action, place, store.store_id) for store in due]
            return "Its store is being drained." if fate is Fate.LEAVES else _REMOVAL
        return f"{count} of its replicas have yet to move." if count else ""

    def _has_room_without(self, place: Place) -> bool:
        seen, own = self._seen, self._seen.stores_of(place)
        stores = (each for each in (seen.leader.stores if seen.leader else ()) if each not in own)
        servers = {
            each.server for each in stores if (each.state, each.life) == ("up", "in_service")
        }
        return len(servers - ({place.node} & seen.evicting)) >= seen.replicas_max

    def _remove(self, place: Place) -> bool:
        """Returns if a store is left. The leader refuses one that has got a replica meanwhile."""
        left = [store for store in self._seen.stores_of(place) if store.life != "removed"]
        self._plan.steps += [Step(Do.REMOVE, place, store.store_id) for store in left]
        return bool(left)

    def run(self, heir: Place) -> None:
        """Does for the heir's Pod what a StatefulSet and the rollout would. It needs no leader."""
        if heir.is_deleted:
            self._plan.stop(Do.DISCARD, heir)
        elif not heir.pod:
            self._plan.do(Do.START_HEIR, heir)
        elif not heir.has_started and (
            has_ended(heir.pod) or heir.is_outdated(self._seen.sets[heir.set_name])
        ):
            self._plan.stop(Do.RESTART, heir)

    def hand_over(self, heir: Place) -> str:
        old = [place for place in self._seen.places if place.uid == heir.heir_of]
        step = Step(Do.RESTART if heir.pod else Do.HAND_OVER, heir)
        self._plan.stops.append(Stop(heir.uid, [step], old, [heir] * heir.has_started))
        return "It hands its volume to the StatefulSet."
