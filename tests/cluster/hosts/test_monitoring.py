"""A real Prometheus with the configuration of docs/guides/monitoring.md scrapes real hosts."""

from __future__ import annotations

import json
import re
import shlex
import textwrap

import pytest
import yaml
from harness.paths import BUILD, ROOT
from harness.wait import eventually

pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]

FILES = ROOT / "deploy/helm/curve/files"
GUIDE = (ROOT / "docs/guides/monitoring.md").read_text()
CONFIGURATION = textwrap.dedent(re.search(r"(?s)```yaml\n( +rule_files.*?) *```", GUIDE)[1])
# These have series only while something is wrong or under way.
OCCASIONAL = {"curve_health_finding", "curve_cluster_host_in_maintenance"}
OCCASIONAL |= {"curve_volume_last_backup_timestamp_seconds"}  # test_protection.py has backups
HOLD_PORT = """python -c '
import socket, sys
with socket.create_server(("10.0.0.2", 7801)):
    print("taken", flush=True)
    sys.stdin.read()
'"""


def ask(host, path, query=""):
    """Returns None while Prometheus starts."""
    words = f"-G 127.0.0.1:9090/api/v1/{path} --data-urlencode query={shlex.quote(query)}"
    answer = host.spawn(f"curl -sf {words}").communicate()[0]
    return json.loads(answer)["data"] if answer else None


def start_prometheus(host):
    names = "".join(f"10.0.0.{number} host{number}\n" for number in range(1, 5))
    (host.root / "etc/hosts").write_text(names)
    (host.root / "tmp/prometheus.yml").write_text(CONFIGURATION)
    (host.root / "tmp/curve-alerts.yaml").write_text((FILES / "alerts.yaml").read_text())
    (host.root / "tmp/prometheus").write_bytes((BUILD / "bin/prometheus").read_bytes())
    host.run(
        "cd /tmp && chmod +x prometheus && "
        "{ setsid ./prometheus --config.file=prometheus.yml >prometheus.log 2>&1 </dev/null & }"
    )


def configured_ports(hosts):
    for number, host in enumerate(hosts, 1):
        for port in re.findall(r'http_listen = ".*:(\d+)"', host.run("cat /etc/curve/*.toml")):
            yield f"host{number}:{port}"


def test_the_guide_reaches_every_service_and_every_metric_that_is_used(hosts):
    one, two, three, four = hosts
    disks = f"--disk {one.disks[0]} --disk {one.disks[1]}"
    [token] = re.findall(r"curve1-\S+", one.run(f"curve init {disks}"))
    three.run(f"curve join {token} --disk {three.disks[0]}")
    for host in (two, four):
        host.run("mknod /dev/fuse c 10 229 && mknod /dev/loop-control c 10 237")
    with two.spawn(HOLD_PORT) as holder:
        assert holder.stdout.readline() == "taken\n"
        said = two.run(f"curve join {token} --disk {two.disks[0]} 2>&1")
        assert "Port 7801 of 10.0.0.2 is in use" in said
        two.run("curve volume create data 16MiB")
        device = two.run("curve volume attach data").strip()
    try:
        two.run(f"dd if=/dev/urandom of={device} bs=4k count=4 oflag=direct")
        four.run(f"ln -s {(BUILD / 'bin/ganesha.nfsd').resolve()} /usr/local/sbin/")
        services = "--gateway --share-server --worker"
        token = re.search(r"curve1-\S+", one.run(f"curve join-token {services}"))[0]
        four.run(f"curve join {token} {services}")
        one.run("curve share create files 512MiB && curve volume create far 16MiB")
        one.run("curve gateway export far --gateway host4")
        check_prometheus(hosts)
    finally:
        for host in (two, four):
            host.spawn(
                "systemctl stop curve-share-server; systemctl stop curve-agent"
            ).communicate()


def check_prometheus(hosts):
    one = hosts[0]
    [job] = yaml.safe_load(CONFIGURATION)["scrape_configs"]
    targets = sorted(target for group in job["static_configs"] for target in group["targets"])
    assert targets == sorted(configured_ports(hosts))
    units = "systemctl list-units --no-legend --state=running 'curve-*.service'"
    assert len(targets) == sum(len(host.run(units).splitlines()) for host in hosts)
    start_prometheus(one)

    def up():
        found = ask(one, "query", "up == 1") or {"result": []}
        return sorted(each["metric"]["instance"] for each in found["result"])

    eventually(up, holds=lambda found: found == targets, seconds=240, pause_seconds=2)
    texts = (FILES / "alerts.yaml").read_text() + (FILES / "grafana-dashboard.json").read_text()
    used = set(re.findall(r"\bcurve_\w+", texts)) - OCCASIONAL

    def missing():
        return used - set(ask(one, "label/__name__/values"))

    eventually(missing, holds=lambda names: not names, seconds=100, pause_seconds=2)
    written = 'curve_client_writes_total{volume="data", instance="host2:7801"} > 0'
    assert ask(one, "query", written)["result"]
    rules = [rule for group in ask(one, "rules")["groups"] for rule in group["rules"]]
    assert len(rules) == texts.count("- alert:")
    assert [rule["name"] for rule in rules if rule["health"] == "err"] == []

    # The cluster is strict, so a peer without a key gets nothing else from these ports.
    for target in targets:
        for path in ("", "api/v1/volumes"):
            assert one.run(f"curl -so /dev/null -w '%{{http_code}}' {target}/{path}") == "404"
