"""Volumes, snapshots, the trash and pools."""

import pytest
from cluster.seams.claims.report import report
from cluster.seams.content import Content
from cluster.seams.model import Pool, Snapshot
from cluster.seams.registry import claim
from cluster.seams.verbs import moves
from cluster.seams.verbs.pools import DAY, set_trash_time
from harness.models.volume import KIB, MIB

from curve_py.errors import FencedError
from curve_py.local.exports.exports import Exports
from curve_py.proto import meta_pb2 as pb


def adopt(world, said, pool, size, content):
    """The model takes the volume that a command has reported, and its data must be there."""
    assert (said["volume"]["pool"], said["volume"]["size_bytes"]) == (pool.name, size)
    volume = world.add_volume(
        world.client.volumes().get(said["volume"]["name"]), pool, size, content
    )
    world.verify(volume)
    return volume


def take_snapshot(world, volume):
    name = world.unique_name(f"{volume.name}@s")
    [said] = report(world, "snapshot create", name)["snapshots"]
    world.add(
        world.snapshots, Snapshot(said["snapshot_id"], name, volume, volume.size, volume.content)
    )
    return world.snapshots[-1]


@claim(
    *(f"volume {each}" for each in ("create", "resize", "rename", "label", "qos", "sector-size"))
)
def report_settings(world):
    pool = world.pick(world.pools)
    said = report(world, "volume create", world.free_name(), 8 * MIB - 1, "--pool", pool.name)
    assert f"rounded up to {8 * MIB} bytes" in said.text
    volume = adopt(world, said, pool, 8 * MIB, Content())
    said, volume.size = report(world, "volume resize", volume.name, "+4KiB"), 8 * MIB + 4 * KIB
    assert said["volume"]["size_bytes"] == volume.size
    assert "has about 8 MiB now" in said.text
    name = world.free_name()
    assert report(world, "volume rename", volume.name, name)["volume"]["volume_id"] == volume.id
    world.renamed(volume, name)
    assert report(world, "volume label", name, "a=b")["volume"]["labels"] == {"a": "b"}
    volume.iops = 7000
    assert "limited to 7000 IOPS" in report(world, "volume qos", name, "--iops", 7000).text
    assert report(world, "volume sector-size", name, 512)["volume"]["sector_bytes"] == 512


@claim("snapshot create", "snapshot rollback", "snapshot delete", "volume clone", "volume flatten")
def report_snapshots_and_clones(world):
    volume = world.create_volume()
    snapshot = take_snapshot(world, volume)
    world.scribble(volume)
    report(world, "snapshot rollback", snapshot.name)
    volume.roll_back(snapshot)
    world.verify(volume)
    said = report(world, "volume clone", snapshot.name, world.free_name())
    clone = adopt(world, said, volume.pool, volume.size, snapshot.content)
    assert "is flat" in report(world, "volume flatten", clone.name).text
    assert not world.client.volumes().get(clone.name).source
    assert report(world, "snapshot delete", snapshot.name)["deleted"] == [snapshot.name]
    world.snapshots.remove(snapshot)


@claim("volume move")
def report_a_move(world):
    volume = world.create_volume()
    pool = moves.another_pool(world, volume)
    for is_changed, words in ((True, "has moved to"), (False, "already")):
        said = report(world, "volume move", volume.name, "--pool", pool.name, "--accept-risk")
        assert (said["changed"], said["volume"]["pool"]) == (is_changed, pool.name)
        assert words in said.text
    volume.move_to(pool)
    moves.verify(world, volume)


@claim("volume import")
def report_an_import(world):
    (path := world.directory / "claimed.raw").write_bytes(data := b"image..." * (MIB // 8))
    pool = world.pools[0]
    said = report(world, "volume import", world.free_name(), path, "--pool", pool.name)
    content = Content.read(lambda offset, size: data[offset : offset + size], MIB)
    adopt(world, said, pool, MIB, content)


@claim("volume delete", "trash restore", "trash purge")
def report_deletions(world):
    def delete(volume, *options):
        said = report(world, "volume delete", volume.name, *options)
        is_trashed = bool(world.client.trash().find(volume.id))
        assert ("trash_expires_at_ms" in said) == ("is in the trash" in said.text) == is_trashed
        return said

    for snapshot_count in (0, 1):
        volume = world.create_volume()
        set_trash_time(world, volume.pool, DAY)
        snapshots = [world.snapshot(volume) for _ in range(snapshot_count)]
        assert "is in the trash" in delete(volume).text
        assert report(world, "trash restore", "--id", volume.id)["volume"]["name"] == volume.name
        world.verify(volume)
        delete(volume)
        said = report(world, "trash purge", "--id", volume.id)
        world.volumes.remove(volume)
        assert (said["purged"], said["snapshots_kept"]) == (1, len(snapshots))
        assert ("keeps data" in said.text) == bool(snapshots)
    world.snapshot(volume := world.create_volume())
    said = delete(volume, "--skip-trash")
    world.volumes.remove(volume)
    assert (said["snapshots_kept"], "keep their space" in said.text) == (1, True)


@claim(*(f"volume {each}" for each in ("detach", "publish", "unpublish", "export", "unexport")))
def report_users(world):
    volume, volumes = world.create_volume(), world.client.volumes()
    with volumes.open(volume.name) as handle:
        number = handle.attachment.attachment_id
        report(world, "volume detach", volume.name, "--attachment", number, "--force")
        with pytest.raises(FencedError):
            handle.write(0, bytes(4 * KIB))

    world.client.client.call("RegisterNode", pb.RegisterNodeRequest(node_id="claimed", zone="zone"))
    said = report(world, "volume publish", volume.name, "--node", "claimed", "--shared")
    [found] = volumes.get(volume.name).publications
    assert (said["node"], said["mode"]) == (found.node_id, found.mode)
    assert report(world, "volume unpublish", volume.name)["nodes"] == ["claimed"]
    assert not volumes.get(volume.name).publications

    exports = Exports(world.servers.local.directory)
    world.resources.callback(exports.stop_all)
    said = report(world, "volume export", volume.name, "--nbd", f"unix:{world.directory}/nbd")
    [found] = volumes.get(volume.name).attachments
    assert found.active
    assert (said["fenced"], [said["export"]["pid"]]) == ([], [e.pid for e in exports.list()])
    assert len(report(world, "volume unexport", volume.name)["removed"]) == 1
    assert not exports.list()


@claim("pool create", "pool grow", "pool update", "pool delete", "volume headroom", "scrub start")
def report_pools_and_stores(world):
    said = report(world, "pool create", "claimed", "--copysets", 1)
    assert "has 1 copysets of 3 replicas on 3 chunkservers" in said.text
    world.pools.append(pool := Pool(said["pool"]["pool_id"], "claimed", 1))
    assert report(world, "pool grow", pool.name, "--copysets", 2)["pool"]["copyset_count"] == 2
    assert "quota 1 GiB" in report(world, "pool update", pool.name, "--quota", "1GiB").text
    assert report(world, "pool delete", pool.name)["deleted"] == pool.name
    world.pools.remove(pool)

    volume = world.some_volume()
    said = report(world, "volume headroom", volume.name, "--minutes", 0)
    assert (said["pool"], said["usable_bytes"]) == (volume.pool.name, 0)
    scrubbed = {each["store_id"] for each in report(world, "scrub start")["stores"]}
    assert scrubbed == {each.store_id for each in world.client.chunkservers()}
