"""Clients keep their files, locks and data while a share moves to another server."""

from __future__ import annotations

import os
import re
import signal
from pathlib import Path

from vm.common.remote import eventually_in_guest
from vm.share import workloads
from vm.share.claims import MIB
from vm.share.loads import Load, finish
from vm.share.share_bed import FLOATING
from vm.share.workloads import DATA

from curve_py.proto import share_pb2


def test_a_killed_server_is_replaced(bed, guest_servers, claim):
    """Its node stays up, and is one of the clients."""
    shared = claim("killed", 512 * MIB)
    server = bed.server_of("killed")
    loads = [Load(shared.start_pod(node)) for node in guest_servers]
    unsynced = loads[1].pod.call(os.open, DATA / "unsynced", os.O_CREAT | os.O_WRONLY)
    loads[1].pod.call(os.write, unsynced, b"u" * MIB)
    loads[1].pod.call(workloads.send_without_commit, unsynced)
    generation = bed.share("killed").generation
    server.end("share-server", signal.SIGKILL)
    assert bed.server_of("killed", generation) is not server
    loads[1].pod.call(os.close, unsynced)
    assert loads[0].pod.call(Path.read_bytes, DATA / "unsynced") == b"u" * MIB
    finish(loads)


def test_a_killed_ganesha_is_started_again(bed, host_servers, nodes, claim):
    shared = claim("crashed", 512 * MIB)
    server = bed.server_of("crashed")
    loads = [Load(shared.start_pod(node)) for node in nodes]
    generation = bed.share("crashed").generation
    for pid in server.ganesha_pids():
        server.remote.call(os.kill, pid, signal.SIGKILL)
    bed.server_of("crashed", generation)
    finish(loads)


def test_a_stopping_server_hands_over(bed, guest_servers, claim):
    shared = claim("handed", 512 * MIB)
    first = bed.server_of("handed")
    loads = [Load(shared.start_pod(node)) for node in guest_servers]
    generation = bed.share("handed").generation
    assert first.end("share-server") == 0
    assert bed.server_of("handed", generation) is not first
    finish(loads)


def test_ganesha_is_upgraded_under_mounted_claims(bed, host_servers, nodes, claim):
    old, new = host_servers
    bed.serve_from([])
    old.start_server("old-ganesha.nfsd")
    try:
        shared = claim("upgraded", 512 * MIB)
        loads = [Load(shared.start_pod(node)) for node in nodes]
        loads[0].pod.call(workloads.move_and_list, DATA / "old")
        generation = bed.share("upgraded").generation
        new.start_server()
    finally:
        old.end("share-server")
    assert bed.server_of("upgraded", generation) is new
    loads[1].pod.call(workloads.move_and_list, DATA / "new")
    finish(loads)


def test_a_share_grows_under_writes(host_servers, nodes, claim):
    shared = claim("resized", 512 * MIB)
    loads = [Load(shared.start_pod(node)) for node in nodes]
    shared.expand(2048 * MIB)
    for load in loads:
        eventually_in_guest(lambda pod=load.pod: pod.size_bytes() > 1900 * MIB, "the new size")
    finish(loads)


def test_a_server_that_is_cut_off_gives_up_its_share(bed, host_servers, nodes, claim):
    shared = claim("cut", 512 * MIB)
    server = bed.server_of("cut")
    loads = [Load(shared.start_pod(node)) for node in nodes]
    generation = bed.share("cut").generation
    server.set_link("nomaster")
    try:
        assert bed.server_of("cut", generation) is not server
        for load in loads:
            load.advance()
    finally:
        server.set_link("master bridge")
    eventually_in_guest(server.remote.answers, "the node's return")
    eventually_in_guest(lambda: not server.ganesha_pids(), "the end of the old Ganesha")
    eventually_in_guest(
        lambda: "/volume " not in server.shell("cat /proc/mounts"), "the old server's unmount"
    )
    finish(loads)


def test_the_printed_mount_command_follows_a_floating_address(bed, host_servers, outsider):
    said = bed.curve(f"share create floating 512MiB --address {FLOATING}",
                     f"--allow {outsider.address}")  # fmt: skip
    (command,) = re.findall(r"mount -t .*", said)
    # mount(8) looks for its helper only in /sbin.
    outsider.shell("mount -t tmpfs sbin /sbin; cp $(command -v mount.nfs) /sbin")
    outsider.shell(f"mount -t tmpfs mnt /mnt; {command}; umount /sbin")
    load = Load(outsider.start_pod(Path("/mnt/floating")))
    for number in (signal.SIGKILL, signal.SIGTERM):
        server, generation = bed.server_of("floating"), bed.share("floating").generation
        server.end("share-server", number)
        assert bed.server_of("floating", generation) is not server
        load.advance()
        server.start_server()
    finish([load])
    load.pod.stop()
    outsider.shell("umount /mnt/floating /mnt")
    bed.curve("share delete floating")
    for node in host_servers:
        eventually_in_guest(lambda at=node: FLOATING not in at.shell("ip address"), "its release")


def test_a_node_unstages_while_no_server_runs(bed, host_servers, nodes, claim):
    shared = claim("orphan", 512 * MIB)
    shared.start_pod(nodes[1]).call(Path.write_text, DATA / "file", "kept")
    for node in host_servers:
        node.end("share-server")
    assert bed.share("orphan").state == share_pb2.SHARE_STATE_UNASSIGNED
    shared.leave(nodes[1])
    host_servers[0].start_server()
    assert shared.start_pod(nodes[1]).call(Path.read_text, DATA / "file") == "kept"


def test_a_node_dies_that_is_both_server_and_client(bed, guest_servers, outsider, claim):
    shared = claim("died", 512 * MIB)
    bed.curve(f"share update died --allow {outsider.address}")
    server = bed.server_of("died")
    (survivor,) = set(guest_servers) - {server}
    victim, load = Load(shared.start_pod(server)), Load(shared.start_pod(survivor))
    assert recorded_clients(server) == {server.address, survivor.address}
    generation, synced = bed.share("died").generation, victim.counts()
    server.die()
    assert bed.server_of("died", generation) is survivor
    # Ganesha would keep the dead node's record until its grace period has run out.
    assert server.address not in recorded_clients(survivor)
    load.pod.call(workloads.verify_load, victim.path, *synced)
    assert load.pod.call(workloads.lock, victim.path) is not None
    outsider.mount(bed.share("died"))
    late = Load(outsider.start_pod(Path("/mnt")))
    finish([load, late])
    late.pod.stop()
    outsider.shell("umount /mnt")


def recorded_clients(server):
    """The addresses in Ganesha's recovery records."""
    paths = server.shell(f"find {server.directory}/server -path '*/volume/recovery/*'")
    return set(re.findall(r"(\d+\.\d+\.\d+\.\d+)-\(", paths))
