"""A share moves between two servers, while clients keep their file handles, open files and locks.

The client on OUTSIDER mounts the floating address. A client on a node mounts the node's own
address, which its agent forwards.
"""

from __future__ import annotations

import contextlib
import json
import os
import signal
import subprocess
import threading
import time
from pathlib import Path

import pytest
from harness.clients import nfs_client as nfs
from harness.nodes.shares import OUTSIDER, SERVERS, send, share_cluster
from harness.wait import eventually

from curve_py.client.agent import AgentClient
from curve_py.errors import ConflictError

BLOCK_BYTES = 4096


@pytest.fixture(scope="module")
def shares():
    with share_cluster(["node-1", "node-2"]) as cluster:
        for node in cluster.nodes.values():
            # A grace period that does not end early fails the test, by the clients' time limit.
            node.settings |= {"lease_seconds": 90, "grace_seconds": 270}
        yield cluster


@pytest.fixture
def share(shares, request):
    shares.start_nodes()
    created = shares.create(
        request.node.originalname[:40],
        floating_address=shares.spare_address(),
        allowed_networks=[shares.address(OUTSIDER)],
    )
    yield created
    shares.networks.heal()
    shares.delete(created)


def servers_of(shares, share):
    """The present one, and the other."""
    return sorted(shares.nodes.values(), key=lambda node: node.node_id != share.server)


def mount_on(shares, share, node):
    shares.call("RegisterNode", node_id=node.node_id, zone="default")
    shares.call("PublishShare", volume_id=share.volume_id, node_id=node.node_id)
    with AgentClient(node.agent_socket) as agent:
        agent.route_share(share.volume_id)
    return shares.mount(share, node.node_id, address=node.address)


class Writer:
    """Appends synced blocks to a locked file. It must get no error, and lose nothing."""

    def __init__(self, client, name):
        self.client, self.name = client, name
        self._file = client.open(name, create=True)
        client.lock(self._file)
        self._blocks, self._errors = [], []
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()
        self.advances()

    def _run(self):
        try:
            while not self._stop.wait(0.02):
                block = os.urandom(BLOCK_BYTES)
                self.client.write(self._file, BLOCK_BYTES * len(self._blocks), block)
                self._blocks.append(block)
        except Exception as error:
            self._errors.append(error)

    def advances(self):
        count = len(self._blocks) + 1  # the write under way may have been answered before
        eventually(lambda: len(self._blocks) > count or bool(self._errors))
        assert self._errors == []

    def stop(self):
        self._stop.set()
        self._thread.join()
        self.client.disconnect()

    def verify(self):
        self.stop()
        assert self._errors == []
        assert self.client.read_file(self.name) == b"".join(self._blocks)


@contextlib.contextmanager
def writing(client, name):
    writer = Writer(client, name)
    try:
        yield writer
        writer.verify()
    finally:
        client.seconds = 0
        writer.stop()


def assert_locked(shares, share, *writers):
    """Also waits for the end of the grace period."""
    with shares.mount(share) as rival:
        for writer in writers:
            file = rival.open(writer.name)
            with pytest.raises(nfs.NfsError) as refusal:
                rival.lock(file)
            assert refusal.value.status == nfs.DENIED
            rival.close(file)
        rival.unmount()


def records_at_start(node):
    """How many clients the latest Ganesha of the node had to wait for."""
    lines = map(json.loads, (node.directory / "share-server.log").read_text().splitlines())
    return [line["may_reclaim"] for line in lines if "may_reclaim" in line][-1]


def assert_nothing_is_left(node, share):
    eventually(lambda: not node.home(share).exists())
    assert (node.devices(), node.mounts()) == ([], [])
    assert share.floating_address not in node.addresses()


def assert_address_stays_away(shares, share, node):
    """Lets a frozen server go on before it can learn that it has lost the share."""
    eventually(lambda: share.floating_address not in node.addresses())
    shares.networks.cut([node.node_id], [SERVERS])
    send(node.processes(), signal.SIGCONT)
    time.sleep(2)  # two of its renewals
    assert share.floating_address not in node.addresses()


def test_a_mounted_share_is_not_deleted(shares, share):
    stranger = shares.mount(share, SERVERS)
    stranger.renew()  # has a lease, but is not admitted
    with stranger, shares.mount(share) as client:
        client.write_file("file", b"in use")
        eventually(lambda: shares.show(share).report.mounted_from == [shares.address(OUTSIDER)])
        with pytest.raises(ConflictError, match=f"mounted by {shares.address(OUTSIDER)}"):
            shares.call("DeleteVolume", volume_id=share.volume_id)
        client.unmount()
        eventually(lambda: not shares.show(share).report.mounted_from)


def test_a_killed_server_is_replaced_twice_in_one_grace_period(shares, share):
    first, second = servers_of(shares, share)
    with (
        writing(shares.mount(share), "outside") as outside,
        writing(mount_on(shares, share, second), "inside") as inside,
        shares.mount(share) as late,
    ):
        file = late.open("late", create=True)
        late.lock(file)
        verifier = outside.client.write_verifier

        first.stop_server(signal.SIGKILL)
        share = shares.served(share, after=share.generation)
        assert share.server == second.node_id
        outside.advances()
        inside.advances()
        assert outside.client.write_verifier != verifier
        eventually(lambda: share.floating_address not in first.addresses())

        # `late` has not reclaimed yet, so the grace period is still running.
        threads = Path(f"/proc/{second.ganesha(share)}/task").glob("*/comm")
        assert "grace_waker\n" in map(Path.read_text, threads)
        first.start_server()
        second.stop_server(signal.SIGKILL)
        share = shares.served(share, after=share.generation)
        assert (share.server, share.takeovers) == (first.node_id, 2)
        assert records_at_start(first) == 3
        late.write(file, 0, b"with the lock from two servers ago")
        assert_locked(shares, share, outside, inside)
    identity = f"curve-{share.uuid}".encode()
    assert outside.client.identities == [(identity, identity + b"\0")] * 3
    second.start_server()
    assert_nothing_is_left(second, share)


def test_a_stopping_server_hands_its_share_over(shares, share):
    first, second = servers_of(shares, share)
    stranger = shares.mount(share, SERVERS)
    stranger.renew()  # any address can become a client, but its record must not prolong the grace
    stranger.disconnect()
    with (
        writing(shares.mount(share), "outside") as outside,
        writing(mount_on(shares, share, first), "inside") as inside,
    ):
        assert first.stop_server() == 0
        assert_nothing_is_left(first, share)
        share = shares.served(share, after=share.generation)
        assert (share.server, records_at_start(second)) == (second.node_id, 2)
        assert_locked(shares, share, outside, inside)

    # The last server has nobody to hand over to, and leaves nothing behind either.
    assert second.stop_server() == 0
    assert_nothing_is_left(second, share)
    assert shares.show(share).server == ""


@pytest.mark.parametrize("fault", ["cut", "frozen"])
def test_a_server_that_is_only_cut_off_or_frozen_is_fenced(shares, share, fault):
    first, second = servers_of(shares, share)
    with (
        writing(shares.mount(share), "outside") as outside,
        mount_on(shares, share, first) as local,
    ):
        local.write_file("target", b"before")
        script = 'exec 3<>"$0"; echo; read _; printf stale! >&3 && sync /proc/self/fd/3'
        stale = subprocess.Popen(
            ["sh", "-c", script, first.volume(share) / "export" / "target"],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
        )
        stale.stdout.readline()
        frozen = [*first.processes(), *first.processes("agent")] if fault == "frozen" else []
        try:
            send(frozen, signal.SIGSTOP)
            if fault == "cut":
                shares.networks.cut([first.node_id], [SERVERS, OUTSIDER, second.node_id])
            share = shares.served(share, after=share.generation)
            # The record of the client on the dead node is dropped, or grace would not end.
            assert (share.server, records_at_start(second)) == (second.node_id, 1)
            stale.stdin.close()
            outside.advances()
            assert_locked(shares, share, outside)
            if fault == "frozen":
                assert_address_stays_away(shares, share, first)
        finally:
            send(frozen, signal.SIGCONT)
            shares.networks.heal()
            stale.stdin.close()
        assert stale.wait(60) != 0
        stale.stdout.close()
        assert_nothing_is_left(first, share)
        outside.advances()

        # A new mount shows what is on the volume, and not what a server has in its memory.
        os.kill(second.ganesha(share), signal.SIGKILL)
        share = shares.served(share, after=share.generation)
        assert (second.volume(share) / "export" / "target").read_bytes() == b"before"


def test_a_share_is_served_while_the_metaserver_is_away(shares, share):
    (metaserver,) = shares.description.metaservers
    server, _ = servers_of(shares, share)
    with writing(shares.mount(share), "file") as writer:
        shares.crash(metaserver.name)
        try:
            eventually(lambda: "shares stay served" in server.log("share-server"))
            writer.advances()
            assert share.floating_address in server.addresses()
        finally:
            shares.start()
        assert shares.served(share).generation == share.generation


@pytest.mark.long
@pytest.mark.parametrize("silent", ["Ganesha", "agent"])
def test_a_share_moves_away_from_a_silent_ganesha_or_device(shares, share, silent):
    first, second = servers_of(shares, share)
    frozen = [first.ganesha(share)] if silent == "Ganesha" else first.processes("agent")
    with writing(shares.mount(share), "file") as writer:
        try:
            send(frozen, signal.SIGSTOP)
            share = shares.served(share, after=share.generation)
            assert share.server == second.node_id
            assert "has not answered for 15 s" in first.log("share-server")
            assert_locked(shares, share, writer)
        finally:
            send(frozen, signal.SIGCONT)
    assert_nothing_is_left(first, share)
