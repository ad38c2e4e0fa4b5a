"""Volumes whose first fence found no room: nobody ever had them, so nobody waits for them (R12)."""

from __future__ import annotations

from collections.abc import AsyncIterator
from typing import Any

import pytest
from harness.models.metaserver_cluster import WIDE_BYTES, Cluster
from harness.models.recovery import Setup

from curve_py.errors import NoSpaceError
from curve_py.proto import meta_pb2 as pb
from metaserver.domain.ports import CopysetOutcome
from metaserver.features.attachments.commands.attaching import AttachVolume
from metaserver.features.attachments.records import AttachMode
from metaserver.features.chunkservers.commands.lives import RemoveChunkserver
from metaserver.features.replicas.commands import WriteOffMembers
from metaserver.features.volumes.commands.lifecycle import CreateVolume


async def test_a_refused_volume_can_be_unpublished_and_detached(cluster: Cluster) -> None:
    await cluster.ready()
    volume = await cluster.create("a", WIDE_BYTES)
    await cluster.call("RegisterNode", pb.RegisterNodeRequest(node_id="n", zone="z"))
    await cluster.publish(volume.id, "n")
    cluster.stores[0].no_space = True
    with pytest.raises(NoSpaceError):
        await cluster.attach("a", node_id="n")
    await cluster.call(
        "UnpublishVolume", pb.UnpublishVolumeRequest(volume_id=volume.id, node_id="n"), 5
    )
    with pytest.raises(NoSpaceError):
        await cluster.attach("a")
    left = (await cluster.call("GetVolume", pb.GetVolumeRequest(name="a"))).attachments
    detach = pb.DetachVolumeRequest(volume_id=volume.id, attachment_id=left[0].id, wait_fenced=True)
    assert (await cluster.call("DetachVolume", detach, 5)).was_attached


@pytest.fixture
async def setup(group: Any) -> AsyncIterator[Setup]:
    made = Setup(group, 5, 16)
    await made.start()
    yield made
    await made.close()


async def test_it_does_not_keep_clients_out_of_what_lost_its_majority(
    setup: Setup, monkeypatch: pytest.MonkeyPatch
) -> None:
    """But one that somebody has had does, until its fence is there."""
    ids = []
    for name in (b"a", b"b"):
        create = CreateVolume(name * 16, 1, name.decode(), "default", 1 << 30, 65536, 1)
        ids.append((await setup.leader.submit(create)).volume_id)  # type: ignore[union-attr]
    full, told = {ids[0]}, setup.world.fence_volume

    async def fence_volume(
        address: str, store: bytes, volume: int, fence: Any, copysets: list[int]
    ) -> CopysetOutcome:
        if volume in full:
            return CopysetOutcome((), (), tuple(copysets))
        return await told(address, store, volume, fence, copysets)

    monkeypatch.setattr(setup.world, "fence_volume", fence_volume)
    for volume in ids:
        request_id = f"attach {volume:9}".encode()
        attach = AttachVolume(request_id, 1, "", volume, AttachMode.EXCLUSIVE, "", False)
        await setup.leader.submit(attach)
    await setup.run_until(lambda: setup.state.volumes[ids[1]].fenced_seq == 1)
    full.add(ids[1])
    copyset = next(iter(setup.state.copysets.values()))
    for store in copyset.replicas[:2]:
        setup.world.dead.add(store)
        await setup.leader.submit(RemoveChunkserver(store, store, lost=True))
        setup.healths[0].forget(store)
    await setup.leader.submit(WriteOffMembers(copyset.copyset_id))
    waits = setup.write_offs[0].waits
    await setup.run_until(lambda: "not taken all fences" in waits.get(copyset.copyset_id, ""))
    full.remove(ids[1])
    await setup.run_until(lambda: not setup.state.write_offs)
