"""SIGKILL and SIGSTOP of every role under checked load."""

from __future__ import annotations

import json
import os
import signal

import pytest
from harness.cluster import RunningCluster
from harness.faults import Nbd, checked_load, connect, curve, more
from harness.wait import eventually

from curve_py.client import Cluster


@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGSTOP])
def test_a_chunkserver(healthy: RunningCluster, number: signal.Signals) -> None:
    """It leads a third of what is written, and follows in the rest."""
    victim = healthy.description.chunkservers[0 if number == signal.SIGKILL else 1].name
    with checked_load(healthy, f"chunkserver-{number.name}") as loads:
        more(loads, 50)
        healthy.signal(victim, number)
        more(loads, 200)
        if number == signal.SIGSTOP:
            healthy.signal(victim, signal.SIGCONT)
        else:
            healthy.start()
        more(loads, 200)
        healthy.caught_up()


@pytest.mark.long
def test_metaservers_are_not_needed_for_io(healthy: RunningCluster) -> None:
    with checked_load(healthy, "no-metaservers") as loads:
        for metaserver in healthy.description.metaservers:
            healthy.crash(metaserver.name)
        more(loads, 200)
        # A chunkserver starts and serves with no metaserver up.
        victim = healthy.description.chunkservers[0].name
        healthy.crash(victim)
        healthy.local.start_missing(healthy.local.directory.load())
        more(loads, 200)
        healthy.start()


@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGSTOP])
def test_the_metaserver_leader_under_creates(
    healthy: RunningCluster, number: signal.Signals
) -> None:
    made = []
    with healthy.connect() as cluster:

        def create(count: int) -> None:
            for _ in range(count):
                name = f"{number.name}-{len(made)}"
                cluster.volumes().create(name, "1GiB")
                made.append(name)

        create(10)
        leader = healthy.metaserver_leader()
        healthy.signal(leader, number)
        create(20)
        if number == signal.SIGSTOP:
            healthy.signal(leader, signal.SIGCONT)
        healthy.start()
        create(10)
        names = [volume.name for volume in cluster.volumes().list()]
        assert sorted(name for name in names if name.startswith(number.name)) == sorted(made)
        for name in made:
            cluster.volumes().delete(name)


def exported(servers: RunningCluster, cluster: Cluster, name: str) -> tuple[str, int]:
    """Address and pid of a new export of a new volume."""
    address = f"unix:{servers.directory}/{name}.sock"
    cluster.volumes().create(name, "64MiB")
    answer = json.loads(curve(servers, "volume", "export", name, "--nbd", address))
    return address, int(answer["export"]["pid"])


def test_death_of_an_nbd_client(healthy: RunningCluster) -> None:
    with healthy.connect() as cluster:
        address, _ = exported(healthy, cluster, "client-death")
        survivor = Nbd(address, "client-death")
        survivor.write(0, b"a" * 4096)
        # In the middle of a request, with answers on their way, and in the negotiation.
        dead = Nbd(address, "client-death")
        dead.send(1, 8192, 65536, b"b" * 1000)
        dead.socket.close()
        dead = Nbd(address, "client-death")
        for _ in range(20):
            dead.send(0, 0, 1024 * 1024)
        dead.socket.close()
        connect(address).close()
        assert survivor.read(0, 4096) == b"a" * 4096
        assert survivor.read(8192, 4096) == bytes(4096)  # half a request is none
        survivor.close()
        curve(healthy, "volume", "unexport", "client-death")
        cluster.volumes().delete("client-death")


def test_an_exporter_that_is_killed(healthy: RunningCluster) -> None:
    """What it has acknowledged is there when it is exported again."""
    with healthy.connect() as cluster:
        address, pid = exported(healthy, cluster, "exporter")
        client = Nbd(address, "exporter")
        for number in range(64):
            client.write(number * 4096, bytes([number]) * 4096)
        os.kill(pid, signal.SIGKILL)
        # Not a child of this process: gone, or a zombie that nobody has collected.
        eventually(lambda: not os.path.exists(f"/proc/{pid}/exe"), "the exporter ends")
        curve(healthy, "volume", "export", "exporter", "--nbd", address)
        client = Nbd(address, "exporter")
        for number in range(64):
            assert client.read(number * 4096, 4096) == bytes([number]) * 4096
        client.close()
        curve(healthy, "volume", "unexport", "exporter")
        cluster.volumes().delete("exporter")
