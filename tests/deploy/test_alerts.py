"""When the alerts fire, by `promtool test rules`. tools/check-deploy names promtool in $PROMTOOL.

tests/csi/test_metrics.py checks that the services export every series that a rule selects.
"""

import os
import subprocess
from pathlib import Path

import pytest
import yaml

ALERTS = Path(__file__).parents[2] / "deploy/helm/curve/files/alerts.yaml"
RULES = {
    rule["alert"]: rule
    for group in yaml.safe_load(ALERTS.read_text())["groups"]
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


def recovery(left_bytes, bytes_per_second):
    return [
        held("curve_recovery_left_bytes", left_bytes),
        held("curve_recovery_bytes_per_second", bytes_per_second),
    ]


def fences(used):
    return [
        held("curve_chunkserver_fence_bytes", used),
        held("curve_chunkserver_fence_bytes_max", 100),
    ]


def of_pool(metric, minutes, bad=3, good=0):
    name = f"curve_pool_{metric}"
    return minutes, POOL, [held(name, bad, **POOL)], [held(name, good, **POOL)]


def degraded(count, planned):
    counts = {"degraded": count, "at_risk": count, "in_maintenance": planned}
    return [held(f"curve_pool_copysets_{name}", value, **POOL) for name, value in counts.items()]


def findings(kind, count):
    return [held("curve_cluster_scrub_findings", count, kind=kind)]


def share_fill(used):
    return [
        held("curve_share_used_bytes", used, **SHARE),
        held("curve_share_capacity_bytes", 100, **SHARE),
    ]


def takeovers(values, **labels):
    return [series("curve_share_takeovers_total", values, **SHARE, **labels)]


def served(value):
    return [held("curve_share_serving", value, **SHARE)]


def share_servers(count):
    return [held("curve_share_servers_up", count)]


def of_export(metric, minutes, *values):
    labels = {"volume": "v"}
    return minutes, labels, *([series(f"curve_export_{metric}", each, **labels)] for each in values)


def transfers(kind, state, count=1):
    return [held("curve_cluster_transfers", count, kind=kind, state=state)]


# For each alert: the minute at which it begins to fire, its labels, the series that make it fire,
# and any number of sets of series that do not.
CASES = {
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
    "CurveChunkserversNotUp": (
        5,
        {"state": "gone"},
        [held("curve_cluster_chunkservers", 1, state="gone")],
        [
            held("curve_cluster_chunkservers", 3, state="up"),
            held("curve_cluster_chunkservers", 0, state="down"),
        ],
        [
            held("curve_cluster_chunkservers", 2, state="down"),
            held("curve_cluster_chunkservers_in_maintenance", 2, state="down"),
        ],
    ),
    "CurveChunkserversUnfit": (
        15,
        {},
        [held("curve_cluster_chunkservers_unfit", 1)],
        [held("curve_cluster_chunkservers_unfit", 0)],
    ),
    "CurveIoHangs": (
        2,
        {},
        [held("curve_cluster_longest_stall_seconds", 40)],
        [held("curve_cluster_longest_stall_seconds", 4)],
    ),
    "CurveStoreOutOfService": (
        1,
        HERE,
        [held("curve_chunkserver_out_of_service", 1)],
        [held("curve_chunkserver_out_of_service", 0)],
    ),
    "CurveCopysetsDegraded": (15, POOL, degraded(3, 2), degraded(0, 0), degraded(3, 3)),
    "CurveCopysetsAtRisk": (30, POOL, degraded(3, 2), degraded(0, 0), degraded(3, 3)),
    "CurveCopysetsWithoutLeader": of_pool("copysets_without_leader", 2),
    "CurveReplicasShareServer": of_pool("copysets_sharing_server", 60),
    "CurveReplicasShareZone": of_pool("copysets_sharing_zone", 60),
    "CurveRecoveryStalled": (30, {}, recovery(4096, 0), recovery(4096, 1), recovery(0, 0)),
    "CurvePoolFillingUp": (
        65,  # a trend needs two of the samples that are five minutes apart
        POOL,
        [held("curve_pool_fill_ratio", "0.61+0.0002", **POOL)],
        [held("curve_pool_fill_ratio", "0.61+0.0001", **POOL)],
        [held("curve_pool_fill_ratio", "0.1+0.001", **POOL)],
    ),
    "CurvePoolNearlyFull": of_pool("fill_ratio", 5, bad=0.86, good=0.84),
    "CurvePoolFull": of_pool("copysets_full", 2),
    "CurveFenceSpaceLow": (15, HERE, fences(86), fences(84)),
    "CurveMemoryLow": (
        5,
        {},
        [held("curve_cluster_chunkservers_memory_low", 2)],
        [held("curve_cluster_chunkservers_memory_low", 0)],
    ),
    "CurveScrubOverdue": (
        60,
        HERE,
        [held("curve_chunkserver_scrub_overdue_seconds", 700)],
        [held("curve_chunkserver_scrub_overdue_seconds", 0)],
    ),
    "CurveCorruptionFound": (
        2,
        {"kind": "chunks_differ"},
        findings("chunks_differ", 1),
        findings("chunks_differ", 0) + findings("repairs_failed", 1),
    ),
    "CurveCorruptionNotRepaired": (
        2,
        {},
        findings("repairs_failed", 1),
        findings("repairs_failed", 0) + findings("damaged_sectors", 1),
    ),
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
    "CurveShareNotServed": (
        2,
        SHARE,
        served(0),
        served(1),
        [series("curve_share_serving", "0 stale", **SHARE)],  # It was deleted.
    ),
    "CurveShareNearlyFull": (5, SHARE, share_fill(91), share_fill(89)),
    "CurveShareMovesOften": (
        10,
        SHARE,
        takeovers("0x9 6x40"),
        takeovers("0x9 3x40"),
        takeovers("50x9 stale") + takeovers("_x11 50x40", instance="b"),  # A new leader.
    ),
    "CurveSharesWithoutSpareServer": (
        15,
        {},
        share_servers(1) + served(1),
        share_servers(2) + served(1),
        share_servers(1),
    ),
    "CurveGatewayDown": (
        5,
        {"gateway": "g"},
        [held("curve_gateway_up", 0, gateway="g")],
        [held("curve_gateway_up", 1, gateway="g")],
    ),
    "CurveExportNotServed": of_export("serving", 2, "0x40", "1x40", "0 stale"),
    "CurveExportWithoutStandby": of_export("paths_up", 15, "1x40", "2x40"),
    "CurveExportMovesOften": of_export("failovers_total", 10, "0x9 6x40", "0x9 3x40"),
    "CurveTransferFailed": (
        5,
        {"kind": "backup"},
        transfers("backup", "failed"),
        transfers("backup", "failed", 0) + transfers("backup", "running"),
    ),
    "CurveLoadStalled": (
        5,
        {},
        transfers("load", "waiting"),
        transfers("load", "running") + transfers("backup", "waiting"),
        transfers("load", "queued", 0),
    ),
    "CurveBackupStalled": (
        30,
        {},
        transfers("metadata", "waiting"),
        transfers("backup", "queued") + transfers("load", "waiting"),
        transfers("backup", "waiting", 0),
    ),
    "CurveMirrorLagging": (
        5,
        {"mirror": "m"},
        [held("curve_mirror_state", 1, mirror="m", state="lagging")],
        [held("curve_mirror_state", 1, mirror="m", state="ok")],
    ),
    "CurveMirrorStopped": (
        5,
        {"mirror": "m"},
        [held("curve_mirror_state", 1, mirror="m", state="split")],
        [held("curve_mirror_state", 0, mirror="m", state="stopped")],
    ),
    "CurveBackupsDamaged": (
        15,
        {},
        [held("curve_cluster_backups_damaged", 1)],
        [held("curve_cluster_backups_damaged", 0)],
    ),
    "CurveBackupsOverdue": (
        15,
        {},
        [held("curve_cluster_backups_overdue", 1)],
        [held("curve_cluster_backups_overdue", 0)],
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
    command = [os.environ.get("PROMTOOL", "promtool"), *arguments]
    done = subprocess.run(command, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.fixture
def check(tmp_path):
    def run(*tests):
        content = {"rule_files": [str(ALERTS)], "evaluation_interval": "30s"}
        content["tests"] = [{"interval": "30s"} | test for test in tests]
        (tmp_path / "test.yaml").write_text(yaml.safe_dump(content))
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
    )


def test_a_change_of_leader_neither_ends_an_alert_nor_doubles_it(check):
    name, alert = "curve_pool_copysets_degraded", "CurveCopysetsDegraded"
    leaders = [series(name, "3x40 stale", **POOL), series(name, "_x43 3x20", instance="b", **POOL)]
    throughout = [firing(alert, half_minutes / 2, POOL) for half_minutes in range(38, 50)]
    check({"input_series": leaders, "promql_expr_test": throughout})


def test_the_last_sample_of_a_leader_raises_no_alert(check):
    name, alert = "curve_pool_copysets_without_leader", "CurveCopysetsWithoutLeader"
    leaders = [series(name, "0 8 stale", **POOL), series(name, "_x2 0x20", instance="b", **POOL)]
    never = [firing(alert, half_minutes / 2, None) for half_minutes in range(12)]
    check({"input_series": leaders, "promql_expr_test": never})


def test_an_alert_says_what_happened_and_what_to_do(check):
    expected = {
        "exp_labels": {"job": "curve", "pool": "p", "severity": "warning"},
        "exp_annotations": {
            "summary": "A store of pool p is 91.5% full.",
            "remedy": "Add a chunkserver, delete volumes, or delete files and run fstrim.",
        },
    }
    test = {"alertname": "CurvePoolNearlyFull", "eval_time": "5m", "exp_alerts": [expected]}
    fill = held("curve_pool_fill_ratio", 0.915, **POOL)
    check({"input_series": [fill], "alert_rule_test": [test]})
    promtool("check", "rules", "--lint-fatal", ALERTS)
    for alert, rule in RULES.items():
        assert rule["annotations"].keys() == {"summary", "remedy"}, alert
        assert rule["labels"]["severity"] in ("warning", "critical"), alert
        for label in ("gateway", "instance", "kind", "pool", "share", "state", "volume"):
            is_named = f"$labels.{label} " in rule["annotations"]["summary"]
            assert not is_named or label in CASES[alert][1], alert
