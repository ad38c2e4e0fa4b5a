"""Hosts lose all their metaservers, and come back by the commands of docs/guides/recovery.md."""

from __future__ import annotations

import os
import shlex
import shutil
import time
from pathlib import Path

import pytest
from cluster.hosts.machines import Machine
from cluster.hosts.systemd_hosts import REINSTALL, healthy, metaservers
from harness.wait import eventually

from curve_py.client import Cluster
from curve_py.client.discovery.client_settings import read_client_settings
from curve_py.service.restore_mark import RESTORE_MARK

CONTENT = b"kept" * 1024
STOP_POSTGRES = "kill -QUIT $(cat /tmp/postmaster.pid)"


@pytest.fixture
def machines(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    made = [Machine(tmp_path / name) for name in ("one", "two", "three")]
    yield made
    for machine in made:
        machine.stop()


def wait_for_voters(machine, count):
    def states():
        return [
            (m["state"], m["is_up"]) for m in machine.curve("metaserver", "list")["metaservers"]
        ]

    eventually(states, holds=lambda found: found == [("voter", True)] * count, pause_seconds=0.5)


def test_one_command_for_each_metaserver_and_one_for_the_restore(machines, tmp_path):
    one, two, three = machines
    for machine in machines:
        machine.disk = tmp_path / f"disk-{machine.address}"
        machine.disk.mkdir()
    token = one.set_up("init", "--disk", one.disk, "--size", "64MiB")["token"]
    one.wait_for_stores(1)
    two.set_up("join", token, "--disk", two.disk, "--size", "64MiB")
    wait_for_voters(one, 2)
    one.wait_for_stores(2)
    one.curve("pool", "create", "--replicas", "2", "--accept-risk", "--copysets", "2")
    with Cluster.connect(metaservers=[f"{one.address}:7101"], secret=one.layout.secret_file) as c:
        c.volumes().create("data", "1MiB")
        with c.volumes().open("data") as volume:
            volume.write(0, CONTENT)
    assert "its log is newer" in two.refusal("init", "--restore")
    eventually(  # a service asks for the list only every few seconds
        lambda: len(read_client_settings(one.layout).metaservers) == 2, "both metaservers are known"
    )

    # The second host gets a new system disk, and the first one only loses a directory.
    keyring = shutil.copy(two.layout.secret_file, tmp_path / "keyring")
    one.stop("metaserver")
    two.stop()
    assert "still has a log" in one.refusal("init", "--restore")
    shutil.rmtree(one.layout.metaserver_dir)
    shutil.rmtree(two.layout.root)
    assert "--secret-file" in two.refusal("init", "--restore", "--disk", two.disk)

    words = ("init", "--restore", "--secret-file", keyring, "--disk", two.disk)
    token = two.set_up(*words)["token"]
    eventually(lambda: two.curve("metaserver", "list"))
    two.set_up(*words)
    assert "waits for the restore already" in one.refusal("init", "--restore")
    one.set_up("join", "--metaserver")
    wait_for_voters(two, 2)
    three.set_up("join", token, "--metaserver")
    wait_for_voters(two, 3)
    two.stop("metaserver")  # those that have joined must not found a cluster
    report = one.curve("metadata", "restore")

    names = [each["name"] for each in three.curve("volume", "list")["volumes"]]
    assert len(names) == 1, report
    with Cluster.connect(metaservers=[f"{one.address}:7101"], secret=keyring) as c:  # noqa: SIM117
        with c.volumes().open(names[0]) as volume:
            assert volume.read(0, len(CONTENT)) == CONTENT
    two.set_up("join")
    wait_for_voters(three, 3)
    eventually(lambda: not (two.layout.metaserver_dir / RESTORE_MARK).exists())


def postgres(command):
    link = Path(os.environ.get("CURVE_BUILD", "build")) / "bin/postgres"
    assert link.exists(), "no PostgreSQL: the stage `long` of tools/test installs it"
    settings = f"PATH={link.resolve().parent}:$PATH PGHOST=/tmp PGDATA=/srv/pg PGDATABASE=postgres"
    return f"cd / && env {settings} setpriv --reuid=nobody --regid=nogroup --clear-groups {command}"


def sql(host, statement):
    return host.run(postgres(f"psql --no-psqlrc -Atc {shlex.quote(statement)}")).strip()


def start_postgres(host):
    host.run("mount $(curve volume attach pg) /srv && chown nobody /srv")
    host.run("test -d /srv/pg || { " + postgres("initdb --data-checksums --auth=trust") + "; }")
    options = "--external_pid_file=/tmp/postmaster.pid -k /tmp --listen_addresses="
    host.run(postgres(f"pg_ctl start -w -l /tmp/postgres.log -o '{options}'"))


@pytest.fixture
def three_hosts(hosts):
    """The first can attach volumes."""
    hosts[0].run("mknod /dev/fuse c 10 229 && mknod /dev/loop-control c 10 237")
    hosts[0].run("mount --make-rshared /")  # as systemd does outside containers
    yield hosts[:3]
    hosts[0].spawn(f"{STOP_POSTGRES}; umount -l /srv; systemctl stop curve-agent").communicate()


@pytest.mark.long
@pytest.mark.timeout(1800)
def test_postgresql_has_every_commit_after_a_restore(three_hosts):
    """It commits until the restore fences it. The third host also loses its system disk."""
    one, two, three = three_hosts
    token = one.curve(f"init --disk-class ssd --disk {one.disks[0]}")["token"]
    for host in (two, three):
        host.curve(f"join {token} --disk-class ssd --disk {host.disks[0]}")
    one.run("curve volume create pg 256MiB && mkfs.ext4 -q $(curve volume attach pg)")
    one.run("curve snapshot create pg@empty")
    start_postgres(one)
    sql(one, "CREATE TABLE commits (id serial PRIMARY KEY)")
    # psql prints an id only after its commit, and stops at the first error.
    insert = "yes 'INSERT INTO commits DEFAULT VALUES RETURNING id;' | "
    client = postgres("psql --no-psqlrc -qAt -v ON_ERROR_STOP=1")
    writer = one.spawn(f"{insert} ({client}) >/var/lib/acknowledged 2>/dev/null")

    def acknowledged():
        return (one.root / "var/lib/acknowledged").read_text().split()

    def commit_more():
        least = len(acknowledged()) + 200
        eventually(lambda: len(acknowledged()) >= least, "PostgreSQL commits", seconds=120)

    time.sleep(60)  # the age of the changes that a restore must bring back
    before = metaservers(one)
    for host in (one, two, three):
        host.run("systemctl kill -s KILL curve-metaserver && rm -r /var/lib/curve/meta")
    commit_more()
    three.run(f"{REINSTALL} /var/lib/curve")
    commit_more()

    token = two.curve("init --restore")["token"]
    one.curve("join --metaserver")
    three.curve(f"join {token} --disk {three.disks[0]}")
    assert writer.poll() is None
    report = {each["kind"] for each in one.curve("metadata restore")["differences"]}
    assert "copy_used" in report
    assert "volume_recovered" not in report

    writer.communicate(timeout=300)
    one.run(f"{STOP_POSTGRES}; timeout 120 sh -c 'until umount /srv; do sleep 1; done'")
    one.run("curve volume detach pg")
    start_postgres(one)
    stored = set(sql(one, "SELECT id FROM commits").split())
    print(f"{len(acknowledged())} commits were acknowledged, and {len(stored)} are stored.")
    assert not set(acknowledged()) - stored
    one.run(postgres("pg_amcheck --install-missing --heapallindexed"))
    one.run(postgres("pg_ctl stop") + " && " + postgres("pg_checksums --check"))
    assert [each["name"] for each in one.curve("snapshot list")["snapshots"]] == ["pg@empty"]
    healthy(one)
    after = metaservers(one)
    assert after.keys() == before.keys()
    assert not set(after.values()) & set(before.values())
    one.run("umount /srv && curve volume detach pg")
