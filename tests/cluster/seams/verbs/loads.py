"""Imports and copies between pools. The following steps use the volume while it loads."""

import os

from cluster.seams.content import AREAS, BLOCK, Content, areas
from cluster.seams.registry import STEP_SECONDS_MAX, verb
from cluster.seams.verbs.pools import create_pool
from cluster.seams.verbs.snapshots import clone
from harness.models.volume import MIB
from harness.wait import eventually

IMAGE_BYTES = AREAS[1][1]


def import_image(world, place, rate):
    """Returns the image's file and the id of the load."""
    path, content = world.directory / "images" / world.unique_name("image"), Content()
    with path.open("wb") as file:
        file.truncate(IMAGE_BYTES)
        for start, end in areas(IMAGE_BYTES):
            file.seek(start + BLOCK)
            file.write(data := world.random.randbytes(end - start - BLOCK))
            content = content.written(start + BLOCK, data)
    pool, size = world.pick(world.pools), world.some_size(IMAGE_BYTES)
    info = world.client.volumes().import_image(
        world.free_name(), f"{place}/{path.name}", size=size, pool=pool.name, rate=rate
    )
    world.add_volume(info, pool, size, content)
    return path, info.load_id


@verb("volume import")
def import_file(world):
    import_image(world, world.directory / "images", 0)


@verb("volume import")
def import_url(world):
    import_image(world, world.web.url, 4 * MIB)


@verb("task retry", "task list")
def change_source_and_retry(world, retry=None):
    transfers = world.client.transfers()
    path, task_id = import_image(world, world.web.url, 8 * MIB)
    modified_ns = path.stat().st_mtime_ns
    os.utime(path, (0, 0))
    eventually(lambda: transfers.get(task_id).state in ("failed", "done"), seconds=STEP_SECONDS_MAX)
    os.utime(path, ns=(0, modified_ns))
    if transfers.get(task_id).state == "done":  # a busy machine changed the source too late
        change_source_and_retry(world, retry)
    else:
        (retry or transfers.retry)(task_id)


@verb("volume clone", weight=2)
def copy_to_another_pool(world):
    source = world.some_volume() if world.chance(0.5) else world.some_snapshot()
    own = getattr(source, "volume", source).pool
    clone(world, source, world.pick([p for p in world.pools if p is not own]) or create_pool(world))
