"""I/O limits in the metaserver: the log's version, the stored form, and the volume maps."""

import pytest

from curve_py.client.core.attachment import native_map
from curve_py.errors import CorruptError, InvalidError
from curve_py.proto import meta_pb2 as pb
from curve_py.proto.qos_pb2 import SetVolumeQosRequest
from curve_py.records import volume_map
from curve_py.records.qos import QosLimits
from metaserver.domain.codec import decode_command, encode_command
from metaserver.features.volumes.commands.lifecycle import SetVolumeQos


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
