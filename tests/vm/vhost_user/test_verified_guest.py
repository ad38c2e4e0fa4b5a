"""A guest verifies its writes through everything that docs/guides/virtual-machines.md promises."""

from __future__ import annotations

import contextlib
import hashlib
import os
import signal
import tempfile
import urllib.request
from pathlib import Path

import pytest
from harness.clients.qemu_io import end_exporter
from harness.cluster import RunningCluster
from harness.wait import eventually
from prometheus_client.parser import text_string_to_metric_families
from vm.machines.machine import Machine, memory_size

from curve_py.local.exports.vhost_user_exports import VhostUserExports

pytestmark = [
    pytest.mark.timeout(900, method="signal"),
    pytest.mark.skipif("CURVE_VM" not in os.environ, reason="run tools/vm-test --vhost-user"),
]

MIB = 1 << 20
MEMORY_MIB = 192
# One job on each processor, and so on each queue. Every pass has a pattern of its own, so a lost
# write cannot hide behind that of an earlier pass.
VERIFY = """
n=0
until [ -e /tmp/stop ]; do
  n=$((n + 1))
  fio --name=v --filename=/dev/vda --size=2m --offset_increment=2m --numjobs=2 --thread \\
    --cpus_allowed=0,1 --cpus_allowed_policy=split --rw=randwrite --bsrange=512-32k --direct=1 \\
    --ioengine=io_uring --iodepth=16 --verify=pattern --verify_pattern="$n"%o --verify_fatal=1 \\
    --verify_backlog=64 --randseed=$n --max-jobs=4 --clocksource=clock_gettime \\
    >/tmp/fio.log 2>&1 || break
  echo >>/tmp/passes
done
touch /tmp/ended
"""


def verify_twice_more(guest):
    """The second pass has begun after this call."""

    def passes():
        guest.run("[ ! -e /tmp/ended ] || ! cat /tmp/fio.log")
        return int(guest.run("wc -l </tmp/passes"))

    before = passes()
    eventually(lambda: passes() >= before + 2, seconds=180, pause_seconds=1)


class Host:
    """An export, and the QEMU that uses it with the options that the command prints."""

    def __init__(self, cluster, socket, *options):
        self._cluster, self.socket = cluster, socket
        self._words = ("vm", "--vhost-user", socket, "--metrics", "127.0.0.1:0", *options)
        self._said = cluster.curve("volume", "export", *self._words)

    def boot(self, stack, *options):
        vm = Path(os.environ["CURVE_VM"])
        words = [word.replace("2G", memory_size(MEMORY_MIB)) for word in self._said["qemu"]]
        words += ["-kernel", vm / "vmlinuz", "-initrd", vm / "vhost-user-initramfs.cpio"]
        words += [
            "-smp",
            "2",
            "-no-reboot",
            "-append",
            "console=ttyS0 quiet panic=-1 mitigations=off",
        ]
        words += ["-cpu", "Westmere", *options]  # QEMU is slow at emulating later ones
        log = vm / f"vhost-user-{Path(self.socket).name}.log"
        self.guest = Machine(log, None, *words, memory_mib=MEMORY_MIB)
        stack.callback(self.guest.close)
        return self.guest

    def end_export(self, how):
        exports = VhostUserExports(self._cluster.local.directory)
        end_exporter(exports, self._said["export"]["pid"], how)

    def start_export(self):
        self._said = self._cluster.curve("volume", "export", *self._words)

    def restart_with_open_requests(self, how):
        """Stopped chunkservers keep the guest's requests open while the export ends."""
        names = list(filter(self._cluster.runs, self._cluster.pids("chunk")))
        for name in names:
            self._cluster.signal(name, signal.SIGSTOP)
        try:
            self.guest.run("until grep -q '[1-9]' /sys/block/vda/inflight; do :; done; sleep 0.2")
            self.end_export(how)
        finally:
            for name in names:
                self._cluster.signal(name, signal.SIGCONT)
        self.start_export()
        verify_twice_more(self.guest)
        assert self.counter("resubmitted") > 0

    def counter(self, name):
        url = f"http://{self._said['export']['http_address']}/metrics"
        with urllib.request.urlopen(url) as page:
            families = {f.name: f for f in text_string_to_metric_families(page.read().decode())}
        return families[f"curve_vhost_user_{name}"].samples[0].value


@pytest.fixture
def stack():
    with contextlib.ExitStack() as found:
        yield found


def test_writes_survive_kills_growth_and_a_migration(stack, tmp_path):
    folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="curve-"))
    cluster = RunningCluster(tmp_path / "c", "512MiB")
    stack.callback(cluster.remove)
    cluster.up("--metaservers", "1")
    stack.callback(cluster.run, "down")
    client = stack.enter_context(cluster.connect())
    client.volumes().create("vm", 32 * MIB, sector_size=512)
    old = Host(cluster, f"{folder}/old")
    guest = old.boot(stack)
    guest.wait_for_boot()
    assert guest.run("ls /sys/block/vda/mq | wc -l") == "2\n"
    assert guest.run("blockdev --getss /dev/vda") == "512\n"
    guest.run(f": >/tmp/passes; ({VERIFY}) >/dev/null 2>&1 &")
    verify_twice_more(guest)
    old.restart_with_open_requests(signal.SIGKILL)

    def has_size(mib):
        return int(guest.run("sleep 0.3; blockdev --getsize64 /dev/vda")) == mib * MIB

    client.volumes().resize("vm", 48 * MIB)
    eventually(lambda: has_size(48))
    old.end_export(signal.SIGKILL)
    client.volumes().resize("vm", 64 * MIB)  # which no export sees happen
    old.start_export()
    eventually(lambda: has_size(64))
    guest.run("yes | dd of=/dev/vda bs=1M seek=62 count=2 iflag=fullblock oflag=direct")
    guest.run("/tools/blkdiscard -o 62M -l 1M /dev/vda")

    new = Host(cluster, f"{folder}/new", "--migrate")
    old.restart_with_open_requests(signal.SIGTERM)
    moved = new.boot(stack, "-incoming", "defer")
    busiest = max(client.chunkservers(), key=lambda each: each.leader_count)
    guest.begin_migration(moved)
    cluster.crash(*(name for name, pid in cluster.pids().items() if pid == busiest.pid))
    guest.finish_migration(moved)
    for host in (new, old):  # the restart of the old export must leave the guest alone
        host.end_export(signal.SIGKILL)
        host.start_export()
    verify_twice_more(moved)
    cluster.curve("volume", "unexport", "vm", "--address", old.socket)
    new.restart_with_open_requests(signal.SIGKILL)

    moved.run("touch /tmp/stop; until [ -e /tmp/ended ]; do sleep 0.5; done")
    assert moved.run("grep -c 'err= 0' /tmp/fio.log") == "2\n"
    assert moved.run("dmesg | grep -E 'I/O error|not a head' || true") == ""
    assert new.counter("errors") == new.counter("faults") == 0
    seen = moved.run("dd if=/dev/vda bs=1M count=4 iflag=direct 2>/dev/null | md5sum").split()[0]
    with client.volumes().open("vm", "read_only") as volume:
        assert hashlib.md5(volume.read(0, 4 * MIB)).hexdigest() == seen
        assert volume.read(62 * MIB, 2 * MIB) == bytes(MIB) + b"y\n" * (MIB // 2)
