"""PostgreSQL keeps every commit while all nodes are replaced, and when all metadata is lost."""

import contextlib
import itertools
import json
import re
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness.kubernetes.bed import example_images
from harness.kubernetes.bed.cluster import NAMESPACE
from harness.kubernetes.bed.commands import BedError, eventually_on_bed
from harness.kubernetes.example_namespace import Namespace
from harness.kubernetes.workload import curve_command, pods_of
from harness.paths import ROOT

MANAGED = ("label", "nodes", "--all", "--overwrite", "cloud.google.com/gke-nodepool=main")
DRAIN = ("drain", "--ignore-daemonsets", "--delete-emptydir-data", "--timeout=10m")


class Database(Namespace):
    def __init__(self, bed):
        super().__init__(bed)
        self.committed, self._numbers = set(), itertools.count()

    def sql(self, statement):
        address = "postgresql://postgres:change-me@127.0.0.1"
        return self.kubectl("exec", "postgres-0", "--", "psql", address, "-Atc", statement)

    def commit(self):
        self.sql(f"INSERT INTO numbers VALUES ({(number := next(self._numbers))})")
        self.committed.add(number)
        return True

    def keep_committing(self, stop):
        while not stop.wait(0.5):
            with contextlib.suppress(BedError):  # the Pod is drained too
                self.commit()

    def verify(self):
        eventually_on_bed(self.commit, "a commit")
        assert self.committed <= set(map(int, self.sql("SELECT * FROM numbers").split()))
        print(f"all {len(self.committed)} commits are present")


@pytest.fixture(scope="module")
def database(session_bed):
    bed = session_bed
    bed.down()
    bed.up(nodes=4)
    bed.delete_node("node4")
    bed.load(example_images.postgres())
    bed.kubectl(*MANAGED)
    bed.install_chart("--set=acceptLocalDisks=true,chunkserver.dataBytes=2GiB")
    made = Database(bed)
    bed.kubectl("create", "namespace", made.name)
    made.apply("database.yaml")
    eventually_on_bed(lambda: made.sql("CREATE TABLE numbers (number int)"), "PostgreSQL")
    yield made
    bed.down()


def wait_until_ok(bed):
    bed.wait_for_chart()
    eventually_on_bed(lambda: curve_command(bed, "health"), "health OK", pause_seconds=5)


def store_ids(bed):
    listed = json.loads(curve_command(bed, "chunkserver", "list", "--json"))["chunkservers"]
    return {each["store_id"] for each in listed if each["life"] != "removed"}


def test_every_node_is_replaced(database):
    bed, stop = database.bed, threading.Event()
    before = store_ids(bed)

    def add(node):
        bed.add_node(node, example_images.postgres())
        bed.kubectl(*MANAGED)

    def retire(node):
        began = time.monotonic()
        bed.kubectl(*DRAIN, node)
        print(f"{node} is drained after {time.monotonic() - began:.0f} s")
        bed.delete_node(node)

    with ThreadPoolExecutor() as pool:
        writing = pool.submit(database.keep_committing, stop)
        try:
            add("node4")
            retire("node1")
            retire("node2")  # without a surge node
            add("node1")
            add("node2")
            retire("node3")
            wait_until_ok(bed)
        finally:
            stop.set()
    writing.result()
    after = store_ids(bed)
    assert (len(after), after & before) == (3, set())
    database.verify()


def test_the_runbook_for_lost_metadata(database):
    bed = database.bed
    page = (ROOT / "docs/guides/kubernetes-recovering.md").read_text()
    section = page.partition("## When all metaservers are lost")[2]
    [restore] = re.findall(r"^ {4}kubectl (.*)", section, re.MULTILINE)
    database.commit()

    database.kubectl("scale", "statefulset/postgres", "--replicas=0")
    database.kubectl("wait", "--for=delete", "pod/postgres-0", "--timeout=5m")
    for pod in pods_of(bed, "metaserver"):
        bed.on_node(pod["spec"]["nodeName"], f"rm -r /var/lib/curve/{NAMESPACE}/*metaserver*/*")
    bed.kubectl("delete", "pods", "-n", NAMESPACE, "-l", "app.kubernetes.io/component=metaserver")
    eventually_on_bed(lambda: bed.kubectl(*restore.split()), "the restore", pause_seconds=10)
    eventually_on_bed(lambda: not bed.get("volumeattachments")["items"], "the detach")
    database.kubectl("scale", "statefulset/postgres", "--replicas=1")

    database.verify()
    wait_until_ok(bed)
