"""The commands of the guides, on hosts with a real systemd.

For the runbooks, a client on the first host verifies its I/O throughout, and each command is killed
a few times before it may finish. The commands that set up gateways, share servers and workers are
read from their guides.
"""

from __future__ import annotations

import os
import re
import tarfile

import pytest
from cluster.hosts.systemd_hosts import REINSTALL, VERIFIED_IO, healthy, metaservers
from harness.clients.nvme_host import HOST_NQN
from harness.nodes.shares import OLD_GANESHA
from harness.paths import ROOT
from harness.wait import eventually

from curve_py.linux.programs import run_program

pytestmark = [pytest.mark.long, pytest.mark.timeout(1800)]


def interrupted(host, words):
    for seconds in (0.8, 1.5, 3):
        host.run(f"timeout -s KILL {seconds} curve {words}; test $? != 1")
    return host.curve(words)


def stores(host):
    listed = host.curve("chunkserver list")["chunkservers"]
    return {each["server"]: each for each in listed if each["life"] != "removed"}


def grow_from_one_host_to_three(one, two, three, join):
    assert "3 replicas need as many different" in one.run(
        "curve pool update default --replicas 3", code=1
    )
    for host in (two, three):
        host.curve(f"{join} --disk {host.disks[0]}")
    one.curve("pool update default --replicas 3")
    healthy(one)
    assert {each["replica_count"] for each in stores(one).values()} == {8}
    assert "Add a chunkserver" in three.run("curve leave", code=1)


def grow_stores(one, two, four, join):
    four.run("mkdir /var/lib/store")
    four.curve(f"{join} --disk /var/lib/store --size 256MiB")
    before = stores(one)
    assert "stays at" in two.run("curve disk grow")
    image = run_program("losetup", "-nO", "BACK-FILE", two.disks[0]).stdout.strip()
    os.truncate(image, 1 << 30)
    run_program("losetup", "--set-capacity", two.disks[0])
    interrupted(two, "disk grow")
    interrupted(four, "disk grow /var/lib/store --size 512MiB")
    for name, mib in (("host2", 350), ("host4", 230)):
        eventually(
            lambda name=name: stores(one)[name]["capacity_bytes"] - before[name]["capacity_bytes"],
            holds=lambda gain, mib=mib: gain > mib << 20,
        )
    assert not any(each["maintenance_until_ms"] for each in stores(one).values())
    healthy(one)


def replace_disks(one, two, three):
    before = stores(one)
    interrupted(three, f"disk replace {before['host3']['name']} {three.disks[1]}")
    assert not run_program("wipefs", three.disks[0]).stdout
    healthy(one)

    two.run("systemctl stop curve-chunkserver@1")
    eventually(lambda: stores(one)["host2"]["state"] != "up")
    assert "--erase" in two.run(f"curve disk replace chunkserver-1 {two.disks[0]}", code=1)
    interrupted(two, f"disk replace {two.disks[0]} {two.disks[1]}")
    after = stores(one)
    assert after["host2"]["data_address"] == before["host2"]["data_address"]
    assert all(after[name]["store_id"] != before[name]["store_id"] for name in ("host2", "host3"))
    healthy(one)


def reinstall_hosts(one, two, three, four, join):
    before, ids = stores(one), metaservers(one)
    three.run(f"{REINSTALL} /var/lib/curve")
    interrupted(three, f"{join} --disk {three.disks[1]}")
    healthy(one)
    two.run(REINSTALL)  # its metaserver's directory survives
    interrupted(two, f"{join} --disk {two.disks[1]}")
    healthy(one)
    four.run(f"{REINSTALL} /var/lib/curve && hostname localhost")
    four.curve(f"{join} --disk /var/lib/store")
    healthy(one)
    after = stores(one)
    assert {n: s["store_id"] for n, s in after.items()} == {
        n: s["store_id"] for n, s in before.items()
    }
    assert [address for address, node in metaservers(one).items() if node != ids[address]] == [
        "10.0.0.3"
    ]


def move_one_host(one, two):
    assert "cannot listen" in two.run("curve host move 10.0.0.12", code=1)
    assert "still answers" in one.run("curve host move 10.0.0.2=10.0.0.12", code=1)
    two.run("ip addr del 10.0.0.2/24 dev eth0 && ip addr add 10.0.0.12/24 dev eth0")
    assert interrupted(two, "host move 10.0.0.12")["finished"]
    healthy(one)
    one.run("systemctl restart curve-metaserver")  # its file has the old address, or none
    healthy(one)
    assert set(metaservers(one)) == {"10.0.0.1", "10.0.0.12", "10.0.0.3"}
    assert stores(one)["host2"]["data_address"].startswith("10.0.0.12:")


def leave_and_die(one, three, four):
    interrupted(three, "leave")
    assert (
        three.run("ls -d /etc/curve /var/lib/curve* /etc/systemd/system/curve*; pgrep curve-; :")
        == ""
    )
    assert not run_program("wipefs", three.disks[1]).stdout
    assert set(metaservers(one)) == {"10.0.0.1", "10.0.0.12"}
    token = one.curve("join-token")["token"]
    three.curve(f"join {token} --disk-class ssd --disk {three.disks[1]}")
    healthy(one)

    three.close()
    eventually(lambda: stores(one)["host3"]["state"] != "up")
    assert "--lost" in one.run("curve host remove host3", code=1)
    interrupted(one, "host remove host3 --lost")
    four.curve("join --metaserver")
    healthy(one)
    assert set(stores(one)) == {"host1", "host2", "host4"}


def move_all_hosts(one, two, four):
    numbers = {one: 1, two: 12, four: 4}
    pairs = " ".join(f"10.0.0.{number}=10.1.0.{number}" for number in numbers.values())
    for host, number in numbers.items():
        host.run(f"ip addr flush eth0 && ip addr add 10.1.0.{number}/24 dev eth0")
    assert not one.curve(f"host move {pairs}")["finished"]

    one.curve("diagnostics /var/lib/without-quorum.tar.gz")
    with tarfile.open(one.root / "var/lib/without-quorum.tar.gz") as archive:
        read = {m.name.partition("/")[2]: archive.extractfile(m).read().decode() for m in archive}
    assert "metaservers_no_quorum" in read["cluster/health.json"]
    assert '"serving"' in read["host/logs/metaserver.log"]
    assert "curve_" in read["metrics/10.1.0.1_7301.txt"]

    assert all(host.curve(f"host move {pairs}")["finished"] for host in (two, four))
    healthy(one)
    assert set(metaservers(one)) == {"10.1.0.1", "10.1.0.12", "10.1.0.4"}


def test_a_cluster_changes_its_shape_under_verified_io(hosts):
    one, two, three, four = hosts
    token = one.curve(f"init --disk-class ssd --disk {one.disks[0]}")["token"]
    join = f"join {token} --disk-class ssd"
    one.curve("pool create --replicas 1 --accept-risk --copysets 8")
    one.curve("volume create data 256MiB --stripe-count 16")
    client = one.spawn(VERIFIED_IO)
    assert client.stdout.readline() == "attached\n", client.communicate()

    grow_from_one_host_to_three(one, two, three, join)
    grow_stores(one, two, four, join)
    replace_disks(one, two, three)
    reinstall_hosts(one, two, three, four, join)
    move_one_host(one, two)
    leave_and_die(one, three, four)
    digest, errors = client.communicate()
    assert client.returncode == 0, errors

    move_all_hosts(one, two, four)
    assert two.run(f"{VERIFIED_IO} digest") == digest


def steps(guide, heading):
    """All command lines below a heading, up to the next one."""
    text = (ROOT / "docs/guides" / guide).read_text().replace("HOST_NQN", HOST_NQN)
    section = text.partition(f"# {heading}\n")[2].partition("\n#")[0]
    return re.findall(r"(?m)^ {4,}(\S.*?)(?: +#.*)?$", section)


def over_nvme(host, printed, statement):
    """Uses the first path that works, of the `nvme connect` commands that Curve has printed."""
    paths = re.findall(r"nvme connect .*-a (\S+) -s (\d+) -n (\S+)", printed)
    (host.root / "tmp/nvme_host.py").write_text(
        (ROOT / "tests/harness/clients/nvme_host.py").read_text()
    )
    tries = (
        f"""python -c 'import nvme_host; disk = nvme_host.Host("{ip}:{port}", "{nqn}"); """
        f"{statement}'"
        for ip, port, nqn in paths
    )
    host.run(f"cd /tmp; {' || '.join(tries) or 'false'}")


WRITE, VERIFY = 'disk.write(0, b"x" * 4096)', 'assert disk.read(0, 4096) == b"x" * 4096'


def set_up_gateways(one, two, card):
    join, *export = steps("nvme.md", "Gateways")
    one.run(join)
    interrupted(two, join.removeprefix("curve "))
    printed = one.run(" && ".join(export))
    over_nvme(card, printed, WRITE)
    one.run("curve leave --gateway")
    assert "only working path" in two.run("curve leave --gateway", code=1)
    assert "curve leave --gateway" in two.run("curve leave", code=1)
    over_nvme(card, printed, VERIFY)

    issue, join, *export = steps("nvme.md", "Curve runs on the card")
    interrupted(card, join.removeprefix("curve ").replace(" - ", f" {one.run(issue).strip()} "))
    printed = one.run(" && ".join(export))
    over_nvme(card, printed, WRITE)
    one.run("curve security rotate-secret")
    card.run("systemctl stop 'curve-*' && systemctl restart multi-user.target")  # as at a boot
    eventually(lambda: over_nvme(card, printed, VERIFY) is None, retry_on=AssertionError)
    assert "--accept-risk" in card.run("curve leave --gateway", code=1)
    assert "only working path" in one.run("curve host remove card1", code=1)


def set_up_shares_and_workers(one, two, node):
    join, create = steps("shares.md", "On several hosts")
    for host in (two, node):
        run_program("cp", "-a", OLD_GANESHA.resolve().parent, host.root / "var/lib/ganesha")
        host.run("ln -s /var/lib/ganesha/ganesha.nfsd /usr/local/sbin/")
        host.run("ln -sf /proc/self/mounts /etc/mtab")
    two.run(join)
    one.run(create.replace("100GiB", "300MiB"))
    assert "No other share server" in two.run("curve leave --share-server", code=1)

    issue, join = steps("several-hosts.md", "Gateways, share servers and workers")
    node.run(f"echo {one.run(issue).strip()} | {join}")
    two.run("curve leave --share-server")
    eventually(
        lambda: one.curve("share show data")["share"],
        holds=lambda share: (share["server"], share["state"]) == ("host3", "serving"),
        pause_seconds=1,
    )
    one.run("curve share delete data")

    key = one.run("curve key create ci --role provisioner --output /tmp/ci >&2 && cat /tmp/ci")

    def back_up(host, name):
        """Only the worker of this host can reach the directory."""
        (host.root / "tmp/ci").write_text(key)
        host.run("chmod 600 /tmp/ci && install -d -o curve /var/lib/backups")
        one.run(f"curve snapshot create disk@{name}")
        as_ci = "--metaservers 10.0.0.1:7101 --secret /tmp/ci"
        host.run(f"curve backup create disk@{name} --to /var/lib/backups {as_ci}")
        host.run(f"curve backup verify disk@{name} --from /var/lib/backups {as_ci}")

    back_up(node, "first")
    said = node.run("curve leave --worker")
    one.run(said.partition("run: ")[2])
    [join] = steps("tasks.md", "Workers")
    two.run(join)
    back_up(two, "second")


def test_the_guides_set_up_gateways_share_servers_and_workers(hosts, request):
    one, two, node, card = hosts
    for host in (two, node):
        host.run("mknod /dev/fuse c 10 229 && mknod /dev/loop-control c 10 237")
        host.run("mount --make-rshared /")  # as systemd does outside containers
        stop = "systemctl stop curve-share-server curve-agent"
        request.addfinalizer(lambda host=host, stop=stop: host.spawn(stop).communicate())
    token = one.curve(f"init --disk-class ssd --disk {one.disks[0]}")["token"]
    two.curve(f"join {token} --no-metaserver --disk-class ssd --disk {two.disks[0]}")
    one.curve("pool create --replicas 1 --accept-risk --copysets 2")

    set_up_gateways(one, two, card)
    set_up_shares_and_workers(one, two, node)

    assert [key["name"] for key in one.curve("key list")["keys"] if not key["expires_at_ms"]] == [
        *("ci", "gateway:card1", "gateway:host2", "node:card1", "node:host3"),
        *("share-server:host3", "worker:host2"),
    ]
    for host in (node, card):
        assert "may not" in host.run("curve key list", code=1)
    node.run("ip addr del 10.0.0.3/24 dev eth0 && ip addr add 10.0.0.13/24 dev eth0")
    node.run("curve host move 10.0.0.13")
    eventually(lambda: "10.0.0.13" in one.run("curve share list"), pause_seconds=1)
    node.run("curve leave --share-server --accept-risk && curve leave")
    assert node.run("ls -d /etc/curve /var/lib/curve*; pgrep curve-; :") == ""
    assert one.curve("host remove host3")["keys"][:2] == ["node:host3", "share-server:host3"]
