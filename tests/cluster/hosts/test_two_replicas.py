"""Two hosts with disks and a third without, set up by their guide, under PostgreSQL and fio.

The first of the four hosts has the devices and the network's bridge, so it never fails.
"""

from __future__ import annotations

import contextlib
import itertools
import json
import re
import shutil
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from cluster.hosts.systemd_hosts import REPLACE_LIBRARY
from harness.nodes.agent import fio, shell
from harness.paths import ROOT
from harness.postgres import SUMS, TRANSACTIONS, Postgres
from harness.wait import eventually

pytestmark = [pytest.mark.long, pytest.mark.timeout(2400)]

GUIDE = ROOT / "docs/guides/two-replicas.md"
ADMIN = "CURVE_SECRET_FILE=/tmp/admin.key"
UNITS = "curve-metaserver curve-chunkserver@1 curve-agent"
FILTER = (
    "table inet faults { set cut { type ipv4_addr; }; "
    "chain input { type filter hook input priority 0; ip saddr @cut drop; }; }"
)


def set_up(client, a, b, third):
    layout = GUIDE.read_text().partition("## The layout")[2].partition("\n#")[0]
    init, join_b, join_third, pool = re.findall(r"(?m)^    (curve [^#\n]*)", layout)[:4]
    [token] = re.findall(r"curve1-\S+", a.run(init.replace("/dev/nvme1n1", a.disks[0])))
    b.run(f"echo {token} | " + join_b.replace("/dev/nvme1n1", b.disks[0]))
    third.run(f"echo {token} | {join_third}")
    a.run(pool)
    client.run("mknod /dev/fuse c 10 229 && mknod /dev/loop-control c 10 237")
    client.run("mount --make-rshared /")  # as systemd does outside containers
    client.run(f"echo {token} | curve join - --no-metaserver")
    a.run("curve key create tests --role admin --output /tmp/admin.key")
    shutil.copy(a.root / "tmp/admin.key", client.root / "tmp")
    for host in (a, b, third):
        host.run(f"nft '{FILTER}'")


@contextlib.contextmanager
def attached(client, name, new_size=""):
    """The loop device has the same name outside the host."""
    if new_size:
        stripes = "--stripe-unit 1MiB --stripe-count 16"
        client.run(f"{ADMIN} curve volume create {name} {new_size} {stripes}")
    client.run(f"{ADMIN} curve volume publish {name} --node host1")
    try:
        yield re.search(r"/dev/loop\d+", client.run(f"curve volume attach {name}"))[0]
    finally:
        client.spawn(f"curve volume detach {name} --force").communicate()


def findings(client):
    answer = json.loads(client.spawn(f"{ADMIN} curve health --json").communicate()[0])
    return {each["code"]: each for each in answer["findings"]}


def finding(client, code):
    return eventually(
        lambda: findings(client), holds=lambda found: code in found, seconds=180, pause_seconds=2
    )[code]


def wait_until_whole(client):
    eventually(lambda: findings(client), holds=lambda f: not f, seconds=480, pause_seconds=2)


def kill(host):
    host.run("ip link set eth0 down; systemctl kill -s KILL 'curve-*'; systemctl stop 'curve-*'")


def boot(host):
    host.run("ip link set eth0 up && ip route replace default dev eth0")
    enabled = f"for unit in {UNITS}; do systemctl -q is-enabled $unit && echo $unit; done"
    host.run(f"systemctl start $({enabled})")


def cut(host, *others):
    for one, other in [*((host, each) for each in others), *((each, host) for each in others)]:
        one.run(f"nft add element inet faults cut {{ {other.address} }}")


def heal(*hosts):
    for host in hosts:
        host.run("nft flush set inet faults cut")


class Work:
    """pgbench, and passes of fio that each write their own pattern and read it back."""

    def __init__(self, database, pgbench, device):
        self._database, self._pgbench, self._device = database, pgbench, device
        self.ended, self.passes = threading.Event(), 0

    def verify(self):
        job = (
            "--name=pass --direct=1 --rw=randwrite --bs=4k --size=4M --ioengine=libaio --iodepth=8"
        )
        while not self.ended.wait(0.2):
            pattern = f"--verify=pattern --verify_pattern='0x{self.passes + 1:08x}%o'"
            shell(f"{fio()} {job} {pattern} --verify_state_save=0 --filename={self._device}")
            self.passes += 1

    def goes_on(self):
        passes, transactions = self.passes + 2, int(self._database.sql(TRANSACTIONS)) + 100
        eventually(lambda: self.passes >= passes, "fio is stuck, or has failed", seconds=120)
        eventually(lambda: int(self._database.sql(TRANSACTIONS)) >= transactions, pause_seconds=1)
        assert self._pgbench.poll() is None, self._database.log.read_text()


@contextlib.contextmanager
def working(client, tmp_path):
    (mount := tmp_path / "mount").mkdir()
    with contextlib.ExitStack() as stack:
        disk = stack.enter_context(attached(client, "db", "192MiB"))
        raw = stack.enter_context(attached(client, "raw", "16MiB"))
        shell(f"mkfs.ext4 -q {disk} && mount {disk} {mount}")
        stack.callback(shell, f"umount {mount}")
        database = Postgres(mount, mount, tmp_path / "postgres")
        database.run("initdb", "--data-checksums", "--auth=trust", "--wal-segsize=1")
        with database.serving():
            database.run("pgbench", "--initialize", "--quiet")
            load = ("pgbench", "--no-vacuum", "--client=2", "--rate=40", "--time=3600")
            with database.started(*load) as pgbench, ThreadPoolExecutor() as threads:
                work = Work(database, pgbench, raw)
                verifying = threads.submit(work.verify)
                try:
                    yield work
                finally:
                    work.ended.set()
                    verifying.result()
            assert len(set(database.sql(SUMS).split("|"))) == 1
            database.run("pg_amcheck", "--install-missing", "--heapallindexed")
            print(f"{work.passes} passes of fio, {database.sql(TRANSACTIONS)} transactions")
        shell(f"umount {mount} && e2fsck -fn {disk} && mount {disk} {mount}")
        database.run("pg_checksums", "--check")
        assert "PANIC" not in database.log.read_text()
        for name in ("db", "raw"):
            client.run(f"{ADMIN} curve volume check {name}")


@pytest.fixture
def layout(hosts):
    client, *servers = hosts
    set_up(client, *servers)
    yield hosts
    client.spawn("systemctl stop curve-agent").communicate()


def test_postgresql_and_fio_go_on_through_each_failure(layout, tmp_path):
    client, a, b, third = layout

    def survive(fault, repair, *, leaves_one_copy):
        fault()
        try:
            work.goes_on()
            if leaves_one_copy:
                assert "raw" in json.dumps(finding(client, "one_copy"))
            else:
                assert "one_copy" not in findings(client)
        finally:
            repair()
        wait_until_whole(client)
        work.goes_on()

    def flap():
        for _ in range(5):
            cut(a, b)
            time.sleep(3)
            heal(a, b)
            time.sleep(3)
        cut(a, b)

    def restore_links():
        heal(a, b, third)

    with working(client, tmp_path) as work:
        for host in (a, b, third):
            host.run(REPLACE_LIBRARY)
        assert len(third.curve("upgrade --timeout 10m")["restarted"]) >= 5
        wait_until_whole(client)
        work.goes_on()
        for host in (a, b, third):
            survive(
                lambda h=host: kill(h), lambda h=host: boot(h), leaves_one_copy=host is not third
            )
        for pair in itertools.combinations((a, b, third), 2):
            survive(lambda pair=pair: cut(*pair), restore_links, leaves_one_copy=third not in pair)
        survive(lambda: cut(a, b, third), restore_links, leaves_one_copy=True)
        survive(flap, restore_links, leaves_one_copy=True)


def test_a_stale_replica_waits_for_consent(layout):
    client, a, b, _ = layout

    def disk_io(command, device):
        return f"qemu-io -f raw -t none -c '{command}' {device}"

    with attached(client, "data", "16MiB") as device:
        client.run(disk_io("write -P 1 0 16M", device))
        kill(b)
        client.run(disk_io("write -P 2 0 16M", device))
        kill(a)
        boot(b)
        reader = client.spawn(disk_io("read 0 4k", device))
        remedy = finding(client, "only_copy_down")["remedy"]
        remove, recover = (
            f"{ADMIN} {each}"
            for each in re.findall(
                r"`(curve (?:chunkserver|copyset) [^`]*--accept-loss[^`]*)`", remedy
            )
        )
        try:
            assert "--accept-loss" in client.run(remove.replace("--accept-loss", ""), code=1)
            with pytest.raises(subprocess.TimeoutExpired):
                reader.wait(15)
        finally:
            client.run(remove)
            client.run(recover)
        assert reader.wait(120) == 1  # The attachment has ended, since it has seen newer data.
    with attached(client, "data") as device:
        client.run(disk_io("read -P 1 0 16M", device))
        client.run(disk_io("write -P 3 0 16M", device))
