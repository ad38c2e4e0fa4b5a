"""What the metaservers do about snapshots, on real servers: groups under dependent writes (R15), a
leader that dies, copies of an image, and a forced reconfiguration. No time is asserted.
"""

from __future__ import annotations

import contextlib
import itertools
import shutil
import subprocess
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from harness.cluster import RunningCluster
from harness.wait import eventually

from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.errors import ConflictError, CurveError
from curve_py.proto import meta_pb2 as pb
from curve_py.proto.chunkserver_pb2 import GetStoreStatusRequest
from curve_py.proto.chunkserver_pb2_grpc import ChunkserverAdminStub
from curve_py.rules.placement import copyset_index
from curve_py.service.channel import SignedChannel
from metaserver.features.snapshots.chains import CHAIN_LAYERS_MAX
from metaserver.features.snapshots.commands.image_copies import CLONES_PER_PLACEMENT

MIB = 1 << 20
SECTOR = 4096
STRIPE = 64 << 10
STRIPES = 8
ASKERS = 24
BOUND_SECONDS = 120.0


def read(client, name, offset=0, size=SECTOR):
    with client.volumes().open(name, "read_only") as volume:
        return volume.read(offset, size)


def write(client, name, data, offset=0):
    with client.volumes().open(name) as volume:
        volume.write(offset, data)


def placement_of(client, name):
    return client.client.call("GetVolume", pb.GetVolumeRequest(name=name)).placement_id


class Chain:
    """Writes rising numbers round the stripes of two volumes, each after the last was acknowledged.

    A group of snapshots must hold the numbers up to some point, and none after it.
    """

    def __init__(self, client, prefix):
        self._client = client
        self.names = [f"{prefix}-data", f"{prefix}-log"]
        self._slots = [(name, n * STRIPE) for n in range(STRIPES) for name in self.names]
        self.acknowledged = 0
        self._stop = threading.Event()
        for name in self.names:
            client.volumes().create(name, 16 * MIB, stripe_unit_bytes=STRIPE, stripe_count=STRIPES)

    @contextlib.contextmanager
    def writing(self):
        with contextlib.ExitStack() as stack:
            volumes = {n: stack.enter_context(self._client.volumes().open(n)) for n in self.names}
            writer = stack.enter_context(ThreadPoolExecutor(1)).submit(self._write, volumes)
            stack.callback(self._stop.set)
            eventually(lambda: self.acknowledged >= len(self._slots), "written")
            yield
        writer.result()

    def _write(self, volumes):
        for number in itertools.takewhile(lambda _: not self._stop.is_set(), itertools.count(1)):
            name, offset = self._slots[number % len(self._slots)]
            volumes[name].write(offset, number.to_bytes(8, "little") * (SECTOR // 8))
            self.acknowledged = number

    def take(self, short_name):
        """Returns the bounds of the last number that the group may hold."""
        before = self.acknowledged
        self._client.snapshots().create([f"{name}@{short_name}" for name in self.names])
        return before, self.acknowledged + 1

    def check(self, short_name, bounds):
        data = {n: read(self._client, f"{n}@{short_name}", 0, STRIPES * STRIPE) for n in self.names}
        found = sorted(int.from_bytes(data[n][at : at + 8], "little") for n, at in self._slots)
        assert found == list(range(found[0], found[0] + len(self._slots)))
        assert bounds[0] <= found[-1] <= bounds[1]

    def delete(self):
        for name in self.names:
            self._client.volumes().delete(name)
            for snapshot in list(self._client.snapshots().list(name)):
                self._client.snapshots().delete(snapshot.name)


@contextlib.contextmanager
def slow_orders(cluster, client):
    """Keeps one chunkserver's admin port busy, so that it gets each order later than the others.
    Otherwise the cuts would be closer together than two writes, and would need no hold.
    """
    address = ClusterDirectory(cluster.directory).load().chunkservers[0].admin_address
    channel, stop = SignedChannel(address, client.secret), threading.Event()
    stub = ChunkserverAdminStub(channel)

    def ask():
        while not stop.is_set():
            stub.GetStoreStatus(GetStoreStatusRequest(), timeout=BOUND_SECONDS)

    with contextlib.closing(channel), ThreadPoolExecutor(ASKERS) as pool:
        askers = [pool.submit(ask) for _ in range(ASKERS)]
        try:
            yield
        finally:
            stop.set()
    for asker in askers:
        asker.result()


def test_a_group_holds_a_prefix_of_dependent_writes(cluster):
    with cluster.connect() as client:
        chain = Chain(client, "prefix")
        with chain.writing(), slow_orders(cluster, client):
            taken = {f"s{number}": chain.take(f"s{number}") for number in range(12)}
        for short_name, bounds in taken.items():
            chain.check(short_name, bounds)
        chain.delete()


def test_a_policy_cuts_the_volumes_of_one_host_at_one_moment(cluster):
    with cluster.connect() as client:
        chain, taken = Chain(client, "nightly"), {}
        for name in chain.names:
            client.volumes().label(name, {"app": "db"})
        client.policies().put("db", labels="app=db", every="300d", keep=10)

        def newest():
            found = [each.name for n in chain.names for each in client.snapshots().list(n)]
            return len(found) == 2 * len(taken) + 2 and max(each.split("@")[1] for each in found)

        with chain.writing(), slow_orders(cluster, client):
            for _ in range(8):
                before = chain.acknowledged
                client.policies().run("db")
                short_name = eventually(newest, seconds=BOUND_SECONDS)
                taken[short_name] = before, chain.acknowledged + 1
        client.policies().delete("db")
        for short_name, bounds in taken.items():
            chain.check(short_name, bounds)
        chain.delete()


def test_snapshots_go_on_when_the_leader_of_the_metaservers_dies(cluster):
    """The snapshots follow each other without a pause, so the kill most likely interrupts one."""
    with cluster.connect() as client:
        chain, taken, enough = Chain(client, "orphan"), {}, threading.Event()
        leader = client.status().leader_address
        described = ClusterDirectory(cluster.directory).load().metaservers
        victim = next(each.name for each in described if each.grpc_address == leader)
        before = cluster.pids()[victim]

        def take_many():
            while not enough.is_set() and len(taken) < 200:
                short_name = f"s{len(taken)}"
                taken[short_name] = chain.take(short_name)

        try:
            with chain.writing(), ThreadPoolExecutor(1) as pool:
                taking = pool.submit(take_many)
                try:
                    eventually(lambda: taken or taking.done(), "begun")
                    cluster.crash(victim)
                    killed_at = len(taken)
                    eventually(lambda: len(taken) > killed_at + 1 or taking.done(), "resumed")
                finally:
                    enough.set()
                taking.result()
        finally:
            cluster.up()
        assert cluster.pids()[victim] != before
        for name in chain.names:
            assert [each.name for each in client.snapshots().list(name)] == [
                f"{name}@{short_name}" for short_name in taken
            ]
            client.volumes().resize(name, 32 * MIB)  # a pending snapshot would block this
        for short_name in list(taken)[max(0, killed_at - 1) :][:4]:
            chain.check(short_name, taken[short_name])
        chain.delete()


@pytest.fixture(scope="module")
def four():
    """One metaserver and four chunkservers. The last test leaves it without two of them."""
    made = RunningCluster(Path(tempfile.mkdtemp(prefix="curve-layers-")))
    try:
        made.start(chunkservers=4, metaservers=1)
        yield made
    finally:
        made.run("down")
        shutil.rmtree(made.directory, ignore_errors=True)


def test_the_clones_of_a_popular_image_are_spread(four):
    image = {0: b"boot" * (MIB // 2), 40 * MIB + SECTOR: b"tail" * (SECTOR // 4)}
    with four.connect() as client:
        volumes = client.volumes()
        volumes.create("golden", 64 * MIB)
        for offset, data in image.items():
            write(client, "golden", data, offset)
        client.snapshots().create("golden@v1")
        write(client, "golden", bytes(SECTOR))
        for number in range(CLONES_PER_PLACEMENT):
            volumes.clone("golden@v1", f"vm{number}")

        def is_spread():
            volumes.clone("golden@v1", "late")
            if placement_of(client, "late") != placement_of(client, "golden"):
                return True
            volumes.delete("late")
            return False

        eventually(is_spread, "spread")
        assert volumes.get("late").source == "golden@v1"
        assert len(list(volumes.list())) == client.status().volume_count == CLONES_PER_PLACEMENT + 2
        (listed,) = client.snapshots().list()
        assert (listed.clone_count, listed.attachment_count) == (CLONES_PER_PLACEMENT + 1, 0)
        client.snapshots().delete("golden@v1")
        expected = bytearray(64 * MIB)
        for offset, data in image.items():
            expected[offset : offset + len(data)] = data
        is_equal = read(client, "late", 0, 64 * MIB) == expected
        assert is_equal
        for volume in list(volumes.list()):
            volumes.delete(volume.name)
        eventually(lambda: not client.status().used_bytes, "empty")


def test_a_forced_reconfiguration_repeats_what_it_can_and_marks_the_rest(four):
    """The only survivor of the copyset was down during a snapshot, a clone and a deletion."""
    old, new = b"o" * SECTOR, b"n" * SECTOR
    with four.connect() as client, contextlib.ExitStack() as stack:
        volumes, snapshots = client.volumes(), client.snapshots()
        volumes.create("db", 16 * MIB)
        write(client, "db", b"x" * MIB, MIB)
        snapshots.create("db@deleted")
        with volumes.open("db") as volume:
            volume.discard(MIB, MIB)
            volume.write(0, old)
        snapshots.create("db@kept")
        write(client, "db", new)
        copysets = client.copysets()
        copyset = copysets[copyset_index(placement_of(client, "db"), 0, len(copysets))]
        described = ClusterDirectory(four.directory).load().chunkservers
        names = {each.data_address: each.name for each in described}
        survivor, *lost = (names[replica.data_address] for replica in copyset.replicas)
        lost_ids = [four.chunkserver(client, name).store_id for name in lost]

        def is_even():
            (now,) = client.copysets(copyset.copyset_id)
            return len({replica.applied_index for replica in now.replicas}) == 1

        time.sleep(2)  # for heartbeats that are newer than the last write
        eventually(is_even, "even")
        four.crash(survivor)
        snapshots.create("db@lost")
        volumes.clone("db@kept", "clone")
        snapshots.rollback("db@kept")
        snapshots.delete("db@deleted")
        eventually(lambda: not client.status().deletions_pending, "deleted")
        four.crash(*lost)
        program = Path(sys.executable).parent / "curve-chunkserver"
        config = ClusterDirectory(four.directory).config_file(survivor)
        restarted = subprocess.Popen([program, "--config", config], stderr=subprocess.DEVNULL)
        stack.callback(restarted.wait)
        stack.callback(restarted.kill)

        def remove(store_id):
            with contextlib.suppress(CurveError):
                return client.remove_chunkserver(store_id, lost=True, accept_loss=True)

        for store_id in lost_ids:
            eventually(lambda store_id=store_id: remove(store_id), "removed")
        four.curve("copyset", "recover", "--accept-loss")

        assert {s.name: s.damaged for s in snapshots.list()} == {"db@kept": False, "db@lost": True}
        assert [read(client, name) for name in ("db", "clone", "db@kept")] == [old] * 3
        with pytest.raises(ConflictError, match="damaged"):
            read(client, "db@lost")
        findings = client.health().findings
        assert [f.subject for f in findings if f.code == "snapshot_damaged"] == ["db@lost"]
        assert [f.subject for f in findings if f.code == "data_lost"] == ["db", "clone"]
        assert not snapshots.get("db@kept").lost_at_ms
        eventually(lambda: four.chunkserver(client, survivor).used_bytes < MIB, "freed")
        snapshots.delete("db@lost")


@pytest.mark.long
def test_copies_of_a_volume_in_use_outnumber_the_layers_of_a_store(cluster):
    count = CHAIN_LAYERS_MAX + 80
    cluster.curve("pool", "update", "default", "--trash-time", "1d")
    with cluster.connect() as client:
        volumes = client.volumes()
        volumes.create("busy", MIB)
        with volumes.open("busy") as volume:
            for number in range(count):
                volume.write(number % 4 * SECTOR, number.to_bytes(4) * (SECTOR // 4))
                volumes.clone("busy", f"copy-{number}")
                if number == 1:
                    volumes.delete("copy-1")
        cluster.curve("snapshot", "create", "busy@nightly")
        cluster.curve("trash", "restore", "copy-1")
        cluster.curve("pool", "update", "default", "--trash-time", "0s")
        for name, is_flat in (("copy-0", True), ("copy-1", True), (f"copy-{count - 1}", False)):
            found = client.client.call("GetVolume", pb.GetVolumeRequest(name=name))
            assert bool(found.source_name) != is_flat
        for number in range(3, count, 5):
            data = read(client, f"copy-{number}", 0, 4 * SECTOR)
            found = {int.from_bytes(data[at : at + 4]) for at in range(0, len(data), SECTOR)}
            assert found == set(range(number - 3, number + 1))
        assert read(client, "copy-1", SECTOR)[:4] == (1).to_bytes(4)
