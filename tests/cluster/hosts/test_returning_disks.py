"""Under systemd, a server serves again by itself when its disk or its mount is back."""

from __future__ import annotations

import contextlib
import os
import subprocess

import pytest
from cluster.hosts.systemd_hosts import SystemdHost, own_cgroup
from harness.wait import eventually

from curve_py.linux.programs import run_program

SERVER, MOUNT = "curve-chunkserver@1", r"'srv-disk\x2d1.mount'"
WAIT = f"curve-mount-wait@{SERVER}"
MOUNT_UNIT = """[Unit]
DefaultDependencies=no
AssertPathExists=!/run/unplugged
[Mount]
What=/var/lib/disk
Where=/srv/disk-1
Options=bind
"""


def shown(host, name, unit=SERVER):
    return host.run(f"systemctl show -P {name} {unit}").strip()


def await_state(host, unit, state):
    eventually(lambda: shown(host, "ActiveState", unit), f"{unit} {state}", holds=state.__eq__)


def log(host):
    return host.run(f"journalctl -o cat -u {SERVER}")


def await_serving(host, times):
    eventually(lambda: log(host).count('"serving"') >= times, "a store that serves", seconds=120)


def test_a_server_follows_its_mount_unless_the_operator_has_stopped_it(host):
    (host.root / "etc/systemd/system").mkdir(exist_ok=True)
    (host.root / "etc/systemd/system" / MOUNT.strip("'")).write_text(MOUNT_UNIT)
    host.run(f"mkdir /var/lib/disk && systemctl daemon-reload && systemctl start {MOUNT}")
    host.run("CURVE_WAL_BYTES=64MiB curve init --disk /srv/disk-1 --size 128MiB")
    await_serving(host, 1)

    host.run(f"systemctl stop {MOUNT}")
    assert (shown(host, "ActiveState"), shown(host, "ActiveState", WAIT)) == ("inactive", "active")
    host.run("mount --bind /var/lib/disk /srv/disk-1")
    await_serving(host, 2)
    await_state(host, WAIT, "inactive")

    # Nothing waits after the operator's stop, whether that comes before the mount's or after it.
    for first, second in ((SERVER, MOUNT), (MOUNT, SERVER)):
        host.run(f"systemctl start {SERVER} && systemctl stop {first} && systemctl stop {second}")
        await_state(host, WAIT, "inactive")
        host.run(f"systemctl start {MOUNT}")
        assert (shown(host, "ActiveState"), shown(host, "Job")) == ("inactive", "")

    # As at a boot without the disk.
    host.run(f"systemctl stop {MOUNT} && touch /run/unplugged && ! systemctl start {SERVER}")
    await_state(host, WAIT, "active")
    # The server formats no other disk in that place, and does not start faster than before.
    host.run("install -d -o curve /var/lib/other && mount --bind /var/lib/other /srv/disk-1")
    eventually(lambda: shown(host, "SubState") == "auto-restart", "a refusal", seconds=120)
    await_state(host, WAIT, "inactive")
    assert host.run("ls -A /srv/disk-1") == ""


def test_a_disk_that_returns_under_another_number_is_served(new_disk, tmp_path):
    if not (os.path.exists("/lib/systemd/systemd") and own_cgroup()):
        pytest.skip("it needs systemd and a writable cgroup2 hierarchy")
    disk, back = new_disk(), new_disk()
    image = tmp_path / "disk-0.img"
    with contextlib.ExitStack() as stack:
        host = SystemdHost(tmp_path / "host", 1, [disk])
        stack.callback(host.close)
        host.connect()
        host.run(f"CURVE_WAL_BYTES=64MiB curve init --disk {disk}")
        await_serving(host, 1)
        pid = shown(host, "MainPID")

        stack.callback(subprocess.run, ["chattr", "-i", image], check=False)
        if subprocess.run(["chattr", "+i", image], check=False).returncode:  # writes then fail
            pytest.skip("the temporary directory has no immutable files")
        host.run(f"rm /dev/disk/by-partuuid/* {disk}*")
        eventually(lambda: "the store is closed" in log(host), "the fault", seconds=120)
        run_program("dd", f"if={image}", f"of={back}", "bs=1M", "conv=sparse,fsync")
        run_program("partx", "--update", back)
        assert shown(host, "MainPID") == pid

        number = os.stat(back).st_rdev
        host.run(f"mknod {back} b {os.major(number)} {os.minor(number)} && udevadm settle")
        await_serving(host, 2)
