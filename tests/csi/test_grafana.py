"""The Grafana dashboard's queries, answered by a real Prometheus that scrapes a cluster under I/O.

Grafana does not run here, so the test fills in the dashboard's variables itself.
"""

from __future__ import annotations

import json
import math
import os
import re
import subprocess
import urllib.error
import urllib.parse
import urllib.request
from pathlib import Path

import pytest
import yaml
from harness.wait import eventually

from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.local.ports import free_addresses

PROMETHEUS = Path(os.environ.get("CURVE_BUILD", "build")) / "bin" / "prometheus"
FILES = Path(__file__).parents[2] / "deploy/helm/curve/files"
DASHBOARD = json.loads((FILES / "grafana-dashboard.json").read_text())
JOB = "curve/storage/curve"
QUERIES = [
    pytest.param(panel, target, id=f"{panel['title']} {target['refId']}")
    for panel in DASHBOARD["panels"]
    if panel["type"] != "row"
    for target in panel["targets"]
]
UNITS_OF_IO = {"iops", "binBps", "s"}


def get(address, path, parameters=()):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    url = f"http://{address}/api/v1/{path}?{urllib.parse.urlencode(parameters)}"
    with opener.open(url, timeout=30) as answer:
        return json.load(answer)["data"]


def query(address, expression, job=JOB):
    expression = expression.replace("$job", job).replace("$__rate_interval", "5m")
    return get(address, "query", {"query": expression})["result"]


@pytest.fixture(scope="module")
def export(cluster):
    cluster.curve("volume", "create", "grafana", "64MiB")
    try:
        options = ("--nbd", f"unix:{cluster.directory}/grafana.sock", "--metrics", "127.0.0.1:0")
        yield cluster.curve("volume", "export", "grafana", *options)["export"]
    finally:
        cluster.run("volume", "unexport", "grafana")
        cluster.run("volume", "delete", "grafana")


@pytest.fixture(scope="module")
def prometheus(cluster, export, module_directory):
    """The address of a Prometheus that has seen the counters of reads and writes rise."""
    assert PROMETHEUS.exists(), f"{PROMETHEUS} is missing; tools/test --only csi installs it"
    described = ClusterDirectory(cluster.directory).load()
    targets = [each.http_address for each in (*described.metaservers, *described.chunkservers)]
    targets.append(export["http_address"])
    job = {"job_name": JOB, "scrape_interval": "1s", "static_configs": [{"targets": targets}]}
    directory = module_directory("prometheus")
    (directory / "config.yaml").write_text(yaml.safe_dump({"scrape_configs": [job]}))
    (address,) = free_addresses(1)
    command = [PROMETHEUS, f"--config.file={directory}/config.yaml", "--log.level=warn"]
    command += [f"--storage.tsdb.path={directory}/data", f"--web.listen-address={address}"]
    awaited = ["curve_pool_copysets"] + [
        f"rate(curve_{side}_{operation}_total[5m]) > 0"
        for side in ("client", "chunkserver")
        for operation in ("reads", "writes")
    ]

    def has_seen_io():
        assert server.poll() is None, "Prometheus has exited"
        io = ["qemu-io", "-f", "raw", "-c", "write 0 16k", "-c", "read 0 16k", export["uri"]]
        subprocess.run(io, check=True, capture_output=True)
        try:
            return all(query(address, each) for each in awaited)
        except urllib.error.URLError:  # Prometheus is still starting.
            return False

    with subprocess.Popen(command) as server:
        try:
            eventually(has_seen_io)
            yield address
        finally:
            server.kill()


@pytest.mark.parametrize(("panel", "target"), QUERIES)
def test_a_query_has_data_of_the_chosen_cluster_only(prometheus, panel, target):
    is_io = panel["fieldConfig"]["defaults"]["unit"] in UNITS_OF_IO
    series = []

    def has_data():
        series[:] = query(prometheus, target["expr"])
        numbers = [float(each["value"][1]) for each in series]
        return any(math.isfinite(number) and (number > 0 or not is_io) for number in numbers)

    eventually(has_data)  # A scrape that times out hides its series until the next one.
    labels = re.findall(r"\{\{(\w+)\}\}", target.get("legendFormat", ""))
    legends = {tuple(each["metric"][label] for label in labels) for each in series}
    assert len(legends) == len(series), "two series have the same legend"
    assert query(prometheus, target["expr"], job="another") == []


def test_the_cluster_can_be_chosen(prometheus):
    (variable,) = (each for each in DASHBOARD["templating"]["list"] if each["name"] == "job")
    metric, label = re.fullmatch(r"label_values\((\w+), (\w+)\)", variable["query"]).groups()
    assert get(prometheus, f"label/{label}/values", {"match[]": metric}) == [JOB]
