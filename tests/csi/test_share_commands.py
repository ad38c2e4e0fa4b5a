"""`curve share` as a new user runs it: on a cluster of `curve up`, with the real Ganesha.

The user's machine is a network namespace, because Ganesha listens on every address.
"""

import os
import re
import shutil
import subprocess
import tempfile
from pathlib import Path

import pytest
from harness.clients.nfs_client import NfsClient, NfsError
from harness.cluster import RunningCluster, processes_of
from harness.networks import Networks
from harness.nodes.csi import MIB, end_processes_of
from harness.nodes.shares import GANESHA
from harness.wait import eventually

HOME, OTHER = "home", "other"


class Machine(RunningCluster):
    def __init__(self, directory, networks):
        super().__init__(directory)
        self.networks = networks

    def run(self, *arguments, json=True, prefix=()):
        path = ("env", f"PATH={GANESHA.parent}:{os.environ['PATH']}")
        prefix = self.networks.command(HOME, [*path, *prefix])
        return super().run(*arguments, json=json, prefix=prefix)

    def say(self, line, code=0, prefix=()):
        done = self.run(*line.split(), json=False, prefix=prefix)
        assert done.returncode == code, done
        return done.stdout + done.stderr

    def mount(self, printed, host=HOME):
        """A client with the address, port and path of the mount command in that text."""
        found = re.search(r"mount -t nfs -o \S*port=(\d+)\S* ([\d.]+):(\S+) /mnt/", printed)
        assert found, printed
        return NfsClient(self.networks.namespace(host), found[2], int(found[1]), found[3])

    def read(self, printed, path, host=HOME):
        """Unmounts afterwards, so that the next start of the share needs no grace period."""
        with self.mount(printed, host) as client:
            try:
                return client.read_file(path)
            finally:
                client.unmount()

    def mounts(self):
        lines = Path("/proc/self/mounts").read_text().splitlines()
        return [line.split()[1] for line in lines if f" {self.directory}/" in line]


@pytest.fixture(scope="module")
def running():
    networks = Networks([HOME, OTHER])
    networks.make()
    folder = Path(tempfile.mkdtemp(prefix="curve-share-user-"))
    machine = Machine(folder / "c", networks)
    try:
        machine.up("--metaservers", "1", "--chunkservers", "1")
        yield machine
    finally:
        machine.run("down")
        end_processes_of(folder)
        for target in reversed(machine.mounts()):
            subprocess.run(["umount", "--lazy", target], check=False)
        networks.remove()
        shutil.rmtree(folder, ignore_errors=True)


def test_a_machine_that_cannot_serve_is_told_so_before_anything_is_created(running):
    configs = sorted(running.directory.glob("etc/*"))
    said = running.say("share create data 1GiB", 1, prefix=("env", "PATH=/nowhere"))
    assert "needs ganesha.nfsd and mkfs.xfs" in said
    assert "apt-get install nfs-ganesha nfs-ganesha-vfs xfsprogs" in said
    said = running.say("share create data 1GiB", 1, prefix=("setpriv", "--bounding-set=-sys_admin"))
    assert "needs root (CAP_SYS_ADMIN)" in said
    assert running.curve("volume", "list") == {"volumes": []}
    assert sorted(running.directory.glob("etc/*")) == configs


def test_the_life_of_a_share(running):
    created = running.say("share create data 300MiB")
    assert "Started a share server on this machine." in created
    assert "It admits only this machine (127.0.0.1/32)." in created
    with running.mount(created) as client:
        client.write_file("hello", b"text")
        size_bytes = client.total_bytes()
        running.say("share resize data 600MiB")
        assert client.total_bytes() > size_bytes + 250 * MIB
        client.unmount()
    assert running.say("health").startswith("OK\n")

    # Another machine mounts a floating address, while it is allowed.
    other = running.networks.address(OTHER)
    floating = f"{other.rpartition('.')[0]}.200"
    updated = running.say(f"share update data --address {floating} --allow {other}")
    assert f" {floating}:/data " in updated
    assert running.read(updated, "hello", OTHER) == b"text"
    running.say(f"share update data --disallow {other}")
    with pytest.raises(NfsError):
        running.read(updated, "hello", OTHER)
    running.say("share update data --address none")

    # Work on the device by hand, which leaves a file without a name.
    assert "is a share, which this node serves" in running.say("volume attach data", 1)
    device = running.curve("volume", "attach", "data", "--steal")["device"]["device"]
    assert "share_not_served" in running.say("health", 2)
    target = running.directory.with_name("repair")
    target.mkdir()
    subprocess.run(["mount", device, target], check=True)
    try:
        assert (target / "export" / "hello").read_bytes() == b"text"
        (orphan := target / "export" / "orphan").mkdir()
        (orphan / "file").write_bytes(b"found")
        inode = (orphan / "file").stat().st_ino
    finally:
        subprocess.run(["umount", target], check=True)
    subprocess.run(["xfs_repair", device], check=True, capture_output=True)
    spoil = ["-c", "path /export/orphan", "-c", "write core.mode 0"]
    subprocess.run(["xfs_db", "-x", *spoil, device], check=True, capture_output=True)
    running.say("volume detach data")
    eventually(lambda: running.curve("share", "show", "data")["share"]["settled"])
    assert running.read(created, "hello") == b"text"

    said = running.say("volume repair data")
    assert "moving to lost+found" in said
    eventually(lambda: running.curve("share", "show", "data")["share"]["settled"])
    (found,) = running.directory.glob("share-server/shares/*/volume/export/lost+found.*")
    assert running.read(created, f"{found.name}/{inode}") == b"found"
    running.say(re.search("`curve (snapshot delete .*)`", said)[1])

    assert running.curve("down")["stopped"][:2] == ["share-server", "agent"]
    assert not running.mounts()
    assert running.curve("up")["started"][-2:] == ["agent", "share-server"]
    assert running.say("health").startswith("OK\n")
    assert running.read(created, "hello") == b"text"

    def read_as(name):
        eventually(lambda: running.curve("share", "show", name)["share"]["settled"])
        return running.read(running.say(f"share show {name}"), "hello")

    running.say("volume rename data files")
    assert read_as("files") == b"text"
    running.say("pool update --trash-time 1h")
    assert "is in the trash" in running.say("share delete files")
    running.say("trash restore files --as data")
    assert read_as("data") == b"text"

    running.say("share delete data --skip-trash")
    assert running.curve("share", "list")["shares"] == []

    # This machine is admitted to a floating address too, and a killed server is cleared away.
    created = running.say(f"share create second 300MiB --address {floating}")
    with running.mount(created) as client:
        assert client.names() == []
    running.crash("share-server")
    running.say("down --delete")
    assert not running.directory.exists()
    assert not running.mounts()
    eventually(lambda: not processes_of(running.directory))
