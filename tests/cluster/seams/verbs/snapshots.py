"""Snapshots and clones."""

import pytest
from cluster.seams.content import Content, areas
from cluster.seams.registry import check, verb

from curve_py.errors import ConflictError

SNAPSHOTS_KEPT = 8


@verb("snapshot create", weight=4)
def take_snapshots(world):
    volumes = dict.fromkeys(world.some_volume() for _ in range(world.random.choice((1, 1, 3))))
    world.scribble(world.snapshot(*volumes).volume)


@verb("snapshot delete", weight=3)
def delete_snapshots(world):
    world.some_snapshot()
    count = max(1, len(world.snapshots) - SNAPSHOTS_KEPT)
    for snapshot in world.random.sample(world.snapshots, count):
        world.delete(snapshot)


@verb("snapshot rollback", weight=3)
def roll_back(world):
    snapshot = world.some_snapshot(lambda each: each.volume in world.volumes)
    world.note(snapshot.name)
    if snapshot.volume.handle is not None:
        with pytest.raises(ConflictError, match="attached"):
            world.client.snapshots().rollback(snapshot.name)
        world.detach(snapshot.volume)
    world.client.snapshots().rollback(snapshot.name)
    snapshot.volume.roll_back(snapshot)


@verb("snapshot diff", "snapshot show", weight=2)
def diff(world):
    """Copying the listed ranges over the base must give the snapshot."""
    snapshot = world.some_snapshot()
    family = [s for s in world.snapshots if s.volume is snapshot.volume and s is not snapshot]
    base = world.pick([each for each in family if each.size <= snapshot.size])
    world.note(f"{snapshot.name} since {base and base.name}")
    world.fault.result()  # after a kill, the call could leave its attachments behind
    ranges = list(world.client.snapshots().diff(snapshot.name, base and base.name))
    content = base.content if base else Content()
    with world.opened(snapshot.name) as handle:
        for offset, length in ranges:
            for start, end in areas(offset + length):
                if (start := max(start, offset)) < end:
                    content = content.written(start, handle.read(start, end - start))
    content.assert_is(snapshot.content, f"the copy of {snapshot.name}")


@verb("volume clone", weight=2)
def clone_snapshot(world):
    snapshot = world.some_snapshot()
    return clone(world, snapshot, snapshot.volume.pool)


@verb("volume clone", weight=2)
def clone_volume(world):
    volume = world.some_volume()
    clone(world, volume, volume.pool)


def clone(world, source, pool):
    world.note(f"clone {source.name}")
    size = world.some_size(source.size) if world.chance(0.3) else source.size
    info = world.client.volumes().clone(source.name, world.free_name(), size=size, pool=pool.name)
    volume = world.add_volume(info, pool, size, source.content)
    parent = getattr(source, "volume", source)
    if parent.pool is pool:
        volume.origin = parent.origin or parent
    return volume


@verb("volume flatten", weight=2)
def flatten(world):
    clones = [each for each in world.volumes if each.origin]
    volume = world.pick(clones) or clone_snapshot(world)
    world.note(volume.name)
    info = world.client.volumes().flatten(volume.name, wait=(wait := world.chance(0.5)))
    assert not (wait and (info.source or info.load_id))


@check
@verb("snapshot list")
def check_snapshots(world):
    assert {
        s.snapshot_id: (s.name, s.volume_id, s.size_bytes, s.damaged)
        for s in world.client.snapshots().list()
        if s.snapshot_id in world.ever or not s.schedule
    } == {s.id: (s.name, s.volume.id, s.size, False) for s in world.snapshots}
    for snapshot in world.snapshots:
        world.verify(snapshot)
