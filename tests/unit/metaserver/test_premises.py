"""A change happens only while its premises hold, through the RPCs of a running metaserver."""

import asyncio
import os

import pytest
from harness.models.bystanders import metered_cluster

from curve_py.errors import ConflictError, CurveError, InvalidError, NotFoundError
from curve_py.proto import meta_pb2 as pb
from curve_py.proto.policy_pb2 import PolicyRequest, SetPolicyRequest
from curve_py.service.premises import loses_only, premise

GIB, DAY = 1 << 30, 86400


@pytest.fixture
async def meter(tmp_path, monkeypatch):
    async with metered_cluster(tmp_path, monkeypatch) as running:
        await running.rpc("CreatePool", name="a", copyset_count=1)
        await running.rpc("UpdatePool", name="a", settings={"trash_seconds": DAY})
        await running.rpc("CreateVolume", name="v", size_bytes=GIB, pool_name="a")
        assert not running.refused
        yield running


def delete(meter, *premises, **header):
    request = pb.DeleteVolumeRequest(name="v", header={"premises": premises, **header})
    return meter.cluster.call("DeleteVolume", request, 10)


@pytest.mark.parametrize("is_first", [True, False])
async def test_a_change_in_flight_cannot_come_between_the_check_and_the_command(meter, is_first):
    replicator = meter.parts.replicator
    read_index, propose, others = replicator._read_index, replicator._propose, []
    header = {"request_id": os.urandom(16)}

    async def capture(entry, request_id=b""):
        others.append(entry)
        return await propose(entry, request_id)

    # Record the entry that ends the trash, to propose it at the worst moment.
    replicator._propose = capture
    await meter.rpc("UpdatePool", name="a", settings={"trash_seconds": 0}, header=header)
    replicator._propose = propose
    await meter.rpc("UpdatePool", name="a", settings={"trash_seconds": DAY})
    del replicator.state.remembered[header["request_id"]]
    ending = []

    async def read_and_race():
        await read_index()
        replicator._read_index = read_index
        ending.append(asyncio.create_task(propose(others[0])))
        if is_first:
            await asyncio.sleep(0)
            assert replicator.state.pool_of_name("a").settings.trash_seconds == DAY

    replicator._read_index = read_and_race
    deleting = delete(meter, premise("volume", "v", trash_seconds=DAY))
    if is_first:
        with pytest.raises(ConflictError, match="another trash time"):
            await deleting
        assert replicator.state.find_volume("v", 0)
    else:
        assert (await deleting).trash_expires_at_ms
    await ending[0]
    assert replicator.state.pool_of_name("a").settings.trash_seconds == 0


async def test_a_retry_gets_its_first_answer_although_that_has_ended_the_premise(meter):
    told, request_id = premise("volume", "v", trash_seconds=DAY, claim=""), os.urandom(16)
    first = await delete(meter, told, request_id=request_id)
    assert await delete(meter, told, request_id=request_id) == first


@pytest.mark.parametrize(
    ("premises", "error"),
    [
        ([premise("volume", "v", id=99)], ConflictError),
        ([premise("volume", "v", pool="b")], ConflictError),
        ([premise("volume", "v", claim="shop/db")], ConflictError),
        ([premise("volume", "v", snapshot_count=1)], ConflictError),
        ([premise("pool", "a", pool_id=99)], ConflictError),
        ([premise("mirror", "m", mirror_id="x")], NotFoundError),
        ([premise("repository", "r", changed_at_ms=1)], NotFoundError),
        ([premise("deleted volume", "v")], NotFoundError),
        ([premise("volume", "v", colour="red")], InvalidError),
        ([premise("weather", "v")], InvalidError),
        ([premise("volume", "v")] * 17, InvalidError),
    ],
)
async def test_a_false_or_unknown_premise_changes_nothing(meter, premises, error):
    with pytest.raises(error):
        await delete(meter, *premises)
    assert meter.parts.replicator.state.find_volume("v", 0)


async def test_a_premise_tells_a_limited_key_nothing_about_another_pool(meter):
    await meter.rpc("CreatePool", name="b", copyset_count=1)
    await meter.rpc("CreateVolume", name="w", size_bytes=GIB, pool_name="b")
    await meter.rpc("CreateKey", name="k", role="admin", public_key=os.urandom(32), pool="a")
    for pool in "ab":
        with pytest.raises(NotFoundError, match="no volume 'w'"):
            await delete(meter, premise("volume", "w", pool=pool), for_key="k")
    await delete(meter, premise("volume", "v", pool="a"), for_key="k")


async def test_a_policy_ends_only_the_protection_that_was_accepted(meter):
    async def change(accepted="", **fields):
        """Returns the refusal."""
        request = SetPolicyRequest(name="p", header={"premises": [loses_only(accepted)]}, **fields)
        try:
            await meter.cluster.call("SetPolicy", request, 10)
        except CurveError as error:
            return error.message
        return ""

    right, mistyped = {"pools": ["a"]}, {"labels": ["tier=glod"]}
    backup = {"url": "file:///backups"}
    assert not await change(selector=right, every_seconds=DAY, backup=backup)
    assert await change(no_backup=True) == "The policy 'p' will no longer back up 1 volume."
    loss = await change(selector=mistyped)
    assert loss == "The policy 'p' will no longer protect 1 volume."

    await meter.rpc("CreateVolume", name="w", size_bytes=GIB, pool_name="a")
    await asyncio.sleep(3)
    request = PolicyRequest(name="p", header={"premises": [premise("policy", "p", volume_count=1)]})
    with pytest.raises(ConflictError, match="another number of volumes"):
        await meter.cluster.call("DeletePolicy", request, 10)
    loss = await change(loss, selector=mistyped)
    assert "protect 2 volumes" in loss
    assert not await change(loss, selector=mistyped)
    assert not await change(selector=right)
    assert (await meter.rpc("SetPolicy", name="p", selector=mistyped)).volume_count == 0
