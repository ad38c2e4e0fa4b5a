"""One pass over the chunkservers that leave their nodes.

Invariants: a store that is up is only drained, which can be taken back. A lost store is removed
only once its replicas have somewhere to go, and the leader refuses that if it may have the only
copy of a write (R21). A claim is deleted only after its store is removed. Blocks, and raises
CurveError and the Kubernetes client's errors.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace

from lightkube.models.core_v1 import PodSpec

from csi_driver.operator.events import record_event
from csi_driver.operator.node_life import MANAGED_LABEL, admits
from csi_driver.operator.places import (
    HANDS_OVER,
    LEAVING,
    OFFERED_NODES,
    STORE,
    Place,
    annotate,
    discard,
)
from csi_driver.operator.release import pod_spec_of
from csi_driver.operator.replacing.heirs import Heirs
from csi_driver.operator.replacing.plan import Fate, Scene
from curve_py.client import ChunkserverInfo, Cluster
from curve_py.errors import ConflictError


class NoRoomError(ConflictError):
    """Waiting does not help, until a node is added."""

    def __init__(self) -> None:
        super().__init__(
            "No node is free for it.",
            "Add a node that may run this server. If its own node only reboots, uncordon that, "
            f"and give it the label {MANAGED_LABEL}=false.",
        )


class Stores:
    def __init__(
        self,
        cluster: Cluster,
        heirs: Heirs,
        scene: Scene,
        take_turn: Callable[[Place], None],
        vacate: Callable[[Place], bool],
    ) -> None:
        self._cluster, self._heirs, self._scene, self._take_turn = cluster, heirs, scene, take_turn
        self._release, self._vacate = heirs.release, vacate
        status = cluster.status()
        self._all = status.chunkservers
        self._replica_counts = [pool.replica_count for pool in cluster.pools()] or [0]
        self.are_moving = status.recovery.running > 0

    def of(self, place: Place) -> list[ChunkserverInfo]:
        """A store that stopped before the operator could note it is known only by its node."""
        if STORE in place.notes:
            return [store for store in self._all if store.store_id == place.notes[STORE]]
        noted = {each.notes.get(STORE) for each in self._scene.places}
        return [
            store
            for store in self._all
            if store.server == place.node and store.store_id not in noted
            if store.life != "removed" and store.hostname in ("", place.name)
        ]

    def is_dispensable(self, place: Place) -> bool:
        """Whether other nodes have every write that the place's node has."""
        ids = [s.store_id for s in self._all if s.server == place.node and s.life != "removed"]
        return not (ids and self._cluster.assess_loss(store_ids=ids).copyset_count)

    def fate_of(self, place: Place) -> Fate:
        if LEAVING in place.notes and any(store.life == "removed" for store in self.of(place)):
            return Fate.IS_LOST  # also if its node has returned since
        fate = self._scene.fate_of(place)
        if fate is not Fate.STAYS:
            return fate
        if place.heir_of:
            owners = (each for each in self._scene.places if each.uid == place.heir_of)
            if all(self.fate_of(each) is Fate.STAYS for each in owners):
                return Fate.LEAVES
        may_be_alone = 1 in self._replica_counts and place.node in self._scene.evicting
        return self._scene.fate_of(place, may_be_alone and not self.is_dispensable(place))

    def keep(self, place: Place) -> None:
        """Takes back what `move` has begun."""
        for store in self.of(place):
            if store.life == "draining":
                self._cluster.undrain_chunkserver(store.store_id)
        annotate(self._release, place.claim, LEAVING, None)
        record_event(self._release.api, place.claim, "ServerStays", f"It stays on {place.node}.")

    def move(self, place: Place, fate: Fate, may_crowd: bool) -> str:
        """Takes the next step, and says what the place waits for. Raises NoRoomError."""
        if LEAVING not in place.notes:
            annotate(self._release, place.claim, LEAVING, "true")
            cause = "is lost" if fate is Fate.IS_LOST else "moves to other nodes"
            text = f"The data of {place.name} on {place.node} {cause}."
            record_event(self._release.api, place.claim, "ServerLeaves", text)
        if place.heir_of or place.is_automatic:
            return self._dissolve(place, fate)
        heir = self._heir_for(place, may_crowd)
        if heir and not (STORE in heir.notes and any(s.state == "up" for s in self.of(heir))):
            return f"Its heir, the Pod {heir.name}, has not started."
        if remaining := self._empty(place, fate, has_heir=heir is not None):
            return remaining
        if heir is None:
            raise NoRoomError
        if heir.node not in self._scene.nodes or not admits(
            self._scene.nodes[heir.node], self._spec(place)
        ):
            raise ConflictError(f"Its heir cannot restart on {heir.node}.", "Uncordon that node.")
        self._take_turn(heir)
        self._remove(self.of(place))
        if not self._vacate(place):
            return "The old chunkserver stops."
        annotate(self._release, heir.claim, HANDS_OVER, "true")
        self._heirs.hand_over(heir)
        return "It restarts on the volume of its heir."

    def _dissolve(self, place: Place, fate: Fate) -> str:
        """For a chunkserver that needs no heir. A new node gets its automatic stores anyway."""
        if fate is Fate.LEAVES and place.node and not (self.of(place) or place.has_crashed):
            return "It is still starting."  # its store could register after the claim is gone
        try:
            if remaining := self._empty(place, fate, has_heir=False):
                return remaining
        except NoRoomError:
            others = [
                p for p in self._scene.places if p.pod and not (p.is_metaserver or p.is_vacant)
            ]
            if self._offer(place, may_crowd=False) or any(STORE not in p.notes for p in others):
                return "A new chunkserver has not started."
            raise
        self._remove(self.of(place))
        if not self._vacate(place):
            return "The old chunkserver stops."
        discard(self._release, place)
        return "Its claim is being deleted."

    def _heir_for(self, place: Place, may_crowd: bool) -> Place | None:
        offered = self._offer(place, may_crowd)
        for heir in (each for each in self._scene.places if each.heir_of == place.uid):
            if heir.is_deleted or self.fate_of(heir) is not Fate.STAYS:
                continue
            if heir.node or heir.notes[OFFERED_NODES].split() == offered:
                return heir
            discard(self._release, heir)
        if not offered:
            return None
        heir = self._heirs.create(place, offered)
        self._scene = replace(self._scene, places=[*self._scene.places, heir])
        return heir

    def _offer(self, place: Place, may_crowd: bool) -> list[str]:
        replica_count = max(self._replica_counts)
        return self._scene.nodes_for_store(place, self._spec(place), replica_count, may_crowd)

    def _spec(self, place: Place) -> PodSpec:
        return pod_spec_of(self._heirs.sets[place.set_name])

    def _empty(self, place: Place, fate: Fate, has_heir: bool) -> str:
        """Returns nothing once all replicas are elsewhere."""
        stores = self.of(place)
        count = sum(store.assigned_count for store in stores)
        for store in stores:
            if store.life == "removed" or (store.life == "draining" and fate is Fate.LEAVES):
                continue
            # A wiped node must let its automatic store go before it can get a new one.
            returns = place.is_automatic and place.has_found_no_data
            if count and not (has_heir or returns or self._has_room_without(place)):
                raise NoRoomError
            if fate is Fate.IS_LOST:
                self._cluster.remove_chunkserver(store.store_id, lost=True)
            else:
                self._cluster.drain_chunkserver(store.store_id)
        if fate is Fate.IS_LOST and (place.is_automatic or place.heir_of):
            return ""
        return f"{count} of its replicas have yet to move." if count else ""

    def _has_room_without(self, place: Place) -> bool:
        own = self.of(place)
        usable = (
            s for s in self._all if s.state == "up" and s.life == "in_service" and s not in own
        )
        servers = {store.server for store in usable} - ({place.node} & self._scene.evicting)
        return len(servers) >= max(self._replica_counts)

    def _remove(self, stores: Sequence[ChunkserverInfo]) -> None:
        """The leader refuses a store that has got a replica in the meantime."""
        for store in stores:
            if store.life != "removed":
                self._cluster.remove_chunkserver(store.store_id)
