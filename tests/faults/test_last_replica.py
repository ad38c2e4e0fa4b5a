"""Giving up a store in pools of one and two replicas (R21)."""

import pytest
from harness.cluster import RunningCluster
from harness.faults import MIB
from harness.wait import eventually

from curve_py.errors import ConflictError, FencedError

DATA = b"d" * 4096


@pytest.fixture
def servers(tmp_path):
    made = RunningCluster(tmp_path / "cluster", "128MiB", copysets=1)
    try:
        made.describe(1, 3)
        made.start()
        yield made
    finally:
        made.remove()


def test_only_what_can_be_lost_needs_consent_and_is_fenced(servers):
    with servers.connect() as cluster:
        volumes = cluster.volumes()
        for count in (1, 2):
            cluster.create_pool(f"p{count}", copyset_count=4, replica_count=count, accept_risk=True)
            volumes.create(f"v{count}", 1024 * MIB, pool=f"p{count}", stripe_count=64)
        one, two = volumes.open("v1"), volumes.open("v2")
        offsets = range(0, 1024 * MIB, 16 * MIB)
        for offset in offsets:
            one.write(offset, DATA)
            two.write(offset, DATA)
        cluster.snapshots().create("v1@s")
        volumes.create("old", 1024 * MIB, pool="p1", stripe_count=64)
        volumes.rename("old", "renamed")
        store_id = servers.chunkserver(cluster, "chunkserver-1").store_id
        servers.crash("chunkserver-1")
        (down,) = eventually(
            lambda: [f for f in cluster.health().findings if f.subject == store_id]
        )

        with pytest.raises(ConflictError, match=r"Volumes: renamed, v1\. Snapshots: v1@s\."):
            cluster.remove_chunkserver(store_id, lost=True)
        assert servers.chunkserver(cluster, "chunkserver-1").life == "in_service"
        assert len(volumes.get("v1").attachments) == 1

        assert servers.curve(*down.remedies[-1].steps[0].argv[1:])["volumes"] == ["renamed", "v1"]
        assert {two.read(offset, 4096) for offset in offsets} == {DATA}
        (lost,) = (each for each in cluster.health().findings if each.code == "copysets_lost")
        assert lost.subject == "p1"

        assert servers.curve(*lost.remedies[0].steps[0].argv[1:])["snapshots"] == ["v1@s"]
        with pytest.raises(FencedError):
            one.write(0, DATA)
        two.write(0, DATA)
        one.close()
        two.close()
        assert [each.damaged for each in cluster.snapshots().list()] == [True]
        with volumes.open("v1") as again:
            assert {again.read(offset, 4096) for offset in offsets} == {DATA, bytes(4096)}
            for offset in offsets:
                again.write(offset, DATA)
                assert again.read(offset, 4096) == DATA
