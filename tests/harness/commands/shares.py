"""Commands that create shares."""

from harness.commands.core import run
from harness.commands.publications import new_id
from metaserver.domain.results import Refusal
from metaserver.features.shares.commands.shares import CreateShare
from metaserver.features.volumes.commands.lifecycle import CreateVolume
from metaserver.features.volumes.records import VolumeContent


def create(state, name="s", size=1 << 30, address="", networks=()):
    volume = CreateVolume(b"", 9, name, "default", size, 1 << 24, 1, (), VolumeContent.NEW)
    return run(state, CreateShare(new_id(), volume, address, networks, False))


def reason(result):
    return result.reason if isinstance(result, Refusal) else None
