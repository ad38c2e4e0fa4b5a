"""The guide to projects from top to bottom, on a storage host and two hosts with only node keys."""

from __future__ import annotations

import re

import pytest
from harness.paths import ROOT
from harness.wait import eventually

pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]

GUIDE = ROOT / "docs/guides/projects.md"
SMALL = {"2TiB": "256MiB", "1TiB": "32MiB", "100GiB": "64MiB"}
SHOP, LAB = "--secret shop.key", "--secret lab.key"
VIEWS = (
    *("status", "health", "events", "top --once", "pool list", "pool show default"),
    *("project list", "project show", "volume list", "snapshot offers"),
)


def steps(heading):
    """The commands below a heading, those in a table too, with small sizes."""
    section = GUIDE.read_text().partition(f"# {heading}\n")[2].partition("\n#")[0]
    section = re.sub("|".join(SMALL), lambda size: SMALL[size[0]], section)
    return re.findall(r"(?m)^(?:    |\|[^|]*\| `)(curve [^`\n]*)", section)


def at_home(host, command, code=0):
    """Runs in the directory that has the teams' keys."""
    return host.run(f"cd /tmp && {command}", code)


def disk_io(host, command, code=0):
    """Direct I/O to the guest's disk, as with `cache=none`."""
    return host.run(f"qemu-io -f raw -t none -c '{command}' $(cat /tmp/device) >&2", code)


def attach(host, options=""):
    device = re.search(r"/dev/[\w./-]*\w", host.run(f"curve volume attach shop.vm1 {options}"))[0]
    (host.root / "tmp/device").write_text(device)


def create_two_teams(one):
    *commands, narrow, unlimit, give, adopt, delete = steps("Two teams")
    for command in commands:
        at_home(one, command)
    at_home(one, "curve key create lab-ci --role provisioner --project lab --output lab.key")
    at_home(one, f"curve volume create lab.notes 16MiB {LAB}")

    one.run("curve volume create logs 16MiB && curve volume create web.db 16MiB")
    assert "--adopt" in one.run("curve project create web", code=1)
    for command in (narrow, unlimit, give, adopt):
        one.run(command)
    assert "shop.logs" in at_home(one, f"curve volume list {SHOP}")
    one.run(delete, code=1)
    one.run("curve volume delete web.db")
    eventually(lambda: one.run(delete), retry_on=AssertionError, pause_seconds=1)
    one.run("curve project update shop --pool fast --pool default --quota 256MiB")


def clone_a_golden_image(one):
    at_home(one, "qemu-img create -f qcow2 debian-13.qcow2 16M")
    at_home(one, "qemu-io -c 'write -P 1 0 4M' debian-13.qcow2")
    for command in steps("A golden image"):
        at_home(one, command)
    assert "debian@v1" in at_home(one, f"curve snapshot offers {SHOP}")
    assert "debian" not in at_home(one, f"curve snapshot offers {LAB}")
    assert "clone of debian@v1" in at_home(one, f"curve volume show shop.vm1 {SHOP}")
    at_home(one, f"curve volume clone debian@v1 lab.vm1 {LAB}", code=1)
    at_home(one, f"curve snapshot delete debian@v1 {SHOP}", code=1)
    one.run("curve snapshot withdraw debian@v1")
    at_home(one, f"curve volume clone debian@v1 shop.vm2 {SHOP}", code=1)


def reach_the_quotas(one):
    refusal = at_home(one, f"curve volume create shop.big 256MiB {SHOP}", code=1)
    assert "its quota admits 256 MiB" in refusal
    assert refusal.count("an admin") == 1
    fill = (
        "from curve_py.client import Cluster\n"
        'with Cluster.connect() as cluster, cluster.volumes().open("shop.db") as volume:\n'
        '    for mib in range(48): volume.write(mib << 20, b"x" * (1 << 20))'
    )
    one.run(f"python -c '{fill}'")
    eventually(
        lambda: one.spawn(f"cd /tmp && curve health {SHOP}").communicate()[0],
        holds=lambda said: "quota" in said,
        seconds=120,
        pause_seconds=2,
    )
    snapshot = f"curve snapshot create shop.db@full {SHOP}"
    assert "quota" in at_home(one, snapshot, code=1)
    one.run(f"python -c '{fill}'")  # writes never fail for a quota
    at_home(one, f"curve snapshot create lab.notes@free {LAB}")
    look_as_each_team(one)
    [raise_the_quota] = steps("When a quota is reached")
    at_home(one, f"{raise_the_quota} {SHOP}", code=1)
    one.run(raise_the_quota)
    at_home(one, snapshot)


def look_as_each_team(one):
    for key, other in ((SHOP, "lab"), (LAB, "shop")):
        for view in VIEWS:
            output, errors = one.spawn(f"cd /tmp && curve {view} {key}").communicate()
            print(f"# {view} {key}\n{output}{errors}")
            assert output
            assert not re.search(rf"\b{other}\b", output + errors)
    for command in ("volume show shop.{}", "volume delete shop.{}", "snapshot create shop.{}@x"):
        existing, missing = (
            at_home(one, f"curve {command.format(name)} {LAB}", code=1).replace(name, "NAME")
            for name in ("vm1", "vm9")
        )
        assert existing == missing


def look_under_load(one, guest):
    def writes(key):
        """The column WRITES/S of the project's only pool in use."""
        return int(at_home(one, f"curve project show {key}").split()[-3])

    write = "qemu-io -f raw -t none -c 'write 8M 4k' $(cat /tmp/device) >/dev/null"
    load = guest.spawn(f"until [ -e /tmp/stop ]; do {write}; sleep 0.1; done")
    try:
        eventually(lambda: writes(SHOP) > 0, pause_seconds=1)
        assert "shop.vm1" in at_home(one, f"curve top --once {SHOP}")
        assert "shop" not in at_home(one, f"curve top --once {LAB}")
        assert writes(LAB) == 0
    finally:
        (guest.root / "tmp/stop").touch()
        load.communicate()


def migrate_and_take_over(one, a, b):
    publish, migrate, steal = steps("A guest that migrates")
    a.run("curve volume attach shop.vm1", code=1)
    at_home(one, publish)
    attach(a)
    disk_io(a, "read -P 1 0 4M")
    look_under_load(one, a)
    disk_io(a, "write -P 2 0 64k")
    b.run("curve volume attach shop.vm1 --migrate", code=1)
    at_home(one, migrate)
    attach(b, "--migrate")
    disk_io(b, "read -P 2 0 64k")
    disk_io(a, "write -P 3 0 64k")
    a.run("curve volume detach shop.vm1")
    disk_io(b, "read -P 3 0 64k")
    a.run("curve volume attach shop.vm1 --migrate", code=1)

    at_home(one, migrate.replace("--node b", "--node a"))
    attach(a, "--migrate")
    b.run("curve volume detach shop.vm1")
    disk_io(a, "write -P 4 0 64k")
    a.run("ip link set eth0 down")  # dead to the cluster, and able to come back with its device
    at_home(one, steal)
    attach(b)
    disk_io(b, "write -P 5 64k 64k")
    a.run("ip link set eth0 up")
    disk_io(a, "write -P 6 0 128k", code=1)
    disk_io(b, "read -P 4 0 64k")
    disk_io(b, "read -P 5 64k 64k")
    a.run("curve volume detach shop.vm1")
    a.run("curve volume attach shop.vm1", code=1)


def test_two_teams_follow_the_guide(hosts, request):
    one, a, b, _ = hosts
    one.run(f"curve init --disk-class ssd --disk {one.disks[0]}")
    for pool in ("default", "fast"):
        one.run(f"curve pool create {pool} --replicas 1 --accept-risk --copysets 2")
    token = one.run("curve join-token --node").strip()
    for host, name in ((a, "a"), (b, "b")):
        host.run("mknod /dev/fuse c 10 229 && mknod /dev/loop-control c 10 237")
        host.run("mount --make-rshared /")  # as systemd does outside containers
        detach = "ip link set eth0 up; curve volume detach shop.vm1; systemctl stop curve-agent"
        request.addfinalizer(lambda host=host, detach=detach: host.spawn(detach).communicate())
        host.run(f"echo {token} | curve join - --name {name}")

    create_two_teams(one)
    clone_a_golden_image(one)
    reach_the_quotas(one)
    migrate_and_take_over(one, a, b)
