"""`curve volume export --nvme` on a real cluster, with the initiator of nvme_host.py."""

from __future__ import annotations

import contextlib
import os
import shlex
import struct
import urllib.request
from uuid import UUID

import pytest
from harness.clients import nvme_host as nvme
from harness.clients.nvme_host import BLOCK, HOST_NQN, Host, Queue
from harness.programs.exits import kill_and_wait
from harness.wait import TEST_SECONDS, eventually

from curve_py.client import AttachMode
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.local.exports.exports import Exports

MIB = 1 << 20
OTHER_NQN = "nqn.2026-01.org.example:other"
KEYS = {"key": nvme.new_key(1), "controller_key": nvme.new_key()}


@pytest.fixture(scope="module")
def volumes(cluster):
    with cluster.connect() as connected:
        yield connected.volumes()


@pytest.fixture(scope="module")
def export(cluster, volumes):
    """Creates and exports a volume, and returns its address and NQN."""
    names = []

    def create(name, *options, at="tcp:127.0.0.1:0", size=64 * MIB):
        volumes.create(name, size)
        options += ("--metrics", "127.0.0.1:0")
        said = cluster.curve("volume", "export", name, "--nvme", at, *options)["export"]
        names.append(name)
        return said["address"], said["nqn"]

    yield create
    for name in names:
        exports_of(cluster).remove(name, force=True)
        volumes.delete(name)


@pytest.fixture(scope="module")
def disk(export):
    return export("nvme-disk")


@pytest.fixture(scope="module")
def guarded(export, module_directory):
    folder = module_directory("keys")
    (folder / "host").write_text(KEYS["key"] + "\n")
    (folder / "own").write_text(KEYS["controller_key"])
    keys = (f"--host-key={folder}/host", f"--controller-key={folder}/own")
    return export("nvme-guarded", "--allow-host", HOST_NQN, *keys)


def exports_of(cluster):
    return Exports(ClusterDirectory(cluster.directory))


def status_of(function, *arguments, **keywords):
    with pytest.raises(nvme.NvmeError) as caught:
        function(*arguments, **keywords)
    return caught.value.status


def test_the_namespace_has_the_uuid_and_size_of_the_volume(disk, volumes):
    uuid = UUID(volumes.get("nvme-disk").uuid)
    with Host(*disk) as host:
        assert host.identify(1)[768:1024].rstrip(b"\0").decode().endswith(str(uuid))
        assert struct.unpack_from("<II", host.identify(2)) == (1, 0)
        assert host.identify(3, 1)[:20] == b"\3\x10\0\0" + uuid.bytes
        assert host.size_bytes() == 64 * MIB


@pytest.mark.parametrize(("digests", "alignment"), [(False, 4), (True, 4), (True, 128)])
def test_data_in_the_capsule_and_by_r2t_reaches_the_volume(disk, volumes, digests, alignment):
    at = 16 * MIB - BLOCK  # across two chunks
    with (
        Host(*disk, digests=digests, alignment=alignment) as host,
        volumes.open("nvme-disk", AttachMode.READ_ONLY) as volume,
    ):
        for size in (BLOCK, 4 * BLOCK, 5 * BLOCK, MIB):
            host.write(at, data := os.urandom(size))
            host.io.call(nvme.FLUSH, 1)
            assert host.read(at, size) == data == volume.read(at, size)


def test_eight_full_queues(disk):
    content = [os.urandom(BLOCK) for _ in range(8 * 127)]
    with Host(*disk, queues=8) as host:
        started = [
            (queue, queue.start(nvme.WRITE, 1, nvme.blocks(i * BLOCK, BLOCK), content[i]))
            for i, queue in enumerate(host.queues[1:] * 127)
        ]
        for queue, command in started:
            queue.wait(command)
        assert b"".join(host.read(i * MIB, MIB) for i in range(4)).startswith(b"".join(content))


def test_transfers_beyond_the_memory_of_a_connection_wait(disk):
    content = [os.urandom(MIB) for _ in range(24)]
    with Host(*disk) as host:
        for command in [host.start_write(i * MIB, data) for i, data in enumerate(content)]:
            host.io.wait(command)
        reads = [
            host.io.start(nvme.READ, 1, nvme.blocks(i * MIB, MIB), read_bytes=MIB)
            for i in range(24)
        ]
        assert [host.io.wait(command)[1] for command in reads] == content


def test_zeroes_and_deallocation(disk):
    unit = 16 * BLOCK
    with Host(*disk) as host:
        host.write(0, b"x" * 7 * unit)
        host.write_zeroes(0, unit)
        host.write_zeroes(unit, unit, deallocate=True)
        host.deallocate((3 * unit, unit), (0, 0), (5 * unit, unit))
        assert status_of(host.deallocate, (6 * unit, unit), (1 << 40, unit)) == nvme.OUT_OF_RANGE
        assert host.read(0, 7 * unit) == b"".join(bytes([each]) * unit for each in b"\0\0x\0x\0x")


def test_wrong_commands_get_their_status(disk):
    with Host(*disk) as host:
        assert status_of(host.read, 64 * MIB - BLOCK, 2 * BLOCK) == nvme.OUT_OF_RANGE
        assert status_of(host.write, BLOCK << 52, bytes(BLOCK)) == nvme.OUT_OF_RANGE
        assert status_of(host.read, 0, 2 * MIB) == 0x02
        assert status_of(host.io.call, nvme.READ, 1, read_bytes=2 * BLOCK) == 0x0F
        assert status_of(host.io.call, nvme.FLUSH, 2) == 0x0B
        assert status_of(host.io.call, 0x44, 1) == 0x01
        assert status_of(host.log, 0x55, 512) == 0x109
        host.admin.call(nvme.KEEP_ALIVE)


def test_corrupt_data_is_not_written(cluster, disk):
    with Host(*disk) as host:
        host.write(0, good := os.urandom(MIB))
        host.io.corrupt = "data"
        for size in (BLOCK, MIB):
            assert status_of(host.write, 0, bytes(size)) == nvme.TRANSIENT_TRANSPORT_ERROR
        assert host.read(0, MIB) == good
        host.io.corrupt = "header"
        with pytest.raises(ConnectionError, match="fatal error 3"):
            host.read(0, BLOCK)
    (http,) = (e.http_address for e in exports_of(cluster).list() if e.volume == "nvme-disk")
    with urllib.request.urlopen(f"http://{http}/metrics") as page:
        assert b"curve_nvme_digest_errors_total 13.0" in page.read()


def test_log_pages(disk):
    with Host(*disk) as host:
        (before,) = struct.unpack_from("<Q", host.log(2, 512), 80)
        host.write(0, b"x" * BLOCK)
        assert host.log(2, 8, offset=80) == struct.pack("<Q", before + 1)
        assert host.log(1, BLOCK) == bytes(BLOCK)  # and nothing of the buffer's last use
        assert host.log(3, 512)[8:16] == host.identify(1)[64:72]
        assert host.log(5, 4096)[1024 + 4 * nvme.WRITE] == 3


def test_abort(disk):
    with Host(*disk) as host:
        request = host.admin.start(nvme.EVENT)
        assert host.admin.call(nvme.ABORT, 0, (request << 16,))[0] == 0
        assert status_of(host.admin.wait, request) == 0x07
        assert host.admin.call(nvme.ABORT, 0, (request << 16 | 1,))[0] == 1


def test_a_silent_host_is_disconnected(disk):
    with Host(*disk) as host:
        host.admin.call(nvme.SET_FEATURES, 0, (0xF, 100))
        with pytest.raises(ConnectionResetError):  # an orderly close gives Linux programs SIGPIPE
            host.io.socket.recv(1)


def test_each_resize_raises_an_event(export, volumes):
    with Host(*export("nvme-grows")) as host:
        for size in (128 * MIB, 32 << 40):
            volumes.resize("nvme-grows", size)
            assert host.next_event() == nvme.CHANGED_NAMESPACES_LOG
            assert host.log(nvme.CHANGED_NAMESPACES_LOG, 8) == struct.pack("<II", 1, 0)
            assert host.size_bytes() == size
            host.write(size - BLOCK, data := os.urandom(BLOCK))
            assert host.read(size - BLOCK, BLOCK) == data


def test_a_read_only_export(export):
    with Host(*export("nvme-read-only", "--read-only")) as host:
        assert host.identify(0, 1)[99] == 1
        assert status_of(host.write, 0, b"x" * BLOCK) == nvme.WRITE_PROTECTED
        assert status_of(host.deallocate, (0, BLOCK)) == nvme.WRITE_PROTECTED
        assert host.read(0, BLOCK) == bytes(BLOCK)


def test_a_fenced_export_reports_a_reservation_conflict(export, volumes):
    with Host(*export("nvme-fenced")) as host, volumes.open("nvme-fenced", steal=True) as thief:
        assert status_of(host.write, 0, b"x" * BLOCK) == nvme.RESERVATION_CONFLICT
        assert status_of(host.read, 0, BLOCK) == nvme.RESERVATION_CONFLICT
        assert thief.read(0, BLOCK) == bytes(BLOCK)


def test_a_host_discovers_and_reaches_only_its_volumes(disk, guarded):
    address, nqn = guarded
    assert (nqn, "127.0.0.1", int(address.partition(":")[2])) in nvme.discover(address)
    assert {nqn, disk[1]} & {entry[0] for entry in nvme.discover(address, OTHER_NQN)} == {disk[1]}
    assert status_of(Host, *guarded, OTHER_NQN) == nvme.INVALID_HOST
    assert status_of(Host, address, OTHER_NQN) == nvme.INVALID_PARAMETERS


@pytest.mark.parametrize(("hash_id", "group_id"), [(1, 0), (1, 1), (2, 2), (3, 5)])
def test_both_sides_authenticate_themselves(guarded, hash_id, group_id):
    with Host(*guarded, **KEYS, hash_id=hash_id, group_id=group_id) as host:
        host.write(0, data := os.urandom(BLOCK))
        nvme.authenticate(host.io, guarded[1], HOST_NQN, KEYS["key"])  # again, and one way
        assert host.read(0, BLOCK) == data


def test_a_host_without_the_key_neither_reads_nor_disturbs(guarded):
    with Host(*guarded, **KEYS) as host, contextlib.closing(Queue(guarded[0])) as queue:
        assert status_of(Host, *guarded) == nvme.AUTHENTICATION_REQUIRED
        queue.connect(guarded[1], HOST_NQN, 1, host.controller_id)
        for key in (nvme.new_key(1), KEYS["key"]):  # a connection has one try
            with pytest.raises(nvme.AuthenticationError):
                nvme.authenticate(queue, guarded[1], HOST_NQN, key)
        assert status_of(queue.call, nvme.READ, 1, read_bytes=BLOCK) == nvme.AUTHENTICATION_REQUIRED
        assert host.read(MIB, BLOCK) == bytes(BLOCK)


def test_only_a_host_of_that_volume_keeps_an_export_from_ending(cluster, export, volumes):
    address, nqn = export("nvme-used", at="tcp:127.0.39.1:0")
    volumes.create("nvme-idle", MIB)
    cluster.curve("volume", "export", "nvme-idle", "--nvme", "tcp:127.0.39.1:0")
    with Host(address, nqn) as host:
        assert "A client is connected" in cluster.run("volume", "unexport", "nvme-used").stderr
        cluster.curve("volume", "unexport", "nvme-idle")
        assert host.read(0, BLOCK) == bytes(BLOCK)
    volumes.delete("nvme-idle")


def test_an_export_beyond_loopback_must_name_its_hosts(cluster, disk):
    done = cluster.run("volume", "export", "nvme-disk", "--nvme", "tcp:0.0.0.0:0", json=False)
    assert done.returncode == 1
    assert "--allow-host" in done.stderr


def test_the_recorded_command_restores_a_killed_export(cluster, export):
    where = export("nvme-killed", "--allow-host", HOST_NQN, at="tcp:127.0.38.1:0")
    with Host(*where) as host:
        host.write(0, data := os.urandom(BLOCK))
    exports = exports_of(cluster)
    kill_and_wait(next(e.pid for e in exports.list() if e.volume == "nvme-killed"))
    ended = eventually(
        lambda: [e for e in exports.ended() if e.volume == "nvme-killed"], seconds=TEST_SECONDS
    )
    cluster.curve(*shlex.split(ended[0].command)[1:])
    assert status_of(Host, *where, OTHER_NQN) == nvme.INVALID_HOST
    with Host(*where) as host:
        assert host.read(0, BLOCK) == data
