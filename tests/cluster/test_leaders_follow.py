"""On real servers, a leader follows its writer, and the activity shows that."""

from harness.cluster import RunningCluster
from harness.wait import eventually


def test_the_leader_follows_a_writer_that_attached_before_locality_was_on(tmp_path, monkeypatch):
    running = RunningCluster(tmp_path / "c", "128MiB", copysets=1)
    description = running.describe(1, 3)
    running.configure(description.metaservers[0].name, locality_sample_seconds=0.5)
    for each, zone in zip(description.chunkservers, "abc", strict=True):
        running.configure(each.name, zone=zone, server=f"host-{zone}")
    try:
        running.start()
        with running.connect() as cluster:
            assert cluster.pools()[0].locality == "zone"
            cluster.update_pool(locality="off")
            far = next(each for each in cluster.chunkservers() if not each.leader_count)
            monkeypatch.setenv("CURVE_ZONE", far.zone)
            cluster.volumes().create("v", "16MiB")
            with cluster.volumes().open("v") as volume:

                def write_and_look():
                    for number in range(50):
                        volume.write(4096 * number, bytes([number]) * 4096)
                    return cluster.activity()

                seen = eventually(write_and_look, holds=lambda seen: seen.total.write_iops)
                assert seen.total.near_percent is None
                cluster.update_pool(locality="zone")
                seen = eventually(write_and_look, holds=lambda seen: seen.total.near_percent == 100)
                assert seen.stores[0].store_id == far.store_id
                assert seen.volumes[0].rates.near_percent == 100
                assert volume.read(4096 * 49, 4096) == bytes([49]) * 4096
    finally:
        running.remove()
