"""Cut networks: every server and every client on a host of its own, under load that is checked.

The hosts are network namespaces (networks.py); a cut drops what arrives and tells nobody. Two
clients with processes of their own read and write the same sectors (load_client.py); at the end of
each test their whole history must be linearizable (history.py), without one I/O error, and every
replica catches up once the network is whole.
"""

from __future__ import annotations

import contextlib
import random
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
from harness.faults import MIB, VOLUME_BYTES, Load, more
from harness.loads.history import check
from harness.networked_cluster import CLIENTS, Net
from harness.networks import Networks, NotAllowedError, links, namespaces
from harness.wait import eventually

from curve_py.client import AttachMode

FLAPS = 12


@contextlib.contextmanager
def made_net(path: Path, chunkservers: int) -> Iterator[Net]:
    net = None
    try:
        try:
            net = Net(path, chunkservers)
        except NotAllowedError as error:
            pytest.skip(f"no network namespaces or no nftables here: {error}")
        yield net
    finally:
        if net is not None:
            net.remove()


@pytest.fixture(scope="module")
def made(module_directory: pytest.TempPathFactory) -> Iterator[Net]:
    with made_net(module_directory("partitions"), 3) as net:
        net.servers.start()
        yield net


@pytest.fixture
def net(made: Net) -> Iterator[Net]:
    yield made
    made.networks.heal()
    made.servers.all_run()


def test_hosts_leave_nothing() -> None:
    networks = Networks(["one", "two"])
    before = links()
    try:
        networks.make()
    except NotAllowedError as error:
        pytest.skip(f"no network namespaces or no nftables here: {error}")
    try:
        mine = set(map(networks.namespace, ["one", "two", "switch"]))
        assert mine <= set(namespaces())
        ping = [sys.executable, "-c", _CONNECT, networks.address("two")]
        assert subprocess.run(networks.command("one", ping), check=False).returncode == 0
        networks.deafen("two", ["one"])
        assert subprocess.run(networks.command("one", ping), check=False).returncode == 1
        networks.heal()
        assert subprocess.run(networks.command("one", ping), check=False).returncode == 0
    finally:
        networks.remove()
    assert not mine & set(namespaces())
    eventually(lambda: links() == before, "the links are gone")


@pytest.mark.long
def test_a_target_that_its_peers_do_not_reach_is_given_up(tmp_path: Path) -> None:
    """It tells the metaservers that it is well, and is never filled: another one is.

    On a network of its own, so before those who share one.
    """
    with made_net(tmp_path / "five", 5) as net:
        for name in net.metaservers:
            config = net.servers.local.directory.config_file(name)
            config.write_text("fill_patience_seconds = 8.0\n" + config.read_text())
        net.servers.start()
        lost, *others, bad = (server for server in net.servers.description.chunkservers)
        with net.servers.connect() as cluster:

            def replicas() -> list[set[str]]:
                return [
                    {r.data_address for r in copyset.replicas} for copyset in cluster.copysets()
                ]

            def given_up() -> set[str]:
                return {
                    task.target_address
                    for task in cluster.tasks().ended
                    if "has got nothing more" in task.cancelled
                }

            before = replicas()
            net.networks.cut([bad.name], [lost.name, *(each.name for each in others)])
            net.servers.crash(lost.name)
            eventually(lambda: bad.data_address in given_up(), "it is given up")
            others_have = {each.data_address for each in others}
            # Those that did not have it have all replicas again, and none there. Those that had it
            # too have lost their majority, and wait for it.
            apart = [n for n, stores in enumerate(before) if bad.data_address not in stores]
            eventually(
                lambda: all(replicas()[n] == others_have for n in apart), "the others are filled"
            )
            net.networks.heal()
            eventually(
                lambda: (
                    all(lost.data_address not in stores for stores in replicas())
                    and cluster.status().copysets_degraded == 0
                ),
                "all are whole",
            )


# Refused at once where the host is reached, silent where it is not.
_CONNECT = """
import socket, sys
try:
    socket.create_connection((sys.argv[1], 9), timeout=1)
except ConnectionRefusedError:
    sys.exit(0)
except TimeoutError:
    sys.exit(1)
"""


def test_a_chunkserver_that_nobody_reaches(net: Net) -> None:
    victim = net.leader()
    with net.load("whole") as loads:
        net.networks.cut([victim], net.others(victim))
        more(loads, 300)


@pytest.mark.parametrize("hears", [True, False])
def test_a_chunkserver_in_one_direction_only(net: Net, hears: bool) -> None:
    """It hears all and nobody hears it, or the other way round."""
    victim = net.leader()
    with net.load(f"one-way-{hears}") as loads:
        if hears:
            for host in net.others(victim):
                net.networks.deafen(host, [victim])
        else:
            net.networks.deafen(victim, net.others(victim))
        more(loads, 300)


def test_a_leader_that_only_its_clients_reach(net: Net) -> None:
    """R9: it answers no read once the others may have elected another."""
    victim = net.leader()
    with net.load("majority") as loads:
        followers = [name for name in net.chunkservers if name != victim]
        net.networks.cut([victim], [*followers, *net.metaservers])
        more(loads, 300)


def test_a_client_that_does_not_reach_a_leader(net: Net) -> None:
    """Its I/O to that leader waits until the network is whole; the other one's goes on."""
    victim = net.leader()
    with net.load("client") as loads:
        net.networks.cut([victim], ["client-1"])
        more(loads[1:], 500)


def test_two_chunkservers_that_do_not_reach_each_other(net: Net) -> None:
    """Whoever the third one follows leads; the other does not disturb it for ever."""
    one, other = net.chunkservers[0], net.chunkservers[1]
    with net.load("partial") as loads:
        net.networks.cut([one], [other])
        more(loads, 400)


@pytest.mark.long
def test_a_network_that_flaps(net: Net) -> None:
    choice = random.Random(11)
    with net.load("flaps") as loads:
        for _ in range(FLAPS):
            for load in loads:
                load.hurry(2000)
            victim, *rest = choice.sample(net.chunkservers, 3)
            if choice.random() < 0.5:
                net.networks.cut([victim], net.others(victim))
            else:
                net.networks.deafen(victim, rest)
            time.sleep(choice.uniform(0.05, 0.7))
            net.networks.heal()
            time.sleep(choice.uniform(0.0, 0.3))
        more(loads, 100)


def test_metaservers_that_are_cut_off(net: Net) -> None:
    """The others elect; I/O does not notice."""
    with net.servers.connect() as cluster, net.load("meta") as loads:
        leader = net.servers.metaserver_leader()
        net.networks.cut([leader], net.others(leader))
        cluster.volumes().create("made-by-the-majority", MIB)
        more(loads, 200)
        net.networks.cut(net.metaservers, [*net.chunkservers, *CLIENTS])
        more(loads, 200)
        net.networks.heal()
        cluster.volumes().delete("made-by-the-majority")


@pytest.mark.long
def test_a_metaserver_that_only_its_peers_reach(net: Net) -> None:
    """They follow it, until it finds that it is of no use: then volumes are attached again."""
    leader = net.servers.metaserver_leader()
    net.networks.cut([leader], [*net.chunkservers, *CLIENTS])
    with net.load("unreached") as loads:
        assert net.servers.metaserver_leader() != leader
        more(loads, 100)


def test_a_writer_that_was_replaced_while_it_was_cut_off(net: Net) -> None:
    """R12: it is not told; still nothing of it is done after the new writer was admitted."""
    with net.servers.connect() as cluster:
        cluster.volumes().create("fenced", VOLUME_BYTES)
        old = Load(net.servers, "fenced", AttachMode.EXCLUSIVE, 0, net.host("client-1"))
        new = None
        try:
            more([old], 200)
            net.networks.cut(["client-1"], net.metaservers)
            more([old], 100)
            new = Load(net.servers, "fenced", AttachMode.EXCLUSIVE, 1, net.host("client-2"))
            fence = time.monotonic_ns()
            more([new], 300)
            eventually(lambda: bool(old.errors()), "the old writer notices")
            net.networks.heal()
            more([new], 100)
            new.end()
            old.end()
            assert old.errors() == {"fenced"}
            assert new.errors() == set()
            late = [o for o in old.history() if o.begin > fence and o.acknowledged]
            assert late == []
            assert check([*old.history(fence), *new.history()]) == []
        finally:
            for load in (old, new):
                if load is not None:
                    load.kill()
        net.servers.caught_up()
        cluster.volumes().delete("fenced")


def test_health_names_the_volume_of_a_client_that_reaches_no_chunkserver(net):
    def findings():
        with net.servers.connect() as cluster:
            return [each for each in cluster.health().findings if each.code.startswith("io_")]

    with net.load("stalled"):
        net.networks.cut(CLIENTS[:1], net.chunkservers)
        [found] = eventually(findings, "a finding about the waiting request")
        assert found.subject == "stalled"
    eventually(lambda: not findings(), "the end of the finding")
