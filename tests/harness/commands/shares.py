"""Commands that create shares."""

from harness.commands.core import run
from harness.commands.publications import new_id
from metaserver.domain import commands as cmd
from metaserver.domain.entities import Refusal, VolumeContent


def create(state, name="s", size=1 << 30, address="", networks=()):
    volume = cmd.CreateVolume(b"", 9, name, "default", size, 1 << 24, 1, (), VolumeContent.NEW)
    return run(state, cmd.CreateShare(new_id(), volume, address, networks, False))


def reason(result):
    return result.reason if isinstance(result, Refusal) else None
