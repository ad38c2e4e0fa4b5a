"""The model of a node's life, and which servers leave their nodes because of it."""

from dataclasses import replace
from unittest.mock import Mock

import pytest
from lightkube.models.core_v1 import PodSpec, Taint
from lightkube.resources.core_v1 import Node, PersistentVolume, PersistentVolumeClaim
from unit.operator.scenes import NOW, place, scene, uid_of

from curve_py.base import clock
from curve_py.client.members.operations import ListedMetaserver
from kube_operator.auto_stores import AutoSet, free_nodes
from kube_operator.claim_growth import ClaimGrowth
from kube_operator.node_life import SURGE_SECONDS, Life, NodeState, life_of, state_of
from kube_operator.places import (
    BOOT,
    GROWTH,
    HANDS_OVER,
    HEIR_OF,
    LEAVING,
    MACHINE,
    OFFERED_NODES,
    STORE,
    Phase,
    Place,
    is_tied_to,
)
from kube_operator.servers.keeper import Keeper
from kube_operator.servers.losses import overdue_nodes
from kube_operator.servers.plan import Do, Plan
from kube_operator.servers.planner import make_plan
from kube_operator.servers.snapshot import Fate, Leader
from kube_operator.servers.stores import leave
from kube_operator.servers.timers import Timers

SERVING, CORDONED = NodeState(machine="old"), NodeState(is_cordoned=True)
UNKNOWN = NodeState(ready="Unknown")
DISRUPTED = NodeState(taints=[Taint("NoSchedule", "karpenter.sh/disrupted")])
MANAGED_CORDONED = replace(CORDONED, manager="GKE")
SURGE = NodeState(manager="GKE", created_at=NOW - 60)


@pytest.mark.parametrize(
    ("node", "other", "is_heard", "life"),
    [
        (SERVING, SERVING, False, Life.SERVING),
        (NodeState(taints=[Taint("NoSchedule", "gpu")]), SERVING, True, Life.SERVING),
        (NodeState(ready="False"), SERVING, False, Life.UNREADY),
        (CORDONED, replace(SURGE, manager=""), True, Life.DRAINING),
        (MANAGED_CORDONED, SURGE, True, Life.DOOMED),
        (MANAGED_CORDONED, replace(SURGE, ready="False"), True, Life.DRAINING),
        (MANAGED_CORDONED, replace(SURGE, created_at=NOW - SURGE_SECONDS), True, Life.DRAINING),
        (replace(SURGE, is_cordoned=True), SURGE, True, Life.DRAINING),
        (DISRUPTED, SERVING, True, Life.DOOMED),
        (NodeState(is_terminating=True), SERVING, True, Life.DOOMED),
        (UNKNOWN, SERVING, True, Life.SILENT),
        (UNKNOWN, SERVING, None, Life.SILENT),
        (UNKNOWN, SERVING, False, Life.DEAD),
        (replace(MANAGED_CORDONED, ready="Unknown"), SURGE, False, Life.DEAD),
        (replace(UNKNOWN, is_terminating=True), SERVING, False, Life.GONE),
        (None, SERVING, True, Life.SILENT),
        (None, SERVING, None, Life.SILENT),
        (None, SERVING, False, Life.GONE),
    ],
)
def test_the_life_of_a_node(node, other, is_heard, life):
    nodes = {"a": node, "b": other} if node else {"b": other}
    assert life_of("a", nodes, is_heard, NOW) is life


@pytest.mark.parametrize(
    ("labels", "manager"),
    [
        ({}, ""),
        ({"cloud.google.com/gke-nodepool": "a"}, "GKE"),
        ({"cloud.google.com/gke-nodepool": "a", "curve.storage/managed": "False"}, ""),
        ({"curve.storage/managed": "true"}, "a program"),
        ({"cluster.x-k8s.io/machine": "pool-1"}, "Cluster API"),
        ({"cluster.x-k8s.io/machine": "custom-1"}, ""),
        ({"cluster.x-k8s.io/machine": "custom-1", "curve.storage/managed": "true"}, "a program"),
    ],
)
def test_a_label_overrides_the_provider(labels, manager):
    assert state_of(Node.from_dict({"metadata": {"labels": labels}})).manager == manager


@pytest.mark.parametrize(
    ("own", "node", "fate"),
    [
        (place("a"), CORDONED, Fate.STAYS),
        (place("a"), MANAGED_CORDONED, Fate.STAYS),
        (place("a"), UNKNOWN, Fate.STAYS),
        (place("a"), None, Fate.STAYS),  # it may register again
        (place("a"), NodeState(machine="new"), Fate.STAYS),  # it has done so, with its disk
        (place("a", exit_code=1), NodeState(machine="new"), Fate.STAYS),
        (place("a", exit_code=66), SERVING, Fate.STAYS),  # the disk is not mounted
        (place("a", exit_code=66), NodeState(machine="new"), Fate.IS_LOST),
        (place("a"), DISRUPTED, Fate.LEAVES),
        (place("a", notes={"curve.storage/disk": "network"}), DISRUPTED, Fate.STAYS),
        (place("a", notes={LEAVING: "true"}), CORDONED, Fate.LEAVES),
        (place("a", notes={LEAVING: "true"}), None, Fate.IS_LOST),
        (place("a", notes={LEAVING: "true"}), SERVING, Fate.STAYS),
    ],
)
def test_the_fate_of_a_server(own, node, fate):
    assert scene([own], a=node).fate_of(own) is fate


@pytest.mark.parametrize(
    ("is_managed", "provider", "new", "is_overdue", "fate"),
    [
        (False, "", "boot machine", False, Fate.IS_LOST),
        (False, "", "boot uid", True, Fate.STAYS),  # it has registered again without its disk
        (False, "aws:///i-1", "boot", True, Fate.STAYS),
        (True, "", "boot uid", False, Fate.IS_LOST),
        (True, "metal3://a", "boot", True, Fate.STAYS),
        (True, "aws:///i-1", "boot", True, Fate.IS_LOST),
        (True, "aws:///i-1", "boot", False, Fate.STAYS),  # the disk may be mounted late
        (True, "aws:///i-1", "", True, Fate.STAYS),  # no cloud erases the disk of a running machine
    ],
)
def test_an_empty_directory_needs_further_evidence(is_managed, provider, new, is_overdue, fate):
    uid, machine, boot = ("2" if each in new else "1" for each in ("uid", "machine", "boot"))
    node = Node.from_dict({"metadata": {"uid": uid}, "spec": {"providerID": provider}})
    manager = "Cluster API" if is_managed else ""
    state = replace(
        state_of(node), ready="True", manager=manager, machine=f"{uid}/{machine}", boot_id=boot
    )
    own = place("a", notes={MACHINE: "1/1", BOOT: "1"}, exit_code=66)
    assert scene([own], "a" if is_overdue else "", a=state).fate_of(own) is fate


def test_a_deleted_node_is_given_up_when_it_is_overdue_or_a_provider_waits():
    places = [own := place("a"), place("b", "other", runs=True)]
    assert scene(places, "a", b=SERVING).fate_of(own) is Fate.IS_LOST
    assert scene(places, b=MANAGED_CORDONED).fate_of(own) is Fate.IS_LOST
    assert scene(places, b=DISRUPTED).fate_of(own) is Fate.IS_LOST
    assert scene(places, a=UNKNOWN, b=MANAGED_CORDONED).fate_of(own) is Fate.STAYS
    assert scene(places, b=CORDONED).fate_of(own) is Fate.STAYS
    assert scene([own, place("b", "drained")], b=MANAGED_CORDONED).fate_of(own) is Fate.STAYS


@pytest.mark.parametrize(
    ("answers", "overdue"),
    [
        ([False, False, None, False], [False, False, False, True]),
        ([False, None, None, None, False], [False, False, False, False, True]),
        ([False, False, True, False, False], [False] * 5),
        ([None, None, None, False], [False] * 4),
    ],
)
def test_only_a_sign_of_life_restarts_the_wait_for_a_deleted_node(answers, overdue):
    """The passes are 100 s apart. None is a call that has timed out."""
    since, found = {}, []
    for number, answer in enumerate(answers):
        lives = {"a": life_of("a", {}, answer, NOW)}
        seen = replace(scene([place("a")]), lives=lives, unsure={"a"} if answer is None else set())
        since = make_plan(seen, since, 100 * number).since
        found.append(overdue_nodes(seen, Timers(since, 100 * number)) == {"a"})
    assert found == overdue


@pytest.mark.parametrize(
    ("state", "is_awaited"),
    [("ControllerResizeInProgress", True), ("ControllerResizeInfeasible", False)],
)
def test_a_growth_that_the_driver_has_given_up_is_not_awaited(state, is_awaited):
    status = {"phase": "Bound", "capacity": {"storage": "1Gi"}}
    status["allocatedResourceStatuses"] = {"storage": state}
    status["conditions"] = [{"type": "ControllerResizeError", "status": "True", "message": "big"}]
    spec = {"resources": {"requests": {"storage": "2Gi"}}}
    claim = PersistentVolumeClaim.from_dict({"metadata": {}, "spec": spec, "status": status})
    release = Mock()
    assert bool(ClaimGrowth(release, "2Gi").tend([Place("c-0", claim, None)])) == is_awaited
    events = [call.args[0].message for call in release.api.create.call_args_list]
    assert [each.endswith("big") for each in events] == [True] * (not is_awaited)


@pytest.mark.parametrize(
    ("notes", "phase", "since"),
    [
        ({}, Phase.SERVING, 0),
        ({LEAVING: "copying 1700000000"}, Phase.COPYING, 1700000000),
        ({LEAVING: "true"}, Phase.LEAVING, 0),  # a claim may keep such a note from release 0.5.0
        ({HANDS_OVER: "true"}, Phase.HANDING_OVER, 0),
    ],
)
def test_a_claim_has_its_phase(notes, phase, since):
    assert (place("a", notes=notes).phase, place("a", notes=notes).since) == (phase, since)


def test_an_only_copy_leaves_at_any_drain_of_a_managed_node():
    own = place("a")
    assert scene([own], a=MANAGED_CORDONED).fate_of(own, has_only_copy=True) is Fate.LEAVES
    assert scene([own], a=CORDONED).fate_of(own, has_only_copy=True) is Fate.STAYS


@pytest.mark.parametrize("node", [SERVING, SURGE, DISRUPTED])
def test_an_only_copy_on_any_nodes_own_disk_is_at_stake(node):
    own, portable = place("a"), place("a", "portable", {"curve.storage/disk": "network"})
    seen = scene([own, portable, place("deleted", "other")], a=node)
    assert replace(seen, replica_counts=[3, 1]).at_stake == [own]
    assert replace(seen, metaserver_count=1).at_stake == []


@pytest.mark.parametrize(
    ("stores", "nodes", "may_crowd", "offered"),
    [
        ("abc", "bcde", False, "de"),
        ("abc", "bc", True, ""),  # two replicas would share a node
        ("aabc", "bc", True, ""),
        ("abc", "abc", False, "a"),  # it has returned with an empty disk
        ("abcd", "bcd", False, ""),
        ("abcd", "bcd", True, "bcd"),
        ("aabbcd", "bcd", False, "cd"),
    ],
)
def test_where_a_store_may_go(stores, nodes, may_crowd, offered):
    places = [place(node, str(number)) for number, node in enumerate(stores)]
    found = scene(places, **dict.fromkeys(nodes, SERVING))
    assert found.nodes_for_store(places[0], may_crowd) == list(offered)


@pytest.mark.parametrize("scheduled_on", ["", "new"])
def test_a_new_node_takes_the_stores_of_only_one_old_node(scheduled_on):
    heir = place(scheduled_on, "heir", {HEIR_OF: uid_of("a1"), OFFERED_NODES: "new"})
    places = [place("a", "a1"), sibling := place("a", "a2"), other := place("b", "b1"), heir]
    found = scene(places, a=DISRUPTED, b=DISRUPTED, new=SERVING)
    assert found.nodes_for_store(sibling) == ["new"]
    assert found.nodes_for_store(other) == []


@pytest.mark.parametrize(
    ("offer", "waited_seconds", "starts_over"),
    [("b", 10, False), ("b", 600, True), ("b c", 600, False), ("b gone", 10, True)],
)
def test_an_heir_without_a_node_starts_over_only_for_a_reason(offer, waited_seconds, starts_over):
    old = place("a", "a1", {LEAVING: f"{Phase.COPYING} {NOW - waited_seconds:.0f}"})
    heir = place("", "heir", {HEIR_OF: uid_of("a1"), OFFERED_NODES: offer})
    seen = replace(scene([old, heir], a=DISRUPTED, b=SERVING, c=SERVING), time=NOW)
    assert bool(leave(seen, old, Fate.LEAVES).stops) == starts_over


@pytest.mark.parametrize(
    ("key", "value", "is_local"),
    [
        ("kubernetes.io/hostname", "short-name", True),
        ("topology.topolvm.io/node", "a", True),
        ("topology.kubernetes.io/zone", "eu-1a", False),
    ],
)
def test_a_local_volume_names_its_node(key, value, is_local):
    term = {"matchExpressions": [{"key": key, "operator": "In", "values": [value]}]}
    spec = {"nodeAffinity": {"required": {"nodeSelectorTerms": [term]}}}
    assert is_tied_to(PersistentVolume.from_dict({"spec": spec}), "a") == is_local


def test_an_automatic_store_that_took_its_disk_along_is_not_added_again():
    network = {"curve.storage/disk": "network"}
    places = [place(node, f"auto-{number}", network) for number, node in enumerate("bbc")]
    for names, lacking in (("abc", 0), ("abcd", 1)):
        nodes = dict.fromkeys(names, SERVING)
        assert len(free_nodes(AutoSet("auto", {}), PodSpec([]), nodes, places)) == lacking


@pytest.mark.parametrize(
    ("own", "life", "after_seconds", "when"),
    [
        (place("a"), Life.GONE, 300, "within 200 s"),
        (place("a"), Life.SILENT, 300, "300 s after the metaservers find a silent"),
        (place("a"), Life.GONE, None, ""),
        (place("a", notes={"curve.storage/disk": "network"}), Life.GONE, 300, ""),
        (place("b"), Life.DEAD, 300, ""),  # its Node exists
    ],
)
def test_only_a_replacement_that_will_begin_is_announced(own, life, after_seconds, when):
    seen = scene([own], b=UNKNOWN)
    seen = replace(seen, lives={own.node: life}, replace_after_seconds=after_seconds)
    text = f"begins to replace this server {when}, unless that node registers again"
    assert seen.forecast(own, gone_seconds=100) == (when and text)


def test_the_report_has_each_pod_with_only_its_own_plans():
    marks = {"g": {GROWTH: "growing"}, "r": {}, "l": {}}
    places = [place("a", n, {STORE: f"id-{n}"}, pod_labels=marks[n]) for n in marks]
    keeper = Keeper(None, None, Mock(metaserver_ids=["", "m"]), "", None, None)
    keeper.seen = replace(scene([*places, place("a", "m-1")]), successors={1: "next"})
    keeper.plan = Plan(intentions={"l": "replaces it"}, lost={"l"})
    keeper._restarted = {"r": clock.monotonic()}
    pods = keeper.server_pods()
    assert [list(each.server_ids) for each in pods] == [["id-g"], ["id-r"], ["id-l"], ["m", "next"]]
    plans = [[field.name for field, _ in each.ListFields()][3:] for each in pods]
    assert plans == [["growth"], ["restart"], ["replacement", "is_lost"], []]


def test_a_metaserver_that_has_begun_to_leave_is_replaced_although_its_node_is_deleted_at_once():
    def actions(notes, node):
        places = [place("a", "m-0", notes), place("b", "m-1"), place("c", "m-2")]
        members = [ListedMetaserver(n, n, "", "voter", False, n != "0") for n in "012"]
        seen = scene(places, a=node, b=SERVING, c=SERVING, d=SERVING)
        lives = {**seen.lives, "a": life_of("a", seen.nodes, None, NOW)}
        seen = replace(seen, lives=lives, leader=Leader([], members, [*"012"], [3]))
        plan = make_plan(seen, {}, NOW)
        noted = [step.text for step in plan.steps if step.name == LEAVING]
        return noted, [step.action for stop in plan.stops for step in stop.steps]

    [note], _ = actions({}, DISRUPTED)
    assert actions({}, None) == ([], [])
    assert actions({LEAVING: note}, None) == ([], [Do.APPOINT, Do.DISCARD])
    assert actions({LEAVING: note}, SERVING) == ([None], [])
