"""Real metaservers and chunkservers that the tests start one by one, with flags of their own."""

from __future__ import annotations

import asyncio
import uuid
from collections.abc import AsyncIterator
from pathlib import Path

import pytest
from harness.cluster import NumberedServers, RunningCluster
from harness.wait import eventually_async

from curve_py.errors import CurveError
from curve_py.proto import common_pb2
from curve_py.proto import meta_pb2 as pb
from curve_py.service.meta_client import AsyncMetaClient
from curve_py.service.secret import load_secret

CALL_SECONDS = 60.0  # a bound only, for a machine that does other things as well


class Metaservers(NumberedServers):
    """Three metaservers with the default settings. Number 0 is the preferred leader."""

    def __init__(self, cluster: RunningCluster) -> None:
        super().__init__(cluster, "metaserver")
        description = cluster.describe(3, 3)
        for number, each in enumerate(description.metaservers):
            each.node_id = str(uuid.UUID(int=number + 1))
            self.config(number).unlink()
        cluster.local.directory.save(description)
        cluster.local.write_configs(description)
        for each in description.metaservers:
            cluster.configure(each.name, gone_after_seconds=None, sync_bytes_per_second=None)
        self.cluster_id = uuid.UUID(description.cluster_id).bytes
        self.addresses = [each.grpc_address for each in description.metaservers]
        self.http = [each.http_address for each in description.metaservers]
        self.secret = load_secret(cluster.local.directory.secret_file)
        self.client = AsyncMetaClient(self.addresses, self.secret)

    async def leader(self) -> int:
        async def look() -> int | None:
            for number in self.processes:
                try:
                    status = await self.client.ask(
                        self.addresses[number], "GetNodeStatus", pb.GetNodeStatusRequest()
                    )
                except CurveError:
                    continue
                if status.role == pb.NODE_ROLE_LEADER:
                    return number
            return None

        return await eventually_async(
            look, "a leader", holds=lambda number: number is not None, pause_seconds=0.02
        )

    async def settled(self) -> int:
        """Returns the number of the leader."""
        return self.cluster.names.index(await asyncio.to_thread(self.cluster.settled))

    async def make_pool(self) -> None:
        await self.settled()
        stores = [bytes([number + 1]) * 16 for number in range(3)]
        for number, store in enumerate(stores):
            await self.client.call(
                "RegisterChunkserver",
                pb.RegisterChunkserverRequest(
                    cluster_id=self.cluster_id,
                    store_id=store,
                    data_address=f"127.0.0.1:{number + 1}",
                    admin_address=f"127.0.0.1:{number + 1}",
                    zone="z",
                    server=f"s{number}",
                    capacity_bytes=1 << 40,
                ),
                CALL_SECONDS,
            )
        await self.create_pool_with(stores, 4)

    async def create_pool_with(self, stores: list[bytes], copyset_count: int) -> None:
        """The stores have no process, so this sends their heartbeats to a settled leader."""
        for store in stores:
            heartbeat = pb.HeartbeatRequest(
                cluster_id=self.cluster_id, store_id=store, report=common_pb2.StoreReport()
            )
            await self.client.call("Heartbeat", heartbeat, CALL_SECONDS)
        request = pb.CreatePoolRequest(copyset_count=copyset_count)
        await self.client.call("CreatePool", request, CALL_SECONDS)

    async def names(self) -> list[str]:
        found: list[str] = []
        after = 0
        while True:
            page = await self.client.call(
                "ListVolumes", pb.ListVolumesRequest(after_volume_id=after), CALL_SECONDS
            )
            found += [volume.name for volume in page.volumes]
            after = page.next_after_volume_id
            if not after:
                return found


class Chunkservers(NumberedServers):
    """Three chunkservers, each of which is its own failure domain."""

    def __init__(self, cluster: RunningCluster) -> None:
        super().__init__(cluster, "chunkserver")
        described = cluster.description.chunkservers
        self.admin = [each.admin_address for each in described]
        for number, each in enumerate(described):
            cluster.configure(each.name, server=f"server{number}", heartbeat_interval_ms=200)


@pytest.fixture
async def servers(tmp_path: Path) -> AsyncIterator[Metaservers]:
    made = Metaservers(RunningCluster(tmp_path))
    try:
        for number in range(3):
            made.start(number, "--bootstrap")
        yield made
    finally:
        made.kill_all()
        await made.client.close()


@pytest.fixture
async def chunkservers(servers: Metaservers) -> AsyncIterator[Chunkservers]:
    made = Chunkservers(servers.cluster)
    try:
        for number in range(3):
            made.start(number, "--format")
        await servers.settled()
        yield made
    finally:
        made.kill_all()
