"""The CSI controller on real metaservers over gRPC, with stand-ins for native parts below them."""

from __future__ import annotations

from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import grpc
import pytest
from harness.models.bystanders import _Gateway
from harness.models.metaserver_cluster import CLUSTER, Cluster
from harness.wait import eventually_async

from csi_driver.controller.service import Controller
from csi_driver.controller.snapshots.listing import describe_snapshots
from csi_driver.failures import CsiError, of_curve_error
from csi_driver.proto import csi_pb2 as csi
from csi_driver.request.handle import Handle, parse_handle
from csi_driver.request.parameters import parse_parameters
from curve_py.base.types import volume_uuid
from curve_py.errors import NoSpaceError
from curve_py.proto import meta_pb2 as pb
from curve_py.proto import snapshot_pb2
from curve_py.proto.project_pb2 import PutProjectRequest
from curve_py.rules.labels import digest_name

pytestmark = pytest.mark.virtual_time

KEY = "topology.test/zone"
GIB = 1 << 30
Mode = csi.VolumeCapability.AccessMode
WRITER = csi.VolumeCapability(
    mount=csi.VolumeCapability.MountVolume(), access_mode=Mode(mode=Mode.SINGLE_NODE_WRITER)
)
SHARED = csi.VolumeCapability(
    block=csi.VolumeCapability.BlockVolume(),
    access_mode=Mode(mode=Mode.MULTI_NODE_MULTI_WRITER),
)


@pytest.fixture(autouse=True)
def stores_take_snapshots(monkeypatch):
    monkeypatch.setattr("metaserver.entrypoints.bootstrap.GrpcSurveyGateway", _Gateway)


@pytest.fixture
async def cluster(group: Any, make_store: Any, tmp_path: Path) -> AsyncIterator[Cluster]:
    made = Cluster(group, make_store, tmp_path)
    await made.start_metaservers(1)
    await made.ready()
    for node in ("n1", "n2"):
        await made.call("RegisterNode", pb.RegisterNodeRequest(node_id=node, zone="z"))
    yield made
    await made.close()


@pytest.fixture
def controller(cluster: Cluster) -> Controller:
    return Controller(cluster.client, KEY)


def request(name: str, size: int = GIB, **fields: Any) -> csi.CreateVolumeRequest:
    fields.setdefault("volume_capabilities", [WRITER])
    wanted = csi.CapacityRange(required_bytes=size)
    return csi.CreateVolumeRequest(name=name, capacity_range=wanted, **fields)


async def create(controller: Controller, name: str, size: int = GIB, **fields: Any) -> csi.Volume:
    return (await controller.CreateVolume(request(name, size, **fields), None)).volume


async def publish(
    controller: Controller, volume: csi.Volume, node: str, capability: csi.VolumeCapability = WRITER
) -> None:
    await controller.ControllerPublishVolume(
        csi.ControllerPublishVolumeRequest(
            volume_id=volume.volume_id, node_id=node, volume_capability=capability
        ),
        None,
    )


async def refused(call: Any) -> grpc.StatusCode:
    with pytest.raises(CsiError) as error:
        await call
    return error.value.status


async def test_the_same_name_is_the_same_volume(controller: Controller) -> None:
    first = await create(controller, "pvc", 2 * GIB, parameters={"trimInterval": "1h"})
    assert first.volume_context == {"trimInterval": "3600s"}
    same = {"parameters": {"trimInterval": "60m", "csi.storage.k8s.io/pvc/name": "data"}}
    assert await create(controller, "pvc", 2 * GIB, **same) == first
    assert await create(controller, "pvc", GIB, **same) == first  # it is large enough
    for other in (
        request("pvc", 3 * GIB, **same),
        request("pvc", 2 * GIB),
        request("pvc", 2 * GIB, volume_capabilities=[SHARED], **same),
    ):
        assert await refused(controller.CreateVolume(other, None)) is (
            grpc.StatusCode.ALREADY_EXISTS
        )
    # The same request is satisfied by what was grown since.
    await controller.ControllerExpandVolume(
        csi.ControllerExpandVolumeRequest(
            volume_id=first.volume_id, capacity_range=csi.CapacityRange(required_bytes=4 * GIB)
        ),
        None,
    )
    assert (await create(controller, "pvc", 2 * GIB, **same)).capacity_bytes == 4 * GIB


async def test_a_volume_that_grows_by_itself_while_it_is_expanded(
    cluster: Cluster, controller: Controller, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A resize never shrinks, and who wanted less than there is has it."""
    made = await create(controller, "grows")
    number = int(made.volume_id.split("-")[1])
    call = cluster.client.call
    grown = 4 * GIB

    async def beaten(method: str, message: Any, *rest: Any) -> Any:
        if method == "ResizeVolume":
            await call(method, pb.ResizeVolumeRequest(volume_id=number, size_bytes=grown))
        return await call(method, message, *rest)

    monkeypatch.setattr(cluster.client, "call", beaten)

    def expand(**wanted: int) -> Any:
        return controller.ControllerExpandVolume(
            csi.ControllerExpandVolumeRequest(
                volume_id=made.volume_id, capacity_range=csi.CapacityRange(**wanted)
            ),
            None,
        )

    assert (await expand(required_bytes=2 * GIB)).capacity_bytes == grown
    grown = 8 * GIB
    call_beyond = expand(required_bytes=5 * GIB, limit_bytes=6 * GIB)
    assert await refused(call_beyond) is grpc.StatusCode.OUT_OF_RANGE


async def test_only_a_whole_match_is_a_claim_of_the_servers(cluster: Cluster) -> None:
    controller = Controller(cluster.client, KEY, r"storage/data-\d+")

    def claim(name: str) -> dict[str, str]:
        return {"csi.storage.k8s.io/pvc/namespace": "storage", "csi.storage.k8s.io/pvc/name": name}

    with pytest.raises(CsiError, match="own servers"):
        await create(controller, "refused", parameters=claim("data-0"))
    await create(controller, "similar", parameters=claim("data-0-copy"))
    await create(controller, "without-a-claim")
    assert len((await controller.ListVolumes(csi.ListVolumesRequest(), None)).entries) == 2


async def test_a_chunkserver_runs_on_a_node_with_the_longest_name(
    cluster: Cluster, make_store: Any
) -> None:
    cluster.stores.append(make_store(b"\x77" * 16, CLUSTER))
    cluster.start_chunkserver(cluster.stores[-1], server="n" * 253)

    async def is_registered() -> bool:
        listed = await cluster.call("ListChunkservers", pb.ListChunkserversRequest())
        return "n" * 253 in [each.server for each in listed.chunkservers]

    await eventually_async(is_registered)


async def test_volumes_of_others_are_not_taken(cluster: Cluster, controller: Controller) -> None:
    await cluster.create("theirs")
    call = controller.CreateVolume(request("theirs"), None)
    assert await refused(call) is grpc.StatusCode.ALREADY_EXISTS


async def test_ids_of_another_cluster_touch_nothing(controller: Controller) -> None:
    made = await create(controller, "mine")
    own = parse_handle(made.volume_id)
    assert own is not None
    foreign = str(Handle(own.volume_id, volume_uuid(b"\xfe" * 16, own.volume_id)))
    await controller.DeleteVolume(csi.DeleteVolumeRequest(volume_id=foreign), None)
    await publish(controller, made, "n1")
    await controller.ControllerUnpublishVolume(
        csi.ControllerUnpublishVolumeRequest(volume_id=foreign, node_id="n1"), None
    )
    found = await controller.ControllerGetVolume(
        csi.ControllerGetVolumeRequest(volume_id=made.volume_id), None
    )
    assert list(found.status.published_node_ids) == ["n1"]
    call = controller.ControllerGetVolume(csi.ControllerGetVolumeRequest(volume_id=foreign), None)
    assert await refused(call) is grpc.StatusCode.NOT_FOUND


async def test_a_volume_in_use_is_not_deleted(cluster: Cluster, controller: Controller) -> None:
    volume = await create(controller, "used")
    await publish(controller, volume, "n1")
    delete = csi.DeleteVolumeRequest(volume_id=volume.volume_id)
    with pytest.raises(Exception, match="n1"):
        await controller.DeleteVolume(delete, None)
    with pytest.raises(Exception, match="n1"):
        await publish(controller, volume, "n2")
    for node in ("n1", ""):
        await controller.ControllerUnpublishVolume(
            csi.ControllerUnpublishVolumeRequest(volume_id=volume.volume_id, node_id=node), None
        )
    await controller.DeleteVolume(delete, None)
    await controller.DeleteVolume(delete, None)
    assert (await cluster.call("ListVolumes", pb.ListVolumesRequest())).volumes == []


async def test_a_shared_volume_is_published_to_a_hundred_nodes(
    cluster: Cluster, controller: Controller
) -> None:
    volume = await create(controller, "everywhere", volume_capabilities=[SHARED])
    for number in range(100):
        await cluster.call("RegisterNode", pb.RegisterNodeRequest(node_id=f"m{number}", zone="z"))
        await publish(controller, volume, f"m{number}", SHARED)


async def test_lists_have_pages_and_published_nodes(controller: Controller) -> None:
    volumes = [
        await create(controller, f"v{number}", volume_capabilities=[SHARED]) for number in range(5)
    ]
    for node in ("n1", "n2"):
        await publish(controller, volumes[3], node, SHARED)
    listed, token = [], ""
    while True:
        page = await controller.ListVolumes(
            csi.ListVolumesRequest(max_entries=2, starting_token=token), None
        )
        listed += list(page.entries)
        token = page.next_token
        if len(listed) == 2:  # the last of a page goes away
            await controller.DeleteVolume(
                csi.DeleteVolumeRequest(volume_id=volumes[1].volume_id), None
            )
        if not token:
            break
    assert [entry.volume.volume_id for entry in listed] == [v.volume_id for v in volumes]
    nodes = [list(entry.status.published_node_ids) for entry in listed]
    assert nodes == [[], [], [], ["n1", "n2"], []]
    for wrong in ("x", "-1", "1" * 30):
        call = controller.ListVolumes(csi.ListVolumesRequest(starting_token=wrong), None)
        assert await refused(call) is grpc.StatusCode.ABORTED


async def test_where_a_volume_can_be_used(controller: Controller) -> None:
    anywhere = await create(controller, "anywhere")
    assert not anywhere.accessible_topology
    near = {"parameters": {"accessibleFrom": "pool-zones"}}
    volume = await create(controller, "near", **near)
    zones = [dict(topology.segments) for topology in volume.accessible_topology]
    assert zones == [{KEY: "default"}]
    for zone, fits in (("default", True), ("mars", False)):
        wanted = csi.TopologyRequirement(requisite=[csi.Topology(segments={KEY: zone})])
        call = controller.CreateVolume(
            request(f"in-{zone}", accessibility_requirements=wanted, **near), None
        )
        if fits:
            await call
        else:
            assert await refused(call) is grpc.StatusCode.RESOURCE_EXHAUSTED
        capacity = await controller.GetCapacity(
            csi.GetCapacityRequest(
                parameters=near["parameters"],
                accessible_topology=csi.Topology(segments={KEY: zone}),
            ),
            None,
        )
        assert (capacity.available_capacity > 0) <= fits
    assert await refused(
        controller.CreateVolume(request("x", parameters={"pool": "none"}), None)
    ) is (grpc.StatusCode.INVALID_ARGUMENT)


async def test_what_can_be_confirmed(cluster: Cluster, controller: Controller) -> None:
    volume = await create(controller, "asked")

    async def confirmed(*capabilities: csi.VolumeCapability) -> bool:
        answer = await controller.ValidateVolumeCapabilities(
            csi.ValidateVolumeCapabilitiesRequest(
                volume_id=volume.volume_id, volume_capabilities=capabilities
            ),
            None,
        )
        return answer.HasField("confirmed")

    assert await confirmed(WRITER, SHARED)
    handle = parse_handle(volume.volume_id)
    assert handle is not None
    await cluster.call(
        "SetVolumeContent",
        pb.SetVolumeContentRequest(volume_id=handle.volume_id, content=pb.VOLUME_CONTENT_XFS),
    )
    assert not await confirmed(WRITER)  # it holds xfs, not ext4
    assert await confirmed(SHARED)


async def test_classes_set_and_change_the_limits(controller: Controller, cluster: Cluster) -> None:
    async def limits() -> tuple[int, int, int]:
        qos = (await cluster.call("GetVolume", pb.GetVolumeRequest(name="pvc"))).qos
        return qos.iops, qos.write_bandwidth, qos.burst_seconds

    async def modify(volume_id: str, **parameters: str) -> None:
        change = csi.ControllerModifyVolumeRequest(
            volume_id=volume_id, mutable_parameters=parameters
        )
        await controller.ControllerModifyVolume(change, None)

    classes = {
        "parameters": {"iops": "100", "writeBandwidth": "1Gi"},
        "mutable_parameters": {"iops": "200"},
    }
    volume = await create(controller, "pvc", **classes)
    assert await limits() == (200, GIB, 0)
    await modify(volume.volume_id, iops="0", burstSeconds="5")
    assert await create(controller, "pvc", **classes) == volume

    directory = volume.volume_id.replace("curve-", "curve-share-") + "-1"
    share = {"share": "s", "shareSize": "9Gi"}
    for call in (
        modify(volume.volume_id, iops="7", pool="other"),
        modify(volume.volume_id, iops="-1"),
        modify(volume.volume_id, bandwidth="100"),
        modify(volume.volume_id, stripeCount="2"),
        modify(volume.volume_id, pool=""),
        modify(directory, iops="7"),
        modify(directory, pool="default"),
        create(controller, "other", parameters=share, mutable_parameters={"pool": "default"}),
        create(controller, "other", parameters={**share, "iops": "7"}),
    ):
        assert await refused(call) is grpc.StatusCode.INVALID_ARGUMENT
    assert await refused(modify("gone", iops="7")) is grpc.StatusCode.NOT_FOUND
    assert await limits() == (0, GIB, 5)


async def test_a_claim_that_is_bound_to_zones_moves_only_to_a_pool_in_them(
    cluster: Cluster, controller: Controller
) -> None:
    for number in range(4, 7):
        cluster.stores.append(cluster.make_store(bytes([number]) * 16, CLUSTER))
        cluster.start_chunkserver(cluster.stores[-1], zone="mars", disk_class="far")

    async def are_up() -> bool:
        answer = await cluster.call("ListChunkservers", pb.ListChunkserversRequest())
        return sum(each.state == pb.CHUNKSERVER_STATE_UP for each in answer.chunkservers) == 6

    async def move(volume: csi.Volume, pool: str) -> str:
        change = {"volume_id": volume.volume_id, "mutable_parameters": {"pool": pool}}
        with pytest.raises(CsiError) as error:
            await controller.ControllerModifyVolume(
                csi.ControllerModifyVolumeRequest(**change), None
            )
        assert error.value.status is grpc.StatusCode.FAILED_PRECONDITION
        return error.value.message

    await eventually_async(are_up)
    for name in ("far", "beside"):
        pool = pb.CreatePoolRequest(name=name, copyset_count=2, settings={"disk_class": "far"})
        await cluster.call("CreatePool", pool)
    near, far = {"accessibleFrom": "pool-zones"}, {"pool": "far"}
    bound = await create(controller, "bound", parameters=near, mutable_parameters=far)
    assert [dict(each.segments) for each in bound.accessible_topology] == [{KEY: "mars"}]
    assert "is moving to pool 'beside'" in await move(bound, "beside")
    assert "its Pods may run in default" in await move(
        await create(controller, "local", parameters=near), "far"
    )
    assert "is moving to pool 'far'" in await move(await create(controller, "free"), "far")


async def test_a_quota_bounds_claims_and_capacity(cluster: Cluster, controller: Controller) -> None:
    await cluster.call("UpdatePool", pb.UpdatePoolRequest(settings={"quota_bytes": 3 * GIB}))
    made = await create(controller, "fits", 2 * GIB)
    assert await create(controller, "fits", 2 * GIB) == made
    with pytest.raises(NoSpaceError, match="quota") as error:
        await create(controller, "more", 2 * GIB)
    assert of_curve_error(error.value).status is grpc.StatusCode.RESOURCE_EXHAUSTED
    growth = csi.ControllerExpandVolumeRequest(
        volume_id=made.volume_id, capacity_range=csi.CapacityRange(required_bytes=4 * GIB)
    )
    status = await refused(controller.ControllerExpandVolume(growth, None))
    assert status is grpc.StatusCode.OUT_OF_RANGE
    capacity = await controller.GetCapacity(csi.GetCapacityRequest(), None)
    assert capacity.available_capacity <= capacity.maximum_volume_size.value == GIB


async def test_one_request_finds_the_volumes_of_a_page_of_snapshots(
    cluster: Cluster, controller: Controller, monkeypatch: pytest.MonkeyPatch
) -> None:
    nvme = {"transport": "nvme-tcp"}  # which only the volume's record shows
    ids = [(await create(controller, f"v{i}", parameters=nvme)).volume_id for i in range(12)][::-2]
    page = [
        snapshot_pb2.Snapshot(volume_id=each.volume_id, volume_uuid=each.uuid)
        for each in map(parse_handle, ids)
    ]
    asked, call = [], cluster.client.call

    async def counted(method: str, question: Any) -> Any:
        asked.append(method)
        return await call(method, question)

    monkeypatch.setattr(cluster.client, "call", counted)
    assert [each.source_volume_id for each in await describe_snapshots(cluster.client, page)] == ids
    assert asked == ["ListVolumes"]


async def test_volumes_by_id_come_in_pages(cluster: Cluster, controller: Controller) -> None:
    for number in range(4):
        await create(controller, f"v{number}")

    async def page(**fields: Any) -> tuple[list[int], int]:
        question = pb.ListVolumesRequest(volume_ids=[4, 99, 1, 3, 1], limit=2, **fields)
        answer = await cluster.call("ListVolumes", question)
        return [each.id for each in answer.volumes], answer.next_after_volume_id

    assert await page() == ([1, 3], 3)
    assert await page(after_volume_id=3) == ([4], 0)
    assert await page(node_id="n1") == ([], 0)


@pytest.mark.parametrize(
    "more", [{}, {"volume_capabilities": [SHARED]}, {"parameters": {"encrypted": "true"}}]
)
async def test_a_mistyped_expansion_is_refused_and_changes_nothing(
    cluster: Cluster, controller: Controller, more: dict[str, Any]
) -> None:
    made = await create(controller, "typed", **more)
    (pool,) = (await cluster.call("ListPools", pb.ListPoolsRequest())).pools
    capacity = pool.capacity_bytes >> 20 << 20

    async def expand(size: int) -> int:
        wanted = csi.ControllerExpandVolumeRequest(
            volume_id=made.volume_id, capacity_range=csi.CapacityRange(required_bytes=size)
        )
        return (await controller.ControllerExpandVolume(wanted, None)).capacity_bytes

    with pytest.raises(CsiError, match="64 times") as refused:
        await expand(100 * capacity)
    assert refused.value.status is grpc.StatusCode.OUT_OF_RANGE
    assert await expand(2 * GIB) == 2 * GIB
    assert await expand(20 * capacity) == 20 * capacity
    name, size = refused.value.message.split("`")[1].split()[-2:]
    resize = pb.ResizeVolumeRequest(name=name, size_bytes=int(size.removesuffix("MiB")) << 20)
    await cluster.call("ResizeVolume", resize)
    assert await expand(100 * capacity) == 100 * capacity
    assert await expand(150 * capacity) == 150 * capacity


async def put_project(cluster: Cluster, name: str, create: bool = True, **settings: Any) -> None:
    await cluster.call("PutProject", PutProjectRequest(name=name, create=create, settings=settings))


async def pools_by_volume(cluster: Cluster) -> dict[str, str]:
    listed = await cluster.call("ListVolumes", pb.ListVolumesRequest())
    return {each.name: each.pool_name for each in listed.volumes}


async def test_a_class_puts_its_claims_into_its_project(
    cluster: Cluster, controller: Controller
) -> None:
    shop = {"project": "shop"}
    with pytest.raises(CsiError, match="no project 'shop'"):
        await create(controller, "pvc", parameters=shop)
    await put_project(cluster, "shop", pools={"names": ["default"]}, max_qos={"iops": 500})
    for more, cause in (
        ({"pool": "fast"}, "may not use pool 'fast'"),
        ({"iops": "501"}, "project 'shop' for IOPS is 500"),
        ({"project": "a.b"}, "project is the name"),
    ):
        with pytest.raises(CsiError, match=cause):
            await create(controller, "pvc", parameters=shop | more)
    assert not await pools_by_volume(cluster)

    limited = shop | {"iops": "500"}
    first = await create(controller, "pvc", parameters=limited)
    await put_project(cluster, "shop", create=False, max_qos={"iops": 100})
    assert await create(controller, "pvc", parameters=limited) == first
    await create(controller, "x" * 128, parameters=shop)
    many = csi.VolumeCapability(mount={}, access_mode=Mode(mode=Mode.MULTI_NODE_MULTI_WRITER))
    await create(controller, "files", parameters=shop, volume_capabilities=[many])
    names = {"shop.pvc", "shop.files", f"shop.{digest_name('x' * 128)}"}
    assert await pools_by_volume(cluster) == dict.fromkeys(names, "default")
    for share in ("home", "shop.home"):
        assert parse_parameters(shop | {"share": share}).directory.share == "shop.home"


async def test_the_data_of_a_project_stays_in_its_classes(
    cluster: Cluster, controller: Controller
) -> None:
    for name in ("shop", "lab"):
        await put_project(cluster, name)
    plain = {"volume": {"volume_id": (await create(controller, "old")).volume_id}}
    shop = {"project": "shop"}
    own = await create(controller, "own", parameters=shop, volume_content_source=plain)
    taking = csi.CreateSnapshotRequest(name="s", source_volume_id=own.volume_id)
    snapshot = (await controller.CreateSnapshot(taking, None)).snapshot
    sources = [
        {"volume": {"volume_id": own.volume_id}},
        {"snapshot": {"snapshot_id": snapshot.snapshot_id}},
    ]
    for number, source in enumerate(sources):
        for other in ({}, {"project": "lab"}):
            with pytest.raises(CsiError, match="belongs to a project"):
                await create(controller, "leak", parameters=other, volume_content_source=source)
        await create(controller, f"c{number}", parameters=shop, volume_content_source=source)
    assert set(await pools_by_volume(cluster)) == {"old", "shop.own", "shop.c0", "shop.c1"}

    offer = snapshot_pb2.UpdateOffersRequest(name="shop.own@s", projects=["lab"])
    await cluster.call("UpdateOffers", offer)
    lab = {"project": "lab"}
    await create(controller, "copy", parameters=lab, volume_content_source=sources[1])
    assert "lab.copy" in await pools_by_volume(cluster)
    for other, source in ((lab, sources[0]), ({}, sources[1])):
        with pytest.raises(CsiError, match="belongs to a project"):
            await create(controller, "leak", parameters=other, volume_content_source=source)


async def test_the_capacity_is_what_the_quotas_of_the_project_leave(
    cluster: Cluster, controller: Controller
) -> None:
    await put_project(cluster, "shop", quota_bytes=3 * GIB)
    asking = csi.GetCapacityRequest(parameters={"project": "shop"})
    await create(controller, "pvc", parameters=asking.parameters)
    answer = await controller.GetCapacity(asking, None)
    assert answer.maximum_volume_size.value == 2 * GIB >= answer.available_capacity
    await put_project(cluster, "shop", create=False, volume_quota=1)
    answer = await controller.GetCapacity(asking, None)
    assert answer.maximum_volume_size.value == answer.available_capacity == 0


async def test_a_claim_beyond_the_quota_of_its_project_finds_it_exhausted(
    cluster: Cluster, controller: Controller
) -> None:
    await put_project(cluster, "shop", volume_quota=1)
    shop = {"project": "shop"}
    first = await create(controller, "pvc", parameters=shop)
    assert await create(controller, "pvc", parameters=shop) == first
    with pytest.raises(NoSpaceError, match="Project 'shop'") as refused:
        await create(controller, "more", parameters=shop)
    assert of_curve_error(refused.value).status is grpc.StatusCode.RESOURCE_EXHAUSTED
