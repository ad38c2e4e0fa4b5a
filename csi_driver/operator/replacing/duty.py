"""The operator's duty to replace the servers of nodes that go away, and to hold drains up for it.

While a server is on its way, no server is evicted. If it cannot move, its node may be drained like
any other, unless it has the only copy of some data. Only timers are kept in memory, so a new
operator carries on, and at worst waits longer. Blocks, and raises the Kubernetes client's errors.
"""

from __future__ import annotations

import contextlib
import logging
import time
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial

from lightkube import ApiError
from lightkube.models.core_v1 import ObjectReference
from lightkube.models.meta_v1 import ObjectMeta
from lightkube.resources.core_v1 import Binding, Pod

from csi_driver.operator.catch_up import View, look
from csi_driver.operator.drains import Drains
from csi_driver.operator.events import record_event
from csi_driver.operator.hearing import heard_nodes
from csi_driver.operator.node_life import Life, NodeState, life_of
from csi_driver.operator.places import (
    BOOT,
    HANDS_OVER,
    LEAVING,
    MACHINE,
    STORE,
    Place,
    annotate,
    discard,
)
from csi_driver.operator.release import pod_spec_of, unless_gone
from csi_driver.operator.replacing.guards import Guards
from csi_driver.operator.replacing.heirs import Heirs
from csi_driver.operator.replacing.placeholders import keep_placeholders
from csi_driver.operator.replacing.plan import Fate, Scene
from csi_driver.operator.replacing.stores import NoRoomError, Stores
from csi_driver.operator.replacing.successors import Successors, successor_of
from csi_driver.operator.replacing.timers import Timers
from curve_py.errors import ConflictError, CurveError, CurveTimeoutError, UnavailableError
from curve_py.rules.health.findings import Finding
from curve_py.rules.health.operator import reported
from curve_py.rules.health.remedies import do, if_decided, investigate
from curve_py.types import uuid_text

STALL_SECONDS = 300.0  # without progress, after which a move no longer holds drains up
CROWD_SECONDS = 1800.0  # without a free node, after which a store joins others on theirs
_REFUSAL_SECONDS = 30.0  # a copyset also looks unwell while its leader or its voters change
_POOLS_SECONDS = 4.0
_VACANT_SECONDS = 12.0  # kubectl repeats an eviction every 5 s, the cluster autoscaler every 10 s
_NO_ROOM = "no room"
_LOOK = "See the events of the servers' Pods and claims, and `curve task list`."
# These keep autoscalers from choosing a node whose disk has a server's data.
_PINS = {
    "karpenter.sh/do-not-disrupt": "true",
    "cluster-autoscaler.kubernetes.io/safe-to-evict": "false",
}
_log = logging.getLogger(__name__)


@dataclass(slots=True)
class Outcome:
    moving: list[str] = field(default_factory=list)  # a sentence for each server on its way
    evicting: set[str] = field(default_factory=set)  # the nodes that may be being drained
    held: set[str] = field(default_factory=set)  # the nodes whose servers must not be evicted
    findings: list[Finding] = field(default_factory=list)
    plans: dict[str, str] = field(default_factory=dict)  # by Pod, for plans.py
    lost: set[str] = field(default_factory=set)  # the Pods whose nodes or disks are gone


def _found_empty(place: Place) -> Finding:
    return reported(
        "node_replacement_waits",
        place.name,
        f"The server {place.name} does not start, because its directory on {place.node} is empty.",
        do(investigate(f"mount the data disk of {place.node}")),
        if_decided(
            "that disk is lost or new",
            investigate(
                f"run `curve-operator replace-node {place.node} --in-place` in the operator's Pod"
            ),
        ),
    )


class Replacements:
    def __init__(
        self, successors: Successors, drains: Drains, guards: Guards, after_seconds: float | None
    ) -> None:
        """With `after_seconds` None, no replacement begins."""
        self._successors, self._drains, self._after_seconds = successors, drains, after_seconds
        self._release, self._cluster = successors.release, successors.cluster
        self._guards = guards
        self._timers = Timers()
        self._expects_node = False
        self._voting: Mapping[int, str] = {}  # the successors, when they all last had their votes
        self._spread: dict[str, list[str]] = {}  # by Pod: the free nodes that it restarted for
        self._counts = [1]  # the cautious guess, until the pools are known
        self._pools_due = 0.0

    def tend(
        self, places: Sequence[Place], pods: Sequence[Pod], heirs: Heirs, expects_node: bool
    ) -> Outcome:
        """With `expects_node`, a new node is being checked, so a server without room waits."""
        self._expects_node = expects_node
        self._timers.next_pass()
        scene = self._scene(places, heirs.nodes)
        outcome = Outcome(evicting=scene.evicting)
        self._foretell(scene, outcome)
        try:
            self._tend_heirs(scene, heirs, outcome)
            self._replace(scene, heirs, outcome)
        except CurveError as error:
            _log.debug("no server moves now", extra={"error": error.message})
            leaving = (p for p in places if scene.fate_of(p, has_only_copy=True) is Fate.LEAVES)
            outcome.held |= {place.node for place in leaving if self._may_move(place)}
            for place in places:
                self._timers.keep(place.uid)
        homeless = [place for place in places if self._timers.runs(place.uid, _NO_ROOM)]
        keep_placeholders(heirs, homeless, places, pods)
        self._guard(scene, pods, heirs, outcome)
        if outcome.moving:
            self._drains.hold(places)
        else:
            is_open = not (outcome.held or self._needs_notice(scene))
            self._drains.update(
                self._cluster.client, places, scene.evicting - outcome.held, is_open
            )
        for place in places:
            if place.pod and place.is_local:
                is_pinned = place.node not in scene.evicting
                for key, value in _PINS.items():
                    annotate(self._release, place.pod, key, value if is_pinned else None)
        return outcome

    def _scene(self, places: Sequence[Place], nodes: Mapping[str, NodeState]) -> Scene:
        lives = {p.node: life_of(p.node, nodes, None, time.time()) for p in places if p.node}
        silent = [name for name, life in lives.items() if life is Life.SILENT]
        for name, is_heard in (heard_nodes(self._cluster.client, silent) if silent else {}).items():
            lives[name] = life_of(name, nodes, is_heard, time.time())
            if is_heard is None:  # A missing answer allows no step, but is no sign of life either.
                self._timers.keep(name)
        missing = {name for name, life in lives.items() if life is Life.GONE}
        missing |= {p.node for p in places if p.node and p.has_found_no_data}
        patience = self._after_seconds or 0
        # Each boot and each change of life starts the time anew.
        overdue = {
            name
            for name in missing
            if self._timers.seconds(name, lives[name], nodes.get(name, NodeState()).boot_id)
            >= patience
        }
        return Scene(places, nodes, lives, overdue)

    def _foretell(self, scene: Scene, outcome: Outcome) -> None:
        """`_try` replaces these plans once a replacement has begun."""
        for place in (each for each in scene.places if each.is_local and each.node):
            is_gone = scene.lives[place.node] is Life.GONE
            if is_gone or scene.fate_of(place) is Fate.IS_LOST:
                outcome.lost.add(place.name)
            elif place.has_found_no_data:
                outcome.findings.append(_found_empty(place))
            gone_seconds = self._timers.seconds(place.node) if is_gone else 0
            outcome.plans[place.name] = scene.forecast(place, self._after_seconds, gone_seconds)

    def _may_move(self, place: Place) -> bool:
        return self._after_seconds is not None or LEAVING in place.notes or bool(place.heir_of)

    def _needs_notice(self, scene: Scene) -> bool:
        """Whether the budget stays closed, because an eviction follows its cordon or taint faster
        than the operator can judge it. AKS begins no upgrade while a budget is closed.
        """
        if any(place.heir_of for place in scene.places) or self._at_stake(scene):
            return True
        managers = {scene.manager_of(place) for place in scene.places} - {""}
        if self._after_seconds is None or not managers:
            return False
        # Among several cordoned nodes, only the first eviction shows which one is being drained.
        return managers != {"AKS"} and len(scene.evicting) < 2

    def _at_stake(self, scene: Scene) -> list[Place]:
        if self._after_seconds is None or not scene.at_stake(True, True):
            return []
        return scene.at_stake(1 in self._replica_counts(), len(self._cluster.metaservers) == 1)

    def _guard(self, scene: Scene, pods: Sequence[Pod], heirs: Heirs, outcome: Outcome) -> None:
        """A guard leaves with its node's servers. A rollout waits for one that is starting."""
        kept = outcome.held | {place.node for place in scene.places if place.heir_of}
        released = scene.evicting - kept - (self._guards.running if outcome.moving else set())
        wanted = {
            place.node: pod_spec_of(heirs.sets[place.set_name])
            for place in self._at_stake(scene)
            if place.node not in released and place.set_name in heirs.sets
        }
        for node, cause in self._guards.keep(wanted, pods).items():
            if scene.nodes[node].ready != "True":
                continue
            text = f"The node {node} may have the only copy of some data, and has no drain guard."
            if self._timers.seconds(node, "guard") < STALL_SECONDS:
                outcome.moving.append(f"{text} {cause}")
            else:
                remedy = do(investigate("See that Pod's events, and the namespace's quotas."))
                found = reported("node_replacement_waits", node, f"{text} {cause}", remedy)
                outcome.findings.append(found)

    def _take_turn(self, scene: Scene, view: View, place: Place) -> None:
        if place.node not in self._guards.running and place in self._at_stake(scene):
            raise ConflictError(f"The drain guard of the node {place.node} has not started.")
        self._drains.take_turn(self._cluster.client, view, place)

    def _vacate(self, scene: Scene, place: Place) -> bool:
        """Stops a server that is given up, and returns whether a new one may take its Pod's name.

        A drain repeats a refused eviction by name. If a new server had the name by then, its budget
        would hold that drain up for ever. No budget protects a terminating or pending Pod.
        """
        if place.node not in scene.evicting or place.heir_of:
            return True
        if place.pod and place.pod.spec and place.pod.spec.nodeName:
            self._release.delete_pod(place.name)
        return self._timers.seconds(place.uid, "vacant") >= _VACANT_SECONDS

    def _replica_counts(self) -> list[int]:
        if time.monotonic() >= self._pools_due:
            with contextlib.suppress(CurveError):
                self._counts = [pool.replica_count for pool in self._cluster.pools()]
            self._pools_due = time.monotonic() + _POOLS_SECONDS
        return self._counts

    def _tend_heirs(self, scene: Scene, heirs: Heirs, outcome: Outcome) -> None:
        """These steps need no leader."""
        for heir in (each for each in scene.places if each.heir_of and each.set_name in heirs.sets):
            if heir.is_deleted:
                discard(self._release, heir)
            elif HANDS_OVER not in heir.notes:
                try:
                    heirs.run(heir)
                except ApiError as error:  # a quota, for example, which must not end the pass
                    api = self._release.api
                    record_event(api, heir.claim, "HeirRefused", str(error), is_warning=True)
            else:
                if heirs.hand_over(heir):
                    _log.info("moved", extra={"pod": heir.final_name, "node": heir.node})
                self._try(heir, outcome, lambda: "It hands its volume to the StatefulSet.")

    def _replace(self, scene: Scene, heirs: Heirs, outcome: Outcome) -> None:
        handing = {each.final_name for each in scene.places if HANDS_OVER in each.notes}
        places = [
            p for p in scene.places if p.final_name not in handing and p.set_name in heirs.sets
        ]
        view = look(self._cluster.client)
        self._note_identities(places, scene, view)
        take_turn = partial(self._take_turn, scene, view)
        is_settled = self._settle_metaservers(places, scene, outcome)
        unsure = [
            place
            for place in filter(self._may_move, places)
            if LEAVING in place.notes
            or place.heir_of
            or scene.fate_of(place, True) is not Fate.STAYS
        ]
        # A metaserver that still runs cannot stop until a lost one is replaced.
        unsure.sort(key=lambda place: scene.fate_of(place) is not Fate.IS_LOST)
        for place in (each for each in unsure if each.is_metaserver and not each.is_deleted):
            is_alone = len(self._cluster.metaservers) == 1
            if (fate := scene.fate_of(place, is_alone)) is not Fate.STAYS:
                step = partial(self._move_metaserver, place, scene, heirs, is_settled, take_turn)
                is_settled &= not self._try(place, outcome, step)
                if is_alone and fate is Fate.LEAVES:
                    outcome.held.add(place.node)
        if unsure := [place for place in unsure if not place.is_metaserver]:
            stores = Stores(self._cluster, heirs, scene, take_turn, partial(self._vacate, scene))
            self._move_stores(unsure, stores, scene, outcome)
        elif not outcome.moving and all(place.is_ready for place in scene.places):
            self._spread_out(scene, heirs, take_turn, outcome)

    def _spread_out(
        self, scene: Scene, heirs: Heirs, take_turn: Callable[[Place], None], outcome: Outcome
    ) -> None:
        """Without a surge node, a store on a network disk joins another one, and would stay there.
        Its disk may not reach the free nodes, so it restarts only once for them. On a node that is
        being drained it waits for its eviction, for the reason that `_vacate` gives.
        """
        stores = [p for p in scene.places if not p.is_metaserver and p.set_name in heirs.sets]
        load = Counter(place.node for place in stores)
        if len(load) == len(stores):
            self._spread.clear()
        crowded = {node for node, count in load.items() if count > 1} - scene.evicting
        for place in (
            p for p in stores if p.is_portable and p.node in crowded and self._may_move(p)
        ):
            free = [
                n for n in scene.admitting(pod_spec_of(heirs.sets[place.set_name])) if not load[n]
            ]
            is_untried = free and self._spread.get(place.name) != free
            if is_untried and len(load) < max(self._replica_counts(), default=0):
                take_turn(place)
                self._spread[place.name] = free
                self._release.api.delete(Pod, place.name, namespace=self._release.namespace)
                outcome.moving.append(f"{place.name} restarts to get a node of its own.")
                return

    def _note_identities(self, places: Sequence[Place], scene: Scene, view: View) -> None:
        """A Pod's status can be older than its machine, so only a server that answers counts."""
        for place in (each for each in places if each.has_started and each.node in scene.nodes):
            found = [each for each in view.servers_in([place.name]) if each in view.answering]
            if len(found) == 1:
                annotate(self._release, place.claim, MACHINE, scene.nodes[place.node].machine)
                annotate(self._release, place.claim, BOOT, scene.nodes[place.node].boot_id)
                if isinstance(found[0], bytes):
                    annotate(self._release, place.claim, STORE, uuid_text(found[0]))

    def _settle_metaservers(self, places: Sequence[Place], scene: Scene, outcome: Outcome) -> bool:
        """Carries on with successors that have no vote yet, and returns whether there are none."""
        if (recorded := self._successors.recorded()) == self._voting:
            return True
        members = self._cluster.membership().list().members
        voters = {member.node_id for member in members if member.state == "voter"}
        if len(voters) == len(members) and voters.issuperset(recorded.values()):
            self._voting = recorded
            return True
        for place in (each for each in places if each.is_metaserver and each.ordinal in recorded):
            if recorded[place.ordinal] == successor_of(place) and self._vacate(scene, place):
                discard(self._release, place)
            if recorded[place.ordinal] not in voters:
                self._try(place, outcome, self._admit)
        return False

    def _admit(self) -> str:
        self._successors.admit()
        return "The new metaserver has not joined."

    def _move_metaserver(
        self,
        place: Place,
        scene: Scene,
        heirs: Heirs,
        is_settled: bool,
        take_turn: Callable[[Place], None],
    ) -> str:
        if len(self._cluster.metaservers) == 1:
            raise ConflictError(
                "It is the only metaserver.",
                "Add two, as docs/guides/kubernetes-recovering.md#replacing-a-metaserver says.",
            )
        if self._successors.recorded().get(place.ordinal) == successor_of(place):
            return "The old metaserver stops."
        if not scene.nodes_for_metaserver(place, pod_spec_of(heirs.sets[place.set_name])):
            raise NoRoomError
        old = self._successors.member(place.ordinal)
        if old.state == "voter" and not is_settled:
            return "Another metaserver is being replaced."
        self._successors.check_majority_without(place)
        if old.is_up:
            take_turn(place)
        text = f"A new metaserver replaces the one on {place.node}."
        record_event(self._release.api, place.claim, "ServerLeaves", text)
        self._successors.appoint(place)
        if self._vacate(scene, place):
            discard(self._release, place)
        return "The new metaserver has not joined."

    def _move_stores(
        self, places: Sequence[Place], stores: Stores, scene: Scene, outcome: Outcome
    ) -> None:
        fates = [(place, stores.fate_of(place)) for place in places]
        # Lost stores get the free nodes first.
        for place, fate in sorted(fates, key=lambda each: each[1] is not Fate.IS_LOST):
            if fate is Fate.STAYS:
                if LEAVING in place.notes:
                    stores.keep(place)
                continue
            may_crowd = self._timers.seconds(place.uid) > CROWD_SECONDS
            step = partial(stores.move, place, fate, may_crowd)
            is_on_its_way = self._try(place, outcome, step, stores.are_moving)
            if fate is Fate.LEAVES and (is_on_its_way or not stores.is_dispensable(place)):
                outcome.held.add(place.node)
                if place.node in scene.evicting and any(s.assigned_count for s in stores.of(place)):
                    self._bring_back(place)

    def _try(
        self, place: Place, outcome: Outcome, step: Callable[[], str], has_progress: bool = False
    ) -> bool:
        """Takes the step, and returns whether the server is on its way."""
        try:
            cause, remedy = step(), _LOOK
            is_on_its_way = has_progress or self._timers.seconds(place.uid, cause) < STALL_SECONDS
        except NoRoomError as error:
            cause, remedy = error.message, error.remedy
            is_recent = self._timers.seconds(place.uid, _NO_ROOM) < STALL_SECONDS
            is_on_its_way = self._expects_node and is_recent
        except (CurveError, ApiError) as error:
            refusal = error if isinstance(error, CurveError) else ConflictError(f"{error}.")
            cause, remedy = refusal.message, refusal.remedy or _LOOK
            is_on_its_way = self._timers.seconds(place.uid, "refused") < _REFUSAL_SECONDS
            if isinstance(error, UnavailableError | CurveTimeoutError):
                self._timers.keep(place.uid)
        if is_on_its_way:
            outcome.moving.append(f"{place.name} changes its node. {cause}")
            outcome.plans[place.name] = f"is replacing this server. {cause}"
        else:
            outcome.plans[place.name] = (
                f"replaces this server once `node_replacement_waits` is resolved. {cause}"
            )
            message = f"The operator cannot finish replacing the server {place.name}. {cause}"
            outcome.findings.append(
                reported("node_replacement_waits", place.name, message, do(investigate(remedy)))
            )
        return is_on_its_way

    def _bring_back(self, place: Place) -> None:
        """The scheduler returns no evicted Pod to a cordoned node, but its data must be read."""
        pod = place.pod
        if (
            pod
            and pod.metadata
            and pod.spec
            and not (pod.spec.nodeName or pod.spec.schedulingGates)
        ):
            name = ObjectMeta(
                name=place.name, namespace=self._release.namespace, uid=pod.metadata.uid
            )
            # Kubernetes answers with a Status, which the client fails to read as a Binding.
            with contextlib.suppress(ValueError), unless_gone():
                self._release.api.create(Binding(ObjectReference(name=place.node), metadata=name))
