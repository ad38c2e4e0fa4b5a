"""Volumes move there and back under fio and pgbench. With `-s`, the tests print the figures of
docs/performance.md: each is a ratio to a baseline in the same run, or the longest request.
"""

from __future__ import annotations

import contextlib
import os
import signal
import statistics
import subprocess
import time
from pathlib import Path

import pytest
from harness.cluster import RunningCluster
from harness.image_server import qemu_img
from harness.nodes.agent import Node, shell
from harness.postgres import SUMS, TRANSACTIONS, Postgres

from curve_py.bench import fio
from curve_py.bench.suites import Job
from curve_py.bench.systems import CurveSystem

GIB = 1 << 30
IDLE_BYTES, BUSY_BYTES = 2 * GIB, GIB // 4
BASELINE_SECONDS = 30  # of which the first half does not count, because the WAL absorbs a burst
WRITES = {"rw": "randwrite", "bs": "4k", "iodepth": "16", "norandommap": "1", "randrepeat": "0"}
VERIFIED = {"rw": "randwrite", "bsrange": "4k-128k", "iodepth": "8", "verify": "crc32c"}
VERIFIED |= {"verify_backlog": "64", "verify_fatal": "1", "verify_state_save": "0"}

pytestmark = pytest.mark.timeout(1200)  # a move rests most of the time while its volume is in use


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    running = RunningCluster(tmp_path_factory.mktemp("moves") / "cluster", "7GiB")
    try:
        running.start()
        running.settled()
        with running.connect() as client:
            client.create_pool("fast", trash_time=0)
        yield running
    finally:
        running.remove()


@pytest.fixture
def client(site):
    with site.connect() as connected:
        yield connected
        for snapshot in list(connected.snapshots().list()):
            connected.snapshots().delete(snapshot.name, force=True)
        for volume in list(connected.volumes().list()):
            connected.volumes().delete(volume.name, force=True, skip_trash=True)


def fill(site, name, size_bytes):
    """Returns the seconds of a client's sequential writes."""
    with CurveSystem(site.local).reach([name], "") as reached:
        result = fio.run(reached, fio.fill_job(), size_bytes, 0, site.directory)
    return (result.end_ns - result.begin_ns) / 1e9


def there_and_back(client, name):
    """Returns when each move began and ended, in seconds since 1970."""
    spans = []
    for pool in ("fast", "default"):
        time.sleep(BASELINE_SECONDS)
        began_at = time.time()
        assert client.volumes().move(name, pool).pool == pool
        spans.append((began_at, time.time() + 0.5))
    return spans


def under_fio(site, client, name, options, size_bytes):
    with CurveSystem(site.local).reach([name], "") as reached:
        command = fio._prepare(
            reached, Job("move", options=options), size_bytes, 3600, site.directory
        )
        with subprocess.Popen(
            command,
            cwd=site.directory,
            env=os.environ | reached.environment,
            stdout=subprocess.PIPE,
            text=True,
        ) as load:
            try:
                spans = there_and_back(client, name)
                time.sleep(1)
                assert load.poll() is None, load.stdout.read()
            finally:
                load.send_signal(signal.SIGINT)
            output = load.communicate(timeout=120)[0]
    logs = [(site.directory / f"log_{kind}.log").read_text() for kind in ("iops", "lat")]
    result = fio.parse(output, *logs)  # raises for an I/O error or a wrong byte

    def rate(start, end):
        begin = result.begin_ns / 1e9
        return statistics.mean(iops for at, iops, _ in result.series if start < begin + at <= end)

    for start, end in spans:
        before = rate(start - BASELINE_SECONDS / 2, start)
        print(f"{name}: {end - start:.1f} s, {rate(start, end) / before:.2f} of {before:.0f} IOPS")
    print(f"{name}: the longest request took {result.measures['max_us'] / 1e6:.2f} s")


def cpu_seconds(site):
    """So far, of the stores, of the workers, and of this process's children that have ended."""

    def of(pids):
        stats = (Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split() for pid in pids)
        return sum(int(each[11]) + int(each[12]) for each in stats) / os.sysconf("SC_CLK_TCK")

    stores, workers = of(site.pids("chunkserver").values()), of(site.signal_workers(0))
    return {"stores": stores, "worker": workers, "fio": sum(os.times()[2:4])}


@contextlib.contextmanager
def printing_cpu(site, label, size_bytes):
    """With the flush that follows the writes."""
    before = cpu_seconds(site)
    yield
    CurveSystem(site.local).wait_drained()
    used = {name: seconds - before[name] for name, seconds in cpu_seconds(site).items()}
    each = ", ".join(f"{name} {seconds * GIB / size_bytes:.2f}" for name, seconds in used.items())
    print(f"{label}: CPU seconds per GiB: {each}")


def test_an_idle_volume(site, client):
    """Two processors allow a ratio of 0.8 only if a move needs at most 2.5 CPU seconds for each
    second of the client's writes.
    """
    client.volumes().create("idle", IDLE_BYTES)
    with printing_cpu(site, "writing", IDLE_BYTES):
        seconds = fill(site, "idle", IDLE_BYTES)
    for pool in ("fast", "default"):
        with printing_cpu(site, "moving", IDLE_BYTES):
            began = time.monotonic()
            assert client.volumes().move("idle", pool).pool == pool
            ratio = seconds / (time.monotonic() - began)
        print(f"idle: {ratio:.2f} of {IDLE_BYTES / 2**20 / seconds:.0f} MiB/s")


@pytest.mark.parametrize(("name", "options"), [("writes", WRITES), ("verified", VERIFIED)])
def test_fio_at_full_speed(site, client, name, options):
    client.volumes().create(name, BUSY_BYTES)
    fill(site, name, BUSY_BYTES)
    under_fio(site, client, name, options, BUSY_BYTES)


def test_a_thin_volume_with_writes_all_over_it(site, client):
    client.volumes().create("thin", 1024 * GIB)
    under_fio(site, client, "thin", WRITES | {"rate_iops": "100"}, 1024 * GIB)


def test_postgresql_with_snapshots_and_backups(site, client, tmp_path):
    url, snapshots, backups = f"file://{tmp_path}/repository", client.snapshots(), client.backups()
    (tmp_path / "repository").mkdir()

    def image(snapshot, label):
        uri = site.curve("volume", "export", snapshot, "--nbd", f"unix:{tmp_path}/nbd")["export"]
        qemu_img("convert", "-f", "raw", "-O", "raw", uri["uri"], tmp_path / label)
        site.curve("volume", "unexport", snapshot)
        return tmp_path / label

    def back_up(snapshot):
        snapshots.create(snapshot)
        return client.transfers().wait(backups.create(snapshot, url).task_id)

    with contextlib.closing(Node(site.directory, "node-moves")) as node:
        client.volumes().create("pg", 2 * GIB)
        device = node.agent.attach(volume_name="pg").device
        shell(f"mkfs.ext4 -q {device}")
        mount = node.mount(device)
        live = Postgres(mount, mount, tmp_path / "live")
        live.run("initdb", "--data-checksums", "--auth=trust")
        with live.serving():
            live.run("pgbench", "--initialize", "--quiet", "--scale=20")
            back_up("pg@loaded")
            live.run("pgbench", "--no-vacuum", "--client=4", "--time=3")
            snapshots.create("pg@used")
            before = {name: image(name, name) for name in ("pg@loaded", "pg@used")}
            with live.started("pgbench", "--no-vacuum", "--client=4", "--time=3600") as load:
                spans = there_and_back(client, "pg")
                assert load.poll() is None, live.log.read_text()
            for start, end in spans:
                rates = [
                    int(live.sql(f"{TRANSACTIONS} WHERE {a} < {at} AND {at} <= {b}")) / (b - a)
                    for at in ["extract(epoch FROM mtime::timestamptz)"]
                    for a, b in ((start - BASELINE_SECONDS / 2, start), (start, end))
                ]
                print(
                    f"pgbench: {end - start:.1f} s, {rates[1] / rates[0]:.2f} of {rates[0]:.0f}/s"
                )
            assert len(set(live.sql(SUMS).split("|"))) == 1
            live.run("pg_amcheck", "--install-missing", "--heapallindexed")
        live.run("pg_checksums", "--check")
        shell(f"fstrim {mount}")
        node.unmount(mount)
        shell(f"e2fsck -fn {device}")
        node.clean()

    assert back_up("pg@moved").base
    site.curve("backup", "restore", "pg@moved", "--from", url, "--output", tmp_path / "restored")
    for name, expected in (before | {"pg@moved": tmp_path / "restored"}).items():
        qemu_img("compare", "-f", "raw", "-F", "raw", expected, image(name, "now"))
