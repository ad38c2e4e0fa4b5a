"""Layers that users did not ask for do not end a volume's snapshots, and health warns in time."""

from __future__ import annotations

import asyncio
from dataclasses import replace

import pytest
from harness.models.duties import STORES
from harness.models.snapshot_leader import SnapshotLeader
from harness.wait import eventually_async

from curve_py.base.types import CLONES_END_AT
from curve_py.errors import NoSpaceError
from curve_py.proto import common_pb2 as pb
from curve_py.rules.health.limits import limit_findings
from metaserver.domain.layer_ports import LayerStep
from metaserver.domain.log_version import LOG_0_4, LOG_0_5
from metaserver.features.pools.records import PoolSettings
from metaserver.features.snapshots.chain_keeper import FLATTEN_AT, ChainKeeper
from metaserver.features.snapshots.chains import CHAIN_SNAPSHOTS_MAX, layers_max
from metaserver.features.snapshots.commands.flattening import FlattenVolume
from metaserver.features.snapshots.commands.snapshots import (
    DeleteSnapshot,
)
from metaserver.features.snapshots.records import Schedule
from metaserver.features.status import near_limits as status
from metaserver.features.volumes.commands.lifecycle import DeleteVolume


@pytest.fixture
async def leader(group):
    made = SnapshotLeader(group)
    await made.start()
    await made.pool("p")
    await made.attach(await made.volume("a", "p"))
    await eventually_async(lambda: not any(pool.unformed for pool in made.state.pools.values()))
    made.state.raise_log_version(LOG_0_5)
    report(made, used_percent=10)
    yield made
    await made.close()


def report(leader, used_percent):
    heard = pb.StoreReport()
    heard.usage.capacity_bytes, heard.usage.used_bytes = 100 << 30, used_percent << 30
    for store in STORES:
        leader.health.record(store, 1, 0, heard, 1, "host")


def warnings(leader, chains=None):
    near = status.near_limits(leader.state, chains or leader.taker.chains, 20)
    return list(limit_findings(near))


async def copy(leader, numbers):
    for number in numbers:
        await leader.clone("a", f"c{number}")


@pytest.mark.parametrize("version", [pytest.param(LOG_0_4, marks=pytest.mark.long), LOG_0_5])
async def test_copies_and_snapshots_of_a_volume_in_use_never_end(leader, version):
    leader.state.log_version = version
    await copy(leader, range(layers_max(leader.state) - FLATTEN_AT))
    assert LayerStep.FLATTEN not in leader.layers.steps()
    await copy(leader, range(1000, 1080))
    for number in range(40):
        await leader.take(f"a@{number}")
    await asyncio.sleep(30)
    assert not leader.state.find_volume("c0", 0).source_id
    assert not warnings(leader)


@pytest.mark.long
async def test_without_space_nothing_is_flattened_and_snapshots_keep_their_room(leader):
    report(leader, used_percent=84)
    await copy(leader, range(layers_max(leader.state) - CLONES_END_AT))
    with pytest.raises(NoSpaceError, match="kept for snapshots"):
        await leader.clone("a", "more")
    await leader.take("a@nightly")
    assert LayerStep.FLATTEN not in leader.layers.steps()
    (found,) = warnings(leader)
    assert (found.code, found.subject) == ("limit_near", "a")
    assert "433 of at most 448 layers" in found.message
    report(leader, used_percent=10)
    await eventually_async(lambda: not warnings(leader))
    await leader.clone("a", "more")


@pytest.mark.long
async def test_clones_in_the_trash_give_up_their_layers(leader):
    (pool,) = leader.state.pools.values()
    leader.state.pools[pool.pool_id] = replace(pool, settings=PoolSettings(trash_seconds=86400))
    for number in range(layers_max(leader.state) + 10):
        await copy(leader, [number])
        await leader.replicator.submit(
            DeleteVolume(leader.request(), f"c{number}", 0, False, trash_at_ms=1)
        )
    assert len(leader.state.trash) > layers_max(leader.state)
    await leader.take("a@s")


@pytest.mark.long
async def test_a_deep_clone_is_flattened_for_its_own_snapshots(leader):
    count = layers_max(leader.state) - FLATTEN_AT
    await copy(leader, range(count))
    await leader.take(f"c{count - 1}@s")
    await eventually_async(lambda: leader.state.snapshots.clone_count == count - 1)
    assert not leader.state.find_volume(f"c{count - 1}", 0).source_id


async def test_snapshots_warn_before_their_limit_also_under_a_new_leader(leader):
    for number in range(CHAIN_SNAPSHOTS_MAX):
        assert bool(warnings(leader)) == (number >= 217)
        await leader.take(f"a@{number}")
    with pytest.raises(NoSpaceError, match="255 snapshots"):
        await leader.take("a@more")
    await leader.clone("a", "copy")  # its hidden snapshot is not the user's
    successor = ChainKeeper(leader.meta)
    survey = asyncio.create_task(successor.survey())
    (found,) = await eventually_async(lambda: warnings(leader, successor))
    survey.cancel()
    assert found.message == "Volume 'a' has 255 of at most 255 snapshots."
    for number in range(40):
        await leader.replicator.submit(DeleteSnapshot(leader.request(), f"a@{number}", 0, False))
    assert not warnings(leader)
    await leader.take("copy@1"), await leader.take("copy@2")
    (found,) = warnings(leader)
    assert found.remedies[0].steps[0].argv == ("curve", "volume", "flatten", "copy")
    await leader.replicator.submit(FlattenVolume(leader.request(), "copy", 0))
    await eventually_async(lambda: not warnings(leader))


@pytest.mark.long
async def test_a_schedule_that_keeps_many_warns_only_when_others_take_its_room(leader):
    volume = leader.state.find_volume("a", 0)
    leader.state.put_volume(replace(volume, schedules=(Schedule("often", 10, 250, 0),)))
    await asyncio.sleep(2700)
    assert leader.state.lineage.depth(volume.volume_id) == 250
    for number in range(4):
        assert not warnings(leader)
        await leader.take(f"a@{number}")
    assert len(warnings(leader)) == 1


async def test_the_counts_of_the_cluster_warn(leader):
    leader.state.policies = dict.fromkeys(map(str, range(169)))
    assert not warnings(leader)
    leader.state.policies["more"] = None
    (found,) = warnings(leader)
    leader.state.policies = {}
    assert found.message == "The cluster has 170 of at most 200 policies."
