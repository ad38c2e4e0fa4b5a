"""Corrupt pages of the stores' maps heal from peers without a command (R25)."""

import os
import struct

import pytest
from harness.cluster import RunningCluster
from harness.faults import MIB
from harness.programs import forking
from harness.two_replicas import wait_until_whole
from harness.wait import eventually

from curve_py.errors import CurveError

CHUNK = 16 * MIB
CONTENT = [bytes([number + 1]) * 4096 + os.urandom(60 * 1024) for number in range(4)]


@pytest.fixture
def stopped(module_directory, request):
    """Stopped chunkservers, whose maps have a page for each of four chunks. They are three, or
    with the parameter "pair" two, of which either may go on alone.
    """
    servers = RunningCluster(module_directory(request.node.name[-20:]), "64MiB")
    is_pair = hasattr(request, "param")
    try:
        servers.start(*((3, 2) if is_pair else (1, 3)))
        with servers.connect() as cluster:
            if is_pair:
                cluster.update_pool("default", min_replicas=1, accept_risk=True)
            cluster.volumes().create("ledger", 4 * CHUNK)
            with cluster.volumes().open("ledger") as volume:
                for chunk, data in enumerate(CONTENT):
                    volume.write(chunk * CHUNK, data)
        eventually(
            lambda: all(slots_of(servers, name, 3) for name in stores(servers)), "checkpoints"
        )
        servers.stop(*stores(servers))
        yield servers
    finally:
        servers.remove()


def stores(servers):
    return [each.name for each in servers.description.chunkservers]


def slots_of(servers, name, chunk):
    with open(servers.local.directory.data_dir(name) / "data", "rb") as file:
        head = file.read(8 * MIB)
    return [
        at
        for at in range(0, len(head), 4096)
        if head.startswith(b"CPG1", at) and struct.unpack_from("<I", head, at + 48)[0] == chunk
    ]


def erase_page(servers, name, chunk):
    slots = slots_of(servers, name, chunk)
    assert slots
    with open(servers.local.directory.data_dir(name) / "data", "r+b", buffering=0) as file:
        for at in slots:
            os.pwrite(file.fileno(), bytes(4096), at)
        os.fdatasync(file.fileno())


def wait_for_refills(servers):
    logs = [servers.local.directory.log_file(name) for name in stores(servers)]
    eventually(lambda: all('"page_refilled"' in log.read_text() for log in logs), "the refills")


def read_all(volume):
    return [volume.read(chunk * CHUNK, len(data)) for chunk, data in enumerate(CONTENT)]


def test_another_bad_page_on_each_store_heals_after_a_restart(stopped):
    for chunk, name in enumerate(stores(stopped)):
        erase_page(stopped, name, chunk)
    stopped.start()
    with stopped.connect() as cluster:
        with cluster.volumes().open("ledger") as volume:
            assert read_all(volume) == CONTENT
        wait_for_refills(stopped)
        eventually(
            lambda: {each.code for each in cluster.health().findings},
            "health reports the corruption",
            holds=lambda codes: "corruption_found" in codes and "copysets_lost" not in codes,
        )
    assert stopped.curve("volume", "check", "ledger")["differences"] == []


def test_bad_pages_that_are_not_cached_heal_while_the_stores_serve(stopped, tmp_path, monkeypatch):
    # A cache of 1 KiB stands for a store with more data than its cache covers.
    (tmp_path / "sitecustomize.py").write_text(
        "import curve_py.rules.store_memory as limits\nlimits.CHECKSUM_CACHE_BYTES_MIN = 1\n"
    )
    for name in stores(stopped):
        stopped.configure(name, **{"options.checksum_cache_bytes": 1024})
    with monkeypatch.context() as patch, forking.disabled():
        patch.setenv("PYTHONPATH", str(tmp_path))
        stopped.start()
    with stopped.connect() as cluster, cluster.volumes().open("ledger") as volume:
        for chunk, name in enumerate(stores(stopped)):
            erase_page(stopped, name, chunk)
        cluster.scrub(start=True, bytes_per_second=1 << 30)
        wait_for_refills(stopped)
        assert read_all(volume) == CONTENT
    for name in stores(stopped):
        assert '"store_failed"' not in stopped.local.directory.log_file(name).read_text()


@pytest.mark.long
def test_a_page_that_no_store_has_fails_its_reads_and_no_others(stopped):
    for name in stores(stopped):
        erase_page(stopped, name, 0)
    stopped.start()
    with stopped.connect() as cluster, cluster.volumes().open("ledger") as volume:
        assert volume.read(CHUNK, len(CONTENT[1])) == CONTENT[1]
        with pytest.raises(CurveError):
            volume.read(0, 4096)
        eventually(
            lambda: any(each.code == "sectors_lost" for each in cluster.health().findings),
            "health names the lost sectors",
        )
        volume.write(0, CONTENT[0])
        assert read_all(volume) == CONTENT


@pytest.mark.long
@pytest.mark.parametrize("stopped", ["pair"], indirect=True)
def test_two_replicas_heal_each_other(stopped):
    for chunk, name in enumerate(stores(stopped)):
        erase_page(stopped, name, chunk)
    stopped.start()
    with stopped.connect() as cluster, cluster.volumes().open("ledger") as volume:
        assert read_all(volume) == CONTENT
    wait_for_refills(stopped)
    assert stopped.curve("volume", "check", "ledger")["differences"] == []


@pytest.mark.long
@pytest.mark.parametrize("stopped", ["pair"], indirect=True)
def test_the_survivor_of_two_gets_its_page_from_the_demoted_replica(stopped):
    survivor, away = stores(stopped)
    stopped.start()
    with stopped.connect() as cluster, cluster.volumes().open("ledger") as volume:
        wait_until_whole(cluster)
        stopped.crash(away)
        volume.write(CHUNK, CONTENT[1])
        stopped.stop(survivor)
        erase_page(stopped, survivor, 0)
        stopped.launch(survivor)
        assert volume.read(CHUNK, len(CONTENT[1])) == CONTENT[1]
        absent = stopped.chunkserver(cluster, away).store_id
        cluster.scrub(start=True, bytes_per_second=1 << 30)
        eventually(
            lambda: cluster.assess_loss(store_ids=[absent]).copyset_count,
            "the demoted replica has the only copy of the page",
            retry_on=CurveError,
        )
        stopped.launch(away)
        assert read_all(volume) == CONTENT
        wait_until_whole(cluster)
    assert stopped.curve("volume", "check", "ledger")["differences"] == []
