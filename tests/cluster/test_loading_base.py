"""A chunkserver's part in a load (R17), ordered through its admin port on a real cluster."""

from __future__ import annotations

import contextlib

import pytest
from harness.wait import eventually

from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.errors import CurveIoError
from curve_py.proto import chunkserver_pb2 as pb
from curve_py.proto.chunkserver_pb2_grpc import ChunkserverAdminStub
from curve_py.proto.meta_pb2 import GetVolumeRequest
from curve_py.service.channel import SignedChannel

BASE = SERIAL = 1 << 40  # the metaservers have given out neither
CHUNK = 16 << 20
BOUND_SECONDS = 60.0


@pytest.fixture
def stores(cluster):
    """The admin stub of each store, by the store's id."""
    with cluster.connect() as client, contextlib.ExitStack() as stack:
        stubs = []
        for server in ClusterDirectory(cluster.directory).load().chunkservers:
            channel = SignedChannel(server.admin_address, client.secret)
            stubs.append(ChunkserverAdminStub(stack.enter_context(contextlib.closing(channel))))
        yield {stub.GetStoreStatus(pb.GetStoreStatusRequest()).store_id: stub for stub in stubs}


def ask_leader(stores, method, request, success):
    """Asks all stores in turn, until an answer has the field `success`."""

    def ask_all():
        for store_id, stub in stores.items():
            request.store_id = store_id
            answer = getattr(stub, method)(request, timeout=BOUND_SECONDS)
            if getattr(answer, success):
                return answer
        return None

    return eventually(ask_all, f"no leader answers {method}")


def test_reads_of_a_base_without_a_load_fail_until_its_name_is_deleted(cluster, stores):
    with cluster.connect() as client:
        client.volumes().create("unloaded", 2 * CHUNK)
        volume_id = client.client.call("GetVolume", GetVolumeRequest(name="unloaded")).id
        report = next(iter(stores.values())).GetStoreStatus(pb.GetStoreStatusRequest()).report

        def describe(copyset_id):
            request = pb.DescribeCopysetRequest(copyset_id=copyset_id)
            return ask_leader(stores, "DescribeCopyset", request, "led_here")

        with client.volumes().open("unloaded") as volume:
            volume.write(CHUNK, b"a" * 4096)
            written = pb.LayerChunks(
                layer_id=volume_id, lowest_chunk=1, highest_chunk=1, chunk_count=1
            )
            ids = [replica.copyset_id for replica in report.replicas]
            (copyset_id,) = (each for each in ids if written in describe(each).data)

            load = pb.ChangeLayersRequest(step=pb.LAYER_STEP_LOAD)
            load.items.add(
                copyset_id=copyset_id,
                volume_id=volume_id,
                snapshot_id=BASE,
                serial=SERIAL,
                base_chunks=1,
            )
            ask_leader(stores, "ChangeLayers", load, "applied_copyset_ids")
            base = pb.DescribedLayer(
                id=BASE, owner_id=volume_id, name_id=BASE, loading=True, base_chunks=1
            )
            assert base in describe(copyset_id).layers
            assert volume.read(CHUNK, 4096) == bytes(4096)
            with pytest.raises(CurveIoError) as failure:
                volume.read(0, 4096)
            assert "curve task list" in failure.value.remedy

            end = pb.DeleteVolumeData(volume_id=BASE, copyset_ids=[copyset_id])
            ask_leader(stores, "DeleteVolume", end, "applied_copyset_ids")
            assert volume.read(0, 4096) == bytes(4096)
        client.volumes().delete("unloaded")
