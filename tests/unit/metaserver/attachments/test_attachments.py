"""Attachments at the metaserver: fences, refusals, and who watches the map of one."""

from __future__ import annotations

import asyncio
import contextlib
from typing import Any

import pytest
from harness.models.metaserver_cluster import SECRET, WIDE_BYTES, Cluster
from harness.wait import eventually_async

from curve_py import client
from curve_py.cli.main import main
from curve_py.errors import (
    ConflictError,
    CurveTimeoutError,
    FencedError,
    InvalidError,
    NoSpaceError,
    NotFoundError,
    NotLeaderError,
    UnavailableError,
)
from curve_py.proto import meta_pb2 as pb
from curve_py.records import volume_map


async def test_an_attach_is_answered_after_every_copyset_has_the_fence(cluster: Cluster) -> None:
    """R12."""
    await cluster.ready()
    volume = await cluster.create("a", WIDE_BYTES)
    first = await cluster.attach("a")
    fences = [f for s in cluster.stores for key, f in s.fences.items() if key[1] == volume.id]
    assert len(fences) == 8
    assert {f[:2] for f in fences} == {(1, 1)}
    decoded = volume_map.decode(first.map.encoded)
    assert (decoded.volume_id, decoded.epoch, len(decoded.copysets)) == (volume.id, 1, 8)
    assert {s.address for s in decoded.stores} == {f"127.0.0.1:{9000 + n}" for n in range(3)}
    assert first.attachment.state == pb.ATTACH_STATE_ACTIVE

    second = await cluster.attach("a")
    assert second.attachment.epoch == 2
    assert [a.id for a in second.fenced] == [first.attachment.id]
    with pytest.raises(FencedError, match="attached elsewhere"):
        await cluster.call(
            "GetVolumeMap",
            pb.GetVolumeMapRequest(volume_id=volume.id, attachment_id=first.attachment.id),
        )


async def test_an_attach_is_not_answered_while_one_copyset_is_silent(cluster: Cluster) -> None:
    """R12: and it is finished when the copyset answers again, by whoever leads then."""
    await cluster.ready()
    await cluster.create("a", WIDE_BYTES)
    silent = cluster.stores[0]
    silent.leads = lambda _: False
    request = pb.AttachVolumeRequest(
        name="a", holder="h", mode=pb.ATTACH_MODE_EXCLUSIVE, steal=False
    )
    request.header.request_id = b"R" * 16
    with pytest.raises(CurveTimeoutError) as failed:
        await cluster.call("AttachVolume", request, 1.0)
    pending = (await cluster.call("GetVolume", pb.GetVolumeRequest(name="a"))).attachments
    assert f"curve volume detach a --attachment {pending[0].id}" in failed.value.remedy
    assert [a.state for a in pending] == [pb.ATTACH_STATE_PENDING]
    cluster.group.elect(cluster.group.nodes[2])
    silent.leads = lambda copyset: silent.formed[copyset][1] == silent.store_id
    answer = await cluster.call("AttachVolume", request)
    assert answer.attachment.epoch == 1  # the same attach, not another
    assert answer.attachment.state == pb.ATTACH_STATE_ACTIVE


async def test_an_attach_says_that_there_is_no_room_for_its_fence(cluster: Cluster) -> None:
    """R8: and it goes on when there is."""
    await cluster.ready()
    await cluster.create("a", WIDE_BYTES)
    cluster.stores[0].no_space = True
    request = pb.AttachVolumeRequest(
        name="a", holder="h", mode=pb.ATTACH_MODE_EXCLUSIVE, steal=False
    )
    request.header.request_id = b"R" * 16
    with pytest.raises(NoSpaceError, match="no room for the fences"):
        await cluster.call("AttachVolume", request)
    cluster.stores[0].no_space = False

    async def attached() -> Any:
        with contextlib.suppress(NoSpaceError):
            return await cluster.call("AttachVolume", request)

    answer = await eventually_async(attached)
    assert answer.attachment.state == pb.ATTACH_STATE_ACTIVE


async def test_an_attach_goes_on_without_one_chunkserver(cluster: Cluster) -> None:
    await cluster.ready()
    await cluster.create("a")
    dead, heir = cluster.stores[0], cluster.stores[1]
    await cluster.stop(dead)
    heir.leads = lambda copyset: heir.formed[copyset][1] in (dead.store_id, heir.store_id)
    answer = await cluster.attach("a")
    assert answer.attachment.state == pb.ATTACH_STATE_ACTIVE


async def test_detach_and_refusals(cluster: Cluster) -> None:
    await cluster.ready()
    volume = await cluster.create("a")
    with pytest.raises(InvalidError):
        await cluster.attach("a", mode=pb.ATTACH_MODE_UNSPECIFIED)
    with pytest.raises(NotFoundError):
        await cluster.attach("none")
    one = await cluster.attach("a", mode=pb.ATTACH_MODE_SHARED)
    two = await cluster.attach("a", mode=pb.ATTACH_MODE_SHARED)
    with pytest.raises(ConflictError, match="attached shared"):
        await cluster.attach("a", steal=False, holder="other")
    with pytest.raises(ConflictError, match="is attached"):
        await cluster.call("DeleteVolume", pb.DeleteVolumeRequest(name="a"))
    for attached, expected in ((one, True), (one, False), (two, True)):
        answer = await cluster.call(
            "DetachVolume",
            pb.DetachVolumeRequest(volume_id=volume.id, attachment_id=attached.attachment.id),
        )
        assert answer.was_attached is expected

    def shut_out() -> bool:
        return all(f[2] == [2] for s in cluster.stores for f in s.fences.values())

    await eventually_async(shut_out)
    await cluster.call("DeleteVolume", pb.DeleteVolumeRequest(name="a"))


async def test_what_a_killed_process_had_attached_can_be_ended(
    cluster: Cluster,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    await cluster.ready()
    await cluster.create("a")
    killed = (await cluster.attach("a", mode=pb.ATTACH_MODE_SHARED)).attachment
    stays = (await cluster.attach("a", mode=pb.ATTACH_MODE_READ_ONLY)).attachment
    monkeypatch.setattr(
        client.Cluster, "connect", lambda _: client.Cluster(cluster.addresses, SECRET)
    )
    command = ["volume", "detach", "a", "--attachment", str(killed.id)]
    assert await asyncio.to_thread(main, command) == 0
    assert capsys.readouterr().out == f"Attachment {killed.id} of 'a' has ended.\n"
    volume = await cluster.call("GetVolume", pb.GetVolumeRequest(name="a"))
    assert [a.id for a in volume.attachments] == [stays.id]
    assert await asyncio.to_thread(main, command) == 1
    assert f"has no attachment {killed.id}" in capsys.readouterr().err


async def test_a_watcher_sees_a_resize_and_the_loss(cluster: Cluster) -> None:
    await cluster.ready()
    volume = await cluster.create("a")
    attached = await cluster.attach("a")
    seen: list[pb.VolumeMapEvent] = []
    request = pb.WatchVolumeMapRequest(volume_id=volume.id, attachment_id=attached.attachment.id)

    async def watch() -> None:
        async for event in cluster.client.stream("WatchVolumeMap", request):
            seen.append(event)

    watching = asyncio.create_task(watch())
    await eventually_async(lambda: len(seen) == 1)
    await cluster.call("ResizeVolume", pb.ResizeVolumeRequest(name="a", size_bytes=2 << 30))
    await eventually_async(lambda: len(seen) == 2)
    assert volume_map.decode(seen[1].map.encoded).size_bytes == 2 << 30
    assert seen[1].map.map_version > seen[0].map.map_version
    await cluster.attach("a")
    await asyncio.wait_for(watching, 20)
    assert "attached elsewhere" in seen[-1].lost.reason


async def test_a_watcher_who_knows_a_newer_map_than_there_is_gets_the_next(
    cluster: Cluster,
) -> None:
    """Metaservers brought back from an older state count on from there."""
    await cluster.ready()
    volume = await cluster.create("a")
    request = pb.WatchVolumeMapRequest(
        volume_id=volume.id,
        attachment_id=(await cluster.attach("a")).attachment.id,
        known_map_version=5000,
    )
    async with asyncio.timeout(20):
        event = await anext(cluster.client.stream("WatchVolumeMap", request))
    assert event.map.map_version > 5000


async def test_an_attachment_that_nobody_knows_has_not_ended(cluster: Cluster) -> None:
    """Metaservers brought back from an older state gave its number to others since."""
    await cluster.ready()
    volume = await cluster.create("a")
    await cluster.attach("a")
    known = (await cluster.attach("a")).attachment
    lost = pb.GetVolumeMapRequest(volume_id=volume.id, attachment_id=1, epoch=known.epoch + 1)
    with pytest.raises(UnavailableError):
        await cluster.call("GetVolumeMap", lost, 1)
    with pytest.raises(UnavailableError):
        await cluster.attach("a", 1, continues_attachment_id=1, continues_epoch=known.epoch + 1)
    lost.epoch = known.epoch - 1
    with pytest.raises(FencedError):
        await cluster.call("GetVolumeMap", lost, 1)
    lost.volume_id = volume.id + 1
    with pytest.raises(UnavailableError):
        await cluster.call("GetVolumeMap", lost, 1)


async def test_a_watch_ends_when_the_leader_changes(cluster: Cluster) -> None:
    await cluster.ready()
    volume = await cluster.create("a")
    attached = await cluster.attach("a")
    request = pb.WatchVolumeMapRequest(volume_id=volume.id, attachment_id=attached.attachment.id)
    events = cluster.client.stream("WatchVolumeMap", request)
    assert (await anext(events)).map.volume_id == volume.id
    cluster.group.elect(cluster.group.nodes[1])
    with pytest.raises((NotLeaderError, UnavailableError)):
        await anext(events)
