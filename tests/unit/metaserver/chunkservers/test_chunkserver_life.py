"""Chunkservers as the metaserver knows them: registered, drained, removed."""

from __future__ import annotations

import asyncio
import contextlib
from typing import Any

import pytest
from harness.models.metaserver_cluster import CLUSTER, Cluster
from harness.models.scheduler import Model
from harness.virtual.clock import advance
from harness.wait import eventually_async

from curve_py.errors import (
    ConflictError,
    ExistsError,
    FencedError,
    InvalidError,
    NotFoundError,
    UnavailableError,
)
from curve_py.proto import meta_pb2 as pb
from metaserver.adapters.chunkserver_gateway import GrpcChunkserverGateway
from metaserver.domain.ports import UnreachableError
from metaserver.features.chunkservers.commands.lives import NoteMarks, RemoveChunkserver
from metaserver.features.chunkservers.records import StoreMark


async def test_a_store_of_another_cluster_is_not_registered(
    cluster: Cluster, make_store: Any
) -> None:
    await cluster.call("GetClusterInfo", pb.GetClusterInfoRequest())
    request = pb.RegisterChunkserverRequest(
        cluster_id=b"x" * 16,
        store_id=b"y" * 16,
        data_address="127.0.0.1:1",
        admin_address="127.0.0.1:2",
        zone="z",
        server="s",
    )
    with pytest.raises(ConflictError, match="this is"):
        await cluster.call("RegisterChunkserver", request)
    request.cluster_id = CLUSTER
    request.data_address = "localhost:1"
    with pytest.raises(InvalidError, match="IP number"):
        await cluster.call("RegisterChunkserver", request)


def test_only_a_changed_registration_changes_the_topology() -> None:
    model = Model()
    model.add(number=1)
    version = model.state.counters.topology_version
    model.add(number=1)
    assert model.state.counters.topology_version == version
    model.add(number=1, zone="other")
    assert model.state.counters.topology_version > version


def test_marks_of_removed_and_unknown_stores_are_dropped() -> None:
    model = Model()
    removed, kept = model.add(), model.add()
    model.run(RemoveChunkserver(b"r" * 16, removed, lost=True))
    model.run(NoteMarks(tuple(StoreMark(store, b"mark") for store in (removed, b"?" * 16, kept))))
    assert list(model.state.marks) == [kept]


async def test_a_drain_is_refused_when_too_few_are_left(cluster: Cluster) -> None:
    await cluster.ready()
    request = pb.DrainChunkserverRequest(store_id=cluster.stores[0].store_id)
    with pytest.raises(ConflictError, match="only 2 are in service"):
        await cluster.call("DrainChunkserver", request)
    with pytest.raises(ConflictError, match="still holds replicas of 8 copysets"):
        await cluster.call(
            "RemoveChunkserver", pb.RemoveChunkserverRequest(store_id=request.store_id)
        )
    with pytest.raises(NotFoundError):
        await cluster.call("DrainChunkserver", pb.DrainChunkserverRequest(store_id=b"?" * 16))


async def test_a_drain_is_decided_shown_and_taken_back(cluster: Cluster) -> None:
    """The new chunkserver does not answer, so that the moves stay as they are decided."""
    await cluster.ready()
    store = cluster.make_store(bytes([4]) * 16, CLUSTER)
    store.deaf = True
    cluster.stores.append(store)
    cluster.start_chunkserver(store)
    drained = cluster.stores[0].store_id

    async def listed() -> Any:
        servers = (
            await cluster.call("ListChunkservers", pb.ListChunkserversRequest())
        ).chunkservers
        return {c.store_id: c for c in servers} if len(servers) == 4 else None

    await eventually_async(listed)
    answer = await cluster.call("DrainChunkserver", pb.DrainChunkserverRequest(store_id=drained))
    assert answer.life == pb.CHUNKSERVER_LIFE_DRAINING
    assert answer.assigned_count == 8

    async def decided() -> Any:
        tasks = await cluster.call("ListTasks", pb.ListTasksRequest())
        # Progress is as of the last pass, which may be older than what runs.
        known = tasks.progress.running == len(tasks.running)
        shown = any(t.reason == pb.MOVE_REASON_DRAIN for t in tasks.running)
        return tasks if shown and known else None

    tasks = await eventually_async(decided)
    drains = [task for task in tasks.running if task.reason == pb.MOVE_REASON_DRAIN]
    assert {(t.source, t.target) for t in drains} == {(drained, store.store_id)}
    assert {t.why for t in drains} == {"chunkserver 127.0.0.1:9000 is drained"}
    assert tasks.progress.running + tasks.progress.queued == 8
    assert not tasks.progress.HasField("seconds_left")
    lines = [line for record in tasks.passes for line in record.decisions]
    assert any(
        "a replica goes from 127.0.0.1:9000 to 127.0.0.1:9003: chunkserver 127.0.0.1:9000 is "
        "drained." in line
        for line in lines
    )
    status = await cluster.call("GetClusterStatus", pb.GetClusterStatusRequest())
    assert status.recovery.running == len(tasks.running)
    await cluster.call(
        "DrainChunkserver", pb.DrainChunkserverRequest(store_id=drained, undrain=True)
    )

    async def cancelled() -> bool:
        tasks = await cluster.call("ListTasks", pb.ListTasksRequest())
        steps = [t.step for t in tasks.running if t.reason == pb.MOVE_REASON_DRAIN]
        return all(step == pb.MOVE_STEP_CANCEL for step in steps)

    await eventually_async(cancelled)


async def test_a_removed_chunkserver_is_never_let_in_again(cluster: Cluster) -> None:
    await cluster.start_chunkservers(1)
    store_id = cluster.stores[0].store_id

    async def chunkserver() -> Any:
        servers = (
            await cluster.call("ListChunkservers", pb.ListChunkserversRequest())
        ).chunkservers
        return servers[0] if servers else None

    await eventually_async(chunkserver)
    await cluster.call("RemoveChunkserver", pb.RemoveChunkserverRequest(store_id=store_id))
    assert (await chunkserver()).life == pb.CHUNKSERVER_LIFE_REMOVED
    status = await cluster.call("GetClusterStatus", pb.GetClusterStatusRequest())
    assert status.capacity_bytes == 0
    registration = pb.RegisterChunkserverRequest(
        cluster_id=CLUSTER,
        store_id=store_id,
        data_address="127.0.0.1:9000",
        admin_address="127.0.0.1:2",
        zone="z",
        server="s",
    )
    beat = pb.HeartbeatRequest(cluster_id=CLUSTER, store_id=store_id)
    for method, request in (("RegisterChunkserver", registration), ("Heartbeat", beat)):
        with pytest.raises(FencedError, match="was removed"):
            await cluster.call(method, request)
    with pytest.raises(FencedError, match="was removed"):  # its process ends by itself
        await cluster.ended(cluster.stores[0])


def removal_of(store_id):
    return pb.RemoveChunkserverRequest(store_id=store_id, lost=True)


async def stopped_store(cluster: Cluster) -> Any:
    """One of a cluster in order; five seconds later it counts as down."""
    await cluster.ready()
    store = cluster.stores[0]
    await cluster.stop(store)
    return store


async def test_a_chunkserver_that_was_removed_meanwhile_does_not_serve_again(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    """R1: nor for a moment; and its next start does not need to ask."""
    store = await stopped_store(cluster)
    request = pb.RemoveChunkserverRequest(store_id=store.store_id, lost=True)

    async def removed() -> bool:
        with contextlib.suppress(ConflictError):  # it was heard a moment ago
            await cluster.call("RemoveChunkserver", request)
            return True
        return False

    await eventually_async(removed)
    served: list[bool] = []
    monkeypatch.setattr(store, "start", lambda: served.append(True))
    cluster.start_chunkserver(store)
    with pytest.raises(FencedError, match="was removed"):
        await cluster.ended(store)
    assert not served
    assert "removed" in (cluster.directory / "identity.json").read_text()


async def test_a_store_is_served_at_one_place_at_a_time(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    """R1: a copy of it would vote, too. It waits until the other is silent: then it has moved."""
    await cluster.ready()
    old = cluster.stores[0]
    copy = cluster.make_store(old.store_id, CLUSTER)
    served: list[bool] = []
    monkeypatch.setattr(copy, "start", lambda: served.append(True))
    cluster.stores.append(copy)
    cluster.start_chunkserver(copy)
    await asyncio.sleep(6)
    cluster.group.elect(cluster.group.nodes[1])  # which has heard nobody yet
    await asyncio.sleep(6)
    assert not served
    await cluster.stop(old)

    async def has_moved() -> bool:
        answer = await cluster.call("ListChunkservers", pb.ListChunkserversRequest())
        return {c.data_address for c in answer.chunkservers if c.store_id == old.store_id} == {
            "127.0.0.1:9003"
        }

    await eventually_async(has_moved)
    await eventually_async(lambda: served)


@pytest.mark.parametrize("method", ["RegisterChunkserver", "RemoveChunkserver", "Heartbeat"])
async def test_a_stall_of_the_leader_is_no_silence_of_a_store(cluster, method):
    """R1: the call that claims it has moved, or is lost, overtakes the store's next heartbeat."""
    await cluster.ready()
    store_id = cluster.stores[0].store_id
    request = {
        "RegisterChunkserver": pb.RegisterChunkserverRequest(
            cluster_id=CLUSTER,
            store_id=store_id,
            data_address="127.0.0.1:9003",
            admin_address="127.0.0.1:2",
            zone="default",
            server="server-0",
        ),
        "RemoveChunkserver": removal_of(store_id),
        "Heartbeat": pb.HeartbeatRequest(cluster_id=CLUSTER, store_id=store_id, incarnation=0),
    }[method]
    await cluster.stop(cluster.stores[0])
    advance(6)  # the stall
    with pytest.raises((ExistsError, UnavailableError), match="a moment ago"):
        await cluster.client.ask(cluster.addresses[0], method, request, 20)

    async def is_accepted():
        with contextlib.suppress(ExistsError):
            return await cluster.call(method, request) is not None

    await eventually_async(is_accepted)


async def test_a_copy_that_is_served_already_ends(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    """It was started while no metaserver answered."""

    async def unanswered(*_: Any) -> None: ...

    monkeypatch.setattr("chunkserver.heartbeat.Heartbeats.enter", unanswered)
    await cluster.ready()
    copy = cluster.make_store(cluster.stores[0].store_id, CLUSTER)
    cluster.stores.append(copy)
    cluster.start_chunkserver(copy)
    with pytest.raises(ExistsError, match=r"served at 127\.0\.0\.1:9000"):
        await cluster.ended(copy)
    assert not (cluster.directory / "identity.json").exists()  # it is not marked as removed


async def test_chunkservers_register_again_with_a_new_leader(cluster: Cluster) -> None:
    await cluster.ready()
    cluster.group.elect(cluster.group.nodes[1])

    async def all_up() -> Any:
        status = await cluster.call("GetClusterStatus", pb.GetClusterStatusRequest())
        up = [c.state == pb.CHUNKSERVER_STATE_UP for c in status.chunkservers]
        return status if up == [True] * 3 else None

    status = await eventually_async(all_up)
    assert status.copysets_with_leader == 8


async def test_a_lost_chunkserver_is_removed_by_a_leader_that_has_not_heard_it(
    cluster: Cluster,
) -> None:
    """It does not say that the chunkserver is up, but waits until it knows."""
    store = await stopped_store(cluster)
    await asyncio.sleep(6)
    cluster.group.elect(cluster.group.nodes[1])
    removed = await cluster.call("RemoveChunkserver", removal_of(store.store_id))
    assert removed.life == pb.CHUNKSERVER_LIFE_REMOVED


async def test_a_store_that_awaits_admission_takes_no_replica(cluster, monkeypatch):
    await cluster.ready()
    store = cluster.stores[0]
    listed = await cluster.call("ListChunkservers", pb.ListChunkserversRequest())
    (address,) = (c.admin_address for c in listed.chunkservers if c.store_id == store.store_id)
    monkeypatch.setattr(store, "awaits_admission", lambda: True)
    async with contextlib.AsyncExitStack() as stack:
        gateway = GrpcChunkserverGateway(cluster.client.credential)
        stack.push_async_callback(gateway.close)
        with pytest.raises(UnreachableError, match="takes no new replica"):
            await gateway.join_copysets(address, store.store_id, [9 << 32], again=False)
