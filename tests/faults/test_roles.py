"""All metaservers, an exporter or its client die. tests/basic/test_leaders.py has the leaders."""

from __future__ import annotations

import pytest
from harness.cluster import RunningCluster
from harness.faults import Nbd, checked_load, connect, more
from harness.programs.exits import kill_and_wait

from curve_py.client import Cluster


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


def exported(servers: RunningCluster, cluster: Cluster, name: str) -> tuple[str, int]:
    """Address and pid of a new export of a new volume."""
    address = f"unix:{servers.directory}/{name}.sock"
    cluster.volumes().create(name, "64MiB")
    answer = servers.curve("volume", "export", name, "--nbd", address)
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
        healthy.curve("volume", "unexport", "client-death")
        cluster.volumes().delete("client-death")


def test_an_exporter_that_is_killed(healthy: RunningCluster) -> None:
    """What it has acknowledged is there when it is exported again."""
    with healthy.connect() as cluster:
        address, pid = exported(healthy, cluster, "exporter")
        client = Nbd(address, "exporter")
        for number in range(64):
            client.write(number * 4096, bytes([number]) * 4096)
        kill_and_wait(pid)
        healthy.curve("volume", "export", "exporter", "--nbd", address)
        client = Nbd(address, "exporter")
        for number in range(64):
            assert client.read(number * 4096, 4096) == bytes([number]) * 4096
        client.close()
        healthy.curve("volume", "unexport", "exporter")
        cluster.volumes().delete("exporter")
