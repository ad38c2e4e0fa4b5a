"""When the alerts fire, by `promtool test rules`.

tests/csi/test_metrics.py checks that the services export every series that a rule selects.
"""

import json
import re
import subprocess

import pytest
from harness.chart import CHART, manifests
from harness.paths import BUILD

from curve_py.rules.health.findings import CODES

ALERTS = CHART / "files/alerts.yaml"
RULES = {
    rule["alert"]: rule
    for group in manifests(ALERTS.read_text())[0]["groups"]
    for rule in group["rules"]
}
POOL = {"pool": "p"}
SHARE = {"share": "s"}
HERE = {"instance": "a"}
VOLUME = {"instance": "a", "volume": "v"}


def series(name, values, **labels):
    """`values` has promtool's notation, with one sample every 30 seconds."""
    labels = {"job": "curve", "instance": "a"} | labels
    pairs = ",".join(f'{key}="{value}"' for key, value in labels.items())
    return {"series": f"{name}{{{pairs}}}", "values": values}


def held(name, value, **labels):
    return series(name, f"{value}x400", **labels)


def volume_io(inflight, reads, writes):
    return [
        held("curve_client_inflight", inflight, volume="v"),
        held("curve_client_reads_total", reads, volume="v"),
        held("curve_client_writes_total", writes, volume="v"),
    ]


def found(code, values="1x400", subject="p", **labels):
    labels |= {"code": code, "severity": CODES[code][0], "subject": subject}
    return [series("curve_health_finding", values, **labels)]


def of_finding(cause, minutes, **labels):
    return minutes, labels, found(cause), found(cause, "1 stale") + found("not_strict")


def fences(used):
    return [
        held("curve_chunkserver_fence_bytes", used),
        held("curve_chunkserver_fence_bytes_max", 100),
    ]


def sharing(place):
    some, none = ([held(f"curve_pool_copysets_sharing_{place}", n, **POOL)] for n in (3, 0))
    promised = found("failure_domain_shared")
    return 60, POOL, some + promised, none + promised, some


def degraded(count, planned):
    counts = {"degraded": count, "at_risk": count, "in_maintenance": planned}
    gauges = [held(f"curve_pool_copysets_{name}", value, **POOL) for name, value in counts.items()]
    return gauges + (found("copysets_degraded") + found("copysets_at_risk") if count else [])


def findings(kind, count):
    return [held("curve_cluster_scrub_findings", count, kind=kind)]


def takeovers(values, **labels):
    return [series("curve_share_takeovers_total", values, **SHARE, **labels)]


def of_export(metric, minutes, *values):
    labels = {"volume": "v"}
    return minutes, labels, *([series(f"curve_export_{metric}", each, **labels)] for each in values)


def transfers(kind, state, count=1):
    return [held("curve_cluster_transfers", count, kind=kind, state=state)]


# For each alert: the minute at which it begins to fire, its labels, the series that make it fire,
# and any number of sets of series that do not.
CASES = {
    "CurveHealthError": (
        *of_finding("metadata_reverted", 2, code="metadata_reverted", subject="p"),
        found("pool_full") + found("no_pool"),
    ),
    "CurveHealthWarning": (
        *of_finding("metaserver_down", 5, code="metaserver_down", subject="p"),
        found("chunkserver_maintenance") + found("metadata_reverted"),
        [
            *found("metaserver_down", subject="b:7101"),
            held("curve_cluster_host_in_maintenance", 1, host="b"),
        ],
    ),
    "CurveHealthNotEvaluated": (
        5,
        {},
        [held("curve_metaserver_serving", 1)],
        [held("curve_metaserver_serving", 1), held("curve_health_status", 0)],
        [held("curve_metaserver_serving", 0)],
    ),
    "CurveMaintenanceLong": of_finding("chunkserver_maintenance", 180, subject="p"),
    "CurveNotScraped": (10, {"job": ""}, [held("up", 1, job="other")], [held("up", 0)]),
    "CurveServiceUnreachable": (
        5,
        HERE,
        [held("up", 0), held("curve_cluster_host_in_maintenance", 1, host="b")],
        [held("up", 1), held("up", 0, job="x")],
        [held("up", 0, instance="b:7601"), held("curve_cluster_host_in_maintenance", 1, host="b")],
        [
            held("up", 0, instance="[fd00::1]:7301"),
            held("curve_cluster_host_in_maintenance", 1, host="fd00::1"),
        ],
    ),
    "CurveMetaserversWithoutLeader": (
        2,
        {},
        [held("up", 0), held("curve_metaserver_serving", 1, job="curve-2")],
        [
            held("up", 1),
            held("curve_metaserver_serving", 0),
            held("curve_metaserver_serving", 1, instance="b"),
        ],
    ),
    "CurveChunkserversNotUp": of_finding("chunkserver_gone", 5, state="gone"),
    "CurveChunkserversUnfit": of_finding("disk_slow", 15),
    "CurveIoHangs": of_finding("io_hangs", 2),
    "CurveStoreOutOfService": (
        1,
        HERE,
        [held("curve_chunkserver_out_of_service", 1)],
        [held("curve_chunkserver_out_of_service", 0)],
    ),
    "CurveCopysetsDegraded": (15, POOL, degraded(3, 2), degraded(0, 0), degraded(3, 3)),
    "CurveCopysetsAtRisk": (30, POOL, degraded(3, 2), degraded(0, 0), degraded(3, 3)),
    "CurveOneCopy": of_finding("one_copy", 10, pool="p"),
    "CurveCopysetsWithoutLeader": of_finding("copysets_without_leader", 2, pool="p"),
    "CurveReplicasShareServer": sharing("server"),
    "CurveReplicasShareZone": sharing("zone"),
    "CurveRecoveryStalled": of_finding("recovery_stalled", 30),
    "CurvePoolFillingUp": (
        65,  # a trend needs two of the samples that are five minutes apart
        POOL,
        [held("curve_pool_fill_ratio", "0.61+0.0002", **POOL)],
        [held("curve_pool_fill_ratio", "0.61+0.0001", **POOL)],
        [held("curve_pool_fill_ratio", "0.1+0.001", **POOL)],
    ),
    "CurvePoolNearlyFull": of_finding("pool_nearly_full", 5, pool="p"),
    "CurveQuotaReached": of_finding("quota_reached", 5, subject="p"),
    "CurvePoolFull": of_finding("pool_full", 2, pool="p"),
    "CurveFenceSpaceLow": (15, HERE, fences(86), fences(84)),
    "CurveMemoryLow": of_finding("memory_low", 5),
    "CurveScrubOverdue": of_finding("scrub_overdue", 60, store="p"),
    "CurveCorruptionFound": (
        2,
        {"kind": "chunks_differ"},
        findings("chunks_differ", 1) + found("replicas_differ"),
        findings("chunks_differ", 1),
        findings("chunks_differ", 0) + findings("repairs_failed", 1),
    ),
    "CurveCorruptionNotRepaired": of_finding("corruption_not_repaired", 2),
    "CurveDeviceLost": (
        1,
        HERE | {"state": "lost"},
        [held("curve_agent_devices", 1, state="lost")],
        [
            held("curve_agent_devices", 0, state="lost"),
            held("curve_agent_devices", 1, state="serving"),
        ],
    ),
    "CurveVolumeErrors": (
        3,
        VOLUME,
        [series("curve_client_errors_total", "0x5 1x10", volume="v")],
        [held("curve_client_errors_total", 7, volume="v")],
    ),
    "CurveVolumeStalled": (
        2.5,  # a rate needs two samples
        VOLUME,
        volume_io(inflight=1, reads=5, writes=5),
        volume_io(inflight=0, reads=5, writes=5),
        volume_io(inflight=1, reads="5+1", writes=5),
        volume_io(inflight=1, reads=5, writes="5+1"),
    ),
    "CurveShareNotServed": of_finding("share_not_served", 2, share="p"),
    "CurveShareNearlyFull": of_finding("share_nearly_full", 5, share="p"),
    "CurveShareMovesOften": (
        10,
        SHARE,
        takeovers("0x9 6x40"),
        takeovers("0x9 3x40"),
        takeovers("50x9 stale") + takeovers("_x11 50x40", instance="b"),  # A new leader.
    ),
    "CurveSharesWithoutSpareServer": of_finding("shares_cannot_move", 15),
    "CurveGatewayDown": of_finding("gateway_down", 5, gateway="p"),
    "CurveExportNotServed": of_finding("export_not_served", 2, volume="p"),
    "CurveExportWithoutStandby": of_finding("export_cannot_move", 15, volume="p"),
    "CurveExportMovesOften": of_export("failovers_total", 10, "0x9 6x40", "0x9 3x40"),
    "CurveTransferFailed": of_finding("backup_failed", 5, kind="backup"),
    "CurveLoadStalled": (
        5,
        {},
        transfers("load", "queued"),
        transfers("load", "running") + transfers("backup", "waiting"),
        transfers("load", "queued", 0),
    ),
    "CurveBackupStalled": of_finding("backup_waiting", 30),
    "CurveMirrorLagging": of_finding("mirror_lagging", 5, mirror="p"),
    "CurveMirrorStopped": of_finding("mirror_split", 5, mirror="p"),
    "CurveBackupsDamaged": of_finding("backup_damaged", 15),
    "CurveBackupsOverdue": of_finding("backup_overdue", 15),
}


def protection(name, **hours):
    """A volume with data that is in each state for so many hours, with a sample every 5 minutes."""
    found, begun = [], 0
    for state, count in hours.items():
        if state != "absent":
            values = f"_x{begun} " * bool(begun) + f"1x{12 * count - 1}"
            labels = {"volume": name, **POOL}
            found.append(series("curve_volume_protection", values, state=state, **labels))
        begun += 12 * count
    return [*found, series("curve_volume_used_bytes", "1x999", volume=name, **POOL)]


def backed_up(days_ago):
    name = "curve_volume_last_backup_timestamp_seconds"
    return [series(name, f"{-days_ago * 86400}x999", volume="v", **POOL)]


OTHERS = protection("a", protected=80) + protection("b", protected=80)
# For each alert: the first and the last hour in which it fires, the series that make it fire, and
# sets of series that never do.
OVER_DAYS = {
    "CurveVolumesLostProtection": (
        (32, 53),
        protection("v", protected=30, unprotected=50),
        protection("v", unprotected=80),
        protection("v", protected=30),  # deleted, or in the trash
        protection("v", protected=30, failing=50),
        protection("v", snapshots_only=30, unprotected=50),
    ),
    "CurveNewVolumesUnprotected": (
        (28, 49),
        OTHERS + protection("v", absent=2, unprotected=78),
        protection("v", absent=2, unprotected=78),  # a cluster without backups
        OTHERS + protection("v", unprotected=80) + protection("w", unprotected=80),
        OTHERS + protection("v", absent=2, unprotected=23),  # scratch
        OTHERS + protection("v", absent=2, unprotected=78)[:-1],  # empty
        OTHERS + protection("v", unprotected=2, pending=30, protected=48),
        OTHERS + protection("v", snapshots_only=80),
    ),
    "CurveBackupsOld": (
        (26, 59),
        protection("v", failing=60, protected=20) + backed_up(6),
        protection("v", protected=80) + backed_up(20),  # monthly
        protection("v", unprotected=80) + backed_up(300),  # once, by hand
        protection("v", failing=80) + backed_up(1),
    ),
}


def firing(alert, minutes, labels):
    """Expects `alert` to fire with `labels` at that time, or with `labels` None, not to fire."""
    samples = []
    if labels is not None:
        labels = {"alertname": alert, "alertstate": "firing"} | RULES[alert]["labels"] | labels
        samples.append({"labels": series("ALERTS", "", **{"instance": ""} | labels)["series"]})
    return {
        "expr": f'ALERTS{{alertname="{alert}", alertstate="firing"}}',
        "eval_time": f"{round(minutes * 60)}s",
        "exp_samples": [sample | {"value": 1} for sample in samples],
    }


def promtool(*arguments):
    command = [BUILD / "bin/promtool", *arguments]
    done = subprocess.run(command, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.fixture
def check(tmp_path):
    def run(*tests, only=None, every="30s"):
        """No rule reads the result of another, so the tests of one alert evaluate `only` that."""
        rules = tmp_path / "rule.yaml" if only else ALERTS
        if only:
            rules.write_text(json.dumps({"groups": [{"name": only, "rules": [RULES[only]]}]}))
        content = {"rule_files": [str(rules)], "evaluation_interval": every}
        content["tests"] = [{"interval": "30s"} | test for test in tests]
        (tmp_path / "test.yaml").write_text(json.dumps(content))
        promtool("test", "rules", tmp_path / "test.yaml")

    return run


@pytest.mark.parametrize("alert", [each for each in RULES if each not in OVER_DAYS])
def test_an_alert_fires_after_its_wait_and_only_for_its_cause(check, alert):
    minutes, labels, bad, *harmless = CASES[alert]
    waits_then_fires = [firing(alert, minutes - 0.5, None), firing(alert, minutes, labels)]
    check(
        {"input_series": bad, "promql_expr_test": waits_then_fires},
        *(
            {"input_series": each, "promql_expr_test": [firing(alert, minutes + 1, None)]}
            for each in harmless
        ),
        only=alert,
    )


@pytest.mark.parametrize("alert", OVER_DAYS)
def test_an_alert_about_protection_fires_for_a_time_and_only_for_its_cause(check, alert):
    (first, last), bad, *harmless = OVER_DAYS[alert]
    hours = {first - 2: None, first: POOL, last: POOL, last + 2: None}
    tests = [(bad, [firing(alert, 60 * hour, labels) for hour, labels in hours.items()])]
    never = {"expr": "count_over_time(ALERTS[80h])", "eval_time": "79h", "exp_samples": []}
    tests += [(each, [never]) for each in harmless]
    cases = ({"interval": "5m", "input_series": s, "promql_expr_test": t} for s, t in tests)
    check(*cases, only=alert, every="30m")


def test_a_change_of_leader_does_not_disturb_an_alert_about_protection(check):
    alert, labels = "CurveBackupsOld", {"volume": "v", **POOL}
    inputs = []
    for instance, values in (("a", "{}x140 stale"), ("b", "_x146 {}x40")):
        labels["instance"] = instance
        name = "curve_volume_last_backup_timestamp_seconds"
        inputs.append(series(name, values.format(-8 * 86400), **labels))
        inputs.append(
            series("curve_volume_protection", values.format(1), state="failing", **labels)
        )
    throughout = [firing(alert, minutes, POOL) for minutes in range(68, 80)]
    check({"input_series": inputs, "promql_expr_test": throughout}, only=alert)


@pytest.mark.parametrize(
    ("free", "capacity", "stores", "days"),
    [
        ("3168-1x288", "9000x288", "3x288", 10),
        ("3168x288", "9000x288", "3x288", 365),
        ("3168+1x288", "9000x288", "3x288", 365),
        ("200-1x200 0x88", "9000x288", "3x288", 0),
        ("3168-1x99 5948-1x188", "9000x99 12000x188", "3x288", 20),  # a disk has grown
        # A new disk counts as capacity only when it has a replica.
        ("3168-1x99 5948-1x188", "9000x119 12000x168", "3x99 4x188", 20),
        ("3168-1x99 stale _ _ 3065-1x185", "9000x99 stale _ _ 9000x185", "3x288", 10),
        ("_x288 3168", "_x288 9000", "_x288 3", -1),  # too little history
    ],
)
def test_the_dashboard_says_in_how_many_days_a_pool_is_full(check, free, capacity, stores, days):
    panels = json.loads((CHART / "files/grafana-dashboard.json").read_text())["panels"]
    [panel] = (each for each in panels if each["title"] == "Days until a pool is full")
    query = panel["targets"][0]["expr"].replace("$job", "curve")
    inputs = [
        series("curve_pool_disk_free_bytes", free, **POOL),
        series("curve_pool_capacity_bytes", capacity, **POOL),
        series("curve_cluster_chunkservers", stores, state="up"),
    ]
    expected = [{"labels": '{pool="p"}', "value": days}]
    test = {"expr": f"round({query}, 0.5)", "eval_time": "1d", "exp_samples": expected}
    case = {"interval": "5m", "input_series": inputs, "promql_expr_test": [test]}
    check(case, only="CurvePoolFull", every="1d")


def test_every_finding_raises_one_alert_and_no_notice_does(check):
    inputs, expected = [], []
    for code, (severity, _) in CODES.items():
        job = f"curve-{code}"
        inputs += found(code, job=job)
        inputs.append(held("curve_pool_copysets_sharing_server", 1, job=job, **POOL))
        inputs.append(held("curve_cluster_scrub_findings", 1, job=job, kind="damaged_pages"))
        if severity != "OK":
            expected.append({"labels": f'{{job="{job}"}}', "value": 1})
    query = 'count by (job) (ALERTS{alertstate="firing", job!=""})'
    test = {"expr": query, "eval_time": "3h", "exp_samples": expected}
    check({"input_series": inputs, "promql_expr_test": [test]}, every="30m")  # nothing changes


def test_a_change_of_leader_neither_ends_an_alert_nor_doubles_it(check):
    code, alert = "copysets_degraded", "CurveCopysetsDegraded"
    leaders = found(code, "1x40 stale") + found(code, "_x43 1x20", instance="b")
    throughout = [firing(alert, half_minutes / 2, POOL) for half_minutes in range(38, 50)]
    check({"input_series": leaders, "promql_expr_test": throughout}, only=alert)


def test_the_last_sample_of_a_leader_raises_no_alert(check):
    code, alert = "copysets_without_leader", "CurveCopysetsWithoutLeader"
    leaders = found(code, "_ 1 stale")
    never = [firing(alert, half_minutes / 2, None) for half_minutes in range(12)]
    check({"input_series": leaders, "promql_expr_test": never}, only=alert)


def test_an_alert_says_what_happened_and_what_to_do(check):
    expected = {
        "exp_labels": {"job": "curve", "pool": "p", "severity": "warning"},
        "exp_annotations": {
            "summary": "A store of pool p is nearly full.",
            "remedy": "Add a chunkserver, or delete volumes or files "
            "(outside Kubernetes, then run fstrim).",
        },
    }
    test = {"alertname": "CurvePoolNearlyFull", "eval_time": "5m", "exp_alerts": [expected]}
    check({"input_series": found("pool_nearly_full"), "alert_rule_test": [test]})
    promtool("check", "rules", "--lint-fatal", ALERTS)
    for alert, rule in RULES.items():
        assert rule["annotations"].keys() == {"summary", "remedy"}, alert
        assert rule["labels"]["severity"] in ("warning", "critical"), alert
        for label in re.findall(r"\$labels\.(\w+)", rule["annotations"]["summary"]):
            assert label in (POOL if alert in OVER_DAYS else CASES[alert][1]), alert
