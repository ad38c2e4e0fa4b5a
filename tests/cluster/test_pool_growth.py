"""A pool grows under an open volume, which is then resized, on real stores."""

import pytest
from harness.cluster import RunningCluster
from harness.wait import eventually

from curve_py.errors import FencedError

MIB = 1 << 20
GIB = 1 << 30
REGIONS = 24


@pytest.fixture
def running(tmp_path):
    made = RunningCluster(tmp_path / "c", "128MiB", copysets=4)
    try:
        made.describe(1, 4)
        made.start()
        yield made
    finally:
        made.run("down")


def fill(volume):
    for region in range(REGIONS):
        volume.write(16 * GIB * region, bytes([region + 1]) * 4096)


def is_filled(volume):
    return all(volume.read(16 * GIB * r, 4096) == bytes([r + 1]) * 4096 for r in range(REGIONS))


def test_old_volumes_stay_and_new_ones_spread(running):
    with running.connect() as cluster:
        volumes = cluster.volumes()
        volumes.create("old", GIB)
        volumes.create("earlier", 32 * 16 * MIB, stripe_count=32)
        with volumes.open("old") as former, volumes.open("old", steal=True) as old:
            running.crash("chunkserver-1")  # For some seconds it is still chosen for copysets.
            assert cluster.grow_pool(copyset_count=16).state == "ready"
            old.resize(16 * GIB * REGIONS)
            fill(old)
            with pytest.raises(FencedError):
                former.write(0, bytes(4096))
        running.curve("up")
        eventually(lambda: not cluster.pools()[0].copysets_forming)
        grown = running.curve("pool", "grow", "--no-auto-grow")["pool"]
        assert (grown["copyset_count"], grown["auto_grow"]) == (16, False)
        volumes.create("new", 16 * GIB * REGIONS)
        with volumes.open("new") as new:
            fill(new)
        running.curve("down")
        running.curve("up")
        for name in ("old", "new"):
            with volumes.open(name) as volume:
                assert is_filled(volume)
        volumes.create("later", 32 * 16 * MIB, stripe_count=32)
        earlier, later = volumes.check("earlier"), volumes.check("later")
        assert len(earlier) <= 4 < len(later)
        for checks in (earlier, later):
            assert sum(check.chunks for check in checks) == 32
            assert not [check for check in checks if check.error or check.differences]
        for number in range(5):
            volumes.delete(volumes.create(f"small{number}", GIB).name)
        volumes.delete("old")
        volumes.delete("new")
        eventually(lambda: not cluster.status().deletions_pending)
