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


@pytest.mark.parametrize("alert", RULES)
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
            assert label in CASES[alert][1], alert
