"""docs/guides/several-hosts.md on four hosts that each run a real systemd."""

from __future__ import annotations

import re

import pytest
from harness.wait import eventually

pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]

USE_A_VOLUME = """python -c '
from curve_py.client import Cluster
with Cluster.connect() as cluster, cluster.volumes().open("data") as volume:
    print(volume.read(0, 4096).count(1))
    volume.write(0, bytes([1]) * 4096)
'"""


def interrupt(host, command, path):
    """Kills the command as soon as it has created `path`."""
    wait = f"while [ ! -e {path} ] && kill -0 $!; do sleep 0.01; done"
    host.run(f"{command} & {wait}; kill -9 $!; wait $!", code=137)


def services(result):
    return [service["name"] for service in result["services"]]


def test_from_bare_hosts_to_a_cluster_that_survives_its_first_host(hosts):
    one, two, three, four = hosts
    hidden = "unshare -m sh -c 'mount -t tmpfs tmpfs /run && curve init'"
    assert "--no-start" in one.run(hidden, code=1)
    assert "sudo" in one.run("setpriv --reuid=nobody curve init", code=1)
    assert not (one.root / "etc/curve").exists()

    init = f"umask 077; curve init --disk-class ssd --disk {one.disks[0]}"
    interrupt(one, init, "/var/lib/curve/meta/wal")
    interrupt(one, init, "/etc/curve/chunkserver-1.toml")
    [token] = re.findall(r"curve1-\S+", one.run(init))
    assert one.run("cat /etc/curve/chunkserver-*.toml").count("/dev/disk/by-partuuid/") == 2

    four.run(f"echo {token} >/tmp/token")
    assert services(four.curve("join --token-file /tmp/token")) == ["agent"]
    join = f"curve join {token} --disk-class ssd --disk {two.disks[0]}"
    interrupt(two, join, "/etc/curve/metaserver.toml")
    interrupt(two, join, "/var/lib/curve/meta/wal")
    three.run("mkdir '/var/lib/my disk'")
    other = three.spawn(
        f"curve join {token} --disk-class ssd --disk '/var/lib/my disk' --size 256MiB"
    )
    said = two.run(join) + "".join(other.communicate())
    assert other.returncode == 0, said
    assert "The pool 'default' was created" in said, said
    assert "of the class ssd: 'default'." in said, said
    assert services(three.curve("join")) == ["metaserver", "chunkserver-1", "agent"]
    stopped = three.run("systemctl stop curve-chunkserver@1 && curve join")
    assert "services: metaserver, agent.\nThe chunkserver-1 does not run." in stopped, stopped
    three.run("curve join --disk '/var/lib/my disk'")
    assert services(four.curve(f"join {token} --disk {four.disks[0]}")) == [
        "chunkserver-1",
        "agent",
    ]
    two.run("curve volume create data 64MiB && curve security rotate-secret")
    assert two.run(USE_A_VOLUME) == "0\n"
    export = "curve volume export data --nbd tcp:10.0.0.2:10809"
    assert "NBD has no authentication" in two.run(export, code=1)
    two.run(f"{export} --allow-any-host && curve volume unexport data")

    # The files of the first host name only its own metaserver, which now loses its data.
    for host in (one, four):
        host.run("until grep -qr 10.0.0.3 /var/lib/curve-agent/metaservers; do sleep 0.2; done")
    one.run("until grep -qr 10.0.0.3 /var/lib/curve-state; do sleep 0.2; done")
    one.run("systemctl stop 'curve-*' && rm -r /var/lib/curve/meta")
    assert three.run(USE_A_VOLUME) == "4096\n"
    one.run("systemctl start curve-chunkserver@1 curve-agent")
    eventually(
        lambda: {s["state"] for s in one.curve("chunkserver list")["chunkservers"]} == {"up"}
    )
    assert "has lost the log" in one.run("curve init", code=1)
    one.run("curve join --replace-metaserver 10.0.0.1:7101")

    two.run("systemctl stop 'curve-*' && systemctl restart multi-user.target")  # as at a boot
    two.run("systemctl is-active curve-chunkserver@1 && systemctl is-active curve-metaserver")
    for host in hosts:
        assert "10.0.0.3:7101" in host.run("curve status")


def test_a_minimal_host_that_allows_io_uring_only_to_a_group(host):
    host.run("mkdir /var/lib/disk && rm -f /bin/kill")
    sysctls = "/proc/sys/kernel/io_uring"
    if not (host.root / f"{sysctls[1:]}_disabled").exists():
        pytest.skip("Linux before 6.6 has no such sysctl")
    # These files hide the real ones, which belong to the whole machine.
    host.run(f"echo 1 >/run/disabled && mount --bind /run/disabled {sysctls}_disabled")
    host.run(f"echo 54321 >/run/group && mount --bind /run/group {sysctls}_group")
    init = "curve init --disk /var/lib/disk --size 64MiB"
    assert "kernel.io_uring_group" in host.run(init, code=1)
    assert "kernel.io_uring_disabled denies" in host.run("curve node doctor --json")
    assert not (host.root / "etc/curve").exists()

    host.run(f"groupadd --gid 54321 curve && {init}")
    assert host.run("id -g curve") == "54321\n"
    host.run("systemctl reload curve-agent")
