"""The life of a virtual machine's disk, as docs/guides/virtual-machines.md describes it."""

from __future__ import annotations

import contextlib
import json

import pytest
from harness.cluster import RunningCluster
from harness.image_server import ImageServer
from harness.nodes.agent import Node
from harness.wait import eventually

pytestmark = pytest.mark.timeout(2400, method="signal")

# Each round writes new data in pieces from 512 bytes on, and reads it back from the disk.
VERIFY = """
while true; do
  fio --name=v --filename=/root/data --size=4m --rw=randwrite --bsrange=512-32k \\
    --direct=1 --ioengine=libaio --iodepth=8 --verify=crc32c --verify_fatal=1 --randrepeat=0 \\
    --verify_state_save=0 >/run/fio.log 2>&1 || { touch /run/failed; break; }
  echo >>/run/rounds
done
"""


def verify_twice_more(guest):
    """The second round has begun after this call."""
    guest.run(
        "n=$(($(wc -l </run/rounds) + 2))\n"
        "until [ $(wc -l </run/rounds) -ge $n -o -e /run/failed ]; do sleep 1; done\n"
        "[ ! -e /run/failed ] || ! cat /run/fio.log"
    )


def test_an_image_boots_is_cloned_grows_and_migrates(prepared, start, stack, tmp_path):
    cluster = RunningCluster(tmp_path / "c", "3GiB")
    stack.callback(cluster.remove)
    cluster.up("--metaservers", "1")
    stack.callback(cluster.run, "down")
    volumes = stack.enter_context(cluster.connect()).volumes()
    first, second = (
        stack.enter_context(contextlib.closing(Node(cluster.directory, n))) for n in "ab"
    )

    def attach(node, *words):
        done = node.curve(cluster, "volume", "attach", *words)
        assert done.returncode == 0, done.stderr
        return f"file={json.loads(done.stdout)['device']['device']},format=raw,cache=none"

    url = f"{stack.enter_context(ImageServer(prepared)).url}/debian.qcow2"
    said = cluster.run("volume", "import", "vm", url, "--rate", "64KiB", json=False)
    assert "sectors of 512 bytes, to fit its GPT" in said.stdout, said
    guest = start(attach(first, "vm"))
    guest.wait_for_boot()
    assert "trixie" in guest.run("cat /etc/os-release")
    assert volumes.get("vm").load_id

    guest.run("echo before >/root/note && sync")
    volumes.clone("vm", "copy")
    guest.run("echo after >/root/note && sync && : >/run/rounds")
    guest.run(f"({VERIFY}) >/dev/null 2>&1 &")

    cluster.curve("volume", "resize", "vm", "3GiB")
    eventually(lambda: first.agent.list().devices[0].size_bytes == 3 << 30)
    guest.ask("block_resize", device="disk", size=3 << 30)
    guest.run("growpart /dev/vda 2 && resize2fs /dev/vda2")
    assert int(guest.run("df -BM --output=size / | tr -dc 0-9")) > 2900

    moved = start(attach(second, "vm", "--migrate"), "-incoming", "defer")
    with cluster.connect() as connected:
        busiest = max(connected.chunkservers(), key=lambda each: each.leader_count)
    [victim] = [name for name, pid in cluster.pids().items() if pid == busiest.pid]
    guest.begin_migration(moved)
    cluster.crash(victim)
    guest.finish_migration(moved)
    assert first.agent.detach(volume_name="vm")
    verify_twice_more(moved)

    # And on to an NBD export, with the chunkserver still down.
    words = ("volume", "export", "vm", "--migrate", "--nbd", f"unix:{tmp_path}/nbd")
    uri = cluster.curve(*words)["export"]["uri"]
    exported = start(f"file={uri},format=raw,cache=none", "-incoming", "defer")
    moved.begin_migration(exported)
    moved.finish_migration(exported)
    assert second.agent.detach(volume_name="vm")
    verify_twice_more(exported)
    assert "I/O error" not in exported.run("dmesg")
    exported.close()

    copy = start(attach(first, "copy"))
    copy.wait_for_boot()
    assert copy.run("cat /root/note") == "before\n"
    copy.close()
