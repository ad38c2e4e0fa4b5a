"""A cluster becomes strict, and rotates its secret and its CA, under verified I/O."""

import contextlib
import mmap
import os
import shutil
import ssl
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness.cluster import RunningCluster
from harness.loads.verifying_client import Writer, verified_writes
from harness.nodes.agent import Node
from harness.wait import eventually

from curve_py.access.credential import Credential
from curve_py.access.keyring import Adoption, Keyring
from curve_py.client import Cluster
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.errors import ConflictError, CurveTimeoutError, UnauthenticatedError
from curve_py.parsing.addresses import split_address
from curve_py.proto.access_pb2 import ChangeSecurityRequest


@pytest.fixture
def servers(tmp_path):
    running = RunningCluster(tmp_path / "cluster")
    yield running
    running.run("down", "--delete")


class DirectDevice:
    """Reads and writes whole sectors of a block device, past the page cache."""

    def __init__(self, path):
        self.descriptor = os.open(path, os.O_RDWR | os.O_DIRECT)

    def read(self, offset, size):
        buffer = mmap.mmap(-1, max(size, 4096))
        os.preadv(self.descriptor, [buffer], offset)
        return buffer[:size]

    def write(self, offset, data):
        buffer = mmap.mmap(-1, max(len(data), 4096))
        buffer.write(data)
        os.pwrite(self.descriptor, buffer, offset)

    def close(self):
        os.close(self.descriptor)


@contextlib.contextmanager
def verified_load(volume):
    """Yields a function that returns once more writes have succeeded."""
    writer, threads = Writer(volume), ThreadPoolExecutor(1)
    running = threads.submit(writer.write_and_read)

    def goes_on():
        goal = writer.writes + 20
        eventually(lambda: running.done() or writer.writes >= goal, "I/O has stopped")
        assert not running.done(), running.exception()

    try:
        goes_on()
        yield goes_on
        goes_on()
    finally:
        writer.stopping.set()
    running.result(60)
    assert verified_writes(volume) == writer.writes


def other_machine(servers, name):
    """A directory with its own copy of the secret, which no server updates."""
    directory = servers.directory.with_name(name)
    directory.mkdir()
    for file in ("secret", "cluster.json"):
        shutil.copy(servers.directory / file, directory)
    return directory


def addresses(servers):
    return [each.grpc_address for each in ClusterDirectory(servers.directory).load().metaservers]


def keyring_of(servers):
    return Credential.load(servers.directory / "secret").keyring()


def assert_refused(servers, secret):
    """Also over TLS, because the CA's certificate is no secret."""
    with_tls = Keyring((secret,), 1, Adoption.USED, authorities=keyring_of(servers).authorities)
    for credential in (secret, Credential(with_tls)):
        with Cluster(addresses(servers), credential) as old, pytest.raises(UnauthenticatedError):
            old.pools()


def test_the_secret_and_the_certificates_rotate_under_load(servers, tmp_path):
    servers.up("--strict", "--metaservers", "1")
    key, unused_key = tmp_path / "app.key", tmp_path / "unused.key"
    servers.curve("key", "create", "app", "--role", "admin", "--output", str(key))
    shutil.copy(key, unused_key)
    before = keyring_of(servers)
    with Cluster.connect(metaservers=addresses(servers), secret=key) as app:
        app.volumes().create("busy", "64MiB", stripe_unit_bytes=65536, stripe_count=4)
        with app.volumes().open("busy") as volume, verified_load(volume):
            app.security().rotate_secret()
            app.security().rotate_authority()
            trusted = app.security().wait().trusted
        assert app.credential.held().trusted == trusted
    assert before.trusted not in trusted
    assert_refused(servers, before.secret)
    (tmp_path / "ca.pem").write_text(servers.run("security", "ca", json=False).stdout)
    ssl.get_server_certificate(split_address(addresses(servers)[0]), ca_certs=tmp_path / "ca.pem")
    with Cluster.connect(metaservers=addresses(servers), secret=unused_key) as late:
        assert late.events("security.change").events[0].key == "app"


def test_a_retried_rotation_does_not_conflict_with_itself(servers):
    servers.up("--strict", "--metaservers", "1")
    with servers.connect() as cluster:
        cluster.security().configure()  # the first change needs all servers
        servers.crash("chunkserver-1")  # so the rotation cannot finish
        request = ChangeSecurityRequest(new_authority=True)
        first = cluster.client.call("ChangeSecurity", request)
        assert cluster.client.call("ChangeSecurity", request).trusted == first.trusted
        servers.crash("metaserver-1")  # the next leader has only the log and the keyring
        servers.launch("metaserver-1")
        assert cluster.client.call("ChangeSecurity", request).trusted == first.trusted
        with pytest.raises(ConflictError, match="being replaced already"):
            cluster.security().rotate_authority()


@pytest.mark.long
def test_one_command_makes_a_busy_cluster_strict(servers):
    servers.up()
    servers.run("down")
    for config in servers.directory.glob("etc/*server-[23].toml"):
        own = other_machine(servers, config.stem) / "secret"
        config.write_text(config.read_text().replace(str(servers.directory / "secret"), str(own)))
    servers.up()
    old_secret = keyring_of(servers).secret
    laptop = ["--metaservers", ",".join(addresses(servers))]
    laptop += ["--secret", str(other_machine(servers, "laptop") / "secret")]
    assert [each["code"] for each in servers.curve("health")["notices"]] == ["not_strict"]
    servers.curve("volume", "create", "busy", "64MiB")
    node = Node(other_machine(servers, "compute"), "compute")
    try:
        path = node.agent.attach(volume_name="busy").device
        with contextlib.closing(DirectDevice(path)) as device, verified_load(device) as goes_on:
            status = servers.curve("security", "strict", *laptop)
            assert (status["strict"], status["data_tls"]) == (True, True)
            goes_on()
            assert_refused(servers, old_secret)
            keys = servers.curve("key", "list", *laptop)["keys"]
            assert [(k["role"], k["subject"]) for k in keys] == [("admin", ""), ("node", "compute")]
            node.kill_worker()
            goes_on()
            for setting in ("off", "on"):
                changed = servers.curve("security", "data-tls", setting, *laptop)
                assert changed["data_tls"] == (setting == "on")
                goes_on()
            servers.crash(*servers.pids())
            servers.up()
        with servers.connect() as client:
            assert client.health().notices == ()
    finally:
        node.close()


@pytest.mark.long
def test_a_change_waits_for_clients_and_servers_and_outlives_its_leader(servers):
    servers.up()
    with servers.connect() as admin:
        security = admin.security()
        with Cluster(addresses(servers), keyring_of(servers).secret) as app:
            app.volumes().create("busy", "64MiB")
            with app.volumes().open("busy") as volume, verified_load(volume):
                security.configure(strict=True)
                eventually(lambda: "bare secret" in str(security.status().waits_for), "no wait")
                with pytest.raises(CurveTimeoutError, match="uses the bare secret"):
                    security.wait(patience_seconds=1)
                assert "security_change_waiting" in [f.code for f in admin.health().findings]
                leader = admin.status().leader_address
                servers.crash(f"metaserver-{1 + addresses(servers).index(leader)}")
        eventually(lambda: leader in str(security.status().waits_for), "no wait for the server")
        assert not security.status().strict
        servers.up()
        assert security.wait().strict
        assert not servers.curve("security", "open")["strict"]
        with Cluster(addresses(servers), keyring_of(servers).secret) as app:
            assert app.volumes().get("busy")
