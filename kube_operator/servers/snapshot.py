"""What one pass of the operator knows, and what follows from that alone: which servers leave their
nodes, and where they may go. Pure, any thread.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence, Set
from dataclasses import dataclass, field
from enum import Enum, auto

from lightkube.models.core_v1 import PodSpec
from lightkube.resources.apps_v1 import StatefulSet
from lightkube.resources.core_v1 import Pod

from curve_py.client import ChunkserverInfo
from curve_py.client.members.operations import ListedMetaserver
from curve_py.errors import ConflictError, CurveError, NotFoundError
from kube_operator.node_life import Life, NodeState, admits
from kube_operator.places import BOOT, MACHINE, OFFERED_NODES, STORE, Place
from kube_operator.release import pod_spec_of

EVICTING = (Life.DRAINING, Life.DOOMED)


class Fate(Enum):
    STAYS = auto()
    LEAVES = auto()  # its data can still be copied
    IS_LOST = auto()


@dataclass(frozen=True, slots=True)
class Leader:
    """What the leading metaserver says."""

    stores: Sequence[ChunkserverInfo]  # with the removed ones
    members: Sequence[ListedMetaserver]
    addresses: Sequence[str]  # of the chart's metaservers, by ordinal
    replica_counts: Sequence[int]  # of the pools
    is_moving: bool = False  # replicas are being copied

    @property
    def is_informed(self) -> bool:
        """A new leader has yet to hear the chunkservers."""
        return all(each.state != "unknown" or each.life == "removed" for each in self.stores)

    def find_member(self, ordinal: int) -> ListedMetaserver | None:
        """A successor has the address of its predecessor, and comes before it."""
        there = [m for m in self.members if m.grpc_address in self.addresses[ordinal : ordinal + 1]]
        return min(there, key=lambda member: member.state == "leaving", default=None)

    def member(self, ordinal: int) -> ListedMetaserver:
        if found := self.find_member(ordinal):
            return found
        raise NotFoundError(f"The metaserver {ordinal} is no member.", "See `curve health`.")

    def joining(self, successors: Mapping[int, str]) -> dict[int, str]:
        """The successors that are no members yet."""
        members = {member.node_id for member in self.members}
        return {ordinal: each for ordinal, each in successors.items() if each not in members}

    def check_majority_without(self, place: Place) -> None:
        old, voters = self.member(place.ordinal), [m for m in self.members if m.state == "voter"]
        if 2 * sum(m.is_up and m != old for m in voters) <= len(voters):
            raise ConflictError(
                "The metaservers have no majority without the one on this node.",
                "Start those that are down, or see docs/guides/kubernetes-recovering.md.",
            )


@dataclass(frozen=True, slots=True)
class Snapshot:
    places: Sequence[Place]  # without the vacant ones
    nodes: Mapping[str, NodeState]
    lives: Mapping[str, Life]  # of the places' nodes
    sets: Mapping[str, StatefulSet] = field(default_factory=dict)
    time: float = 0.0  # in seconds since 1970; no removal depends on it
    pods: Sequence[Pod] = ()  # all of the release
    vacant: Sequence[Place] = ()
    is_applied: bool = True  # the StatefulSets are those of this operator's revision
    is_formed: bool = True
    without_log: Set[str] = frozenset()  # the metaservers that wait for the cluster to form
    metaserver_count: int = 3
    successors: Mapping[int, str] = field(default_factory=dict)  # their ids, by ordinal
    guarded: Set[str] = frozenset()  # the nodes whose drain guards run
    expects_node: bool = False  # a new node is being checked
    replace_after_seconds: float | None = None  # None: only a person replaces nodes
    leader: Leader | None = None
    replica_counts: Sequence[int] = (1,)  # as last heard; the cautious guess until then
    unsure: Set[str] = frozenset()  # silent nodes of which the leader cannot say if it hears them
    only_copies: Set[str] = frozenset()  # those nodes with leaving stores that have such data
    copysets: Mapping[str, Set[int]] = field(default_factory=dict)  # by store id, in a rollout
    stragglers: Set[str] = frozenset()  # the ids of the stores that keep others from stopping
    refusals: Mapping[str, CurveError] = field(default_factory=dict)  # in the last pass, by subject
    overdue: Set[str] = frozenset()  # nodes that have had their time to register again, or to mount

    def spec_of(self, place: Place) -> PodSpec:
        return pod_spec_of(self.sets[place.set_name])

    def stores_of(self, place: Place) -> list[ChunkserverInfo]:
        """A store that stopped before the operator could note it is known only by its node."""
        stores = self.leader.stores if self.leader and not place.is_metaserver else ()
        if STORE in place.notes:
            return [store for store in stores if store.store_id == place.notes[STORE]]
        noted = {each.notes.get(STORE) for each in self.places}
        return [
            store
            for store in stores
            if store.server == place.node and store.store_id not in noted
            if store.life != "removed" and store.hostname in ("", place.name)
        ]

    def manager_of(self, place: Place) -> str:
        """The program that may delete the place's data together with its machine."""
        return self.nodes[place.node].manager if place.is_local and place.node in self.nodes else ""

    @property
    def evicting(self) -> set[str]:
        return {name for name, life in self.lives.items() if life in EVICTING}

    def fate_of(self, place: Place, has_only_copy: bool = False) -> Fate:
        if not (place.is_local and place.node):
            return Fate.STAYS  # its Pod takes the volume along
        life, has_begun = self.lives[place.node], place.is_leaving
        is_due = has_begun or place.node in self.overdue or self._provider_waits()
        if life is Life.GONE:
            return Fate.IS_LOST if is_due else Fate.STAYS
        if place.has_found_no_data and self._has_new_disk(place, is_due):
            return Fate.IS_LOST
        if life is Life.DOOMED or (has_begun and life is not Life.SERVING):
            return Fate.LEAVES
        # Without a surge node, the drain before a deletion looks like the one before a reboot.
        is_at_stake = life is Life.DRAINING and has_only_copy and self.manager_of(place)
        return Fate.LEAVES if is_at_stake else Fate.STAYS

    def _provider_waits(self) -> bool:
        """A drain waits for each replacement, and a provider's patience is limited. A cordon alone
        does not show that: a person may have set it, or the node's servers may have left.
        """
        return any(
            self.lives[place.node] is Life.DOOMED or self.nodes[place.node].manager
            for place in self.places
            if place.has_started and self.lives.get(place.node) in EVICTING
        )

    def forecast(self, place: Place, gone_seconds: float) -> str:
        """When the server of a deleted Node will be replaced. Empty for any other."""
        after_seconds = self.replace_after_seconds
        if after_seconds is None or not (place.is_local and place.node):
            return ""
        if self.lives[place.node] is Life.GONE:
            when = f"within {max(1, after_seconds - gone_seconds):.0f} s"
        elif place.node not in self.nodes:
            when = f"{after_seconds:.0f} s after the metaservers find {place.node} silent"
        else:
            return ""
        return f"begins to replace this server {when}, unless that node registers again"

    @property
    def at_stake(self) -> list[Place]:
        """The servers that may have an only copy on a node's own disk. Any node can be tainted
        for deletion and drained between two passes, so it does not matter who manages it.
        """
        if self.replace_after_seconds is None:
            return []
        local = [place for place in self.places if place.is_local and place.node in self.nodes]
        return [place for place in local if self._may_have_only_copy(place)]

    def _may_have_only_copy(self, place: Place) -> bool:
        if place.is_metaserver:
            return self.metaserver_count == 1
        return 1 in self.replica_counts

    def _has_new_disk(self, place: Place, is_due: bool) -> bool:
        """A disk that is not mounted looks empty too, so the machine must show a further sign."""
        if not (node := self.nodes.get(place.node)):
            return False
        machine = place.notes.get(MACHINE, node.machine)
        if machine.rpartition("/")[2] != node.machine.rpartition("/")[2]:
            return True  # It has another machine id.
        if not node.manager:
            return False
        if machine != node.machine:
            return True  # It has another Node. The machines of one image can share their id.
        has_booted = place.notes.get(BOOT, node.boot_id) != node.boot_id
        return node.has_ephemeral_disks and has_booted and is_due

    def nodes_for_metaserver(self, place: Place) -> list[str]:
        spec = self.spec_of(place)
        apart = spec.affinity.podAntiAffinity if spec.affinity else None
        must_be_apart = apart and apart.requiredDuringSchedulingIgnoredDuringExecution
        taken = {each.node for each in self.places if each.is_metaserver and each is not place}
        return [name for name in self.admitting(place) if not (must_be_apart and name in taken)]

    def nodes_for_store(self, place: Place, may_crowd: bool = False) -> list[str]:
        """Nodes without a store come first. Stores from different nodes share one only if each
        replica still has a node of its own, and crowd it only with `may_crowd`.
        """
        stores = [each for each in self.places if not each.is_metaserver]
        siblings = {each.uid for each in stores if each.node == place.node}
        others = [each for each in stores if siblings.isdisjoint({each.uid, each.heir_of})]
        taken = {each.node for each in others}
        promised: set[str] = set()  # to heirs that the scheduler has yet to place
        for each in others:
            if not each.node:
                promised.update(each.notes.get(OFFERED_NODES, "").split())
        candidates = [name for name in self.admitting(place) if name not in promised]
        if free := [name for name in candidates if name not in taken]:
            return free
        if sum(self.lives.get(name) is Life.SERVING for name in taken) < self.replicas_max:
            return []
        load = Counter(each.node for each in others if not each.is_automatic)
        return [name for name in candidates if may_crowd or load[name] < len(siblings)]

    @property
    def replicas_max(self) -> int:
        return max(self.replica_counts, default=0)

    def admitting(self, place: Place) -> list[str]:
        spec = self.spec_of(place)
        return sorted(name for name, node in self.nodes.items() if admits(node, spec))
