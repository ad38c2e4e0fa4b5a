"""The runbook "When all metaservers are lost" of docs/guides/kubernetes-recovering.md."""

import re
import shutil
import time

import pytest
from harness.paths import ROOT

from kube_operator.telling import NOTE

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


def erase_logs(bed, *pods):
    for pod in pods:
        host = bed.machines[bed.pods()[pod]["spec"]["nodeName"]].disk / "var/lib/curve"
        for log in host.glob("**/meta/wal"):
            shutil.rmtree(log.parent)
        bed.kill(pod)


def finding_events(bed):
    events = (e for e in bed.api.list("events") if "labels" in e["metadata"])
    return " ".join(f"{each['reason']}: {each['message']}" for each in events)


def health_in(bed, pod):
    """Empty while the Pod's container waits for its restart."""
    if not bed.container(pod).process:
        return ""
    done = bed.exec(pod, "curve", "health")
    return done.stdout + done.stderr


def wait_until_told(bed, pod, text):
    """Returns what the Events and health say."""
    bed.wait(lambda: text in finding_events(bed), f"an Event says {text}")
    health = bed.wait(
        lambda: health_in(bed, pod), f"{pod} says {text}", holds=lambda said: text in said
    )
    bed.note(told := f"{finding_events(bed)}\n{health}")
    return told


def test_events_and_health_name_the_runbook_that_fits(bed):
    bed.add_node(*"abc")
    bed.install()
    bed.wait_until_ready()
    [operator], (first, second, third) = bed.pods("operator"), sorted(bed.pods("metaserver"))
    assert "MetaserversLost" not in bed.log("curve-operator")

    # The bed's node plugins only look as if they ran, like those of a node without DNS.
    drivers = "csi.volume.kubernetes.io/nodeid"
    bed.kubectl("annotate", "node", "c", f'{drivers}={{"csi.curve.storage":"c"}}')
    erase_logs(bed, first)
    wait_until_told(bed, second, "do not hear the node plugin on c")
    told = wait_until_told(bed, second, "--in-place")
    assert not re.search("plugin on [ab]|MetaserversLost", told)

    erase_logs(bed, second)
    told = wait_until_told(bed, third, "2 of the 3 metaservers lack their log")
    assert "When most metaservers are lost" in told
    assert not re.search("--in-place|restore-metadata|node plugin", told)
    bed.kubectl("annotate", "node", "c", f"{drivers}-")

    erase_logs(bed, third)
    node = bed.pods()[store := min(bed.pods("chunkserver"))]["spec"]["nodeName"]
    bed.taint(node, "test=full:NoSchedule")
    bed.kubectl("delete", "pod", store, "--wait=false")
    wait_until_told(bed, operator, f"{store} cannot be scheduled")
    bed.taint(node, "test-")
    for pod in (operator, first):
        told = wait_until_told(bed, pod, " ".join(runbook_command()))
        assert not re.search("secret file|When most|--in-place", told)
    assert "Replacing a metaserver" not in bed.log(first)

    assert bed.exec(operator, *runbook_command()).returncode == 0
    wait_until_ok(bed)
    bed.wait(lambda: not finding_events(bed), "the Events are gone")
    bed.wait(
        lambda: not any(NOTE in p["metadata"].get("annotations", ()) for p in bed.pods().values()),
        "the notes are gone",
    )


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
        erase_logs(bed, *bed.pods("metaserver"))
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
