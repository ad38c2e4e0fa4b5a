"""A client beside a follower reads from it, and never reads stale data, whatever happens to either.

Each chunkserver is a zone, and the pool has one copyset. The metaserver samples the load too rarely
to move its leader. Every test proves by counters that the follower did serve reads.
"""

from __future__ import annotations

import contextlib
import os
import random
import signal
import subprocess
import sys
from pathlib import Path

import httpx
import pytest
from harness.cluster import RunningCluster
from harness.faults import BOUND_SECONDS, MIB
from harness.image_server import ImageServer, write_raw
from harness.paths import ROOT
from harness.wait import eventually

from curve_py.access.files import write_file
from curve_py.access.steps import new_keyring
from curve_py.bench.load import SECTOR_BYTES, Ledger, Reader, Writer
from curve_py.bench.paths import BUILT_ENGINE
from curve_py.bench.systems import parse_gauge
from curve_py.client import AttachMode, Cluster
from curve_py.errors import FencedError

SLOTS = 128
READS = 200


def wait(probe, what):
    return eventually(probe, what, seconds=BOUND_SECONDS)


class Site:
    """A test's volume, the record of what was written to it, and its clients."""

    def __init__(self, servers, stack, name):
        self.servers, self.stack, self.name = servers, stack, name
        self.cluster = stack.enter_context(servers.connect())
        (copyset,) = self.cluster.copysets()
        names = {each.data_address: each.name for each in servers.description.chunkservers}
        preferred = next(r for r in copyset.replicas if r.store_id == copyset.preferred_store_id)
        self.leader = names.pop(preferred.data_address)
        self.near, self.other = names.values()
        wait(
            lambda: self.cluster.copysets()[0].leader_store_id == preferred.store_id,
            "the preferred leader",
        )
        self.cluster.volumes().create(name, 32 * MIB)
        self.ledger = Ledger([slot * 9 * SECTOR_BYTES for slot in range(SLOTS)])

    def open(self, name="", *, beside="", secret=None, **options):
        """Attaches with a client of its own, by default beside the near follower."""
        with pytest.MonkeyPatch.context() as patch:
            for variable in ("CURVE_HOST", "CURVE_ZONE"):
                patch.setenv(variable, beside or self.near)
            client = Cluster.connect(self.servers.directory, secret=secret)
            volumes = self.stack.enter_context(client).volumes()
            return self.stack.enter_context(volumes.open(name or self.name, **options))

    def metric(self, server, name):
        (found,) = (c for c in self.servers.description.chunkservers if c.name == server)
        text = httpx.get(f"http://{found.http_address}/metrics", trust_env=False, timeout=60).text
        return parse_gauge(text, f"curve_chunkserver_{name}")

    @contextlib.contextmanager
    def stopped(self, server):
        self.servers.signal(server, signal.SIGSTOP)
        try:
            yield
        finally:
            self.servers.signal(server, signal.SIGCONT)

    def write_all(self, volume):
        writer = Writer(volume, self.ledger, 0)
        for slot in range(SLOTS):
            writer.write_slot(slot)

    def verify(self, volume):
        """Reads all slots. Returns how many of the client's reads were near meanwhile."""
        before = near_reads(volume)
        self.ledger.check_all(volume)
        assert not self.ledger.stale
        return near_reads(volume) - before

    def verify_near(self, volume):
        """Until a follower has answered for every slot, so that all of its data is checked. The
        leader takes over any read that is late, so on a busy machine that takes several passes.
        Each reads all slots in a new order, because the first reads after a pause are often late.
        """
        left = set(range(SLOTS))

        def slots_left():
            for slot in random.sample(range(SLOTS), SLOTS):
                before = near_reads(volume)
                self.ledger.check_read(volume, slot)
                assert not self.ledger.stale
                if near_reads(volume) > before:
                    left.discard(slot)
            return len(left)

        eventually(slots_left, "near reads", holds=lambda count: count == 0, seconds=BOUND_SECONDS)

    @contextlib.contextmanager
    def load(self, volume):
        """Yields a function that waits until each of the named counters of the client has risen."""
        threads = [RereadingWriter(volume, self.ledger, 1), Reader(volume, self.ledger, 2)]

        def checked_stats():
            assert not self.ledger.stale
            assert [thread.error for thread in threads] == [None, None]
            return volume.stats()

        def more(*counters):
            before = checked_stats()
            wait(
                lambda: all(checked_stats()[name] >= before[name] + READS for name in counters),
                f"more {counters}",
            )

        for thread in threads:
            thread.start()
        try:
            more("near_reads")
            yield more
        finally:
            for thread in threads:
                thread.end()
        checked_stats()
        self.verify_near(volume)


class RereadingWriter(Writer):
    """Reads each write back at once, when a follower is least likely to have applied it."""

    def write_slot(self, slot):
        super().write_slot(slot)
        self.ledger.check_read(self.target, slot)


def near_reads(volume):
    return volume.stats()["near_reads"]


@contextlib.contextmanager
def three_zones(directory, keyring=None):
    made = RunningCluster(directory, copysets=1)
    try:
        if keyring:
            made.local.directory.make()
            write_file(made.local.directory.secret_file, keyring)
        for each in made.describe(1, 3).chunkservers:
            made.configure(each.name, server=each.name, zone=each.name)
        made.configure("metaserver-1", locality_sample_seconds=3600, gone_after_seconds=None)
        made.start()
        with made.connect() as cluster:
            cluster.update_pool(locality="zone")
        yield made
    finally:
        made.remove()


@pytest.fixture(scope="module")
def servers(module_directory):
    with three_zones(module_directory("near")) as made:
        yield made


@pytest.fixture
def site(healthy):
    with contextlib.ExitStack() as stack:
        yield Site(healthy, stack, f"v{os.urandom(4).hex()}")


def test_reads_leave_a_stopped_follower_and_return(site):
    volume = site.open()
    before = {name: site.metric(name, "near_reads_total") for name in (site.near, site.other)}
    with site.load(volume) as more:
        with site.stopped(site.near):
            more("reads", "writes")
            assert site.verify(volume) == 0
        more("near_reads", "writes")
    least = before[site.near] + near_reads(volume)
    wait(lambda: site.metric(site.near, "near_reads_total") >= least, "the follower's count")
    assert site.metric(site.other, "near_reads_total") == before[site.other]


def test_only_an_exclusive_client_beside_a_follower_reads_near(site):
    for options in ({"mode": AttachMode.SHARED}, {"beside": "elsewhere"}):
        with site.open(**options) as volume:
            site.write_all(volume)
            assert site.verify(volume) + site.verify(volume) == 0, options
    site.verify_near(site.open())


def test_an_open_volume_follows_the_setting_of_its_pool(site):
    volume = site.open()
    with site.load(volume):
        try:
            site.cluster.update_pool(locality="off")
            wait(lambda: sum(site.verify(volume) for _ in range(5)) == 0, "no more near reads")
        finally:
            site.cluster.update_pool(locality="zone")


@pytest.mark.parametrize("follower_lags", [False, True])
def test_a_client_reads_nothing_after_its_volume_was_stolen(site, monkeypatch, follower_lags):
    # The old client gets no news from the metaserver, so only the data path can stop it.
    monkeypatch.setattr("curve_py.client.core.map_watch.MapWatcher._run", lambda _: None)
    old = site.open()
    site.write_all(old)
    site.verify_near(old)
    with site.stopped(site.near) if follower_lags else contextlib.nullcontext():
        new = site.open(beside=site.other, steal=True)
        Writer(new, site.ledger, 0).write_slot(0)
    assert not old.lost_reason
    for offset in site.ledger.offsets:
        with pytest.raises(FencedError):
            old.read(offset, SECTOR_BYTES)
    site.verify_near(new)


@pytest.mark.parametrize("completes", [True, pytest.param(False, marks=pytest.mark.long)])
def test_both_sides_of_a_migration_read_the_writes_of_the_other(site, completes):
    source = site.open()
    site.write_all(source)
    site.verify_near(source)
    target = site.open(beside=site.other, migrate=True)
    before = near_reads(source)
    for writing, reading in ((target, source), (source, target)):
        writer = Writer(writing, site.ledger, 0)
        for slot in range(SLOTS):
            writer.write_slot(slot)
            site.ledger.check_read(reading, slot)
    assert not site.ledger.stale
    assert (near_reads(source), near_reads(target)) == (before, 0)
    leaving, staying = (source, target) if completes else (target, source)
    site.write_all(leaving)
    leaving.close()
    if completes:
        site.verify_near(staying)
    else:  # an attachment that a later writer has joined never counts as the only one again (R9)
        assert site.verify(staying) + site.verify(staying) == 0


@pytest.mark.parametrize("rounds", [1, pytest.param(5, marks=pytest.mark.long)])
def test_snapshots_are_taken_and_merged(site, rounds):
    snapshots, stores = site.cluster.snapshots(), (site.leader, site.near, site.other)

    def total(name):
        return sum(site.metric(store, name) for store in stores)

    with site.load(site.open()) as more:
        for number in range(rounds):
            names = [f"{site.name}@{letter}{number}" for letter in "ab"]
            for name in names:
                snapshots.create(name)
                more("near_reads")
            jobs = total("layer_jobs_total")
            for name in reversed(names) if number % 2 else names:
                snapshots.delete(name)
            wait(
                lambda jobs=jobs: total("layer_jobs_total") > jobs and not total("layers_to_merge"),
                "the merges",
            )
            more("near_reads")


def test_zeroes_and_large_and_partial_writes_are_read_back(site):
    volume, chance = site.open(), random.Random(1)
    base, model = 14 * MIB, bytearray(4 * MIB)  # across the border of two chunks

    def change_and_read():
        for _ in range(50):
            size = chance.choice((512, 4096, 132 * 1024, MIB))
            start = chance.randrange(0, len(model) - size, 512)
            if chance.random() < 0.3:
                volume.discard(base + start, size)
                model[start : start + size] = bytes(size)
            else:
                model[start : start + size] = chance.randbytes(size)
                volume.write(base + start, model[start : start + size])
            for offset in (start + size - 512, start, *chance.sample(range(0, 3 * MIB, 512), 4)):
                expected = model[offset : offset + chance.choice((512, 8192, 256 * 1024))]
                is_right = volume.read(base + offset, len(expected)) == expected
                assert is_right, (offset, len(expected), start, size)
        return near_reads(volume) >= READS

    wait(change_and_read, "near reads")


@pytest.mark.long
def test_a_killed_follower_is_backfilled_and_serves_again(site):
    volume = site.open()
    with site.load(volume) as more:
        site.cluster.snapshots().create(f"{site.name}@s")
        more("writes")
        site.servers.crash(site.near)
        site.cluster.snapshots().delete(f"{site.name}@s")
        data = os.urandom(32 * 1024)
        for number in range(3072):  # more than the WAL holds, so the leader drops entries
            volume.write(16 * MIB + number % 512 * len(data), data)
        site.servers.start()
        more("near_reads", "writes")
        wait(lambda: site.metric(site.near, "sync_bytes_total"), "the count of the backfill")
        assert all(volume.read(16 * MIB + n * len(data), len(data)) == data for n in range(512))


@pytest.mark.long
def test_near_reads_resume_after_a_change_of_leader(site):
    with site.load(site.open()) as more:
        with site.stopped(site.leader):
            more("reads", "writes")
        more("near_reads", "writes")
        site.servers.crash(site.leader)
        more("reads", "writes")
        site.servers.start()
        more("near_reads", "writes")


@pytest.mark.long
def test_a_clone_is_read_and_flattened(site):
    source, name = site.open(), f"{site.name}-clone"
    site.write_all(source)
    site.cluster.volumes().clone(site.name, name)
    source.write(0, os.urandom(8 * MIB))
    clone = site.open(name)
    site.verify_near(clone)
    with site.load(clone) as more:
        site.cluster.volumes().flatten(name)
        more("near_reads")


@pytest.mark.long
def test_a_rollback_is_read(site):
    with site.open() as volume:
        site.write_all(volume)
        site.cluster.snapshots().create(f"{site.name}@s")
        volume.write(0, os.urandom(8 * MIB))
    with site.stopped(site.near):
        site.cluster.snapshots().rollback(f"{site.name}@s")
        volume = site.open()
    site.verify_near(volume)


@pytest.mark.long
def test_a_volume_is_read_while_it_loads(site, tmp_path):
    content, name = write_raw(tmp_path / "disk.raw", 64), f"{site.name}-image"
    volumes = site.cluster.volumes()
    with ImageServer(tmp_path) as web:
        volumes.import_image(name, f"{web.url}/disk.raw", image_format="raw", rate="64KiB")
        volume = site.open(name)

        def is_all_near(offsets):
            before = near_reads(volume)
            for offset in offsets:
                assert volume.read(offset, SECTOR_BYTES) == content[offset : offset + SECTOR_BYTES]
            return near_reads(volume) - before == len(offsets)

        # Near reads are under way whenever the client comes to a part that is not loaded yet.
        for start in range(56 * MIB, 16 * MIB, -8 * MIB):
            offsets = range(start, start + 4 * MIB, MIB // 4)
            assert not is_all_near(offsets)
            wait(lambda offsets=offsets: is_all_near(offsets), "near reads of the loaded part")
        assert volumes.get(name).load_id
        volume.close()
        volumes.delete(name, force=True, skip_trash=True)


@pytest.mark.long
@pytest.mark.parametrize("data_tls", [False, True])
def test_a_client_with_a_ticket_reads_near_until_it_is_fenced(tmp_path, data_tls):
    with (
        three_zones(tmp_path / "strict", new_keyring(data_tls=data_tls)) as strict,
        contextlib.ExitStack() as stack,
    ):
        site, key = Site(strict, stack, "v"), tmp_path / "user.key"
        site.cluster.keys().create("user", "admin", key)
        old = site.open(secret=key)
        assert old.attachment.ticket_generation
        with site.load(old) as more:
            strict.crash(site.near)
            more("reads", "writes")
            strict.start()
            more("near_reads")
        new = site.open(secret=key, steal=True)
        with pytest.raises(FencedError):
            old.read(0, SECTOR_BYTES)
        site.verify_near(new)


@pytest.mark.long
@pytest.mark.parametrize("path", ["engine", "nbd", "device"])
def test_fio_verifies_its_data_in_a_zone_of_the_delayed_network(path):
    if os.geteuid() != 0 or not os.path.exists("/dev/net/tun"):
        pytest.skip("a private network needs root and /dev/net/tun")
    if path == "engine" and not os.path.exists(BUILT_ENGINE):
        pytest.skip("the fio engine is not built (tools/test --only native builds it)")
    command = [sys.executable, Path(__file__).with_name("near_fio.py"), path]
    variables = os.environ | {"PYTHONPATH": str(ROOT / "tools")}  # for the zones of the benchmark
    done = subprocess.run(command, env=variables, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
