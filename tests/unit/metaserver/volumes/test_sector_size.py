"""Sector sizes and exact sizes in the state machine."""

import pytest
from harness.commands.snapshots import World

from curve_py.base.types import ENCRYPTED_LABEL
from metaserver.domain.log_version import LOG_0_4
from metaserver.domain.results import Reason
from metaserver.features.clones.commands.clones import RollbackVolume
from metaserver.features.volumes.commands.lifecycle import ResizeVolume
from metaserver.features.volumes.commands.sector_size import SetSectorSize
from metaserver.features.volumes.records import VolumeContent

EXACT = 8192 + 512


def test_an_encrypted_volume_keeps_its_sector_size_once_it_had_a_writer():
    world = World()
    world.create("a", labels=(ENCRYPTED_LABEL,), content=VolumeContent.NEW, sector_bytes=4096)
    assert world.run(SetSectorSize(world.request(), "a", 0, 512)).sector_bytes == 512
    world.attach("a")
    world.detach("a")
    refusal = world.run(SetSectorSize(world.request(), "a", 0, 4096))
    assert refusal.reason is Reason.CONFLICT
    assert "LUKS2 header" in refusal.message


@pytest.fixture
def world():
    upgraded = World()
    upgraded.state.raise_log_version(LOG_0_4)
    return upgraded


def test_an_exact_size_needs_small_sectors_and_new_metaservers(world):
    assert World().create("a", EXACT, sector_bytes=512).reason is Reason.INVALID
    for size, sector in (EXACT, 4096), (EXACT + 1, 512), (512, 512), ((1 << 63) + 512, 512):
        assert world.create("a", size, sector_bytes=sector).reason is Reason.INVALID
    assert world.create("a", EXACT, sector_bytes=512).size_bytes == EXACT
    assert "resize a 12288" in world.run(SetSectorSize(world.request(), "a", 0, 4096)).remedy


def test_an_older_client_never_has_a_volume_with_an_exact_size(world):
    world.create("a", 4096, sector_bytes=512)
    world.attach("a")
    assert "too old" in world.run(ResizeVolume(world.request(), "a", 0, EXACT)).message
    world.attach("a", knows_exact_size=True)
    assert world.run(ResizeVolume(world.request(), "a", 0, EXACT)).size_bytes == EXACT
    assert "too old" in world.attach("a").message


def test_a_rollback_to_large_sectors_fills_the_last_one(world):
    world.create("a", 4096)
    world.take("a@large")
    world.run(SetSectorSize(world.request(), "a", 0, 512))
    world.run(ResizeVolume(world.request(), "a", 0, EXACT))
    volume = world.run(RollbackVolume(world.request(), "a@large", 0))
    assert (volume.size_bytes, volume.sector_bytes) == (12288, 4096)
