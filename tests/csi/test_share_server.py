"""One share server with a real Ganesha: a share's life, access, growth, directories and faults."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import threading
import urllib.request

import pytest
from harness.clients import nfs_client as nfs
from harness.nodes.csi import MIB
from harness.nodes.shares import OUTSIDER, SERVERS, share_cluster
from harness.programs.exits import has_exited
from harness.programs.pauses import pause, paused
from harness.wait import eventually

from csi_driver.request.volume_request import LABEL_REQUEST
from csi_driver.share_server.helper.volume import RESERVE_BYTES
from curve_py.client.agent import AgentClient


@pytest.fixture(scope="module")
def shares():
    with share_cluster(["node-1", "node-2"]) as cluster:
        cluster.nodes["node-1"].settings |= {
            "allow_nfs_4_0": True,
            "http_listen": f"{cluster.address('node-1')}:9100",
        }
        cluster.nodes["node-2"].start_agent()  # only a client
        yield cluster


@pytest.fixture
def server(shares):
    shares.nodes["node-1"].start()
    return shares.nodes["node-1"]


@pytest.fixture
def share(shares, server, request):
    created = shares.create(request.node.name[:40], allowed_networks=[shares.address(OUTSIDER)])
    yield created
    shares.delete(created)
    assert (server.devices(), server.mounts()) == ([], [])


def status_of(call, *arguments):
    with pytest.raises(nfs.NfsError) as refusal:
        call(*arguments)
    return refusal.value.status


def metric(server, name):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(f"http://{server.settings['http_listen']}/metrics") as answer:
        lines = answer.read().decode().splitlines()
    return next(float(line.split()[1]) for line in lines if line.startswith(f"{name} "))


def test_libnfs_writes_lists_and_reads(shares, server, share, tmp_path):
    def libnfs(program, *arguments):
        command = shares.networks.command(OUTSIDER, [program, *arguments])
        return subprocess.run(command, check=True, capture_output=True, timeout=60).stdout

    def url(path):
        return f"nfs://{server.address}/{share.name}{path}?version=4&nfsport={share.port}"

    (tmp_path / "small").write_bytes(b"from libnfs\n")
    libnfs("nfs-cp", str(tmp_path / "small"), url("/small"))
    large = os.urandom(3 * MIB)
    with shares.mount(share) as client:
        assert client.read_file("small") == b"from libnfs\n"
        client.write_file("large", large)
        assert client.mode() == 0o1777
    assert libnfs("nfs-cat", url("/large")) == large
    assert sorted(line.split()[-1] for line in libnfs("nfs-ls", url("")).splitlines()) == [
        b"large",
        b"small",
    ]

    eventually(lambda: shares.show(share).report.used_bytes > RESERVE_BYTES + 3 * MIB)
    assert metric(server, "curve_share_server_shares_serving") == 1
    table = subprocess.check_output([*server.prefix, "cat", "/proc/self/mounts"], text=True)
    assert "wsync" in next(line for line in table.splitlines() if share.uuid in line)
    log = (server.directory / "share-server.log").read_text().splitlines()
    ganesha = [line for line in map(json.loads, log) if line["logger"] == "ganesha"]
    assert [line["message"] for line in ganesha if line["level"] != "info"] == []
    assert "NFS SERVER INITIALIZED" in [line["message"] for line in ganesha]


def test_only_admitted_addresses_and_privileged_ports_get_in(shares, server, share):
    outsider = shares.address(OUTSIDER)
    with shares.mount(share) as client, shares.mount(share, SERVERS) as stranger:
        file = client.open("file", create=True)
        assert status_of(stranger.handle) == nfs.NOENT
        assert status_of(stranger.read, file, 0, 1) == nfs.ACCESS
        with shares.mount(share, privileged=False) as user:
            assert status_of(user.read, file, 0, 1) == nfs.ACCESS

        shares.served(shares.call("UpdateShare", volume_id=share.volume_id, disallow=[outsider]))
        assert status_of(client.write, file, 0, b"on its open connection") == nfs.ACCESS

        everyone = ["0.0.0.0/0", "::/0", "fd00::1", "fd00:1::/64", "10.0.0.0/8"]
        changed = shares.call("UpdateShare", volume_id=share.volume_id, allow=everyone)
        assert shares.served(changed).generation == share.generation
        stranger.write_file("now", b"admitted")


def test_a_node_is_admitted_as_it_is_published(shares, server, share):
    node = shares.nodes["node-2"]
    publication = {"volume_id": share.volume_id, "node_id": node.node_id}
    shares.call("RegisterNode", node_id=node.node_id, zone="default")
    with shares.mount(share) as client:
        client.write_file("file", b"text")
    shares.call("PublishShare", **publication, read_only=True)
    with AgentClient(node.agent_socket) as agent:
        agent.route_share(share.volume_id)
    with shares.mount(share, node.node_id, address=node.address) as client:
        assert client.read_file("file") == b"text"
        assert status_of(client.write_file, "new", b"text") == nfs.ROFS
    with shares.mount(share, node.node_id) as direct:
        file = direct.open("file", reads_only=True)
        shares.call("UnpublishShare", **publication)
        assert status_of(direct.read, file, 0, 4) == nfs.ACCESS


def test_it_grows_while_a_client_writes(shares, share):
    stop, blocks = threading.Event(), []

    def write():
        file = client.open("log", create=True)
        while not stop.wait(0.005):
            block = os.urandom(4096)
            client.write(file, 4096 * len(blocks), block)
            blocks.append(block)

    with shares.mount(share) as client:
        writer = threading.Thread(target=write)
        writer.start()
        try:
            eventually(lambda: bool(blocks))
            shares.call("ResizeVolume", volume_id=share.volume_id, size_bytes=2048 * MIB)
            eventually(lambda: shares.show(share).report.filled_bytes == 2048 * MIB)
            count = len(blocks)
            eventually(lambda: len(blocks) > count)
        finally:
            stop.set()
            writer.join()
        assert client.total_bytes() == shares.show(share).report.total_bytes > 1900 * MIB
        assert client.read_file("log") == b"".join(blocks)
    assert shares.show(share).generation == share.generation


def test_it_grows_by_itself(shares, server):
    parameters = {"autoGrowLimit": "400Mi", "autoGrowStep": "100Mi", "autoGrowThreshold": "1"}
    share = shares.create("growing", labels={LABEL_REQUEST: json.dumps({"parameters": parameters})})
    eventually(lambda: shares.show(share).report.filled_bytes == 400 * MIB)
    shares.delete(share)


def project_of(path):
    return int(subprocess.check_output(["xfs_io", "-r", "-c", "lsproj", path]).split()[-1])


def test_directories(shares, server, share):
    def create(name, **fields):
        return shares.call(
            "CreateShareDirectory", volume_id=share.volume_id, name=name, size_bytes=MIB, **fields
        )

    def delete(directory):
        shares.call("DeleteShareDirectory", volume_id=share.volume_id, directory_id=directory.id)
        eventually(lambda: directory.id not in [d.id for d in shares.show(share).directories])

    export = server.volume(share) / "export"
    with shares.mount(share) as client:
        client.make_link("linked", "kept")
        assert client.names() == ["linked"]
        with paused(server.server.pid):  # so that it creates all three at once
            kept, doomed, linked = create("kept", keep=True), create("doomed"), create("linked")
        assert all(directory.ready for directory in shares.served(share).directories)
        assert client.names() == ["doomed", "kept", "linked", f"linked~{linked.id}"]
        assert [client.mode(name) for name in ("kept", "doomed", "linked")] == [0o1777] * 3
        client.write_file("kept/file", b"stays")
        assert client.names("linked") == []
        projects = [project_of(export / name) for name in ("kept/file", "doomed", "linked")]
        assert projects == [kept.id, doomed.id, linked.id]

        client.make_link("kept/link", "../linked")
        client.make_directory("doomed/below")
        client.make_link("doomed/below/link", "../../kept")
        client.make_link("doomed/absolute", str(server.home(share) / "volume" / "export" / "kept"))
        delete(doomed)
        delete(kept)
        assert client.names() == ["kept", "linked", f"linked~{linked.id}"]

        adopted, _ = create("kept"), create("doomed")
        shares.served(share)
        assert client.read_file("kept/file") == b"stays"
        assert project_of(export / "kept" / "file") == adopted.id
        assert project_of(export / "linked") == linked.id
        assert client.names("doomed") == []
    assert shares.show(share).report.warning == ""


def fill(directory, client):
    """Until not even a directory fits. The client keeps its lease meanwhile."""
    for size in (128 << 10, 4096, 0):
        with pytest.raises(OSError, match="No space"):  # noqa: PT012
            while True:
                client.renew()
                path = directory / os.urandom(4).hex()
                path.write_bytes(bytes(size)) if size else path.mkdir()


def test_a_full_share_restarts_and_can_be_emptied(shares, server, share):
    export = server.volume(share) / "export"
    with shares.mount(share) as client:
        file = client.open("locked", create=True)
        client.lock(file)
        # Allocated space is not written, so this is quick.
        free = os.statvfs(export)
        with open(export / "large", "wb") as large:
            os.posix_fallocate(large.fileno(), 0, free.f_bavail * free.f_frsize - MIB)
        fill(export, client)
        for _ in range(2):
            os.kill(server.ganesha(share), signal.SIGKILL)
            share = shares.served(share, after=share.generation)
            assert client.read(file, 0, 1) == b""
            fill(export, client)
        assert len(client.identities) == 3
        late = shares.call(
            "CreateShareDirectory", volume_id=share.volume_id, name="late", size_bytes=MIB
        )
        share = shares.served(share)
        assert list(share.report.pending_directory_ids) == [late.id]
        assert not share.directories[0].ready
        assert "'late' cannot be created" in share.report.warning

        client.remove("large")
        eventually(lambda: shares.show(share).report.available_bytes > 100 * MIB)
        client.write_file("new", bytes(4 * MIB))
    eventually(lambda: shares.show(share).directories[0].ready)


@pytest.mark.parametrize("fault", ["shutdown", "detach"])
def test_it_takes_the_share_again_after_a_fault(shares, server, fault):
    share = shares.create(fault, allowed_networks=[shares.address(OUTSIDER)])
    faults = metric(server, "curve_share_server_faults_total")
    with shares.mount(share) as client:
        file = client.open("file", create=True)
        client.write(file, 0, b"synced")
        if fault == "shutdown":
            assert (
                server.run("xfs_io", "-x", "-c", "shutdown", str(server.home(share) / "volume"))
                == 0
            )
        else:
            with AgentClient(server.agent_socket) as agent:
                agent.detach(volume_id=share.volume_id, force=True)
        shares.served(share, after=share.generation)
        assert client.read(file, 0, 6) == b"synced"
    assert metric(server, "curve_share_server_faults_total") == faults + 1
    shares.delete(share)
    assert (server.devices(), server.mounts()) == ([], [])


def test_an_unusable_floating_address_is_reported_with_its_remedy(shares, server):
    share = shares.call(
        "CreateShare", name="astray", size_bytes=300 * MIB, floating_address="192.0.2.7"
    )
    eventually(lambda: "No interface of this node" in shares.show(share).problem)
    assert "unused address of the servers' subnet (198.18." in shares.show(share).problem

    address = shares.spare_address()
    shares.call(
        "UpdateShare", volume_id=share.volume_id, floating_address=address, allow=[server.address]
    )
    share = shares.served(share)
    assert share.problem == ""
    with shares.mount(share, server.node_id) as client:  # it connects from the node's own address
        client.write_file("file", b"text")
    shares.delete(share)
    assert address not in server.addresses()


def test_a_standby_clears_what_a_killed_server_left(shares, server, share):
    gone = shares.create("gone", floating_address=shares.spare_address())
    server.start_server("standby")
    children = server.processes()[1:]
    assert server.ganesha(share) in children
    assert server.processes("standby")[1:] == []

    with shares.mount(share) as client:
        file = client.open("file", create=True)
        client.write(file, 0, b"synced")
        pause(server.server.pid)
        shares.call("DeleteVolume", volume_id=gone.volume_id, force=True)
        server.stop_server(signal.SIGKILL)
        eventually(lambda: all(map(has_exited, children)))
        shares.served(share, after=share.generation)
        assert client.read(file, 0, 6) == b"synced"
    eventually(lambda: not server.home(gone).exists())
    assert [device.volume_id for device in server.devices()] == [share.volume_id]
    assert gone.floating_address not in server.addresses()

    # Ganesha also dies when the server and its helper are killed together.
    standby, helper = server.processes("standby")[:2]
    ganesha = server.ganesha(share)
    pause(standby)
    os.kill(helper, signal.SIGKILL)
    server.stop_server(signal.SIGKILL, "standby")
    eventually(lambda: has_exited(ganesha))
    server.start_server()
