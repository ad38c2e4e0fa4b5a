"""R18 on a strict cluster: what a ticket reaches, and what a capture of its network shows."""

from __future__ import annotations

import json
import os
import subprocess
import time
import urllib.request
from contextlib import ExitStack, closing
from dataclasses import replace

import pytest
from harness.clients import wire_peer as wire
from harness.cluster import RunningCluster
from harness.paths import module_command
from harness.programs.pauses import paused
from harness.wait import eventually

from curve_py.access.credential import RELOAD_SECONDS
from curve_py.access.files import write_file
from curve_py.access.keyring import Adoption, Step
from curve_py.client import AttachMode, Cluster
from curve_py.client.core.calls import run
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.client.events import operations as events
from curve_py.records import volume_map

DATA = b"ticketed" * 512


@pytest.fixture(scope="module")
def strict(module_directory):
    running = RunningCluster(module_directory("strict"))
    try:
        running.up("--strict", "--metaservers=1", "--chunkservers=1")
        running.curve("security", "data-tls", "off")  # WirePeer speaks no TLS
        yield running
    finally:
        running.run("down", "--delete")


class Scene:
    """Volumes that the library has attached, and connections that use their tickets directly."""

    def __init__(self, running, stack):
        self.stack = stack
        self.client = stack.enter_context(running.connect())
        self.store = ClusterDirectory(running.directory).load().chunkservers[0]

    def create(self, name):
        self.client.volumes().create(name, "16MiB")
        volume = self.open(name)
        volume.write(0, DATA)
        return volume

    def open(self, name, mode=AttachMode.SHARED):
        return self.stack.enter_context(self.client.volumes().open(name, mode))

    def dial(self):
        return self.stack.enter_context(closing(wire.WirePeer(self.store.data_address)))

    def peer(self, volume, **hello):
        section = volume.attachment.encoded_map[-84:]
        return self.dial().log_in(section[32:64], section[:32], **hello)

    def place(self, volume):
        """The copyset, the id and the epoch for the volume's requests."""
        found, peer = volume_map.decode(volume.attachment.encoded_map), self.peer(volume)
        for index in range(len(found.copysets)):
            place = found.pool_id << 32 | index, found.volume_id, found.epoch
            if ask(peer, wire.READ, *place)[1][32:].startswith(DATA):
                return place
        raise AssertionError("no copyset has the volume's data")


@pytest.fixture
def scene(strict):
    with ExitStack() as stack:
        yield Scene(strict, stack)


def ask(peer, kind, copyset, *fields, **more):
    peer.ask(wire.PROBE, copyset)  # for the term
    return peer.ask(kind, copyset, *fields, **more)


def test_a_ticket_reaches_only_its_volume_epoch_and_mode(scene):
    writer, other = scene.create("mine"), scene.create("other")
    reader = scene.open("mine", AttachMode.READ_ONLY)
    writing, reading, foreign = map(scene.place, (writer, reader, other))
    as_writer, as_reader = scene.peer(writer), scene.peer(reader)
    for kind in (wire.READ, wire.WRITE, wire.ZERO, wire.BLOCK_STATUS, wire.CHANGED):
        assert ask(as_writer, kind, *foreign) == (wire.UNAUTHENTICATED, b"")
        assert ask(as_reader, kind, *writing) == (wire.UNAUTHENTICATED, b"")
        assert ask(as_writer, kind, *writing, chunk=1) == (wire.INVALID, b"")
    for kind in (wire.WRITE, wire.ZERO):
        assert ask(as_reader, kind, *reading)[0] == wire.READ_ONLY
    assert writer.read(0, 4096) == other.read(0, 4096) == DATA

    assert ask(as_writer, wire.WRITE, *writing)[0] == wire.OK
    with scene.client.volumes().open("mine", steal=True) as thief:
        assert thief.read(0, 512) == b"x" * 512
    assert ask(as_writer, wire.WRITE, *writing)[0] == wire.FENCED


def test_a_ticket_admits_no_server_and_the_secret_no_client(scene, strict):
    with pytest.raises(ConnectionError, match="needs a ticket"):
        scene.dial().log_in(scene.client.credential.secret())
    scene.client.volumes().create("posing", "16MiB")
    key = strict.directory / "poser.key"
    strict.curve("key", "create", "poser", "--role=admin", f"--output={key}")
    scene.client = scene.stack.enter_context(Cluster.connect(strict.directory, secret=key))
    volume = scene.open("posing")
    volume.write(0, DATA)
    for role in (wire.STORE, wire.METASERVER):
        with pytest.raises(ConnectionError, match="does not admit a server"):
            scene.peer(volume, role=role)
    with urllib.request.urlopen(f"http://{scene.store.http_address}/metrics") as page:
        count = page.read().split(b"\ncurve_chunkserver_access_refusals_total ")[1].split()[0]
    assert float(count) >= 3
    (event,) = eventually(
        lambda: run(scene.client.client, events.list_events("admit a server", "", 0, 0, 1)).events
    )
    assert (event.action, event.subject, event.key) == ("access.deny", "posing", "poser")


def test_a_ticket_displaces_only_its_own_connections(scene):
    victim, greedy = scene.create("victim"), scene.create("greedy")
    place, identity = scene.place(victim), os.urandom(16)
    scene.peer(greedy, identity=identity, counter=8)
    honest = scene.peer(victim, identity=identity, counter=1)
    oldest = scene.peer(greedy, identity=identity, counter=9)
    for _ in range(16):
        scene.peer(greedy)
    with pytest.raises(ConnectionError):
        oldest.ask(wire.PROBE, 0)
    assert ask(honest, wire.READ, *place)[0] == wire.OK
    scene.peer(victim, identity=identity, counter=2)  # R13
    with pytest.raises(ConnectionError):
        honest.ask(wire.PROBE, 0)


def test_a_comparison_shows_nothing_of_another_volume(scene):
    volume, snapshots = scene.create("golden"), scene.client.snapshots()
    first = snapshots.create("golden@a")[0].snapshot_id
    volume.write(4096, DATA)
    snapshots.create("golden@b")
    clone = scene.client.volumes().clone("golden@a", "sibling").volume_id
    second = scene.open("golden@b", AttachMode.READ_ONLY)
    assert second.block_status(0, 8 * 4096, changed_since=first) == b"\x02"
    assert second.block_status(0, 8 * 4096, changed_since=clone) == b"\xff"


def test_a_resize_brings_a_larger_ticket(scene):
    volume = scene.create("growing")
    watcher = scene.open("growing")
    volume.resize(48 << 20)
    volume.write(40 << 20, DATA)
    eventually(lambda: watcher.size == 48 << 20)
    assert watcher.read(40 << 20, 4096) == DATA


def test_io_and_reconnects_need_no_metaserver(scene, strict):
    volume = scene.create("alone")
    (metaserver,) = strict.pids("meta").values()
    with paused(metaserver):
        for _ in range(16):  # they displace the library's connection
            scene.peer(volume)
        volume.write(4096, DATA)
        assert volume.read(0, 8192) == DATA * 2
        assert volume.stats()["reconnects"] > 0


def test_an_outdated_ticket_ends_and_is_replaced(scene, strict):
    volume = scene.create("rotated")
    stolen, keyring = scene.peer(volume), scene.client.credential.keyring()
    newer = replace(keyring, secrets=(os.urandom(32),), generation=keyring.generation + 1)
    write_file(strict.directory / "secret", newer)
    with pytest.raises(ConnectionError):
        eventually(lambda: not stolen.ask(wire.PROBE, 0))
    with pytest.raises(ConnectionError, match="current ticket"):
        scene.peer(volume)
    assert volume.read(0, 4096) == DATA


@pytest.mark.long
def test_an_open_cluster_sends_no_ticket_in_plaintext(scene, strict):
    """A client that has only the bare secret also works in the middle of a rotation."""
    keyring = scene.client.credential.keyring()
    scene.create("open").close()
    switched = replace(
        keyring,
        secrets=(os.urandom(32), keyring.secret),
        generation=keyring.generation + 1,
        access=Adoption.USED,
        steps=(Step.DROP_SECRET,),
        managed=True,  # so that the metaserver does not take the step
    )
    write_file(strict.directory / "secret", switched)
    time.sleep(RELOAD_SECONDS)  # every use from now on reads the file again
    with (
        Cluster.connect(strict.directory, secret=keyring.secret) as bare,
        bare.volumes().open("open") as volume,
    ):
        assert volume.attachment.ticket_generation == 0
        assert volume.read(0, 4096) == DATA
    scene.dial().log_in(keyring.secret)


@pytest.mark.long
def test_data_that_leaves_the_host_is_encrypted_unless_tls_is_off(tmp_path):
    apart = ["unshare", "--map-root-user", "--net", "--pid", "--mount-proc", "--kill-child"]
    command = [*apart, *module_command("cluster.captured_cluster"), tmp_path]
    said = subprocess.check_output(command, timeout=300)
    by_default, plain, encrypted, _, within_host = states = json.loads(said)
    for seen in states:
        assert seen["traffic"] >= 3  # to the leader, to a follower at least, and back
    assert not any(seen["name"] for seen in (by_default, plain, encrypted))
    assert plain["copies"] > 2.9 < within_host["copies"]
    assert by_default["copies"] == encrypted["copies"] == 0
