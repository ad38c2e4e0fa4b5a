"""The leader's guards of a move, through the RPCs of running metaservers (R27)."""

from __future__ import annotations

import asyncio
import os
from contextlib import nullcontext

import pytest
from harness.models.bystanders import metered_cluster
from harness.virtual import network
from harness.wait import eventually_async

from curve_py.base import clock
from curve_py.client.core.attachment import attach, attach_request
from curve_py.client.core.calls import run_async
from curve_py.client.core.map_watch import watch_map
from curve_py.errors import ConflictError, CurveError, ForbiddenError, NotFoundError
from curve_py.proto import meta_pb2 as pb
from curve_py.proto import transfer_pb2
from curve_py.proto.policy_pb2 import SetPolicyRequest
from curve_py.records.volumes import AttachMode
from curve_py.service.meta_client import AsyncMetaClient
from metaserver.api import hidden_records
from metaserver.api.rpc import RPCS
from metaserver.domain.log_version import LOG_0_6, LOG_0_7
from metaserver.domain.touches import TOUCHES
from metaserver.features.attachments import records
from metaserver.features.attachments.commands.attaching import AttachVolume
from metaserver.features.pool_moves.pacing import Pacing
from metaserver.features.transfers.records import PoolMoveStep

MIB, DAY = 1 << 20, 86400
KEYS = {
    "tenant": {"role": "admin", "pool": "fast"},
    "root": {"role": "admin"},
    "csi": {"role": "provisioner"},
    "worker": {"role": "worker"},
}


@pytest.fixture(params=[LOG_0_6, LOG_0_7])
async def meter(request, tmp_path, monkeypatch):
    if request.param == LOG_0_6:
        request.getfixturevalue("as_released")
        group = request.getfixturevalue("group")
        monkeypatch.setattr("harness.models.bystanders.made_group", lambda: nullcontext(group))
    async with metered_cluster(tmp_path, monkeypatch) as running:
        assert running.parts.replicator.state.log_version == request.param
        await running.rpc("CreatePool", name="fast", copyset_count=1)
        await running.rpc("CreateVolume", name="db", size_bytes=MIB)
        for name, key in KEYS.items():
            await running.rpc("CreateKey", name=name, public_key=os.urandom(32), **key)
        assert not running.refused
        yield running


def state_of(meter):
    return meter.parts.replicator.state


async def move(cluster, **fields):
    request = transfer_pb2.MoveVolumeRequest(name="db", pool_name="fast", **fields)
    return await cluster.call("MoveVolume", request)


async def begin(meter, **fields):
    return state_of(meter).transfers.open[(await move(meter.cluster, **fields)).move_id]


async def work(meter, task, seconds):
    """Acts as the worker until the move ends. Returns what the move has last waited for."""
    cluster, end, waits_for = meter.cluster, clock.monotonic() + seconds, ""
    target = await cluster.attach(f".move-{task.transfer_id}", holder=task.holder)
    ids, report = {"transfer_id": task.transfer_id, "attachment_id": target.attachment.id}, {}
    while clock.monotonic() < end and task.transfer_id in state_of(meter).transfers.open:
        try:
            answer = await cluster.call("StepMove", transfer_pb2.StepMoveRequest(**ids, **report))
        except NotFoundError:
            break
        report = {"snapshot_id": answer.snapshot_id, "offset_bytes": MIB}
        waits_for = f"{answer.error} {answer.remedy}".strip() or waits_for
    return waits_for


# --- Hidden records -------------------------------------------------------------------------------


async def test_only_the_worker_attaches_a_target(meter):
    task, cluster = await begin(meter), meter.cluster
    name = f".move-{task.transfer_id}"
    callers = [(key, "app") for key in ("", *KEYS)] + [
        ("tenant", task.holder),
        ("csi", task.holder),
    ]
    for key, holder in callers:
        for mode in (pb.ATTACH_MODE_READ_ONLY, pb.ATTACH_MODE_EXCLUSIVE):
            for reference in ({"name": name}, {"name": "", "volume_id": task.move.target_id}):
                with pytest.raises((NotFoundError, ForbiddenError)):
                    await cluster.attach(
                        holder=holder, mode=mode, header={"for_key": key}, **reference
                    )
    for key in ("", "worker"):
        own = await cluster.attach(name, holder=task.holder, header={"for_key": key})
    ids = {"volume_id": task.move.target_id, "attachment_id": own.attachment.id}
    with pytest.raises(NotFoundError):
        await cluster.call(
            "DetachVolume", pb.DetachVolumeRequest(header={"for_key": "tenant"}, **ids)
        )
    request = pb.DetachVolumeRequest(header={"for_key": "worker"}, **ids)
    assert (await cluster.call("DetachVolume", request)).was_attached


async def test_no_other_call_reaches_a_hidden_record(meter):
    task, state = await begin(meter), state_of(meter)
    target, tried = state.volumes[task.move.target_id], set()
    for method in pb.DESCRIPTOR.services_by_name["MetaService"].methods:
        if method.name not in RPCS or method.server_streaming:
            continue
        kind = method.input_type._concrete_class
        fields = [(each, target.name) for each in TOUCHES[kind].names]
        fields += [(each, target.volume_id) for each in TOUCHES[kind].ids]
        for field, value in fields if method.name not in hidden_records._RULES else ():
            if "." not in field:
                with pytest.raises(NotFoundError, match="There is no volume"):
                    await meter.cluster.call(method.name, kind(**{field: value}))
                tried.add(method.name)
    assert tried >= {"PublishVolume", "CreateExport", "CloneVolume", "ResizeVolume", "DeleteVolume"}
    assert state.volumes[target.volume_id] is target
    request = pb.GetVolumeRequest(name=target.name, header={"for_key": "tenant"})
    with pytest.raises(NotFoundError):
        await meter.cluster.call("GetVolume", request)


@pytest.mark.parametrize("is_local", [True, False])
async def test_a_client_attaches_a_base_only_to_import_its_own_file(meter, is_local):
    source = {"url": "http://127.0.0.1:1/a", "format": "raw", "size_bytes": MIB, "local": is_local}
    loading = await meter.rpc(
        "LoadVolume", volume={"name": "v", "pool_name": "fast"}, source=source
    )
    task = state_of(meter).transfers.open[loading.load_id]
    name = f".load-{task.base_id}"
    for key in ("tenant", "csi"):
        with pytest.raises((NotFoundError, ForbiddenError)):
            await meter.cluster.attach(name, header={"for_key": key})
        attaching = meter.cluster.attach(name, holder=task.holder, header={"for_key": key})
        (result,) = await asyncio.gather(attaching, return_exceptions=True)
        assert isinstance(result, CurveError) != is_local, result


async def test_a_worker_does_not_go_on_after_a_writer_that_an_old_leader_has_admitted(meter):
    task = await begin(meter)
    name = f".move-{task.transfer_id}"
    foreign = AttachVolume(b"", 1, name, 0, records.AttachMode.EXCLUSIVE, "app", False)
    attachment = (await meter.parts.replicator.submit(foreign)).attachment
    ids = {"volume_id": attachment.volume_id, "attachment_id": attachment.attachment_id}
    with pytest.raises(NotFoundError):
        await meter.cluster.call("DetachVolume", pb.DetachVolumeRequest(**ids))
    with pytest.raises(ConflictError, match="app may have changed"):
        await meter.cluster.attach(name, holder=task.holder)


# --- The freeze and the switch --------------------------------------------------------------------


async def test_no_pacing_freezes_a_client_that_has_not_confirmed(meter, monkeypatch):
    monkeypatch.setattr(Pacing, "is_short", lambda *_: True)  # even before the first round
    attached, task = await meter.cluster.attach("db"), await begin(meter)
    assert "has not confirmed" in await work(meter, task, 10)
    volume = state_of(meter).volumes[task.volume_id]
    assert [each.epoch for each in volume.attachments] == [attached.attachment.epoch]
    assert state_of(meter).transfers.moves[task.volume_id].move.step is PoolMoveStep.COPYING


async def test_a_consent_covers_no_later_risk(meter):
    await meter.rpc("UpdatePool", name="default", settings={"trash_seconds": DAY})
    with pytest.raises(ConflictError, match="no trash instead of 1d"):
        await begin(meter)
    assert "no trash" in (await move(meter.cluster, accept_risk=True)).move_effects[-1]
    task = await begin(meter)  # a repetition needs no second consent
    await meter.rpc("UpdatePool", name="default", settings={"trash_seconds": 7 * DAY})
    waits_for = await work(meter, task, 10)
    assert "no trash instead of 7d" in waits_for
    assert "curve volume move db --pool fast --accept-risk" in waits_for
    await begin(meter, accept_risk=True)
    await work(meter, task, 30)
    await eventually_async(lambda: _has_arrived(meter.cluster))


async def _has_arrived(cluster):
    volume = await cluster.call("GetVolume", pb.GetVolumeRequest(name="db"))
    return (volume.pool_name, volume.move_id) == ("fast", 0)


async def test_a_repository_of_the_old_pool_is_named_with_the_step_that_helps(meter, tmp_path):
    def set_policy(name, pool, repository):
        request = SetPolicyRequest(
            name=name, selector={"pools": [pool]}, every_seconds=DAY, backup={"url": repository}
        )
        return meter.cluster.call("SetPolicy", request)

    for name, pool in (("old", "default"), ("any", "")):
        (tmp_path / name).mkdir()
        await meter.rpc(
            "PutRepository", name=name, create=True, pool=pool, url=f"file://{tmp_path}/{name}"
        )
    assert not meter.refused
    await set_policy("nightly", "default", "old")
    with pytest.raises(ConflictError, match="Repository 'old' takes only") as refused:
        await begin(meter)
    assert "curve policy create NAME --pool fast --every 1d" in refused.value.remedy
    with pytest.raises(ConflictError, match="could never back up"):
        await set_policy("next", "fast", "old")
    await set_policy("next", "fast", "any")
    assert list((await move(meter.cluster)).move_effects) == [
        "Policy 'nightly' does not protect it there.",
        "Policy 'next' protects it there, and begins a new chain of backups.",
    ]


# --- A silent leader ------------------------------------------------------------------------------


@pytest.mark.parametrize("is_moving", [True, False])
async def test_only_the_watch_of_a_moving_volume_probes_and_leaves_a_silent_leader(
    cluster, is_moving, monkeypatch
):
    await cluster.ready()
    await cluster.call("CreatePool", pb.CreatePoolRequest(name="fast", copyset_count=1))
    await cluster.create("db", MIB)
    request = attach_request("db", AttachMode.EXCLUSIVE, "app")
    attached, maps = await run_async(cluster.client, attach(request)), []
    async with AsyncMetaClient(cluster.addresses, cluster.client.credential) as client:
        watch = asyncio.create_task(watch_map(client, attached, maps.append, pytest.fail))
        if is_moving:
            await move(cluster)
        await asyncio.sleep(5)
        trace, end = network.current.trace, network._Call._end
        assert not any("WatchVolumeMap" in each[2] and each[3] == "CANCELLED" for each in trace)

        def end_unless_silent(call, code, ending):
            is_local = code.name in ("DEADLINE_EXCEEDED", "CANCELLED")
            if is_local or call._channel.address != cluster.addresses[0]:
                end(call, code, ending)

        with monkeypatch.context() as patch:
            patch.setattr(network._Call, "_end", end_unless_silent)
            cluster.group.elect(cluster.group.nodes[1])
            cluster.client.presume_leader(cluster.addresses[1])
            maps.clear()
            await cluster.call(
                "ResizeVolume", pb.ResizeVolumeRequest(name="db", size_bytes=2 * MIB)
            )
            await asyncio.sleep(3)
        assert bool(maps) == is_moving
        watch.cancel()
        await asyncio.gather(watch, return_exceptions=True)
