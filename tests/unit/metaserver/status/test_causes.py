"""Health gives one cause for a fault, and keeps the codes of its consequences."""

from types import SimpleNamespace

import pytest
from cluster.seams.stories.truth import CLAIMS

from curve_py.base.types import uuid_text
from curve_py.cli.cluster.verdict import finding_lines
from curve_py.errors import UnauthenticatedError, UnavailableError
from curve_py.proto import meta_pb2 as pb
from curve_py.rules.health.diagnosis import diagnose
from curve_py.rules.health.findings import CODES, by_cause
from curve_py.rules.health.survey import Survey
from metaserver.features.status.health_metrics import measure

UP, DOWN = pb.CHUNKSERVER_STATE_UP, pb.CHUNKSERVER_STATE_DOWN
SILENT = UnavailableError("No answer.")
IDS = [bytes([number]) * 16 for number in range(1, 7)]
THIRD = "10.0.0.3:1"


def three_hosts():
    """Each has a metaserver and two chunkservers. That of h1 leads."""
    status = pb.ClusterStatus(leader={"grpc_address": "10.0.0.1:1", "hostname": "h1"})
    status.pools.add(id=1, name="p", copyset_count=4, replica_count=3, store_ids=IDS)
    nodes = {}
    for number in (1, 2, 3):
        address = f"10.0.0.{number}:1"
        member = {"node_id": bytes([10 + number]) * 16, "state": pb.MEMBER_STATE_VOTER}
        status.leader.members.add(grpc_address=address, is_leader=number == 1, **member)
        nodes[address] = pb.NodeStatus(leader_node_id=b"m")
        for store_id in IDS[2 * number - 2 : 2 * number]:
            where = {"server": f"h{number}", "data_address": f"10.0.0.{number}:2{store_id[0]}"}
            status.chunkservers.add(store_id=store_id, state=UP, **where)
    return status, nodes


def dead_host():
    status, nodes = three_hosts()
    status.chunkservers[4].state = status.chunkservers[5].state = DOWN
    status.pool_conditions.add(pool_id=1, copysets_degraded=4, copysets_at_risk=4)
    status.recovery.notes.append("pool 'p' needs a chunkserver elsewhere: add one.")
    status.recovery.needs.add(kind="domain", pool="p", where="elsewhere")
    return status, nodes | {THIRD: SILENT}


def causes(status, nodes):
    return [group[0].code for group in by_cause(diagnose(Survey(status, nodes)).findings)]


def test_a_dead_host_is_one_finding_and_alerts_keep_their_codes():
    status, nodes = dead_host()
    status.device_troubles.add(kind="KIND_SILENT", node_id="h3", volume_name="v")
    report = diagnose(Survey(status, nodes))
    lines = list(finding_lines(report.findings, SimpleNamespace(told=str)))
    assert lines[0].startswith("WARN  host_down: Host h3 is down")
    assert lines[1].startswith("      Start the host h3 and its servers. If it runs already")
    assert lines[1].endswith("run `curve host remove --lost h3`.")
    beneath = [line.removeprefix("      - ").partition(":")[0] for line in lines[2:]]
    assert beneath == [
        *("device_not_served", "metaserver_down", "chunkserver_down", "chunkserver_down"),
        *("copysets_at_risk", "copysets_degraded", "recovery_stalled"),
    ]
    exported = {each.labels["code"] for each in measure(report)[1].samples}
    assert exported == {each.code for each in report.findings} == {"host_down", *beneath}


def test_a_cause_is_shown_with_the_severity_of_its_worst_consequence():
    status, nodes = dead_host()
    status.pool_conditions[0].copysets_without_leader = 1
    lines = finding_lines(diagnose(Survey(status, nodes)).findings, SimpleNamespace(told=str))
    assert next(lines).startswith("ERROR host_down")


def test_a_dead_node_has_the_remedy_of_kubernetes():
    def remedy():
        [[found, *_]] = by_cause(diagnose(Survey(status, nodes)).findings)
        return found.remedy

    status, nodes = dead_host()
    status.leader.helm_release = "ns/ada"
    assert remedy().startswith("Bring the node h3 back (`kubectl describe node h3`")
    assert remedy().endswith("curve-operator replace-node h3`.")
    pod = {"name": "c", "node": "h3", "server_ids": [uuid_text(IDS[4])], "is_lost": True}
    status.operator_report.plans.pods.add(replacement="replaces it", **pod)
    assert remedy().startswith("Wait for the operator, which replaces it. If it is lost for good")


def test_a_server_of_one_machine_is_started_with_curve_up():
    status, nodes = three_hosts()
    status.chunkservers[0].MergeFrom(pb.Chunkserver(state=DOWN, data_address="127.0.0.1:2"))
    [found] = diagnose(Survey(status, nodes)).findings
    assert found.remedy.startswith("Start it with `curve up` (")


@pytest.mark.parametrize(
    ("store", "metaserver"),
    [
        ({"state": UP}, SILENT),
        ({"is_host_heard": True}, SILENT),
        ({"heard_on_servers": ["h2"]}, SILENT),
        ({"maintenance_until_ms": 1}, SILENT),
        ({"disk_fault": {"kind": "KIND_ERROR"}}, SILENT),
        ({"endangered_count": 1}, SILENT),
        ({}, pb.NodeStatus(leader_node_id=b"m")),
        ({}, UnauthenticatedError("The secret differs.")),
    ],
)
def test_a_host_with_a_sign_of_life_or_in_maintenance_is_not_down(store, metaserver):
    status, nodes = dead_host()
    status.chunkservers[4].MergeFrom(pb.Chunkserver(**store))
    assert "host_down" not in causes(status, nodes | {THIRD: metaserver})


def test_one_silent_process_is_no_dead_host():
    status, nodes = three_hosts()
    status.chunkservers[5].MergeFrom(pb.Chunkserver(state=DOWN, server="alone", data_address="a:1"))
    assert causes(status, nodes) == ["chunkserver_down"]


def test_a_leader_that_hears_no_store_blames_no_host():
    status, nodes = dead_host()
    for store in status.chunkservers:
        store.state = DOWN
    assert causes(status, nodes) == ["chunkservers_unheard", "metaserver_down"]


def test_the_first_cause_of_the_table_that_holds_is_the_servers():
    status, nodes = three_hosts()
    status.pool_conditions.add(pool_id=1, copysets_degraded=1)
    store = status.chunkservers[5]
    service = {"service": "chunkserver", "name": uuid_text(store.store_id)}

    def cause():
        report = diagnose(Survey(status, nodes))
        return next(each.cause_code for each in report.findings if each.code == "copysets_degraded")

    assert cause() == ""
    store.state = DOWN
    assert cause() == "chunkserver_down"
    status.crash_loops.add(**service)
    assert cause() == "crash_loop"
    store.heard_on_servers.append("h2")  # then it runs
    assert cause() == "chunkserver_cut_off"
    status.clock_skews.add(ahead_ms=300_000, **service)
    assert cause() == "clock_skew"
    store.disk_fault.kind = store.disk_fault.KIND_ERROR  # which only a heartbeat can report
    assert cause() == "chunkserver_disk_fault"


def test_a_full_pool_is_one_finding():
    status, nodes = three_hosts()
    for store in status.chunkservers:
        store.usage.full = True
        status.recovery.notes.append(f"{store.data_address} is full: add chunkservers.")
        status.recovery.needs.add(kind="space")
    status.pool_conditions.add(pool_id=1, rebuild_lack_bytes=1)
    [group] = by_cause(diagnose(Survey(status, nodes)).findings)
    assert group[0].code == "pool_full"
    codes = {"store_full", "recovery_stalled", "rebuild_would_not_fit"}
    assert {each.code for each in group[1:]} == codes


def test_a_loss_that_needs_a_decision_is_not_hidden_beneath_a_host():
    status, nodes = dead_host()
    status.losses.lost.add(pool_id=1, copyset_count=1)
    assert causes(status, nodes) == ["copysets_lost", "host_down"]


def test_an_unfinished_migration_and_a_mirror_of_unknown_age_are_named():
    status, nodes = three_hosts()
    status.long_migrations.append("guest")
    status.troubled_mirrors.add(name="m", state="unknown")
    migration, mirror = diagnose(Survey(status, nodes)).findings
    assert (migration.code, migration.subject) == ("migration_unfinished", "guest")
    assert migration.remedies[0].steps[0].argv == ("curve", "volume", "show", "guest")
    assert (mirror.code, mirror.subject, mirror.severity) == ("mirror_unknown", "m", "WARN")
    assert mirror.remedy == "Wait until a worker has read its repository."


def test_the_oracle_of_the_stories_has_a_claim_for_every_code():
    assert CLAIMS.keys() == CODES.keys()
