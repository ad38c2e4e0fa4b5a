"""The findings of `curve health` for states that are slow to reach with real servers."""

import pytest

from chunkserver.scrub_findings import ScrubFindings
from curve_py.base import clock
from curve_py.base.types import uuid_text
from curve_py.client.core.calls import AskEach, Pause
from curve_py.client.status import health
from curve_py.errors import ForbiddenError, UnavailableError
from curve_py.proto import access_pb2, common_pb2, health_pb2
from curve_py.proto import meta_pb2 as pb
from curve_py.records.chunkservers import chunkserver_info
from curve_py.records.replicas import copyset_info
from curve_py.records.security import SecurityStatus
from curve_py.rules.health.diagnosis import diagnose
from curve_py.rules.health.security import security_findings
from curve_py.rules.health.survey import Survey
from metaserver.features.status.copyset_condition import CopysetCounts, classify

STORES = [bytes([number]) * 16 for number in range(1, 5)]
UP = pb.CHUNKSERVER_STATE_UP


def healthy(version="0.2.0"):
    """Four stores, of which the first three hold the pool's one copyset."""
    status = pb.ClusterStatus(copysets_total=1, copysets_with_leader=1)
    status.leader.version, status.leader.leader_node_id = version, b"m" * 16
    status.leader.members.add(node_id=b"m" * 16, grpc_address="m:1", is_leader=True)
    status.pools.add(id=1, name="fast", copyset_count=1, replica_count=3, store_ids=STORES)
    for store in STORES:
        added = status.chunkservers.add(store_id=store, state=UP, version=version, server="s")
        added.usage.capacity_bytes = 100
    return status


def survey_of(status, **more):
    replicas = [pb.CopysetReplica(store_id=store, state=UP) for store in STORES[:3]]
    more.setdefault("copysets", [pb.Copyset(pool_id=1, replicas=replicas)])
    return Survey(status, **{"nodes": {"m:1": status.leader}, **more})


def codes(status, **more):
    return [each.code for each in diagnose(survey_of(status, **more)).findings]


@pytest.mark.parametrize(
    ("wanted", "healthy_count", "has_leader", "counts"),
    [
        (3, 3, True, (0, 0, 0)),
        (3, 2, True, (1, 1, 0)),
        (5, 4, True, (1, 0, 0)),
        (5, 3, True, (1, 1, 0)),
        (3, 3, False, (1, 1, 1)),
        (1, 1, True, (0, 0, 0)),
    ],
)
def test_copysets_are_classified(wanted, healthy_count, has_leader, counts):
    assert classify(wanted, healthy_count, has_leader) == CopysetCounts(1, *counts)


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        ({}, []),
        ({"life": pb.CHUNKSERVER_LIFE_DRAINING}, []),
        ({"life": pb.CHUNKSERVER_LIFE_REMOVED, "state": pb.CHUNKSERVER_STATE_GONE}, []),
        ({"state": pb.CHUNKSERVER_STATE_GONE}, ["chunkserver_gone"]),
        ({"state": pb.CHUNKSERVER_STATE_FAILED, "failure": "EIO."}, ["chunkserver_failed"]),
        ({"unfitness": {"cause": "disk", "read_us": 90_000}}, ["disk_slow"]),
        ({"unfitness": {"cause": "link"}}, ["link_bad"]),
        ({"damaged_count": 2}, ["chunkserver_damaged"]),
        ({"usage": {"used_bytes": 84}}, []),
        (
            {"usage": {"used_bytes": 80, "reserved_bytes": 5}},
            ["pool_nearly_full", "store_nearly_full"],
        ),
        ({"usage": {"used_bytes": 12, "full": True}}, ["store_full", "pool_nearly_full"]),
        ({"scrub_findings": {"damaged_pages": 1}}, ["corruption_found"]),
        ({"scrub_findings": {"repairs_failed": 1}}, ["corruption_not_repaired"]),
        ({"scrub_findings": {"chunks_differ": 1}}, ["replicas_differ"]),
        ({"scrub_delay": {"overdue_seconds": 700, "running": True}}, ["scrub_overdue"]),
        ({"scrub_delay": {"overdue_seconds": 700}}, ["scrub_overdue"]),
        ({"version": "0.3.0"}, ["mixed_versions"]),
    ],
)
def test_one_chunkserver(fields, expected):
    status = healthy()
    status.chunkservers[0].MergeFrom(pb.Chunkserver(**fields))
    assert codes(status) == expected


def with_memory(*stores, capacity_gib=4096):
    """A store is (used, needed, needed when full, {limit: free}) in MiB. Limit 0 is a host."""
    status = healthy()
    for server, (used, needed, full, limits) in zip(status.chunkservers, stores, strict=False):
        server.capacity_bytes, memory = capacity_gib << 30, server.memory
        memory.used_bytes, memory.needed_bytes = used << 20, needed << 20
        memory.needed_full_bytes = full << 20
        for limit, free in limits.items():
            memory.limits.add(id=limit, is_cgroup=bool(limit), free_bytes=free << 20)
    return status


def memory_codes(status):
    report = diagnose(survey_of(status))
    return [each.code for each in (*report.findings, *report.notices) if "memory" in each.code]


@pytest.mark.parametrize(
    ("stores", "expected"),
    [
        ([(5000, 6000, 6000, {0: 1000})], []),
        ([(1000, 2999, 6000, {0: 3000})], ["memory_too_small"]),
        ([(1000, 3000, 6000, {0: 3000})], ["memory_low"]),
        ([(8999, 8999, 8999, {0: 1001})], []),
        ([(9000, 9000, 9000, {0: 1000})], ["memory_low"]),
        ([(1000, 3000, 6000, {0: 90_000, 1: 3000})], ["memory_low"]),
        ([(1000, 3000, 6000, {0: 5000})] * 2, ["memory_low"] * 2),
        ([(1000, 3000, 6000, {1: 5000}), (1000, 3000, 6000, {2: 5000})], []),
        ([(1000, 3000, 6000, {})], []),
    ],
)
def test_memory_is_judged_for_each_host_and_cgroup(stores, expected):
    assert memory_codes(with_memory(*stores)) == expected


def test_small_stores_are_judged_only_by_the_memory_that_they_use():
    assert memory_codes(with_memory(*[(50, 204, 217, {0: 60})] * 3, capacity_gib=10)) == []
    assert memory_codes(with_memory((95, 204, 217, {1: 5}), capacity_gib=10)) == ["memory_low"]


def test_a_memory_finding_names_the_limit_and_its_remedy():
    status = with_memory(*[(1024, 3072, 6144, {0: 90_000, 1: 5120})] * 2)
    found = diagnose(survey_of(status)).findings[0]
    assert found.message.endswith(
        "can get 7 GiB of memory within the limit of its cgroup, together with 1 other "
        "chunkserver. Of that, 2 GiB is in use. At its peak, the present data needs 6 GiB, and the "
        "full capacity 12 GiB."
    )
    assert found.remedy.startswith("Raise the limit")


def test_a_pool_is_full_when_a_copyset_has_no_majority_with_space():
    status = healthy()
    status.chunkservers[0].usage.full = status.chunkservers[3].usage.full = True
    assert "pool_full" not in codes(status)
    assert "pool_full" in codes(status, copysets=[])  # without the list, it may be
    status.chunkservers[1].usage.full = True
    report = diagnose(survey_of(status))
    worst = report.findings[0]
    assert (report.health, worst.code, worst.subject) == ("ERROR", "pool_full", "fast")
    assert "curve volume headroom NAME" in worst.remedy


def test_no_further_chunkserver_is_asked_for_while_one_stays_empty():
    def first_actions():
        return {each.remedies[0].steps[0].action for each in diagnose(survey_of(status)).findings}

    status = healthy()
    status.recovery.notes.append("It is full and no other has room for it: add chunkservers.")
    status.recovery.needs.add(kind="space")
    for store in status.chunkservers:
        store.usage.used_bytes = 90
    assert first_actions() == {"add_chunkserver"}
    status.chunkservers[3].usage.used_bytes = 0
    assert first_actions() == {"investigate"}
    status.recovery.running = 1
    assert first_actions() == {"wait"}


def test_only_a_promised_failure_domain_is_missed():
    status = healthy()
    status.pools[0].copysets_sharing_server = 1
    status.pools[0].failure_domain = "chunkserver"
    assert codes(status) == []
    status.pools[0].failure_domain, status.pools[0].state = "server", pb.POOL_STATE_FORMING
    assert codes(status) == ["failure_domain_shared", "pool_forming"]


def test_recovery_is_stalled_by_an_obstacle_or_an_old_idle_move():
    status = healthy()
    assert codes(status, idle_tasks=[pb.Task(started_at_ms=clock.now_ms())]) == []
    assert codes(status, idle_tasks=[pb.Task(started_at_ms=1)]) == ["recovery_stalled"]
    status.recovery.notes.append("Copyset 1.0: there is no other chunkserver.")
    status.recovery.needs.add(kind="chunkserver")
    assert codes(status) == ["recovery_stalled"]


def test_metaservers_that_answer_and_do_not_vote():
    status = healthy()
    status.leader.members.add(node_id=b"a" * 16, grpc_address="a:1")
    status.leader.members.add(node_id=b"b" * 16, grpc_address="b:1", state=pb.MEMBER_STATE_JOINING)
    alone = pb.NodeStatus(version="0.2.0")
    found = codes(status, nodes={"a:1": alone, "b:1": alone})
    assert found == ["metaserver_cut_off", "metaserver_changing"]


def test_a_new_leader_does_not_judge_copysets():
    status = healthy()
    status.copysets_with_leader = 0
    status.chunkservers[0].state = pb.CHUNKSERVER_STATE_UNSPECIFIED
    assert codes(status) == ["chunkserver_unknown"]


def check(*statuses, **answers):
    """Runs the leader's survey of these statuses, or without any the client's check.

    An RPC whose answer is None fails.
    """
    answers = {
        "GetClusterInfo": pb.ClusterInfo(),
        "GetSecurity": access_pb2.SecurityStatus(),
        "ListCopysets": pb.ListCopysetsResponse(),
    } | answers
    operation, statuses = health.survey(1) if statuses else health.check(["m:1"]), list(statuses)
    try:
        step = next(operation)
        while True:
            if isinstance(step, Pause | AskEach):
                step = operation.send([pb.NodeStatus() for _ in getattr(step, "addresses", ())])
            elif step.method == "GetClusterStatus":
                step = operation.send(statuses.pop(0))
            elif isinstance(answers.get(step.method), Exception):
                step = operation.throw(answers[step.method])
            elif answers.get(step.method) is not None:
                step = operation.send(answers[step.method])
            else:
                step = operation.throw(UnavailableError("It took too long."))
    except StopIteration as end:
        report = diagnose(end.value) if isinstance(end.value, Survey) else end.value
        return [each.code for each in report.findings]


@pytest.mark.parametrize("method", ["GetSecurity", "ListShares", "ListExports", "ListTasks"])
def test_a_detail_that_fails_is_not_ok_and_hides_nothing(method):
    status = healthy()
    status.share_count = int(method == "ListShares")
    status.export_count = int(method == "ListExports")
    status.recovery.running = int(method == "ListTasks")
    status.pool_conditions.add(pool_id=1, copysets_degraded=1)
    assert check(status, **{method: None}) == ["health_unknown", "copysets_degraded"]


def test_an_expired_authority_is_an_error_beside_warnings():
    status = healthy()
    status.pool_conditions.add(pool_id=1, copysets_degraded=1)
    expired = access_pb2.SecurityStatus(authority_expires_at_ms=1)
    assert check(status, GetSecurity=expired) == ["authority_expired", "copysets_degraded"]


@pytest.mark.parametrize(
    ("seconds", "words"),
    [(170, "3 minutes"), (7000, "2 hours"), (86_000, "1 day"), (90_000, "2 days")],
)
def test_the_time_that_an_authority_has_left_has_a_fitting_unit(seconds, words):
    status = SecurityStatus(True, False, 1, (), True, (), False, "", 1000 * seconds, "h:/k")
    [found] = security_findings(status, 0)
    assert f"expires within {words}," in found.message


@pytest.mark.parametrize(("days", "expected"), [(29, ["authority_expiring"]), (31, [])])
def test_an_authority_is_named_thirty_days_before_it_expires(days, expected):
    at_ms = clock.now_ms() + days * 86_400_000
    security = access_pb2.SecurityStatus(authority_expires_at_ms=at_ms)
    assert check(healthy(), GetSecurity=security) == expected


def test_a_role_that_may_not_ask_is_no_error_of_the_cluster_but_a_revoked_key_is():
    leader, refusal = pb.ClusterInfo(evaluates_health=True), ForbiddenError("It may not.")
    assert check(GetClusterInfo=leader, GetHealth=refusal) == ["health_unknown"]
    assert check(GetClusterInfo=refusal) == ["metaservers_refuse"]


def test_a_client_shows_the_findings_of_a_later_version():
    report = health_pb2.HealthReport(health="FATAL")
    remedy = {"condition": "new", "text": "Cool it.", "steps": [{"action": "cool"}]}
    report.findings.add(code="too_hot", severity="FATAL", remedies=[remedy])
    leader = pb.ClusterInfo(evaluates_health=True)
    assert check(GetClusterInfo=leader, GetHealth=report) == ["too_hot"]


def test_a_leader_that_gives_no_verdict_is_neither_ok_nor_without_quorum():
    leader = pb.ClusterInfo(evaluates_health=True)
    assert check(GetClusterInfo=leader) == ["health_unknown"]


def test_a_clients_link_is_not_blamed_while_stores_are_down():
    status = healthy()
    status.stalls.add(stall={"suspect": pb.STALL_SUSPECT_OWN_LINK, "copyset_id": 1 << 32})
    assert "its own link" in str(diagnose(survey_of(status)))
    status.chunkservers[0].state = pb.CHUNKSERVER_STATE_DOWN
    assert "its own link" not in str(diagnose(survey_of(status)))


def test_a_change_of_leader_is_no_finding():
    changing = healthy()
    changing.copysets_with_leader = 0
    assert check(changing, healthy()) == []


def test_a_chunkserver_that_is_down_leads_nothing():
    down = pb.CHUNKSERVER_STATE_DOWN
    assert chunkserver_info(pb.Chunkserver(state=down, leader_count=7)).leader_count == 0
    replica = pb.CopysetReplica(state=down, report={"role": common_pb2.REPLICA_ROLE_LEADER})
    assert copyset_info(pb.Copyset(replicas=[replica])).replicas[0].role == "unknown"


def test_only_a_whole_later_scrub_clears_a_finding():
    def summary(started, passes, running, sectors):
        scrub = {"started_at_ms": started, "passes": passes, "running": running, "chunks_differ": 9}
        return {"scrub": scrub, "counters": {"damaged_sectors": sectors}}

    findings = ScrubFindings(summary(1, 1, False, 0))
    for *state, expected in (
        (1, 1, False, 0, 0),
        (2, 1, True, 3, 3),  # a pass finds three sectors
        (2, 2, False, 3, 3),
        (3, 2, True, 3, 3),
        (3, 3, False, 3, 0),  # the next pass is clean
        (4, 4, False, 4, 1),  # a whole pass between two samples finds one
        (5, 4, True, 6, 3),
        (6, 5, True, 6, 2),  # that pass has found two more, and another has begun
    ):
        assert findings.sample(summary(*state)) == pb.ScrubFindings(damaged_sectors=expected), state


def test_a_pool_is_full_when_only_a_leader_is():
    status = healthy()
    status.chunkservers[0].usage.full = True
    (copyset,) = survey_of(status).copysets
    for leader in STORES[:2]:
        copyset.leader_store_id = leader
        assert ("pool_full" in codes(status, copysets=[copyset])) == (leader == STORES[0])


@pytest.mark.parametrize("usage", [{"full": True}, {"used_bytes": 90, "headroom_bytes": 6}])
@pytest.mark.parametrize("suspect", [pb.STALL_SUSPECT_STORE, pb.STALL_SUSPECT_NO_LEADER])
def test_a_wait_for_space_is_not_blamed_on_a_disk_or_a_link(usage, suspect):
    status = healthy()
    status.chunkservers[2].leader_count = 1
    stall = pb.Stall(waited_ms=40_000, store_id=STORES[2], suspect=suspect)
    status.stalls.add(volume_name="v", stall=stall)
    for number in (0, 1):
        status.chunkservers[number].usage.MergeFrom(common_pb2.StoreUsage(**usage))
        found = diagnose(survey_of(status)).findings[0]
        assert found.code == "io_hangs"
        assert found.message.endswith("Its stores lack free space.") == bool(number)
    assert [step.action for each in found.remedies for step in each.steps] == ["wait"]


@pytest.mark.parametrize(
    ("service", "node_id", "is_removed"),
    [
        ("metaserver", b"m" * 16, False),
        ("metaserver", b"x" * 16, True),
        ("chunkserver", STORES[0], False),
        ("chunkserver", STORES[3], True),
    ],
)
def test_the_crash_loop_of_a_removed_server_says_so(service, node_id, is_removed):
    status = healthy()
    status.chunkservers[3].life = pb.CHUNKSERVER_LIFE_REMOVED
    status.crash_loops.add(service=service, name=uuid_text(node_id), hostname="h", crash_count=3)
    [found] = (each for each in diagnose(survey_of(status)).findings if each.code == "crash_loop")
    assert ("was removed" in found.message) == is_removed
    assert (f"disable --now curve-{service}" in found.remedy) == is_removed
