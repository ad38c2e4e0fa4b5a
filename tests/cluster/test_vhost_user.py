"""`curve volume export --vhost-user` with QEMU's client. tests/vm/vhost_user has a real guest."""

from __future__ import annotations

import contextlib
import os
import shlex
import shutil
import signal
import socket as sockets
import stat
import subprocess
import tempfile
import time
import urllib.request
from dataclasses import replace
from pathlib import Path
from xml.etree import ElementTree

import pytest
from harness.clients import qemu_io
from harness.clients.qemu_io import connected, end_exporter, refusal, started_as_unit
from harness.wait import eventually

from curve_py.errors import ConflictError, CurveError, FencedError
from curve_py.local.elsewhere import directory_for
from curve_py.local.exports.export_unit import refusal_of
from curve_py.local.exports.vhost_user_exports import VhostUserExports
from curve_py.local.exports.vhost_user_record import VhostUserRecord, record_file
from curve_py.local.processes import console_script

pytestmark = pytest.mark.skipif(not qemu_io.IS_AVAILABLE, reason="libblkio comes from Debian")


@pytest.fixture
def folder():
    """Its path is short enough for sockets."""
    with tempfile.TemporaryDirectory(prefix="curve-") as path:
        yield Path(path)


@pytest.fixture
def exports(cluster):
    return VhostUserExports(cluster.local.directory)


@pytest.fixture
def client(cluster, exports, folder):
    with cluster.connect() as found:
        found.volumes().create("vm", "32MiB")
        yield found
        for export in exports.list() + exports.stopped():
            exports.remove(export.volume, export.address, force=True)
        found.volumes().delete("vm", force=True, skip_trash=True)


def wanted(socket, **more):
    return VhostUserRecord("vm", str(socket), "exclusive", **more)


def attachments(client):
    return client.volumes().get("vm").attachments


def is_refused(path):
    with sockets.socket(sockets.AF_UNIX) as connection:
        connection.settimeout(60)
        connection.connect(path)
        return connection.recv(1) == b""


def test_the_commands_export_restart_and_unexport(cluster, client, exports, folder):
    socket = folder / "new/a,b 'c'&.sock"
    options = ("--socket-owner", f":{os.getgid()}", "--metrics", "127.0.0.1:0")
    said = cluster.curve("volume", "export", "vm", "--vhost-user", str(socket), *options)
    again = cluster.curve("volume", "export", "vm", "--vhost-user", str(socket), *options)
    assert (said["changed"], again["changed"]) == (True, False)
    assert stat.S_IMODE(socket.stat().st_mode) == 0o660
    assert f"path={folder}/new/a,,b 'c'&.sock,reconnect" in said["qemu"][-3]
    domain = ElementTree.fromstring(f"<domain>{said['libvirt']}</domain>")
    assert domain.find("disk/source").get("path") == str(socket)
    with connected(socket) as run:
        for line in ("write -P 7 15M 2M", "write -z 16M 4k", "discard 15M 64k"):
            run(line)
        with urllib.request.urlopen(f"http://{said['export']['http_address']}/metrics") as page:
            assert b"curve_vhost_user_connections 1" in page.read()
        assert "A guest uses volume 'vm'" in cluster.run("volume", "unexport", "vm").stderr
        assert exports.start(wanted(socket)).export.pid == said["export"]["pid"]

    # A guest may be waiting for the restart, so the volume is not free.
    end_exporter(exports, said["export"]["pid"])
    assert "Stop its guest" in cluster.run("volume", "delete", "vm").stderr
    cluster.curve(*shlex.split(exports.stopped()[0].command)[1:])
    with connected(socket) as run:
        for line in ("read -P 0 15M 64k", "read -P 0 16M 4k", "read -P 7 16388k 1020k"):
            run(line)
    cluster.curve("volume", "unexport", "vm", "--address", str(socket))
    assert not socket.exists()
    assert [*attachments(client), *exports.list(), *exports.stopped()] == []


def test_a_restart_fences_only_its_predecessor(cluster, client, exports, folder):
    old, new = wanted(folder / "old"), wanted(folder / "new")
    first = exports.start(old).export
    with pytest.raises(ConflictError, match="--migrate"):
        exports.start(new)
    exports.start(new, migrate=True)
    with connected(new.socket) as run:
        end_exporter(exports, first.pid, signal.SIGTERM)
        assert "is migrating" in cluster.run("volume", "unexport", "vm").stderr
        assert exports.start(old, steal=True).export.attachment_id != first.attachment_id
        assert len(attachments(client)) == 2
        run("write 0 4k")
        exports.remove("vm", old.address)
        run("write 0 4k")
    assert len(attachments(client)) == 1


def test_an_export_never_takes_a_lost_volume_back(cluster, client, exports, folder):
    own = wanted(folder / "a")
    pid = exports.start(own).export.pid
    with (
        connected(own.socket) as run,
        client.volumes().open("vm", steal=True),
        pytest.raises(OSError, match="Input/output error"),
    ):
        run("write 0 4k")
    end_exporter(exports, pid)
    with pytest.raises(FencedError, match="has lost volume"):
        exports.start(own)
    file = record_file(cluster.local.directory, own.address)
    with started_as_unit(exports, own) as process:
        assert "has lost volume" in refusal(exports, own)
        assert is_refused(own.socket)
        assert not attachments(client)
        assert (exports.list(), exports.stopped()) == ([], [own.as_stopped()])
        assert "has lost volume" in refusal_of(file)
        with pytest.raises(FencedError, match="has lost volume"):
            exports.start(own)
        cluster.curve("volume", "unexport", "vm")
        process.wait()
    assert [*folder.iterdir(), *exports.folder.iterdir()] == []


def test_an_attachment_that_cannot_be_continued_is_no_outage(cluster, client, exports, folder):
    own = wanted(folder / "a")
    end_exporter(exports, exports.start(own).export.pid)
    file = record_file(cluster.local.directory, own.address)
    replace(VhostUserRecord.load(file), mode="shared").save(file)
    with pytest.raises(CurveError, match=r"did not start: Attachment \d+ of volume 'vm'"):
        exports.start(replace(own, mode="shared"))


@contextlib.contextmanager
def paused_metaservers(cluster):
    names = list(cluster.pids("meta"))
    for name in names:
        cluster.signal(name, signal.SIGSTOP)
    try:
        yield
    finally:
        for name in names:
            cluster.signal(name, signal.SIGCONT)


@pytest.mark.parametrize("trace", ["none", "of the last boot"])
def test_a_boot_without_the_cluster_refuses_the_guest_until_it_answers(
    cluster, client, exports, folder, trace
):
    own = wanted(folder / "run/a")
    end_exporter(exports, exports.start(own).export.pid)
    if trace == "none":
        shutil.rmtree(folder / "run")
    else:
        os.utime(own.socket, (1e9, 1e9))
    with contextlib.ExitStack() as stack:
        with paused_metaservers(cluster):
            for _ in range(2):  # a restart must not take its own socket for a guest's trace
                stack.close()
                stack.enter_context(started_as_unit(exports, own, "--refuse-after=0"))
                assert "has not answered" in refusal(exports, own)
                assert is_refused(own.socket)
        eventually(exports.list)
        assert exports.stopped() == []
        with connected(own.socket) as run:
            run("write 0 4k")


@pytest.mark.parametrize("end", ["kill", "stop"])
def test_an_outage_closes_no_connection_of_a_guest_that_may_be_running(
    cluster, client, exports, folder, end
):
    own = wanted(folder / "a")
    pid = exports.start(own).export.pid
    with connected(own.socket):
        end_exporter(exports, pid, signal.SIGKILL if end == "kill" else signal.SIGTERM)
    with contextlib.ExitStack() as stack:
        with paused_metaservers(cluster):
            stack.enter_context(started_as_unit(exports, own, "--refuse-after=0"))
            eventually(lambda: not exports.stopped())
            for _ in range(20):
                with pytest.raises(ConnectionRefusedError):
                    is_refused(own.socket)
                time.sleep(0.02)
        eventually(exports.list)


def test_an_export_without_its_key_refuses_the_guest_until_the_key_is_back(
    cluster, client, folder, monkeypatch
):
    monkeypatch.setenv("XDG_STATE_HOME", str(folder))
    secret = folder / "key"
    cluster.curve("key", "create", "lost", "--role=admin", f"--output={secret}")
    monkeypatch.setenv("CURVE_SECRET_FILE", str(secret))
    exports = VhostUserExports(directory_for(client.metaservers))
    own = wanted(folder / "a")
    end_exporter(exports, exports.start(own).export.pid, signal.SIGTERM)  # it has no guest
    secret.rename(folder / "away")
    with started_as_unit(exports, own):
        assert str(secret) in refusal(exports, own)
        assert is_refused(own.socket)
        (folder / "away").rename(secret)
        eventually(exports.list)
        with connected(own.socket) as run:
            run("write 0 4k")
    exports.remove("vm")
    client.keys().revoke("lost", forget=True)


def test_mistakes_fence_nobody_and_leave_nothing(client, exports, folder):
    (folder / "file").touch()
    own = wanted(folder / "a")
    with client.volumes().open("vm") as user:
        for bad in (
            wanted(folder / "file"),
            wanted(folder / "file/a"),
            replace(own, owner="no such user"),
            replace(own, volume="none"),
        ):
            with pytest.raises((CurveError, OSError)):
                exports.start(bad, steal=True)
        user.write(0, bytes(4096))
    with pytest.raises(CurveError, match="did not start"):
        exports.start(replace(own, metrics="no port"))
    assert not os.path.exists(own.socket)
    assert [*attachments(client), *exports.stopped()] == []


def test_a_snapshot_is_read_only_and_restarts_with_its_own_key(
    cluster, client, folder, monkeypatch
):
    with client.volumes().open("vm") as volume:
        volume.write(0, b"\5" * 4096)
    client.snapshots().create(["vm@s"])
    monkeypatch.setenv("XDG_STATE_HOME", str(folder))
    secret = folder / "key"
    cluster.curve("key", "create", "host", "--role=admin", f"--output={secret}")
    monkeypatch.setenv("CURVE_SECRET_FILE", str(secret))
    directory = directory_for(client.metaservers)
    exports, own = VhostUserExports(directory), VhostUserRecord("vm@s", f"{folder}/a", "read_only")
    end_exporter(exports, exports.start(own).export.pid)
    monkeypatch.delenv("CURVE_SECRET_FILE")  # the record names the key
    command = [console_script("curve-exporter"), "--record", record_file(directory, own.address)]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as as_unit:
        try:
            said = []
            for line in as_unit.stderr:
                said.append(line)
                if '"serving"' in line:
                    break
            else:
                pytest.fail(f"The exporter has ended: {''.join(said)}")
            assert stat.S_IMODE(os.stat(own.socket).st_mode) == 0o600
            with connected(own.socket, "--read-only") as run:
                run("read -P 5 0 4k")
            with pytest.raises(OSError, match="read-only"), connected(own.socket):
                pass
        finally:
            as_unit.terminate()
    monkeypatch.setenv("CURVE_SECRET_FILE", str(secret))
    exports.remove("vm@s")
    client.snapshots().delete("vm@s")
    client.keys().revoke("host", forget=True)
