"""Changes of a volume's sector size in the state machine."""

from harness.commands.snapshots import World

from curve_py.types import ENCRYPTED_LABEL
from metaserver.domain.results import Reason
from metaserver.features.volumes.commands.sector_size import SetSectorSize
from metaserver.features.volumes.records import VolumeContent


def test_an_encrypted_volume_keeps_its_sector_size_once_it_had_a_writer():
    world = World()
    world.create("a", labels=(ENCRYPTED_LABEL,), content=VolumeContent.NEW, sector_bytes=4096)
    assert world.run(SetSectorSize(world.request(), "a", 0, 512)).sector_bytes == 512
    world.attach("a")
    world.detach("a")
    refusal = world.run(SetSectorSize(world.request(), "a", 0, 4096))
    assert refusal.reason is Reason.CONFLICT
    assert "LUKS2 header" in refusal.message
