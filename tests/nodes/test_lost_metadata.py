"""The runbook "When all metaservers are lost" of docs/guides/kubernetes-recovering.md."""

import re
import shutil
import time

import pytest
from harness.paths import ROOT

pytestmark = [pytest.mark.long, pytest.mark.timeout(1200)]

OPEN = (
    "import os; from curve_py.client import Cluster; servers = os.environ['CURVE_METASERVERS']\n"
    "with Cluster.connect(metaservers=servers, secret=os.environ['CURVE_SECRET_FILE']) as c: "
    "v = c.volumes().open('data'); "
)


def runbook_command():
    page = (ROOT / "docs/guides/kubernetes-recovering.md").read_text()
    section = page.partition("## When all metaservers are lost")[2]
    return re.findall(r"^ +kubectl .* -- (curve-operator .*)", section, re.MULTILINE)[0].split()


def wait_until_ok(bed):
    bed.wait(lambda: len(bed.servers()) == 6, "no heir is left")
    bed.wait_until_ready()
    bed.wait(lambda: bed.curve("health")["findings"] == [], "OK", pause_seconds=5)


def test_one_command_restores_from_the_stores(bed):
    def restore():
        [operator] = bed.pods("operator")
        done = bed.exec(operator, *runbook_command())
        bed.note(done.stdout + done.stderr)
        return done

    def claims():
        return {each["metadata"]["uid"] for each in bed.api.list("persistentvolumeclaims")}

    bed.add_node(*"abc")
    bed.install()
    bed.curve("volume", "create", "data", "16MiB")
    bed.run("python", "-c", OPEN + "v.write(0, b'x' * 4096)")
    wait_until_ok(bed)
    for _ in range(2):
        before = claims()
        time.sleep(10)  # for the copy
        assert "its log is newer" in restore().stderr
        for pod, found in bed.pods("metaserver").items():
            host = bed.machines[found["spec"]["nodeName"]].disk / "var/lib/curve"
            for log in host.glob("**/meta/wal"):
                shutil.rmtree(log.parent)
            bed.kill(pod)
        assert "may still have its log" in restore().stderr
        assert claims() == before
        bed.wait(lambda: restore().returncode == 0, "the restore", pause_seconds=10)
        bed.run("python", "-c", OPEN + "assert v.read(0, 4096) == b'x' * 4096")
        assert len(claims() - before) == 3
        wait_until_ok(bed)


def test_a_restore_after_a_node_was_replaced(bed, tmp_path):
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
    wait_until_ok(bed)
    bed.run("python", "-c", OPEN + "v.write(0, b'x' * 4096)")

    bed.upgrade({"metaserver": {"restore": True}})
    names = [f"curve-metaserver-{number}" for number in range(3)]
    bed.kubectl("delete", "pvc", *(f"data-{name}" for name in names), "--wait=false")
    bed.kubectl("delete", "pod", *names)
    restore = ("metadata", "restore", "--from", repository.as_uri(), "--allow-missing")
    bed.wait(lambda: bed.curve(*restore), "the restore")
    bed.curve("chunkserver", "remove", old["store_id"], "--lost")
    bed.upgrade({"metaserver": {"restore": False}})

    bed.run("python", "-c", OPEN + "assert v.read(0, 4096) == b'x' * 4096")
    wait_until_ok(bed)
