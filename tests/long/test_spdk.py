"""SPDK's initiator, unchanged, uses the NVMe/TCP target of a real cluster.

fio drives it through the engine that tools/fetch-spdk builds. Curve's library checks the same
volumes, so that a mistake that the target makes in both directions cannot go unnoticed.
"""

from __future__ import annotations

import contextlib
import json
import os
import platform
import random
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from harness.cluster import RunningCluster
from harness.nodes.csi import MIB, small_cluster
from harness.paths import ROOT
from harness.wait import eventually

from curve_py.client import AttachMode, Volume

FIO, ENGINE = ROOT / "build/fio/fio", ROOT / "build/spdk/fio-spdk.so"
BLOCK_BYTES = 4096
VOLUME_BYTES = 64 * MIB
BOUND_SECONDS = 120
# Both sides of the in-capsule limit (16 KiB) and of the largest transfer (1 MiB).
SIZES = ("4k", "16k", "20k", "128k", "1024k", "1028k", "4096k")
DIGESTS = {"header_digest": 1, "data_digest": 1}

pytestmark = [
    pytest.mark.timeout(900),
    pytest.mark.skipif(
        platform.freedesktop_os_release()["ID"] != "debian",
        reason="SPDK's source comes from Debian's archive",
    ),
]


@dataclass
class Disk:
    """One volume, attached by both the target and the library."""

    volume: Volume
    uuid: str
    address: str
    nqn: str
    directory: Path

    @property
    def log(self) -> str:
        return (self.directory / "log").read_text()

    @contextlib.contextmanager
    def start(self, *jobs: dict[str, Any], **common: object) -> Iterator[subprocess.Popen[bytes]]:
        """Starts fio. Without `jobs`, the common options describe one job."""
        target = {"ioengine": f"external:{ENGINE}", "address": self.address, "nqn": self.nqn}
        command = [str(FIO), "--output-format=json", "--output=report"]
        for job in jobs or [{}]:
            options = {"name": "job"} | target | common | job
            command += [f"--{key}={value}" for key, value in options.items()]
        with (
            open(self.directory / "log", "w") as log,
            subprocess.Popen(command, cwd=self.directory, stderr=log) as process,
        ):
            try:
                yield process
            finally:
                process.kill()

    def run(self, *jobs: dict[str, Any], **common: object) -> list[dict[str, Any]]:
        """Returns fio's report of each job. Neither fio nor SPDK may complain."""
        with self.start(*jobs, **common) as process:
            assert process.wait(BOUND_SECONDS) == 0, self.log
        assert "*ERROR*" not in self.log
        report = (self.directory / "report").read_text()
        return json.loads(report[report.index("{") :])["jobs"]

    def wait_for_size(self, process: subprocess.Popen[bytes], size_bytes: int) -> None:
        def has_noticed():
            if f"namespace {self.uuid} has {size_bytes} bytes" in self.log:
                return True
            assert process.poll() is None, self.log
            return False

        eventually(has_noticed, explain=lambda: self.log)

    def differing_blocks(self, expected: bytes | bytearray) -> list[int]:
        found = self.volume.read(0, len(expected))
        return [
            offset // BLOCK_BYTES
            for offset in range(0, len(expected), BLOCK_BYTES)
            if found[offset : offset + BLOCK_BYTES] != expected[offset : offset + BLOCK_BYTES]
        ]


@pytest.fixture(scope="module")
def cluster() -> Iterator[RunningCluster]:
    subprocess.run([ROOT / "tools/fetch-spdk"], check=True)
    with small_cluster("spdk", "1GiB") as running:
        yield running


@pytest.fixture
def disk(cluster: RunningCluster, tmp_path: Path) -> Iterator[Disk]:
    with cluster.connect() as connected, contextlib.ExitStack() as stack:
        volumes = connected.volumes()
        uuid = volumes.create("disk", VOLUME_BYTES).uuid
        stack.callback(volumes.delete, "disk", force=True)
        answer = cluster.curve("volume", "export", "disk", "--shared", "--nvme", "tcp:127.0.0.1:0")
        stack.callback(cluster.run, "volume", "unexport", "disk", "--force")
        volume = stack.enter_context(volumes.open("disk", AttachMode.SHARED))
        yield Disk(volume, uuid, answer["export"]["address"], answer["export"]["nqn"], tmp_path)


@pytest.mark.parametrize(("header", "data"), [(0, 0), (1, 0), (0, 1), (1, 1)])
def test_eight_queues_verify_writes_of_every_size(disk: Disk, header: int, data: int) -> None:
    jobs = [{"bs": size, "offset": index * 8 * MIB} for index, size in enumerate(SIZES)]
    jobs.append({"bs": "4k", "offset": 56 * MIB, "iodepth": 256})  # more than a queue holds
    reports = disk.run(
        *jobs,
        rw="randwrite",
        size=8 * MIB,
        iodepth=32,
        verify="crc32c",
        header_digest=header,
        data_digest=data,
    )
    assert len(reports) == 8
    for report in reports:
        assert report["read"]["io_bytes"] == report["write"]["io_bytes"] > 7 * MIB


def stamped(size_bytes: int, transfer_bytes: int) -> bytes:
    """fio's pattern %o, in which each transfer repeats its own offset."""
    offsets = range(0, size_bytes, transfer_bytes)
    return b"".join(offset.to_bytes(8, "little") * (transfer_bytes // 8) for offset in offsets)


@pytest.mark.parametrize("transfer_bytes", [BLOCK_BYTES, 3 * MIB])
def test_spdk_and_the_library_see_the_same_data(disk: Disk, transfer_bytes: int) -> None:
    size = 18 * MIB  # crosses the end of a chunk
    content = stamped(size, transfer_bytes)
    job = {"bs": transfer_bytes, "size": size, "iodepth": 32, **DIGESTS}
    job |= {"verify": "pattern", "verify_pattern": "%o"}
    disk.volume.write(0, content)
    [report] = disk.run(job, rw="read", discover=1)
    assert report["read"]["io_bytes"] == size

    disk.volume.write(17 * MIB, b"x" * 512)
    with disk.start(job, rw="read") as process:
        assert process.wait(BOUND_SECONDS) != 0
    assert "verify failed" in disk.log

    disk.volume.write_zeroes(0, size)
    [report] = disk.run(job, rw="randwrite", do_verify=0, fsync=size // transfer_bytes // 3)
    assert report["sync"]["total_ios"] > 0
    assert disk.differing_blocks(content + bytes(MIB)) == []


@pytest.mark.parametrize(
    ("write_zeroes", "unit_bytes"), [(1, BLOCK_BYTES), (0, 64 * 1024)], ids=["zeroes", "deallocate"]
)
def test_only_the_named_ranges_become_zeros(disk: Disk, write_zeroes: int, unit_bytes: int) -> None:
    content = bytearray(random.Random(1).randbytes(20 * MIB))
    disk.volume.write(0, content)
    ranges = [(unit_bytes, unit_bytes), (14 * MIB + unit_bytes, 4 * MIB)]
    jobs = [{"offset": offset, "size": size, "bs": size} for offset, size in ranges]
    disk.run(*jobs, rw="trim", write_zeroes=write_zeroes, **DIGESTS)
    for offset, size in ranges:
        content[offset : offset + size] = bytes(size)
    assert disk.differing_blocks(content) == []


def test_a_connected_host_learns_of_each_resize(disk: Disk) -> None:
    with disk.start(rw="randread", rate_iops=10, show_namespace=1) as process:
        disk.wait_for_size(process, VOLUME_BYTES)
        for size in (2 * VOLUME_BYTES, 3 * VOLUME_BYTES):
            disk.volume.resize(size)
            disk.wait_for_size(process, size)
    [report] = disk.run(rw="write", offset=3 * VOLUME_BYTES - MIB, bs=MIB, verify="crc32c")
    assert report["read"]["io_bytes"] == MIB


def test_a_removed_export_fails_the_job(cluster: RunningCluster, disk: Disk) -> None:
    with disk.start(rw="randread", iodepth=8, rate_iops=50, show_namespace=1) as process:
        disk.wait_for_size(process, VOLUME_BYTES)
        cluster.curve("volume", "unexport", "disk", "--force")
        assert process.wait(BOUND_SECONDS) == 1, disk.log


def test_the_benchmark_suite_runs_beside_the_fio_engine(
    cluster: RunningCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    build = "source tools/lib.sh && CURVE_TARGET=fio_curve build_native"
    baseline = ROOT / os.environ.get("CURVE_BUILD", "build") / "native/fio/fio-curve.so"
    if not baseline.exists():
        subprocess.run(["bash", "-c", build], cwd=ROOT, check=True)
    for name, program in {"FIO": FIO, "FIO_ENGINE": baseline, "FIO_SPDK": ENGINE}.items():
        monkeypatch.setenv(f"CURVE_{name}", str(program))
    command = ["bench", "run", "nvme", "--dir", str(cluster.directory), "--json", "-"]
    command += ["--runs=1", "--seconds=1", "--volume-size=32MiB", "--no-drain"]
    done = cluster.run(*command, json=False)
    assert done.returncode == 0, done.stderr
    results = json.loads(done.stdout)["results"]
    assert [result["options"]["path"] for result in results] == ["nvme", "nvme"]
    for result in results:
        assert result["median"]["export_cpu_us_per_io"] > 0
        assert result["beside"]["engine"][0]["measures"]["iops"] > 0
    with cluster.connect() as connected:
        assert list(connected.volumes().list()) == []
