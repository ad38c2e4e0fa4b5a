"""Commands that begin transfers."""

from dataclasses import replace

from harness.commands.core import create
from harness.commands.snapshots import GIB
from metaserver.features.clones.commands.loads import LoadVolume
from metaserver.features.transfers.records import Content, Remote

REMOTE = Remote("s3://bucket", secrets="sealed-secret")


def load(world, version="1", size=0):
    volume = replace(create("new", 0, size), request_id=b"")
    content = Content("raw", version, GIB + 1)
    return world.run(LoadVolume(world.request(), volume, REMOTE, content))
