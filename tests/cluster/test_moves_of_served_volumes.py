"""An encrypted volume and one with an NVMe host move there and back, under verified I/O."""

from __future__ import annotations

import pytest
from harness.clients.nvme_host import HOST_NQN, OPTIMIZED, Host
from harness.loads.moving import Sectors, Writing, move_under
from harness.nodes.gateway import Gateway
from harness.wait import eventually

from curve_py.errors import ConflictError
from curve_py.linux.luks.cryptsetup import cryptsetup
from curve_py.linux.luks.header import HEADER_BYTES, ensure_header
from curve_py.linux.luks.passphrase import parse_passphrase

MIB = 1 << 20
POOLS = ("fast", "default")


@pytest.fixture(scope="module")
def cluster(shared_cluster):
    return shared_cluster.take(metaservers=1)


@pytest.fixture(scope="module")
def client(cluster):
    with cluster.connect() as connected:
        connected.create_pool("fast", copyset_count=2)
        yield connected


@pytest.fixture
def gateway(cluster, client):
    started = Gateway(cluster, client, "a")
    started.start()
    try:
        started.wait_ready()
        yield started
    finally:
        started.stop()
    eventually(lambda: all(each.state == "down" for each in client.gateways().list().gateways))
    client.gateways().remove(started.name)


def test_an_encrypted_volume_keeps_its_header_and_its_mark(client, tmp_path):
    """The kernel may lack dm-crypt, so the load writes where that would."""
    volumes, header = client.volumes(), tmp_path / "header"
    passphrase = parse_passphrase(b"moving", "the test")
    header.write_bytes(bytes(HEADER_BYTES + MIB))
    assert ensure_header(str(header), passphrase, is_new=True)
    volumes.create("secret", 64 * MIB, encrypted=True)
    with volumes.open("secret", raw=True) as volume:
        volume.write(0, header.read_bytes()[:HEADER_BYTES])
        with Writing(Sectors(volume.read, volume.write, HEADER_BYTES)) as writing:
            snapshots = move_under(writing, client, "secret", POOLS)
            writes = writing.stop()
    for name in (*snapshots, "secret"):
        with pytest.raises(ConflictError, match="is encrypted"):
            volumes.open(name, "read_only")
        with volumes.open(name, "read_only", raw=True) as volume:
            header.write_bytes(volume.read(0, HEADER_BYTES + MIB))
            found = Writing.verified_in(Sectors(volume.read, None, HEADER_BYTES))
        assert 0 < found <= writes
        cryptsetup("open", "--test-passphrase", str(header), passphrase=passphrase)
    assert found == writes


def test_an_nvme_host_keeps_its_connection(client, gateway):
    volumes, gateways = client.volumes(), client.gateways()
    volumes.create("disk", 32 * MIB)
    nqn = gateways.export("disk", hosts=[HOST_NQN]).nqn
    gateways.wait("disk")
    with Host(gateway.address, nqn, HOST_NQN) as host:  # it neither reconnects nor retries
        namespace, disk = host.identify(3, 1), Sectors(host.read, host.write)
        with Writing(disk) as writing:
            snapshots = move_under(writing, client, "disk", POOLS)
            writes = writing.stop()
        assert Writing.verified_in(disk) == writes
        assert (host.ana_state(), host.identify(3, 1)) == (OPTIMIZED, namespace)
    for name in snapshots:
        with volumes.open(name) as snapshot:
            assert 0 < Writing.verified_in(snapshot) <= writes
    volumes.delete("disk", force=True)
