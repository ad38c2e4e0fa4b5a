"""Stores that release 0.3.0 left with full WALs and overflowing checkpoints work again (R8)."""

from __future__ import annotations

from cluster.released.stuck_cluster import StuckCluster
from harness.records import record_bytes
from harness.wait import eventually


def test_stuck_stores_recover_without_the_feature_and_shrink_with_it(tmp_path):
    stuck = StuckCluster(tmp_path)
    try:
        stuck.curve("up")
        stuck.check_content()
        stuck.write_more_than_a_wal()
        stuck.check_verbs_without_pruning()
        stuck.crash(*stuck.names)
        store = stuck.curve("store", "inspect", str(stuck.directory / "data/chunkserver-1"))
        tombstones = sum(f["deleted"] for each in store["copysets"] for f in each["fences"])
        assert 28 * tombstones > 1 << 20  # the release has no space for them

        stuck.start()
        with stuck.connect() as cluster:
            before = eventually(lambda: min(record_bytes(cluster)))
            cluster.enable_feature()
            eventually(
                lambda: max(record_bytes(cluster)), holds=lambda now: now < before - tombstones
            )
            cluster.volumes().clone("v5@3", "clone")
            cluster.volumes().open("clone").close()
        stuck.check_content()
    finally:
        stuck.stop()
