"""curve-volumes.target under a real systemd. tests/vm/machines has the real libvirt and Docker."""

from __future__ import annotations

import contextlib
import os

import pytest
from cluster.hosts.systemd_hosts import SystemdHost, own_cgroup
from harness.wait import eventually

pytestmark = pytest.mark.system

SERVICES = """python -c '
from curve_py.client.discovery.host_layout import Layout
from curve_py.host.services import Services
Services(Layout(), start=True).{}()'"""
USERS = "libvirtd virtqemud virtstoraged libvirt-guests docker containerd podman-restart"
MOUNT = r"srv-my\x20d\x2db.mount"
FSTAB = r"""
/dev/curve/db /srv/my\040d-b/ ext4 nofail 0 2
UUID=1 /srv/uuid ext4 _netdev,x-systemd.after=curve-agent.service
#/dev/curve/old /srv/old ext4 defaults
/dev/curve/swap none swap sw
/dev/sdb /srv/local ext4 defaults
"""
IDLE = "[Service]\nExecStart=sleep 1d"
UNITS = {
    **{f"{name}.service": IDLE for name in USERS.split()},
    "curve-agent.service.d/idle.conf": f"[Service]\nExecStartPre=\nExecStart=\n{IDLE}",
    # Without udev, a service stands for the device that does not come.
    "late.service": "[Service]\nType=oneshot\nExecStart=sleep 1d",
    MOUNT: "[Unit]\nWants=late.service\nAfter=late.service\n[Mount]\nWhat=none\nType=tmpfs",
}


def write(path, text):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f"{text}\n")


@pytest.fixture
def host(tmp_path):
    if not (os.geteuid() == 0 and os.path.exists("/lib/systemd/systemd") and own_cgroup()):
        pytest.skip("it needs root, systemd and a writable cgroup2 hierarchy")
    with contextlib.closing(SystemdHost(tmp_path / "host", 1, [])) as host:
        host.connect()
        host.run(SERVICES.format("write_units"))
        for name, text in UNITS.items():
            write(host.root / "etc/systemd/system" / name, text)
        write(host.root / "etc/fstab", FSTAB)
        settings = 'directory = "/run/a"\nsecret_file = "/run/s"\nmetaservers = ["127.0.0.1:1"]'
        write(host.root / "etc/curve/agent.toml", settings)
        yield host


def boot(host):
    wanted = " ".join(f"{name}.service" for name in ("curve-agent", *USERS.split()))
    write(host.root / "etc/systemd/system/boot.target", f"[Unit]\nWants={wanted} {MOUNT}")
    host.run("systemctl daemon-reload && systemctl start --no-block boot.target")


def shown(host, name, units):
    return set(host.run(f"systemctl show --value -p {name} {units}").split())


def test_users_wait_for_a_mount_and_outlast_the_agent(host):
    boot(host)
    eventually(lambda: f"Waiting for {MOUNT}" in host.run("journalctl -u curve-volumes-wait"))
    assert shown(host, "ActiveState", USERS) == {"inactive"}
    host.run("systemctl stop late")
    eventually(lambda: shown(host, "ActiveState", USERS) == {"active"})
    assert shown(host, "Result", "curve-volumes-wait") == {"success"}
    mounts = {unit for unit in shown(host, "After", "curve-volumes.target") if ".mount" in unit}
    assert len(mounts) == 2
    assert "srv-uuid.mount" in mounts
    for scope in ("machine-qemu.scope", "docker-1.scope"):
        after = host.run(f"systemd-run --scope --unit {scope} systemctl show -p After {scope}")
        assert "curve-volumes.target" in after

    before = shown(host, "MainPID", USERS)
    host.run(f"systemctl restart curve-agent && {SERVICES.format('remove_units')}")
    assert shown(host, "MainPID", USERS) == before
    assert not list(host.root.glob("etc/systemd/*/curve-*"))
    assert host.run("systemctl list-units --no-legend 'curve-volumes*'") == ""


def test_the_target_is_active_after_its_time_limit_and_the_mount_still_comes(host):
    limit = host.root / "etc/systemd/system/curve-volumes-wait.service.d/override.conf"
    write(limit, "[Service]\nTimeoutStartSec=200ms")
    boot(host)
    eventually(lambda: shown(host, "ActiveState", f"curve-volumes.target {USERS}") == {"active"})
    assert shown(host, "Result", "curve-volumes-wait") == {"timeout"}
    assert shown(host, "ActiveState", f"'{MOUNT}'") == {"inactive"}
    host.run("systemctl stop late")
    eventually(lambda: shown(host, "ActiveState", f"'{MOUNT}'") == {"active"})
