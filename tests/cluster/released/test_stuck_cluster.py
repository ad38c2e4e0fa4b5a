"""Stores that release 0.3.0 left with full WALs and overflowing checkpoints work again (R8)."""

from __future__ import annotations

from cluster.released.stuck_cluster import StuckCluster
from harness.records import record_bytes
from harness.wait import eventually


def test_stuck_stores_recover_and_shrink(tmp_path):
    stuck = StuckCluster(tmp_path)
    store = str(stuck.directory / "data/chunkserver-1")

    def tombstone_count():
        copysets = stuck.curve("store", "inspect", store)["copysets"]
        return sum(fence["deleted"] for each in copysets for fence in each["fences"])

    try:
        before = tombstone_count()
        stuck.curve("up")
        stuck.check_content()
        stuck.write_more_than_a_wal()
        stuck.check_verbs()
        with stuck.connect() as cluster:
            eventually(lambda: max(record_bytes(cluster)), holds=lambda now: now < 28 * before)
            cluster.volumes().clone("v5@3", "clone")
            cluster.volumes().open("clone").close()
        stuck.write_more_than_a_wal()
        stuck.crash(*stuck.names)
        assert tombstone_count() < before
        stuck.start()
        stuck.check_content()
    finally:
        stuck.stop()
