"""What every kind of service exports, scraped from real processes while volumes are in use."""

from __future__ import annotations

import os
import re
import subprocess
import tempfile
import urllib.request
from pathlib import Path

import pytest
import yaml
from harness.nodes.csi import GIB, MIB, CsiNode, block_capability
from harness.wait import eventually
from prometheus_client.parser import text_string_to_metric_families

from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.local.ports import free_addresses
from curve_py.records.policies import PROTECTION_STATES
from curve_py.rules.health.findings import CODES, report_of
from curve_py.rules.health.operator import reported
from curve_py.rules.health.remedies import do, wait
from metaserver.features.gateways import metrics as gateway_metrics
from metaserver.features.mirrors import metrics as mirror_metrics
from metaserver.features.mirrors.sightings import STATES
from metaserver.features.shares import metrics as share_metrics
from metaserver.features.status import cluster_metrics, health_metrics, volume_metrics

PROMTOOL = Path(os.environ.get("CURVE_BUILD", "build")) / "bin" / "promtool"
ALERTS = Path(__file__).parents[2] / "deploy/helm/curve/files/alerts.yaml"


def scrape(address):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(f"http://{address}/metrics", timeout=30) as answer:
        return answer.read().decode()


def samples(page):
    return [sample for family in text_string_to_metric_families(page) for sample in family.samples]


def values(page, name, **labels):
    return [s.value for s in samples(page) if s.name == name and labels.items() <= s.labels.items()]


@pytest.fixture(scope="module")
def pages(cluster):
    """The page of each service, after 1 MiB was written to a device and to an export."""
    node = CsiNode(Path(tempfile.mkdtemp(prefix="curve-node-")), cluster.directory, "node-metrics")
    addresses = dict(zip(("agent", "csi"), free_addresses(2), strict=True))
    for name, address in addresses.items():
        with open(node.directory / f"{name}.toml", "a") as config:
            config.write(f'http_listen = "{address}"\n')
    described = ClusterDirectory(cluster.directory).load()
    addresses["metaserver"] = described.metaservers[0].http_address
    addresses["chunkserver"] = described.chunkservers[0].http_address
    cluster.curve("volume", "create", "metrics-export", "64MiB")
    try:
        options = ("--nbd", f"unix:{node.directory}/nbd.sock", "--metrics", "127.0.0.1:0")
        export = cluster.curve("volume", "export", "metrics-export", *options)["export"]
        addresses["export"] = export["http_address"]
        node.start()
        volume_id = node.create("metrics-device", block_capability(), GIB)
        for target in (node.use(volume_id, block_capability()), export["uri"]):
            write = ["qemu-io", "-f", "raw", "-t", "none", "-c", "write 0 1M", target]
            subprocess.run(write, check=True, capture_output=True)
        eventually(
            lambda: sum(values(scrape(addresses["metaserver"]), "curve_pool_used_bytes")) > 0
        )
        found = {name: scrape(address) for name, address in addresses.items()}
        node.end_use(volume_id)
        yield found | {"agent without devices": scrape(addresses["agent"])}
    finally:
        node.remove()
        cluster.run("volume", "unexport", "metrics-export")
        for name in ("metrics-export", "metrics-device"):
            cluster.run("volume", "delete", name)


def test_promtool_has_no_objection(pages):
    assert PROMTOOL.exists(), f"{PROMTOOL} is missing; tools/test --only csi installs it"
    for service, page in pages.items():
        command = [PROMTOOL, "check", "metrics"]
        done = subprocess.run(command, input=page, capture_output=True, text=True)
        assert done.returncode == 0, f"{service}: {done.stdout}{done.stderr}"


def test_every_series_that_an_alert_selects_is_exported(pages):
    exported = [sample for page in pages.values() for sample in samples(page)]
    # This cluster has no share, no gateway, no mirror and no host in maintenance, so the
    # declarations stand for their series.
    resting = (spec for spec in cluster_metrics.METRICS if "host" in spec.labels)
    for spec in (*share_metrics.METRICS, *gateway_metrics.METRICS, *resting):
        exported += spec.family([(spec.labels, 0)]).samples
    for spec in volume_metrics.METRICS:  # It has no backup either.
        states = [(["p", "v", state][: len(spec.labels)], 0) for state in PROTECTION_STATES]
        exported += spec.family(states).samples
    for spec in mirror_metrics.METRICS:
        states = [(["m", state][: len(spec.labels)], 0) for state in STATES]
        exported += spec.family(states).samples
    every_finding = report_of(reported(code, "", "", do(wait())) for code in CODES)
    exported += (
        each for family in health_metrics.measure(every_finding) for each in family.samples
    )
    for group in yaml.safe_load(ALERTS.read_text())["groups"]:
        for rule in group["rules"]:
            selectors = re.findall(r"(\w+)\{(.*?)\}", rule["expr"], re.S)
            assert selectors, rule["alert"]
            # Prometheus itself adds the metric `up` and the labels `job` and `instance`.
            named = set(re.findall(r"\$labels\.(\w+)", rule["annotations"]["summary"]))
            if "curve_health_finding" in rule["expr"]:
                named = set()  # they come from several series; test_alerts.py checks them
            for name, matchers in (each for each in selectors if each[0] != "up"):
                wanted = dict(re.findall(r'(\w+)!?="(\w+)"', matchers))
                assert any(
                    sample.name == name
                    and wanted.items() <= sample.labels.items()
                    and named <= {"instance", *sample.labels}
                    for sample in exported
                ), (rule["alert"], name)


@pytest.mark.parametrize(
    ("service", "volume"), [("agent", "metrics-device"), ("export", "metrics-export")]
)
def test_the_io_of_a_volume_is_counted(pages, service, volume):
    def value(name):
        (found,) = values(pages[service], f"curve_client_{name}", volume=volume)
        return found

    assert value("written_bytes_total") == MIB
    assert value("writes_total") >= 1
    assert value("longest_seconds") > 0
    assert value("write_seconds_total") > 0
    assert value("errors_total") == 0


def test_the_series_of_a_volume_end_with_its_device(pages):
    assert "metrics-device" not in pages["agent without devices"]


def test_the_pool_is_described_by_what_the_stores_report(pages):
    def value(name):
        (found,) = values(pages["metaserver"], f"curve_pool_{name}", pool="default")
        return found

    assert [value("capacity_bytes")] == values(
        pages["chunkserver"], "curve_chunkserver_capacity_bytes"
    )
    assert value("volume_bytes") >= GIB + 64 * MIB
    ratio = value("volume_bytes") / value("capacity_bytes")
    assert value("overcommit_ratio") == pytest.approx(ratio)
    assert 0 < value("fill_ratio") < 1
    assert values(pages["metaserver"], "curve_cluster_chunkservers", state="up") == [3]
