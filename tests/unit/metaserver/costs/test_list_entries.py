"""Counts the calls of Python functions that each further entry of a long list costs."""

import cProfile
import uuid

import pytest
from harness.models.bystanders import metered_cluster

from curve_py.base.types import volume_uuid
from curve_py.records.snapshots import snapshot_info
from curve_py.records.volumes import volume_info
from metaserver.api.convert import volume_message
from metaserver.features.snapshots.rpc import snapshot_message


def python_calls(convert):
    convert()  # The first entry may fill caches.
    with cProfile.Profile(builtins=False) as profile:
        convert()
    return sum(each.callcount for each in profile.getstats())


async def test_an_entry_takes_few_calls_from_the_state_to_the_library(tmp_path, monkeypatch):
    async with metered_cluster(tmp_path, monkeypatch) as meter:
        with pytest.MonkeyPatch.context() as metering:  # The meter's own calls must not count.
            await meter.add_bystanders(1, f"file://{tmp_path}", metering)
        state = meter.parts.replicator.state
        volume = state.find_volume("other-0", 0)
        snapshot = state.volumes[state.snapshots.listed_ids[0]]
        counts = (
            python_calls(lambda: snapshot_info(snapshot_message(state, snapshot, None))),
            python_calls(lambda: volume_info(volume_message(state, volume))),
        )
        assert counts[0] <= 25
        assert counts[1] <= 70


@pytest.mark.parametrize("cluster_id", [bytes(16), b"\xff" * 16, b"%d" * 8, bytes(range(16))])
def test_a_volume_has_the_uuid_of_the_standard(cluster_id):
    for volume_id in (*range(200), 2**64 - 1):
        expected = uuid.uuid5(uuid.UUID(bytes=cluster_id), str(volume_id))
        assert volume_uuid(cluster_id, volume_id) == str(expected)
