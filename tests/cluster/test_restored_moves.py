"""A restore of the metadata finds what a deleted volume has left in its new pool (R27)."""

from __future__ import annotations

import pytest
from harness.cluster import RunningCluster
from harness.models.volume import KIB, MIB, Model
from harness.wait import eventually


@pytest.mark.long
def test_the_snapshots_of_a_volume_that_has_moved_and_is_deleted_are_recovered(tmp_path):
    site, url = RunningCluster(tmp_path / "cluster", "128MiB"), f"file://{tmp_path}/backups"
    (tmp_path / "backups").mkdir()
    try:
        site.start(metaservers=1, chunkservers=1)
        with site.connect() as client:
            client.create_pool("fast", replica_count=1, copyset_count=2, accept_risk=True)
            volumes, model = client.volumes(), Model(client)
            stripes = {"stripe_unit_bytes": 64 * KIB, "stripe_count": 3}
            volume_id = volumes.create("db", 4 * MIB, **stripes).volume_id
            model.content["db"] = bytearray(4 * MIB)
            site.curve("metadata", "backup", "--to", url)
            model.scribble("db")
            model.snapshot("db@before")
            volumes.move("db", "fast")
            model.scribble("db")
            model.snapshot("db@after")
            contents = {s.snapshot_id: model.content[s.name] for s in client.snapshots().list()}
            volumes.delete("db", skip_trash=True)
            eventually(lambda: not client.status().deletions_pending)

            site.lose_metaservers()
            report = site.curve("metadata", "restore", "--from", url)["differences"]
            assert "volume_moved" not in {each["kind"] for each in report}
            assert not list(volumes.list())
            found = list(client.snapshots().list())
            assert {(s.snapshot_id, s.volume_id, s.pool) for s in found} == {
                (snapshot_id, volume_id, "fast") for snapshot_id in contents
            }
            for each in found:
                with volumes.open(each.name) as snapshot:
                    assert snapshot.read(0, 4 * MIB) == contents[each.snapshot_id]
    finally:
        site.remove()
