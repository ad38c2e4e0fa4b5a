"""I/O limits in the metaserver: the log's version, the stored form, and the volume maps."""

import pytest
from harness.models.bystanders import _Gateway

from curve_py.client.core.attachment import native_map
from curve_py.errors import CorruptError, InvalidError
from curve_py.proto import meta_pb2 as pb
from curve_py.proto.project_pb2 import PutProjectRequest
from curve_py.proto.qos_pb2 import SetVolumeQosRequest
from curve_py.proto.snapshot_pb2 import CloneVolumeRequest, CreateSnapshotsRequest
from curve_py.records import volume_map
from curve_py.records.qos import QosLimits
from curve_py.records.volumes import volume_info
from metaserver.domain.codec import decode_command, encode_command
from metaserver.features.volumes.commands.lifecycle import SetVolumeQos


@pytest.fixture(autouse=True)
def stores_take_snapshots(monkeypatch):
    monkeypatch.setattr("metaserver.entrypoints.bootstrap.GrpcSurveyGateway", _Gateway)


@pytest.fixture
async def limit(cluster):
    await cluster.ready()
    await cluster.call("CreateVolume", pb.CreateVolumeRequest(name="a", size_bytes=1 << 30))
    return lambda **limits: cluster.call(
        "SetVolumeQos", SetVolumeQosRequest(name="a", limits=limits)
    )


async def test_limits_add_up_and_are_checked(cluster, limit):
    await limit(iops=5)
    assert (await limit(read_iops=3)).qos.iops == 5
    with pytest.raises(InvalidError, match="1 to 3600 seconds"):
        await limit(burst_seconds=3601)


async def test_limits_travel_beside_the_map_that_older_clients_read(cluster, limit):
    async def attach(mode):
        request = pb.AttachVolumeRequest(name="a", mode=mode, holder="test", steal=True)
        return (await cluster.call("AttachVolume", request)).map

    plain = await attach(pb.ATTACH_MODE_SHARED)
    assert native_map(plain) == plain.encoded
    await limit(iops=900)
    await attach(pb.ATTACH_MODE_READ_ONLY)
    limited = await attach(pb.ATTACH_MODE_SHARED)
    assert limited.encoded[:12] == plain.encoded[:12]  # version, flags and size
    qos = limited.qos
    assert (qos.limits.iops, qos.attachment_count, qos.writer_count) == (900, 3, 2)
    assert volume_map.decode(native_map(limited)) == volume_map.decode(limited.encoded)
    limited.encoded = b"X" + limited.encoded[1:]
    with pytest.raises(CorruptError):
        native_map(limited)


def test_the_stored_form_of_the_command():
    command = SetVolumeQos(b"\1", "a", 0, QosLimits(iops=5), ("iops", "bandwidth"))
    stored = (
        b'{"version":1,"command":{"is":"SetVolumeQos","request_id":"01","name":"a","volume_id":0,'
        b'"limits":{"iops":5},"changed":["iops","bandwidth"]}}'
    )
    assert (encode_command(command), decode_command(stored)) == (stored, command)


async def put_project(cluster, create=False, **settings):
    request = PutProjectRequest(name="shop", create=create, adopt=True, settings=settings)
    await cluster.call("PutProject", request)


async def set_pool(cluster, **settings):
    await cluster.call("UpdatePool", pb.UpdatePoolRequest(name="default", settings=settings))


async def attach_to(cluster, name, holder="test"):
    mode = pb.ATTACH_MODE_READ_ONLY
    request = pb.AttachVolumeRequest(name=name, mode=mode, holder=holder, steal=True)
    return await cluster.call("AttachVolume", request)


async def test_defaults_fill_in_and_the_stricter_maximum_caps(cluster, limit):
    await limit(iops=9000, burst_seconds=10)
    await set_pool(cluster, default_qos={"read_iops": 70, "write_iops": 80}, max_qos={"iops": 500})
    await put_project(cluster, True, default_qos={"read_iops": 60}, max_qos={"iops": 400})
    same = volume_info(await limit(iops=9000))  # an older limit can be repeated
    assert same.qos == QosLimits(iops=9000, burst_seconds=10)
    assert same.effective_qos == QosLimits(500, 70, 80)
    with pytest.raises(InvalidError, match="pool 'default' for IOPS is 500"):
        await limit(iops=501)
    with pytest.raises(InvalidError, match="burst seconds is 0"):
        await limit(burst_seconds=5)
    assert volume_info(await limit(iops=0)).effective_qos.iops == 500

    clone = await cluster.call("CloneVolume", CloneVolumeRequest(source_name="a", name="shop.a"))
    assert volume_info(clone).effective_qos == QosLimits(400, 60, 80)
    with pytest.raises(InvalidError, match="project 'shop' for IOPS is 400"):
        await cluster.call("SetVolumeQos", SetVolumeQosRequest(name="shop.a", limits={"iops": 600}))


async def test_a_change_reaches_only_the_attached_volumes_that_it_concerns(cluster, limit):
    await cluster.call("CreateVolume", pb.CreateVolumeRequest(name="shop.a", size_bytes=1 << 30))
    own, other = await attach_to(cluster, "shop.a"), await attach_to(cluster, "a")

    async def map_of(answer):
        held = answer.attachment
        request = pb.GetVolumeMapRequest(
            volume_id=answer.map.volume_id, attachment_id=held.id, epoch=held.epoch
        )
        return await cluster.call("GetVolumeMap", request)

    await put_project(cluster, True, max_qos={"iops": 400})
    limited = await map_of(own)
    assert limited.map_version > own.map.map_version
    assert limited.qos.limits.iops == 400
    assert await map_of(other) == other.map
    await put_project(cluster, volume_quota=9)
    assert await map_of(own) == limited
    await set_pool(cluster, max_qos={"iops": 300})
    stricter = await map_of(own)
    assert stricter.map_version > limited.map_version
    assert stricter.qos.limits.iops == 300


async def test_a_snapshot_has_the_maximum_except_for_a_task(cluster, limit):
    await set_pool(cluster, default_qos={"iops": 10}, max_qos={"iops": 500})
    request = CreateSnapshotsRequest(snapshots=[{"volume_name": "a", "name": "s"}])
    await cluster.call("CreateSnapshots", request)
    assert not (await attach_to(cluster, "a@s", "task 7 (backup)")).map.HasField("qos")
    qos = (await attach_to(cluster, "a@s")).map.qos
    assert (qos.limits.iops, qos.attachment_count) == (500, 1)
