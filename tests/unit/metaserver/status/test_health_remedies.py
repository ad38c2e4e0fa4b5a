"""Every finding has steps, and the real parser accepts each of their commands."""

import ast
import re
import shlex
from pathlib import Path

import pytest
import typer
from harness.virtual.clock import EPOCH_SECONDS

from curve_py.access.key import Role
from curve_py.access.remedies import can_run, remedy_for
from curve_py.cli.tree import app
from curve_py.errors import UnauthenticatedError, UnavailableError
from curve_py.proto import gateway_pb2, health_pb2, share_pb2
from curve_py.proto import meta_pb2 as pb
from curve_py.records.gateways import GatewayList, export_info, gateway_info
from curve_py.records.security import SecurityStatus
from curve_py.records.shares import ShareList, share_info, share_server_info
from curve_py.rules.health import diagnosis
from curve_py.rules.health.findings import CODES, FINDINGS_PER_CODE_MAX, report_of
from curve_py.rules.health.messages import finding_message, health_report, report_message
from curve_py.rules.health.metaservers import not_served
from curve_py.rules.health.operator import reported
from curve_py.rules.health.platforms import site_of_nodes
from curve_py.rules.health.remedies import RemedyStep, do, wait
from curve_py.rules.health.services import lost_address
from curve_py.rules.health.survey import Survey

from doctools import commands

ROOT = typer.main.get_command(app)
NOW_MS = 1000 * EPOCH_SECONDS
SILENT = UnavailableError("No answer.")
DOWN = pb.CHUNKSERVER_STATE_DOWN
RELEASE = "storage/ada"
HOST_VERBS = "join|join-token|init|disk|host (remove|move)|upgrade|leave|up|down|store"
HOST_COMMAND = re.compile(rf"\bcurve ({HOST_VERBS})\b|systemctl|journalctl|systemd|/etc/curve")
STORES = [
    {"usage": {"full": True}, "growth_obstacle": "a partition follows"},
    {"usage": {"capacity_bytes": 100, "used_bytes": 90}},
    {"usage": {"record_bytes_max": 100, "record_bytes": 90}},
    {"usage": {"record_bytes_max": 100, "record_bytes": 100}},
    {"state": DOWN},
    {"state": DOWN, "disk_fault": {"kind": "KIND_ERROR"}, "copy_on_write_path": "/data"},
    {"state": DOWN, "maintenance_until_ms": NOW_MS},
    {"state": DOWN, "endangered_count": 1},
    {"state": pb.CHUNKSERVER_STATE_GONE},
    {"state": pb.CHUNKSERVER_STATE_GONE, "heard_on_servers": ["t"]},
    {"state": pb.CHUNKSERVER_STATE_FAILED, "failure": "EIO."},
    {"damaged_count": 2, "contradicted_count": 1, "reverted_at_ms": NOW_MS},
    {"reverted_at_ms": NOW_MS},
    {"unfitness": {"cause": "disk"}, "scrub_delay": {"overdue_seconds": 60}},
    {"unfitness": {"cause": "link"}, "scrub_delay": {"overdue_seconds": 60, "running": True}},
    {"scrub_findings": {"repairs_failed": 1, "damaged_pages": 1, "chunks_differ": 1}},
    {"memory": {"used_bytes": 99, "limits": [{"id": 1, "free_bytes": 1}]}},
    {
        "capacity_bytes": 1 << 40,
        "memory": {
            "used_bytes": 1,
            "needed_full_bytes": 99,
            "limits": [{"id": 2, "free_bytes": 9}],
        },
    },
]
DEAD_HOST = ({"state": DOWN, "server": "h"},) * 2 + ({"state": pb.CHUNKSERVER_STATE_UP},)
IDS = [bytes([number + 1]) * 16 for number in range(len(STORES))]


def troubled_servers():
    status = pb.ClusterStatus(metadata_reverted=True, foreign_chunkservers=["f:1"])
    status.metadata_copy_trouble = "f:1: The store is too small."
    for store_id, fields in zip(IDS, STORES, strict=True):
        usual = {"state": pb.CHUNKSERVER_STATE_UP, "server": "s", "leader_count": 1}
        status.chunkservers.add(store_id=store_id, **usual | fields)
    status.store_lags.add(store_id=IDS[0], unreached_count=1, behind_count=1, takes_no_orders=True)
    status.pools.add(id=1, name="p", replica_count=1, store_ids=IDS, trash_count=1)
    pool = status.pools.add(id=2, name="q", replica_count=3, store_ids=IDS, provisionable_bytes=0)
    pool.copysets_forming = pool.replicas_fewest = pool.replicas_misplaced = 1
    pool.failure_domain, pool.copysets_sharing_server = "server", 1
    counts = status.pool_conditions.add(pool_id=2, rebuild_lack_bytes=1, rebuild_domain="h")
    counts.copysets_degraded = counts.copysets_at_risk = counts.copysets_without_leader = 1
    counts.copysets_cut_off = 1
    alone = status.one_copies.add(pool_id=2, volume_names=["v"], has_more_volumes=True)
    alone.survivors.add(store_id=IDS[4], copyset_count=1, since_ms=NOW_MS)
    status.losses.lost.add(pool_id=2, copyset_count=1, store_ids=IDS[:1])
    status.pools.add(id=3, name="r", replica_count=3, store_ids=IDS)
    blocked = status.losses.blocked.add(pool_id=3, copyset_count=1, full_store_ids=IDS[:1])
    blocked.silent_store_ids.append(IDS[4])
    blocked.needs_order = True
    status.losses.irreplaceable_store_ids.extend(IDS[::2])
    status.recovery.notes.extend(["There is no other chunkserver: add one.", "Nobody leads."])
    status.recovery.notes.append("pool 'r' needs a chunkserver in a zone other than a: add one.")
    status.recovery.needs.add(kind="chunkserver")
    status.recovery.needs.add()
    status.recovery.needs.add(kind="domain", pool="r", where="in a zone other than a")
    status.copies.add(name="c", refusal="It is a copy.", remedy="Stop it.")
    status.crash_loops.add(service="agent", name="n", hostname="n", crash_count=3)
    status.clock_skews.add(service="agent", name="n", hostname="n", ahead_ms=200_000)
    status.shared_disks.add(pool_name="q", copyset_count=1, disks=["sda of s"])
    status.operator_report.is_overdue = True
    for code in (
        "node_replacement_waits",
        "data_on_managed_nodes",
        "node_unfit",
        "node_cannot_mount",
        "metaservers_lost",
        "server_pod_down",
        "pod_refused",
        "declaration_not_applied",
    ):
        status.operator_report.findings.append(finding_message(reported(code, "n", "", do(wait()))))
    for suspect in pb.StallSuspect.values():
        status.stalls.add(
            stall={"suspect": suspect, "store_id": IDS[0], "waited_ms": suspect << 15}
        )
    nodes = {
        "127.0.0.1:1": SILENT,
        "10.0.0.1:1": SILENT,
        "faulty:1": pb.NodeStatus(disk_fault={"kind": "KIND_ERROR"}),
        "alone:1": pb.NodeStatus(version="9"),
        "crowded:1": pb.NodeStatus(crowding={"count": 9, "limit": 10, "busiest_address": "b"}),
        "low:1": pb.NodeStatus(space={"path": "/m", "total_bytes": 100, "free_bytes": 9}),
        "other:1": pb.NodeStatus(contradicted=True),
        "full:1": pb.NodeStatus(leader_node_id=IDS[0], snapshot_failure="No space."),
    }
    for address in nodes:
        status.leader.members.add(grpc_address=address, is_behind=True)
    status.leader.members.add(grpc_address="new:1", state=pb.MEMBER_STATE_JOINING)
    return Survey(status, nodes, [pb.Task()], gaps={"the shares": "It took too long."})


def troubled_volumes():
    status = pb.ClusterStatus(long_migrations=["v"], log_awaits_enable=True)
    status.snapshots.damaged_names.append("v@s")
    status.snapshots.damaged_count = 2
    status.data_losses.volumes.add(name="v", lost_at_ms=1)
    status.data_losses.count = 2
    for kind in ("lost", "is_snapshot", "is_hidden", "is_trashed"):
        status.unreadable.add(name="v", ranges=[{"size_bytes": 4096}], **{"lost": True, kind: True})
    status.unreadable.add(name="v", ranges=[{"size_bytes": 4096}])
    status.clock_doubt = "It has jumped."
    status.snapshots.failed_schedules.add(volume_name="v")
    for kind in ("paused", "empty", "uncovered", "failing", "late", "verify_failed"):
        status.policy_troubles.add(policy="p", kind=kind, owner="k")
    for kind in health_pb2.DeviceTrouble.Kind.values():
        status.device_troubles.add(kind=kind, node_id="n", volume_name="v", attachment_id=1)
    for kind in ("clone_snapshots", "layers", "gateways", "of a later version"):
        status.near_limits.add(kind=kind, subject="v", used=9, limit=10)
    for kind in ("project:quota", "pool:volume-quota", "project:used-quota"):
        status.near_limits.add(kind=kind, subject="p", used=10, limit=10)
    status.silent_exporters.add(volume_name="v", attachment_id=1)
    transfers = status.transfers
    for kind in ("load", "backup", "move"):
        for state in ("failed", "waiting"):
            transfers.troubled.add(id=7, kind=kind, state=state, error_kind="unauthenticated")
    transfers.troubled.add(id=7, kind="flatten", state="waiting")
    for order in ({}, {"volume": "v", "task_id": 7}, {"volume": "v", "schedule": "1h"}):
        transfers.orphaned.orders.add(paused=bool(order), **order)
    transfers.damaged.add(backup="v@s", url="/my backups")
    transfers.overdue.add(volume_name="v")
    for state in ("lagging", "split", "stopped", "failing", "unknown"):
        status.troubled_mirrors.add(name="m", state=state)
    for role in ("primary", "standby"):
        status.troubled_mirrors.add(name="m", state="stopped", role=role, is_halted=True)
    for kind in ("name", "feature", "backups"):
        gap = {"kind": kind, "volume": "v", "free_name": "w", "problem": "No.", "remedy": "Look."}
        status.troubled_mirrors.add(name="m", state="incomplete", gaps=[gap])
    share = share_pb2.Share(name="s", problem="No.", report={"warning": "No.", "total_bytes": 1})
    share.directories.add(enforce_size=True)
    share.stranded_mounts.append("10.0.0.9")
    shares = ShareList((share_info(share),), (share_server_info(share_pb2.ShareServer(up=True)),))
    lost = {"lost_hosts": ["h"], "rival_hosts": [{"nqn": "h", "addresses": ["a", "b"]}]}
    lost["paths"] = [{"gateway": "g", "misdirected_hosts": ["h"]}]
    exports = ({"problem": "No."}, lost, {"ready": True, "paths": [{"connected_hosts": ["h"]}, {}]})
    gateways = GatewayList(
        (gateway_info(gateway_pb2.Gateway(name="ada-gateway-0", state="down")),),
        tuple(export_info(gateway_pb2.Export(name="v", **each)) for each in exports),
    )
    return Survey(status, shares=shares, gateways=gateways)


def troubled_keyring(expires_at_ms, *, managed):
    security = SecurityStatus(
        False, False, 1, ("s",), False, ("w",), managed, "", expires_at_ms, "h:/k"
    )
    two = {
        "members": [{"grpc_address": f"{host}:1", "state": "MEMBER_STATE_VOTER"} for host in "ab"]
    }
    stores = [
        {"store_id": i, "server": h, "data_address": f"{h}:2"}
        for i, h in zip(IDS, "ab", strict=False)
    ]
    status = pb.ClusterStatus(chunkservers=stores, leader=two)
    if expires_at_ms == 1:
        status.pools.add(name="p", store_ids=IDS, settings={"min_replicas": 1})
    return Survey(status, security=security)


def findings_of_stores(*stores, release=""):
    status = pb.ClusterStatus(chunkservers=[{"store_id": IDS[0], **each} for each in stores])
    status.leader.members.add(grpc_address="leader:1", is_leader=True)
    return diagnosis.diagnose(moved(Survey(status), release)).findings


@pytest.fixture(scope="module", params=["", RELEASE], ids=["hosts", "kubernetes"])
def release(request):
    return request.param


def moved(survey, release):
    survey.status.leader.helm_release = release
    for each in (*survey.status.device_troubles, *survey.status.crash_loops):
        each.on_kubernetes = bool(release)
    return survey


@pytest.fixture(scope="module")
def findings(release):
    expiring = troubled_keyring(NOW_MS + 10**9, managed=bool(release))
    keyrings = troubled_keyring(1, managed=False), expiring
    surveys = (troubled_servers(), troubled_volumes(), *keyrings)
    reports = [diagnosis.diagnose(moved(each, release)) for each in surveys]
    worded = site_of_nodes({}, release).worded
    follower = pb.NodeStatus(leader_node_id=IDS[0], leader_address="a:1")
    others = (SILENT, pb.NodeStatus(), follower, UnauthenticatedError("The secret differs."))
    return [
        worded(lost_address("h", "10.0.0.1")),
        *findings_of_stores({"state": DOWN}, release=release),
        *findings_of_stores(*DEAD_HOST, release=release),
        *(each for report in reports for each in (*report.findings, *report.notices)),
        *(worded(not_served(SILENT, {"a:1": SILENT, "b:1": other})) for other in others),
    ]


def parse(words):
    command, words = ROOT, list(words)
    while isinstance(command, typer.core.TyperGroup):
        command = command.get_command(typer.Context(command), words.pop(0))
    command.make_context("curve", words)


def test_the_examples_have_every_code(findings):
    assert {each.code for each in findings} == CODES.keys()


@pytest.mark.parametrize(
    ("other", "subjects"),
    [
        ({"state": pb.CHUNKSERVER_STATE_GONE}, ["leader:1"]),
        ({"state": pb.CHUNKSERVER_STATE_UP}, []),
        ({"state": pb.CHUNKSERVER_STATE_UNSPECIFIED}, []),
        ({"state": DOWN, "disk_fault": {"kind": "KIND_ERROR"}}, []),
        ({"state": DOWN, "endangered_count": 1}, []),
    ],
)
def test_the_leader_is_suspected_only_if_no_store_reports(other, subjects):
    found = findings_of_stores({"state": DOWN}, other)
    assert [each.subject for each in found if each.code == "chunkservers_unheard"] == subjects


def test_each_command_is_complete_and_is_the_printed_one(findings):
    for found in findings:
        assert found.remedies, found
        for step in (step for remedy in found.remedies for step in remedy.steps):
            assert step.text[1:] in found.remedy
            assert bool(step.argv) == (step.action == "run"), step
            if step.argv:
                assert f"`{shlex.join(step.argv)}`" in found.remedy
                assert not any(re.fullmatch("[A-Z]*", word) for word in step.argv), step
                parse(step.argv[1:])
        for mention in re.findall("`curve (.*?)`", found.remedy):
            assert not commands.fault(commands.CommandLine(0, tuple(shlex.split(mention)), True))


def test_the_verbs_and_flags_of_all_branches_exist():
    verbs = [
        call.args[0].value
        for path in Path(diagnosis.__file__).parent.glob("*.py")
        for call in ast.walk(ast.parse(path.read_text()))
        if isinstance(call, ast.Call)
        and ast.unparse(call.func) == "run"
        and isinstance(call.args[0], ast.Constant)
    ]
    assert verbs
    for verb in verbs:
        assert not commands.fault(commands.CommandLine(0, tuple(verb.split()), True)), verb


def test_remedies_name_only_the_commands_of_their_place(findings, release):
    for found in findings:
        steps = [step for remedy in found.remedies for step in remedy.steps]
        assert all(type(step) is RemedyStep and step.text for step in steps), found
        assert not re.search(r"\$[a-z{]", found.remedy), found
        if release:
            assert not HOST_COMMAND.search(found.remedy), f"use placed(): {found}"
            assert not any(step.host for step in steps), f"use placed(): {found}"
            assert "store option" not in found.remedy, f"the chart sets none: {found}"
            for step in (each for each in steps if re.search(r"\blogs?\b", each.text)):
                assert re.search(r"`kubectl -n storage logs ", step.text), found
        else:
            assert not re.search(r"kubectl|[Hh]elm|chart's", found.remedy), found


@pytest.mark.parametrize("role", [Role.VIEWER, Role.PROVISIONER, Role.ADMIN])
@pytest.mark.parametrize("pool", ["", "p"])
def test_a_key_is_told_exactly_if_it_may_not_run_a_command(findings, role, pool):
    for found in findings:
        named = re.findall(r"(?<!-- )\bcurve [a-z][a-z-]*(?: [a-z][a-z-]*)?", found.remedy)
        is_barred = not all(can_run(role, pool, each) for each in named)
        assert ("key may not run" in remedy_for(role, pool, found.remedy)) == is_barred, found


def test_the_host_commands_of_all_branches_have_words_for_kubernetes():
    def unplaced(node):
        called = ast.unparse(node.func) if isinstance(node, ast.Call) else ""
        is_docstring = isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)
        if called == "placed":
            yield from (found for each in node.args[1:] for found in unplaced(each))
        elif called == "run" and (
            any(each.arg == "host" for each in node.keywords)
            or HOST_COMMAND.match(f"curve {getattr(node.args[0], 'value', '')}")
        ):
            yield ast.unparse(node)
        elif isinstance(node, ast.Constant) and HOST_COMMAND.search(str(node.value)):
            yield node.value
        elif not is_docstring:
            yield from (found for each in ast.iter_child_nodes(node) for found in unplaced(each))

    rules = Path(diagnosis.__file__).parent.glob("*.py")
    for path in (each for each in rules if each.name != "platforms.py"):
        assert not list(unplaced(ast.parse(path.read_text()))), f"use placed() in {path.name}"


def test_data_is_discarded_only_after_a_loss_or_a_decision(findings):
    harmful = {"--lost", "--accept-loss", "delete", "purge", "delete_data", "replace_disk"}
    harmful |= {"rescue_metaserver", "restore_metadata"}
    for remedy in (remedy for found in findings for remedy in found.remedies):
        if any(harmful & {step.action, *step.argv} for step in remedy.steps):
            assert remedy.condition in ("disk_lost", "decision"), remedy


def test_a_report_crosses_the_network_unchanged_and_is_bounded(findings):
    report = report_of(findings)
    assert health_report(report_message(report)) == report
    assert len(report_of(findings[:1] * 10_000).findings) == FINDINGS_PER_CODE_MAX


@pytest.mark.parametrize(
    ("states", "last_resort"),
    [
        ("fww", []),
        ("ffw", ["rescue_metaserver"]),
        ("fsw", ["rescue_metaserver"]),
        ("ffs", ["restore_metadata"]),
        ("f", ["restore_metadata"]),
    ],
)
def test_metaservers_with_dead_disks_count_as_lost_although_they_answer(states, last_resort):
    faulty = pb.NodeStatus(disk_fault={"kind": "KIND_ERROR"})
    answers = {"f": faulty, "s": SILENT, "w": pb.NodeStatus()}
    found = not_served(SILENT, {f"m:{n}": answers[state] for n, state in enumerate(states)})
    assert [r.steps[0].action for r in found.remedies if r.condition == "disk_lost"] == last_resort


def test_a_store_that_leads_nothing_is_not_blamed_for_a_stall():
    survey = troubled_servers()
    assert any("That disk" in each.message for each in diagnosis.diagnose(survey).findings)
    survey.status.chunkservers[0].leader_count = 0
    assert not any("its leader," in each.message for each in diagnosis.diagnose(survey).findings)
