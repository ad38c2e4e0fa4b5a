"""Every file in deploy/examples is applied unchanged and does what its comment promises.

The examples of shares, snapshots, backups, encryption and NVMe/TCP are in the files of those names.
"""

from __future__ import annotations

import hashlib
import secrets
from pathlib import Path

from harness.kubernetes.bed import example_images
from harness.kubernetes.bed.commands import HopelessError, eventually_on_bed
from harness.kubernetes.example_namespace import EXAMPLES


def test_every_example_has_a_test():
    sources = "".join(file.read_text() for file in Path(__file__).parent.glob("test_*.py"))
    for file in EXAMPLES.iterdir():
        assert f'"{file.name}"' in sources, f"write a test that applies {file.name}"


def test_database_keeps_its_rows_on_another_node(example):
    def sql(statement):
        address = "postgresql://postgres:change-me@postgres-0.postgres"
        return example.kubectl("exec", "postgres-0", "--", "psql", address, "-Atc", statement)

    example.bed.load(example_images.postgres())
    example.apply("database.yaml")
    eventually_on_bed(lambda: sql("SELECT 1"), "PostgreSQL")
    sql("CREATE TABLE numbers AS SELECT generate_series(1, 100000) AS number")

    example.move("postgres-0")

    total = eventually_on_bed(lambda: sql("SELECT sum(number) FROM numbers"), "PostgreSQL")
    assert int(total) == sum(range(1, 100_001))


def test_deployment_shared_raw_block_shows_each_write_to_all_pods(example):
    example.apply("deployment-shared-raw-block.yaml")
    example.wait_for_rollout("deployment/shared-block")
    pods = example.names("pods")
    assert len(pods) == 3
    assert len({pod["spec"]["nodeName"] for pod in example.get("pods")["items"]}) > 1

    for writer in pods:
        block = secrets.token_hex(2048)
        write = ["dd", "of=/dev/shared", "bs=4096", "iflag=fullblock", "oflag=direct"]
        example.kubectl("exec", "--stdin", writer, "--", *write, stdin=block)
        digest = hashlib.sha256(block.encode()).hexdigest()
        for reader in pods:
            eventually_on_bed(
                lambda pod=reader, text=digest: text in example.kubectl("logs", pod),
                f"{reader} to read the block of {writer}",
            )


def test_statefulset_independent_volumes_stay_with_their_pods(example):
    def fetch(pod, file):
        url = f"http://{pod}.web:8080/{file}"
        command = ["exec", "web-2", "--", "timeout", "20", "wget", "-qO-", url]
        return eventually_on_bed(lambda: example.kubectl(*command), url)

    example.apply("statefulset-independent-volumes.yaml")
    example.wait_for_rollout("statefulset/web")
    pods = ["web-0", "web-1", "web-2"]
    for pod in pods:
        example.kubectl("exec", "--stdin", pod, "--", "tee", "/data/owner", stdin=pod)

    example.move("web-0")

    assert [fetch(pod, "owner") for pod in pods] == pods
    assert [len(fetch(pod, "started").splitlines()) for pod in pods] == [2, 1, 1]


def test_spark_executor_scratch_gives_a_claim_to_the_next_executor(example):
    def driver_says(text):
        if example.get("job", "spark-submit")["status"].get("failed"):
            raise HopelessError(example.kubectl("logs", "job/spark-submit", "--tail=50"))
        for pod in example.get("pods", "-l", "spark-role=driver")["items"]:
            log = example.kubectl("logs", pod["metadata"]["name"])
            if pod["status"]["phase"] == "Failed":
                raise HopelessError(f"the driver has failed:\n{log[-5000:]}")
            return text in log
        return False

    def executor_of(claim, other_than=""):
        for pod in example.get("pods", "-l", "spark-role=executor")["items"]:
            mounted = [each.get("persistentVolumeClaim", {}) for each in pod["spec"]["volumes"]]
            name = pod["metadata"]["name"]
            is_candidate = pod["status"]["phase"] == "Running" and name != other_than
            if is_candidate and any(each.get("claimName") == claim for each in mounted):
                return name
        return None

    def shuffle_files(pod):
        find = ["find", "/data", "-name", "shuffle_*.data", "-printf", "%f\\n"]
        return set(example.kubectl("exec", pod, "--", *find).split())

    example.bed.load(example_images.spark())
    example.apply("spark-executor-scratch.yaml")
    eventually_on_bed(
        lambda: driver_says("first count: 320000"), "the shuffle", seconds=1800, pause_seconds=10
    )
    claims = example.names("pvc")
    assert len(claims) == 2
    executors = {
        claim: eventually_on_bed(lambda c=claim: executor_of(c), claim) for claim in claims
    }
    claim = max(claims, key=lambda claim: len(shuffle_files(executors[claim])))
    files = shuffle_files(executors[claim])
    assert files

    example.kill(executors[claim])  # on SIGTERM, Spark would delete the files itself

    successor = eventually_on_bed(lambda: executor_of(claim, executors[claim]), "the claim's reuse")
    eventually_on_bed(lambda: files <= shuffle_files(successor), "the successor to have the files")
    assert example.names("pvc") == claims
    (driver,) = example.names("pods", "-l", "spark-role=driver")
    example.kubectl("exec", driver, "--", "touch", "/tmp/again")
    eventually_on_bed(
        lambda: driver_says("second count: 320000"),
        "the second count",
        seconds=1800,
        pause_seconds=10,
    )
    example.kubectl("delete", "pod", "-l", "spark-role=driver")
    eventually_on_bed(lambda: not example.names("pvc"), "the claims to be deleted with the driver")
