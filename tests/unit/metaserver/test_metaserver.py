"""The metaserver above the raft node: real gRPC, real chunkserver shells, stand-ins for native
parts.
"""

from __future__ import annotations

import asyncio
from pathlib import Path
from typing import Any

import httpx
import pytest
from harness.models.metaserver_cluster import CLUSTER, WIDE_BYTES, Cluster
from harness.wait import eventually_async

from curve_py.base import clock
from curve_py.base.types import volume_uuid
from curve_py.errors import (
    ConflictError,
    CorruptError,
    CurveTimeoutError,
    ExistsError,
    InvalidError,
    NoPlacementError,
    NoSpaceError,
    NotFoundError,
    NotLeaderError,
    UnavailableError,
)
from curve_py.proto import meta_pb2 as pb
from curve_py.proto.health_pb2 import GetHealthRequest
from metaserver.domain import machine
from metaserver.domain.cluster import InitCluster
from metaserver.domain.placement import place
from metaserver.domain.state import MetaState
from metaserver.domain.state_file import Capture, restore
from metaserver.features.attachments.commands import publications
from metaserver.features.pools import duties as pools
from metaserver.features.pools.records import Copyset
from metaserver.service.commander import Round
from metaserver.service.health import Health
from metaserver.service.replicator import Replicator


async def test_the_cluster_gets_its_identity_once(cluster: Cluster) -> None:
    info = await cluster.call("GetClusterInfo", pb.GetClusterInfoRequest())
    assert info.cluster_id == CLUSTER
    cluster.group.elect(cluster.group.nodes[1])
    again = await cluster.call("GetClusterInfo", pb.GetClusterInfoRequest())
    assert (again.cluster_id, again.created_at_ms) == (info.cluster_id, info.created_at_ms)
    assert [m.is_leader for m in again.metaservers] == [False, True, False]


async def test_followers_say_who_leads(cluster: Cluster) -> None:
    await cluster.call("GetClusterInfo", pb.GetClusterInfoRequest())
    follower = cluster.addresses[2]
    for method, request in (
        ("ListVolumes", pb.ListVolumesRequest()),
        ("GetHealth", GetHealthRequest()),
        ("RemoveChunkserver", pb.RemoveChunkserverRequest(store_id=b"s" * 16, lost=True)),
    ):
        with pytest.raises(NotLeaderError) as refused:
            await cluster.client.ask(follower, method, request)
        assert refused.value.leader_address == cluster.addresses[0]
    status = await cluster.client.ask(follower, "GetNodeStatus", pb.GetNodeStatusRequest())
    assert status.role == pb.NODE_ROLE_FOLLOWER
    assert status.leader_address == cluster.addresses[0]


async def test_volumes_from_create_to_delete(cluster: Cluster) -> None:
    await cluster.ready()
    volume = await cluster.create("a")
    assert (volume.name, volume.pool_name, volume.stripe_count) == ("a", "default", 1)
    with pytest.raises(ExistsError):
        await cluster.create("a")
    with pytest.raises(InvalidError):
        await cluster.create("b", 5)
    grown = await cluster.call("ResizeVolume", pb.ResizeVolumeRequest(name="a", size_bytes=2 << 30))
    assert grown.size_bytes == 2 << 30
    with pytest.raises(ConflictError, match="shrink"):
        await cluster.call("ResizeVolume", pb.ResizeVolumeRequest(name="a", size_bytes=1 << 30))
    await cluster.call("DeleteVolume", pb.DeleteVolumeRequest(name="a"))
    with pytest.raises(NotFoundError):
        await cluster.call("GetVolume", pb.GetVolumeRequest(name="a"))

    def deleted_everywhere() -> bool:
        done = {copyset for store in cluster.stores for copyset, _ in store.deleted}
        return len(done) == 8

    await eventually_async(deleted_everywhere)
    state = await cluster.call("GetClusterStatus", pb.GetClusterStatusRequest())
    assert state.volume_count == 0


async def test_usage_is_asked_of_the_chunkservers(cluster: Cluster) -> None:
    await cluster.ready()
    await cluster.create("a")
    usage = await cluster.call("GetVolumeUsage", pb.GetVolumeUsageRequest(name="a"))
    assert (usage.size_bytes, usage.allocated_bytes) == (1 << 30, 3 * 65536)
    await cluster.stop(cluster.stores[1])
    usage = await cluster.call("GetVolumeUsage", pb.GetVolumeUsageRequest(name="a"))
    assert usage.allocated_bytes == 2 * 65536
    assert [s.unreachable for s in usage.stores] == [False, True, False]


async def test_a_pool_is_committed_first_and_formed_by_its_members_only(cluster: Cluster) -> None:
    """R1."""
    await cluster.ready()
    copysets = (await cluster.call("ListCopysets", pb.ListCopysetsRequest())).copysets
    assert len(copysets) == 8
    for copyset in copysets:
        members = {replica.store_id for replica in copyset.replicas}
        for store in cluster.stores:
            assert (copyset.id in store.formed) == (store.store_id in members)
            assert {voter for voter, _ in store.formed[copyset.id][0]} == members
    assert all(len(store.peers) == 2 for store in cluster.stores)
    leads = [sum(c.preferred_leader == s.store_id for c in copysets) for s in cluster.stores]
    assert max(leads) - min(leads) <= 1


async def test_volumes_of_a_further_pool_have_ids_of_their_own(cluster: Cluster) -> None:
    await cluster.ready()
    await cluster.call("CreatePool", pb.CreatePoolRequest(name="other", copyset_count=1))
    ids = []
    for number in range(4):
        pool = "other" if number % 2 else "default"
        request = pb.CreateVolumeRequest(name=f"v{number}", size_bytes=1 << 30, pool_name=pool)
        ids.append((await cluster.call("CreateVolume", request)).id)
    assert ids == [1, 2, 4098, 3]


async def test_a_pool_without_enough_chunkservers_is_refused(cluster: Cluster) -> None:
    with pytest.raises(NoPlacementError, match="need as many"):
        await cluster.call("CreatePool", pb.CreatePoolRequest())
    with pytest.raises(InvalidError):
        await cluster.call("CreatePool", pb.CreatePoolRequest(copyset_count=48))


async def test_no_pool_is_made_over_that_of_lost_metaservers(cluster: Cluster) -> None:
    """Its copysets would have the same ids; the old ones would count as formed."""
    await cluster.start_chunkservers(3)
    old = cluster.stores[1]
    old.formed[1 << 32] = ([(store.store_id, "voter") for store in cluster.stores], old.store_id)

    async def is_refused() -> bool:
        status = await cluster.call("GetClusterStatus", pb.GetClusterStatusRequest())
        states = [each.state for each in status.chunkservers]
        return states == [pb.CHUNKSERVER_STATE_UP] * 2 and bool(status.foreign_chunkservers)

    await eventually_async(is_refused)
    with pytest.raises(ConflictError, match=r"127\.0\.0\.1:9001.* never made"):
        await cluster.call("CreatePool", pb.CreatePoolRequest(copyset_count=1))
    old.formed.clear()  # emptied

    async def made() -> bool:
        try:
            await cluster.call("CreatePool", pb.CreatePoolRequest(copyset_count=1))
        except (ConflictError, NoPlacementError):
            return False
        return True

    await eventually_async(made)


async def test_a_new_leader_hears_all_chunkservers_before_it_places_a_pool(
    cluster: Cluster,
) -> None:
    await cluster.ready()
    late = cluster.stores[2]
    await cluster.stop(late)
    cluster.group.elect(cluster.group.nodes[1])
    request = pb.CreatePoolRequest(name="other", copyset_count=1)
    making = asyncio.create_task(cluster.call("CreatePool", request))
    await asyncio.sleep(0.5)
    assert not making.done()
    cluster.start_chunkserver(late)
    assert (await making).replica_count == 3


async def test_a_pool_that_takes_longer_than_a_try_is_placed_once(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Who asks gives up, and asks again with the same request id."""
    placed = 0

    def slow(*arguments: Any) -> Any:
        nonlocal placed
        placed += 1
        clock.sleep(12)
        return place(*arguments)

    monkeypatch.setattr(pools, "place", slow)
    await cluster.ready()
    assert placed == 1


async def test_hints_lead_to_the_leader(cluster: Cluster) -> None:
    await cluster.ready()
    await cluster.create("a", WIDE_BYTES)
    last = cluster.stores[2]
    for store in cluster.stores:
        store.leads = lambda _, store=store: store is last
        store.leader_of = lambda _: last.store_id
    await cluster.attach("a")
    assert len(last.fences) == 8


async def test_a_lost_proposal_is_retried_and_applied_once(cluster: Cluster) -> None:
    """R16: it was proposed twice, and came through twice; there is one volume."""
    await cluster.ready()
    cluster.group.holding = True
    creating = asyncio.create_task(cluster.create("a"))
    await eventually_async(lambda: cluster.group.held)
    owner, command, _ = cluster.group.held[0]
    cluster.group.holding = False
    cluster.group.elect(cluster.group.nodes[1])
    cluster.group.commit(owner, command, 0)  # it did happen after all
    volume = await creating
    assert volume.name == "a"
    volumes = (await cluster.call("ListVolumes", pb.ListVolumesRequest())).volumes
    assert [v.name for v in volumes] == ["a"]


async def test_a_full_queue_is_an_error_that_is_retried(cluster: Cluster) -> None:
    await cluster.ready()
    node = cluster.group.nodes[0]
    node.busy = True
    creating = asyncio.create_task(cluster.create("a"))
    await asyncio.sleep(0.2)
    assert not creating.done()
    node.busy = False
    assert (await creating).name == "a"


async def test_requests_that_change_something_need_an_id(cluster: Cluster) -> None:
    request = pb.CreateVolumeRequest(name="a", size_bytes=4096)
    request.header.request_id = b"short"
    with pytest.raises(InvalidError, match="request id"):
        await cluster.call("CreateVolume", request)


async def test_no_version_is_raised_until_it_does_not_fit(cluster: Cluster) -> None:
    await cluster.ready()
    volume = await cluster.create("a")
    attached = (await cluster.attach("a")).attachment
    watch = pb.WatchVolumeMapRequest(volume_id=volume.id, attachment_id=attached.id)
    beat = pb.HeartbeatRequest(
        cluster_id=CLUSTER,
        store_id=cluster.stores[0].store_id,
        incarnation=1,
        topology_version=2**64 - 1,
    )
    with pytest.raises(InvalidError):
        await cluster.call("Heartbeat", beat)
    watch.known_map_version = 2**64 - 1
    with pytest.raises(InvalidError):
        async with asyncio.timeout(20):
            await anext(cluster.client.stream("WatchVolumeMap", watch))
    watch.known_map_version = 2**62
    for size in (2 << 30, 3 << 30):  # the second time it has what a metaserver gave
        await cluster.call("ResizeVolume", pb.ResizeVolumeRequest(name="a", size_bytes=size))
        async with asyncio.timeout(20):
            event = await anext(cluster.client.stream("WatchVolumeMap", watch))
        assert event.map.map_version > watch.known_map_version
        watch.known_map_version = event.map.map_version


async def test_a_snapshot_starts_another_node(cluster: Cluster, tmp_path: Path) -> None:
    await cluster.ready()
    for number in range(20):
        await cluster.create(f"v{number}")
    leader = cluster.group.nodes[0]
    leader.want_snapshot()
    await eventually_async(lambda: leader.snapshots)
    data = leader.snapshots[0]
    assert b"".join(Capture(restore([data])).slices()) == data
    path = tmp_path / "snapshot"
    path.write_bytes(data)

    await cluster.stop(2)
    index = len(cluster.group.log)
    behind = cluster.group.nodes[2]
    behind.snapshot_path = (index, cluster.group.term, str(path))
    await cluster.create("after")
    cluster.start_metaserver(2)
    cluster.group.elect(behind)
    volumes = (await cluster.call("ListVolumes", pb.ListVolumesRequest())).volumes
    assert [v.name for v in volumes] == [*(f"v{n}" for n in range(20)), "after"]


async def test_a_snapshot_that_is_wanted_is_written_though_nothing_changed(
    cluster: Cluster,
) -> None:
    """The leader cannot read the one that it has, and somebody needs it."""
    await eventually_async(
        lambda: any(b"metaserver.lead" in entry for _, entry in cluster.group.log)
    )
    await cluster.call("GetClusterInfo", pb.GetClusterInfoRequest())
    leader = cluster.group.nodes[0]
    for count in (1, 2):
        leader.want_snapshot()
        await eventually_async(lambda count=count: len(leader.snapshots) == count)
    assert leader.snapshots[0] == leader.snapshots[1]


@pytest.mark.parametrize("damaged", [False, True])
async def test_nobody_is_told_to_give_up_a_metaserver_for_a_newer_snapshot(
    group: Any, tmp_path: Path, damaged: bool
) -> None:
    state = MetaState()
    machine.execute(state, InitCluster(CLUSTER, "c", 1))
    path = tmp_path / "state-7"
    if not damaged:
        data = b"".join(Capture(state).slices())
        path.write_bytes(data.replace(b'"name":"c"', b'"name":"c","region":"eu"'))
    node = group.node(b"a" * 16)
    node.snapshot_path = (7, 1, str(path))
    replicator = Replicator(node, {})
    replicator.start()
    with pytest.raises(CorruptError) as refused:
        await replicator.run(asyncio.Event())
    replaced, newer = "Do not delete the directory", "A downgrade to this version"
    assert refused.value.remedy.startswith(replaced if damaged else newer)


async def test_a_full_disk_is_said_and_waited_for(cluster: Cluster) -> None:
    await cluster.ready()
    for node in cluster.group.nodes:
        node.full = "Cannot write state-7: No space left on device"
        node.want_snapshot()
    await asyncio.sleep(12)  # the snapshot fails repeatedly
    with pytest.raises(NoSpaceError, match=r"log is full: Cannot write state-7.*Free some space"):
        await cluster.create("refused")
    term = cluster.group.term
    with pytest.raises(NoSpaceError):
        await cluster.create("refused")
    assert cluster.group.term - term <= 3  # they do not hand over to each other for ever
    for node in cluster.group.nodes:
        node.full = ""
    leader = cluster.group.leader
    await eventually_async(lambda: leader.snapshots)  # nobody asked for it again
    assert (await cluster.create("taken")).name == "taken"


async def test_a_leader_whose_log_is_full_hands_over(cluster: Cluster) -> None:
    await cluster.ready()
    leader = cluster.group.nodes[0]
    leader.full = "Cannot write state-7: No space left on device"
    leader.want_snapshot()
    await asyncio.sleep(0.2)
    names = [f"v{number}" for number in range(8)]
    created = await asyncio.gather(*map(cluster.create, names))  # all at once: nobody is refused
    assert [volume.name for volume in created] == names
    assert cluster.group.leader is not leader


async def test_who_takes_no_orders_leads_no_copyset(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Its heartbeats come; an attach that waits for its fences is answered all the same."""
    await cluster.ready()
    await cluster.create("a", WIDE_BYTES)
    deaf = cluster.stores[0]

    def transfer(copyset: int, to: bytes) -> int:
        for store in cluster.stores:
            store.formed[copyset] = (store.formed[copyset][0], to)
        return deaf._answer("TransferDone", True, to)

    monkeypatch.setattr(deaf, "transfer", transfer)
    await cluster.stop(deaf)
    deaf.incarnation += 1
    cluster.start_chunkserver(deaf, admin_advertise="127.0.0.1:1")
    await cluster.attach("a", 60)
    assert not any(map(deaf.leads, deaf.formed))

    async def is_named() -> bool:
        progress = (await cluster.call("ListTasks", pb.ListTasksRequest())).progress
        return "127.0.0.1:9000 is heard and takes no orders" in str(progress)

    await eventually_async(is_named)
    await cluster.stop(deaf)
    deaf.incarnation += 1
    cluster.start_chunkserver(deaf)

    async def is_well() -> bool:
        return not await is_named()

    await eventually_async(is_well)


async def test_lists_come_in_pages(cluster: Cluster) -> None:
    await cluster.ready()
    for number in range(7):
        await cluster.create(f"v{number}")
    names, after = [], 0
    while True:
        page = await cluster.call(
            "ListVolumes", pb.ListVolumesRequest(after_volume_id=after, limit=3)
        )
        names += [v.name for v in page.volumes]
        after = page.next_after_volume_id
        if not after:
            break
    assert names == [f"v{n}" for n in range(7)]


@pytest.mark.real_time
async def test_metrics_and_health(cluster: Cluster) -> None:
    await cluster.ready()
    await cluster.create("a")
    async with httpx.AsyncClient(timeout=120) as http:
        text = (await http.get(f"http://{cluster.http[0]}/metrics")).text
        assert "curve_metaserver_volumes 1.0" in text
        assert "curve_metaserver_serving 1.0" in text
        assert (await http.get(f"http://{cluster.http[1]}/healthz")).status_code == 200
        cluster.group.elect(None)

        async def unwell() -> bool:
            return (await http.get(f"http://{cluster.http[1]}/healthz")).status_code == 503

        await eventually_async(unwell)


async def test_without_a_leader_a_call_ends_with_a_sentence(cluster: Cluster) -> None:
    await cluster.call("GetClusterInfo", pb.GetClusterInfoRequest())
    cluster.group.elect(None)
    with pytest.raises(UnavailableError, match="No metaserver served"):
        await cluster.call("GetClusterInfo", pb.GetClusterInfoRequest(), 0.5)


def test_a_round_follows_hints_and_else_goes_round() -> None:
    replicas = (b"a" * 16, b"b" * 16, b"c" * 16)
    a, b, c = replicas
    round_ = Round([Copyset(n, replicas, a, 1) for n in (1, 2, 3)], Health())
    assert round_.by_store() == {a: [1, 2, 3]}
    round_.applied(1)
    round_.try_another(1, a, c)
    round_.try_another(2, a, c)  # a hint
    round_.try_another(3, a, None)  # none
    assert round_.by_store() == {c: [2], b: [3]}
    round_.try_another(2, c, c)  # a hint at itself
    round_.try_another(3, b, b"x" * 16)  # a hint at a stranger
    assert round_.by_store() == {a: [2], c: [3]}
    assert round_.pending == 2


async def test_readers_come_and_go_beside_one_that_stays(cluster: Cluster) -> None:
    """Each leaves an epoch that is revoked as long as the oldest attachment is there."""
    await cluster.ready(copysets=1)
    volume = await cluster.create("a")
    stays = await cluster.attach("a", mode=pb.ATTACH_MODE_READ_ONLY)
    again = await cluster.attach("a", mode=pb.ATTACH_MODE_READ_ONLY)
    for _ in range(80):
        comes = await cluster.attach("a", mode=pb.ATTACH_MODE_READ_ONLY)
        goes = pb.DetachVolumeRequest(volume_id=volume.id, attachment_id=comes.attachment.id)
        await cluster.call("DetachVolume", goes)
    again = await cluster.attach(
        "a", mode=pb.ATTACH_MODE_READ_ONLY, continues_attachment_id=again.attachment.id
    )
    assert again.attachment.epoch == stays.attachment.epoch + 82


async def test_unpublishing_is_answered_once_the_node_is_fenced_everywhere(
    cluster: Cluster,
) -> None:
    """R12: and a retry, which finds nothing left to do, waits for the same fence."""
    await cluster.ready()
    made = await cluster.call(
        "CreateVolume", pb.CreateVolumeRequest(name="a", size_bytes=WIDE_BYTES, labels={"k": "v"})
    )
    assert (dict(made.labels), made.content) == ({"k": "v"}, pb.VOLUME_CONTENT_NEW)
    assert made.uuid == volume_uuid(CLUSTER, made.id)
    with pytest.raises(NotFoundError, match="no node"):
        await cluster.publish(made.id, "n1", pb.ATTACH_MODE_SHARED)
    for _ in range(2):
        node = await cluster.call("RegisterNode", pb.RegisterNodeRequest(node_id="n1", zone="z"))
        assert (node.node_id, node.zone) == ("n1", "z")
    published = await cluster.publish(made.id, "n1")
    assert [(p.node_id, p.single_node) for p in published.publications] == [("n1", True)]
    attached = await cluster.attach("a", node_id="n1", published=True)
    assert attached.attachment.node_id == "n1"
    silent = cluster.stores[0]
    silent.leads = lambda _: False
    request = pb.UnpublishVolumeRequest(volume_id=made.id, node_id="n1")
    for _ in range(2):
        with pytest.raises(CurveTimeoutError):
            await cluster.call("UnpublishVolume", request, 0.7)
        request.header.Clear()
    with pytest.raises(ConflictError, match="not published"):
        await cluster.attach("a", node_id="n1", published=True)
    silent.leads = lambda copyset: silent.formed[copyset][1] == silent.store_id
    assert not (await cluster.call("UnpublishVolume", request)).was_published
    revoked = [f[2] for s in cluster.stores for f in s.fences.values()]
    assert revoked == [[1]] * 8


async def test_what_was_attached_by_hand_is_not_taken_by_controllers(cluster: Cluster) -> None:
    """They ask again for what they were answered, and a repair may have begun since then."""
    await cluster.ready()
    made = await cluster.create("a")
    await cluster.call("RegisterNode", pb.RegisterNodeRequest(node_id="n1", zone="z"))
    unpublish = pb.UnpublishVolumeRequest(volume_id=made.id, node_id="n1")
    await cluster.publish(made.id, "n1")
    assert (await cluster.call("UnpublishVolume", unpublish)).was_published
    by_hand = (await cluster.attach("a", node_id="n1")).attachment
    unpublish.header.Clear()
    with pytest.raises(ConflictError, match="attached by test") as refused:
        await cluster.publish(made.id, "n1")
    assert "curve volume detach a" in refused.value.remedy
    assert not (await cluster.call("UnpublishVolume", unpublish)).was_published
    volume = await cluster.call("GetVolume", pb.GetVolumeRequest(name="a"))
    assert [attachment.id for attachment in volume.attachments] == [by_hand.id]
    detach = pb.DetachVolumeRequest(volume_id=made.id, attachment_id=by_hand.id)
    await cluster.call("DetachVolume", detach)
    await cluster.publish(made.id, "n1")


async def test_nodes_come_and_go_without_end(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(publications, "NODES_MAX", 8)
    monkeypatch.setattr(publications, "_FORGET_FROM", 6)
    for number in range(20):
        await cluster.call("RegisterNode", pb.RegisterNodeRequest(node_id=f"n{number}", zone="z"))
    await cluster.ready()
    volume = await cluster.create("v")
    with pytest.raises(NotFoundError, match="no node"):
        await cluster.publish(volume.id, "n13")
    await cluster.publish(volume.id, "n14")


async def test_content_is_marked(cluster: Cluster) -> None:
    await cluster.ready()
    made = await cluster.create("a")
    for content in (pb.VOLUME_CONTENT_UNSPECIFIED, pb.VOLUME_CONTENT_NEW):
        with pytest.raises(InvalidError, match="raw, ext4 or xfs"):
            await cluster.call(
                "SetVolumeContent", pb.SetVolumeContentRequest(volume_id=made.id, content=content)
            )
    marked = await cluster.call(
        "SetVolumeContent",
        pb.SetVolumeContentRequest(volume_id=made.id, content=pb.VOLUME_CONTENT_EXT4),
    )
    assert marked.content == pb.VOLUME_CONTENT_EXT4
