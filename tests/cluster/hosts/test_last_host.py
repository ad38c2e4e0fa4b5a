"""A host shuts down after the servers of its volume, under a real systemd."""

from __future__ import annotations

import time

import pytest
from harness.wait import eventually

pytestmark = pytest.mark.system

# The job of shutdown.target is what tells systemd that it is stopping. It waits for the other unit.
UNITS = {
    "shutdown.target": "[Unit]\nDefaultDependencies=no\nWants=slow.service\nAfter=slow.service",
    "slow.service": "[Unit]\nDefaultDependencies=no\n[Service]\nType=oneshot\nExecStart=sleep 1d",
    "curve-agent.service.d/stay.conf": "[Unit]\nDefaultDependencies=no",  # as behind a mount
}


def test_stalled_io_fails_only_in_a_shutdown(hosts):
    host = hosts[0]
    host.run("mknod /dev/fuse c 10 229 && mknod /dev/loop-control c 10 237")
    for name, text in UNITS.items():
        (path := host.root / "etc/systemd/system" / name).parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text + "\n")
    host.run(
        f"curve init --disk {host.disks[0]} && curve pool create default --replicas 1 --accept-risk"
    )
    host.run("echo stop_seconds = 1 >>/etc/curve/agent.toml && systemctl restart curve-agent")
    host.run("curve volume create busy 16MiB && curve volume create idle 16MiB")
    eventually(lambda: host.run("curve volume attach busy --persist || true"))
    host.run("curve volume attach idle --persist")
    try:
        host.run("systemctl stop curve-chunkserver@1")
        writer = host.spawn("dd if=/dev/zero of=/dev/curve/busy bs=4k count=1 oflag=direct")
        time.sleep(15)
        assert writer.poll() is None

        host.run("systemctl start --no-block shutdown.target")
        assert "Input/output error" in writer.communicate(timeout=120)[1]
        [lost] = eventually(
            lambda: host.run("journalctl -u curve-agent | grep 'is lost' || true").splitlines()
        )
        assert "busy" in lost
        assert "Its host shuts down" in lost
    finally:
        host.spawn("systemctl stop curve-agent").communicate()
