"""The runbook "When all metaservers are lost" of docs/guides/kubernetes-recovering.md."""

import re

import pytest
from harness.chart import CHART
from harness.paths import ROOT

pytestmark = [pytest.mark.long, pytest.mark.timeout(1200)]

OPEN = (
    "import os; from curve_py.client import Cluster; servers = os.environ['CURVE_METASERVERS']\n"
    "with Cluster.connect(metaservers=servers, secret=os.environ['CURVE_SECRET_FILE']) as c: "
    "v = c.volumes().open('data'); "
)


def runbook_commands():
    page = (ROOT / "docs/guides/kubernetes-recovering.md").read_text()
    section = page.partition("## When all metaservers are lost")[2]
    commands = re.findall(r"^ {7}((?:helm|kubectl) .*)", section, re.MULTILINE)
    return [command.replace("deploy/helm/curve", str(CHART)) for command in commands]


def test_a_restore_after_a_node_was_replaced(bed, tmp_path):
    def wait_until_ok():
        bed.wait(lambda: len(bed.servers()) == 6, "no heir is left")
        bed.wait_until_ready()
        bed.wait(lambda: bed.curve("health")["findings"] == [], "OK", pause_seconds=5)

    (repository := tmp_path / "backups").mkdir()
    bed.add_node(*"abc")
    bed.install()
    bed.curve("volume", "create", "data", "16MiB")
    bed.curve("metadata", "backup", "--to", repository.as_uri())
    [old] = (s for s in bed.curve("chunkserver", "list")["chunkservers"] if s["server"] == "a")
    bed.add_node("d")
    bed.taint("a", "curve.storage/doomed:NoSchedule")
    bed.drain("a")
    bed.delete_node("a")
    wait_until_ok()
    bed.run("python", "-c", OPEN + "v.write(0, b'x' * 4096)")

    *preparation, last = runbook_commands()
    for command in preparation:
        bed.run("bash", "-c", command)
    restore = ("metadata", "restore", "--from", repository.as_uri(), "--allow-missing")
    bed.wait(lambda: bed.curve(*restore), "the restore")
    bed.curve("chunkserver", "remove", old["store_id"], "--lost")
    bed.run("bash", "-c", last)

    bed.run("python", "-c", OPEN + "assert v.read(0, 4096) == b'x' * 4096")
    wait_until_ok()
