"""The asyncio client of a cluster: `AsyncCluster` and `AsyncVolumes`.

The methods are thin fronts for the operations that the blocking client runs too (calls.py). A
cluster belongs to one event loop. It owns a native node, which reports completed I/O to that loop
through one descriptor. After a cancelled await, the request runs on without the caller's buffer.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from pathlib import Path
from types import TracebackType
from typing import Self

from curve_py.access.credential import Credential
from curve_py.client.access.async_api import AsyncKeys, AsyncSecurity
from curve_py.client.backups.async_api import AsyncBackups
from curve_py.client.chunkservers import maintenance, scrub
from curve_py.client.chunkservers import operations as chunkserver_operations
from curve_py.client.chunkservers.scrub import ScrubReport
from curve_py.client.clones import images
from curve_py.client.clones import operations as clone_operations
from curve_py.client.core import attachment
from curve_py.client.core.async_volume import AsyncVolume
from curve_py.client.core.calls import run_async
from curve_py.client.core.native import Buffer, VolumeNode, start_node
from curve_py.client.core.requests import get_volume
from curve_py.client.core.stalls import StallReporter
from curve_py.client.events.operations import EventList, list_events, start_events
from curve_py.client.gateways.async_api import AsyncGateways
from curve_py.client.members.async_api import AsyncMetaservers
from curve_py.client.members.features import enable_feature, list_features
from curve_py.client.mirrors.async_api import AsyncMirrors
from curve_py.client.pools import operations as pool_operations
from curve_py.client.replicas import losses
from curve_py.client.replicas import operations as replica_operations
from curve_py.client.replicas.losses import Loss
from curve_py.client.shares.async_api import AsyncShares
from curve_py.client.snapshots.async_api import AsyncSnapshots
from curve_py.client.status import health
from curve_py.client.status import operations as status_operations
from curve_py.client.status.activity import Activity, get_activity
from curve_py.client.transfers import operations as transfer_operations
from curve_py.client.transfers.async_api import AsyncTransfers
from curve_py.client.trash.async_api import AsyncTrash
from curve_py.client.volumes import checks, headroom, tracing
from curve_py.client.volumes import operations as volume_operations
from curve_py.client.volumes.checks import CopysetCheck
from curve_py.client.volumes.conditions import VolumeCondition, get_conditions
from curve_py.client.volumes.headroom import VolumeHeadroom
from curve_py.client.volumes.tracing import VolumeTrace
from curve_py.discovery.resolve import resolve
from curve_py.proto import meta_pb2 as pb
from curve_py.records.chunkservers import ChunkserverInfo
from curve_py.records.pools import PoolInfo
from curve_py.records.replicas import CopysetInfo, LostMajority, TaskList
from curve_py.records.status import ClusterStatus
from curve_py.records.transfers import OnProgress
from curve_py.records.volumes import AttachMode, VolumeInfo, VolumeUsage, attach_mode
from curve_py.rules.health.features import FeatureState
from curve_py.rules.health.findings import HealthReport
from curve_py.rules.pool_settings import pool_settings
from curve_py.service.meta_client import AsyncMetaClient
from curve_py.types import CHUNK_BYTES

_COMPLETIONS_PER_TURN = 256


class AsyncCluster:
    """`Cluster` for asyncio. Call `connect` in a running loop. It is an async context manager."""

    def __init__(self, metaservers: Sequence[str], secret: bytes | Credential) -> None:
        self.metaservers = tuple(metaservers)
        self.credential = Credential.of(secret)
        self.client = AsyncMetaClient(metaservers, self.credential)
        self._node: VolumeNode | None = None
        self._stalls: StallReporter | None = None
        # The future and the volume handle of each request in flight, even of a cancelled one.
        self._running: dict[int, tuple[asyncio.Future[None], int]] = {}
        self._settling: list[tuple[set[int], asyncio.Future[None]]] = []
        self._open: set[AsyncVolume] = set()
        self._giving_up: set[asyncio.Task[None]] = set()

    @classmethod
    def connect(
        cls,
        dir: Path | str | None = None,  # noqa: A002
        *,
        metaservers: Sequence[str] | None = None,
        secret: bytes | Path | str | None = None,
    ) -> AsyncCluster:
        """Returns a client of a cluster. See `Cluster.connect`."""
        return cls(*resolve(dir, metaservers, secret))

    def volumes(self) -> AsyncVolumes:
        """Returns the calls that create, manage and open volumes."""
        return AsyncVolumes(self)

    def snapshots(self) -> AsyncSnapshots:
        """Returns the calls that take, compare, schedule and delete snapshots."""
        return AsyncSnapshots(self)

    def mirrors(self) -> AsyncMirrors:
        """Returns the calls that set up mirrors and switch them over."""
        return AsyncMirrors(self.client)

    def backups(self) -> AsyncBackups:
        """Returns the calls that back up snapshots and restore them."""
        return AsyncBackups(self.client)

    def transfers(self) -> AsyncTransfers:
        """Returns the calls that follow, cancel and retry backups and loads."""
        return AsyncTransfers(self.client)

    def keys(self) -> AsyncKeys:
        """Returns the calls that create, list and revoke keys."""
        return AsyncKeys(self.client)

    def trash(self) -> AsyncTrash:
        """Returns the calls that list, restore and purge deleted volumes."""
        return AsyncTrash(self.client)

    def gateways(self) -> AsyncGateways:
        """Returns the calls that export volumes on NVMe/TCP gateways."""
        return AsyncGateways(self.client)

    def membership(self) -> AsyncMetaservers:
        """Returns the calls that list, add, remove and replace metaservers."""
        return AsyncMetaservers(self.client)

    def security(self) -> AsyncSecurity:
        """Returns the calls that make the cluster strict, and rotate its secret and its CA."""
        return AsyncSecurity(self.client)

    def shares(self) -> AsyncShares:
        """Returns the calls that create and manage shares."""
        return AsyncShares(self.client)

    async def status(self) -> ClusterStatus:
        """Returns the state of the servers, pools and copysets."""
        return await run_async(self.client, status_operations.status())

    async def health(self) -> HealthReport:
        """Returns OK, WARN or ERROR with the findings. See `Cluster.health`."""
        return await run_async(self.client, health.check(self.client.metaservers))

    async def activity(self, volume_ids: Sequence[int] = (), limit: int = 100) -> Activity:
        """Returns the present I/O rates of the stores, and of the busiest or the given volumes."""
        return await run_async(self.client, get_activity(volume_ids, limit))

    async def events(
        self,
        search: str = "",
        *,
        kind: str = "",
        since_ms: int = 0,
        before_event_id: int = 0,
        limit: int = 100,
    ) -> EventList:
        """Returns the latest events that mention `search`, the newest first."""
        return await run_async(
            self.client, list_events(search, kind, since_ms, before_event_id, limit)
        )

    async def start_events(self) -> None:
        """Begins to record events in an upgraded cluster, which rules out its downgrade."""
        await run_async(self.client, start_events())

    async def features(self) -> list[FeatureState]:
        """Returns the state of each feature, and the servers that it waits for."""
        return await run_async(self.client, list_features())

    async def enable_feature(self, name: str | None = None) -> None:
        """Enables a feature and the earlier ones, by default all. That rules out a downgrade."""
        await run_async(self.client, enable_feature(name))

    async def pools(self) -> list[PoolInfo]:
        """Returns all pools."""
        return await run_async(self.client, pool_operations.pools())

    async def create_pool(
        self,
        name: str = "default",
        *,
        replica_count: int = 3,
        copyset_count: int | None = 64,
        failure_domain: str = "",
        auto_grow: bool | None = None,
        disk_class: str | None = None,
        quota: int | str | None = None,
        overcommit: float | str | None = None,
        trash_time: int | str | None = None,
    ) -> PoolInfo:
        """Creates a pool on the chunkservers that are up. See `Cluster.create_pool`."""
        settings = pool_settings(disk_class, quota, overcommit, trash_time)
        operation = pool_operations.create_pool(
            name, replica_count, copyset_count, failure_domain, auto_grow, settings
        )
        return await run_async(self.client, operation)

    async def update_pool(
        self,
        name: str = "default",
        *,
        disk_class: str | None = None,
        quota: int | str | None = None,
        overcommit: float | str | None = None,
        trash_time: int | str | None = None,
        replica_count: int | None = None,
        failure_domain: str = "",
        accept_risk: bool = False,
    ) -> PoolInfo:
        """Changes a pool's settings. See `Cluster.update_pool`."""
        settings = pool_settings(disk_class, quota, overcommit, trash_time)
        update = pool_operations.update_pool(
            name, settings, replica_count, failure_domain, accept_risk
        )
        return await run_async(self.client, update)

    async def delete_pool(self, name: str) -> None:
        """Deletes a pool that has no volumes, snapshots or trash."""
        await run_async(self.client, pool_operations.delete_pool(name))

    async def grow_pool(
        self,
        name: str = "default",
        *,
        copyset_count: int | None = None,
        auto_grow: bool | None = None,
    ) -> PoolInfo:
        """Adds copysets to a pool, for later volumes. See `Cluster.grow_pool`."""
        return await run_async(
            self.client, pool_operations.grow_pool(name, copyset_count, auto_grow)
        )

    async def chunkservers(self) -> list[ChunkserverInfo]:
        """Returns the chunkservers with their state and space."""
        return await run_async(self.client, chunkserver_operations.chunkservers())

    async def drain_chunkserver(
        self, store_id: str, *, accept_risk: bool = False
    ) -> ChunkserverInfo:
        """Starts to move all replicas off the chunkserver. See `Cluster.drain_chunkserver`."""
        drain = chunkserver_operations.drain_chunkserver(
            store_id, undrain=False, accept_risk=accept_risk
        )
        return await run_async(self.client, drain)

    async def undrain_chunkserver(self, store_id: str) -> ChunkserverInfo:
        """Takes a draining or drained chunkserver back into service."""
        return await run_async(
            self.client, chunkserver_operations.drain_chunkserver(store_id, undrain=True)
        )

    async def begin_maintenance(
        self, store_ids: Sequence[str], duration: int | str = "1h", *, wait: bool = True
    ) -> list[ChunkserverInfo]:
        """Prepares chunkservers for a planned stop. See `Cluster.begin_maintenance`."""
        return await run_async(self.client, maintenance.begin(store_ids, duration, wait))

    async def end_maintenance(self, store_ids: Sequence[str]) -> list[ChunkserverInfo]:
        """Ends the maintenance of the chunkservers before its time is over."""
        return await run_async(self.client, maintenance.end(store_ids))

    async def remove_chunkserver(
        self, store_id: str, *, lost: bool = False, accept_loss: bool = False
    ) -> ChunkserverInfo:
        """Removes the chunkserver from the cluster for good. See `Cluster.remove_chunkserver`."""
        return await run_async(
            self.client, chunkserver_operations.remove_chunkserver(store_id, lost, accept_loss)
        )

    async def assess_loss(
        self, *, store_ids: Sequence[str] = (), copyset_ids: Sequence[int] = ()
    ) -> Loss:
        """Names the volumes and snapshots that may lose writes if these chunkservers are removed,
        or these copysets are recovered.
        """
        return await run_async(self.client, losses.assess(store_ids, copyset_ids))

    async def tasks(self) -> TaskList:
        """Returns running and recent replica moves and transfers, and the scheduler's decisions."""
        return await run_async(self.client, replica_operations.tasks())

    async def scrub(
        self,
        store_ids: Sequence[str] = (),
        *,
        start: bool = False,
        bytes_per_second: int = 0,
    ) -> ScrubReport:
        """Returns the progress of scrub on the given stores, or on all. See `Cluster.scrub`."""
        return await run_async(self.client, scrub.scrub(store_ids, start, bytes_per_second))

    async def copysets(self, copyset_id: int = 0) -> list[CopysetInfo]:
        """Returns all copysets, or only the one with the given id."""
        return await run_async(self.client, replica_operations.copysets(copyset_id))

    async def recover_copysets(
        self, copyset_ids: Sequence[int] = (), *, accept_loss: bool = False, keep: str = ""
    ) -> list[LostMajority]:
        """Returns the copysets that have lost their majority for good and have no leader yet. See
        `Cluster.recover_copysets`.
        """
        return await run_async(
            self.client, replica_operations.recover_copysets(copyset_ids, accept_loss, keep)
        )

    @property
    def secret(self) -> bytes:
        """The cluster's secret; empty for a client with a key."""
        return self.credential.secret()

    def node(self) -> VolumeNode:
        """Returns the native node. The first call starts its thread."""
        if self._node is None:
            self._node = start_node(self.credential.secret())
            self._stalls = StallReporter.of_node(self.metaservers, self.credential, self._node)
            asyncio.get_running_loop().add_reader(self._node.fileno(), self._take_completions)
        return self._node

    def _take_completions(self) -> None:
        assert self._node is not None
        for ticket, error in self._node.poll(_COMPLETIONS_PER_TURN):
            future, _ = self._running.pop(ticket)
            if self._settling:
                self._settle(ticket)
            if future.done():
                continue
            if error is None:
                future.set_result(None)
            else:
                future.set_exception(error)

    async def submit(
        self,
        volume: int,
        operation: int,
        offset: int,
        size: int,
        memory: Buffer | None = None,
        no_unmap: bool = False,
        changed_since: int = 0,
    ) -> None:
        """Runs one I/O request on the volume with this native handle. Raises CurveError."""
        ticket = self.node().submit(
            volume, operation, offset, size, memory, no_unmap, changed_since
        )
        future: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._running[ticket] = future, volume
        try:
            await future
        finally:
            if ticket in self._running and self._node is not None:  # cancelled
                self._node.disown(ticket)

    async def settle(self, volume: int) -> None:
        """Waits for the volume's requests in flight, including those of cancelled awaits."""
        left = {ticket for ticket, (_, of) in self._running.items() if of == volume}
        if left:
            settled: asyncio.Future[None] = asyncio.get_running_loop().create_future()
            self._settling.append((left, settled))
            await settled

    def _settle(self, ticket: int) -> None:
        for left, settled in list(self._settling):
            left.discard(ticket)
            if not left:
                self._settling.remove((left, settled))
                if not settled.done():
                    settled.set_result(None)

    def remember(self, volume: AsyncVolume) -> None:
        """Registers an open volume, so that `close` closes it."""
        self._open.add(volume)

    def forget(self, volume: AsyncVolume) -> None:
        """Unregisters a volume that was closed."""
        self._open.discard(volume)

    def give_up(self, request: pb.AttachVolumeRequest) -> None:
        """Undoes an attach in the background, because its caller was cancelled."""
        task = asyncio.create_task(run_async(self.client, attachment.give_up(request)))
        self._giving_up.add(task)
        task.add_done_callback(self._giving_up.discard)

    async def close(self) -> None:
        """Closes the open volumes and the connection. The call is idempotent."""
        for volume in list(self._open):
            await volume.close()
        await asyncio.gather(*self._giving_up)
        node, self._node = self._node, None
        if self._stalls is not None:
            self._stalls.close()
        if node is not None:
            asyncio.get_running_loop().remove_reader(node.fileno())
            await asyncio.to_thread(node.close)
        for _, settled in self._settling:
            if not settled.done():
                settled.set_result(None)
        await self.client.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        await self.close()


class AsyncVolumes:
    """The volumes of a cluster. Every method raises CurveError."""

    def __init__(self, cluster: AsyncCluster) -> None:
        self._cluster = cluster
        self._client = cluster.client

    async def create(
        self,
        name: str,
        size: int | str,
        *,
        stripe_unit_bytes: int = CHUNK_BYTES,
        stripe_count: int = 1,
        pool: str = "",
        labels: Mapping[str, str] | None = None,
        sector_size: int | str | None = None,
    ) -> VolumeInfo:
        """Creates a thin volume. See `Volumes.create`."""
        operation = volume_operations.create_volume(
            name, size, stripe_unit_bytes, stripe_count, pool, labels, sector_size
        )
        return await run_async(self._client, operation)

    async def clone(
        self, source: str, name: str, *, size: int | str | None = None, pool: str = ""
    ) -> VolumeInfo:
        """Creates a volume with the content of a snapshot or a volume. See `Volumes.clone`."""
        return await run_async(self._client, clone_operations.clone(source, name, size, pool))

    async def import_image(
        self,
        name: str,
        source: Path | str,
        *,
        image_format: str = "",
        sha256: str = "",
        size: int | str | None = None,
        pool: str = "",
        rate: int | str = 0,
        progress: OnProgress | None = None,
        sector_size: int | str | None = None,
        explain: Callable[[str], None] | None = None,
    ) -> VolumeInfo:
        """Creates a volume from a disk image. See `Volumes.import_image`."""
        options = transfer_operations.load_options(name, size, pool, rate, sector_size)
        cluster = self._cluster.metaservers, self._cluster.credential
        operation = images.import_image(
            str(source), image_format, sha256, options, cluster, progress, explain
        )
        return await run_async(self._client, operation)

    async def flatten(
        self, name: str, *, wait: bool = True, seconds: float | None = None
    ) -> VolumeInfo:
        """Copies into a clone what it shares with its source. See `Volumes.flatten`."""
        return await run_async(self._client, clone_operations.flatten(name, wait, seconds))

    async def get(self, name: str) -> VolumeInfo:
        """Returns the volume's size, layout and attachments."""
        return await run_async(self._client, get_volume(name))

    async def list(self, node_id: str = "") -> AsyncIterator[VolumeInfo]:
        """Yields the volumes in the order of their creation. See `Volumes.list`."""
        pages = volume_operations.VolumePages(node_id)
        while pages.has_more:
            for volume in await run_async(self._client, pages.next_page()):
                yield volume

    async def conditions(self, volume_ids: Sequence[int]) -> Sequence[VolumeCondition]:
        """Returns the health and the used space of those of these volumes that exist."""
        return await run_async(self._client, get_conditions(volume_ids))

    async def usage(self, name: str) -> VolumeUsage:
        """Asks the chunkservers how much space the volume takes."""
        return await run_async(self._client, volume_operations.get_usage(name))

    async def check(
        self, name: str, progress: Callable[[int, int], None] = lambda done, total: None
    ) -> tuple[CopysetCheck, ...]:
        """Reads and compares all replicas of the volume, which may be in use meanwhile. See
        `Volumes.check`.
        """
        return await run_async(self._client, checks.check(name, progress))

    async def check_attachable(self, name: str) -> None:
        """Raises UnavailableError at once if too many chunkservers are down for `open`."""
        await run_async(self._client, checks.check_attachable(name))

    async def trace(self, name: str, seconds: float) -> VolumeTrace:
        """Measures for `seconds` where the writes of all clients spend their time."""
        return await run_async(self._client, tracing.trace(name, seconds))

    async def open_headroom(self, name: str, seconds: int = 3600) -> VolumeHeadroom:
        """Opens the headroom of a full pool. See `Volumes.open_headroom`."""
        return await run_async(self._client, headroom.open_headroom(name, seconds))

    async def resize(self, name: str, size: int | str) -> VolumeInfo:
        """Grows the volume. See `Volumes.resize`."""
        return await run_async(self._client, volume_operations.resize_volume(name, size))

    async def set_qos(
        self,
        name: str,
        *,
        iops: int | None = None,
        read_iops: int | None = None,
        write_iops: int | None = None,
        bandwidth: int | str | None = None,
        read_bandwidth: int | str | None = None,
        write_bandwidth: int | str | None = None,
        burst_seconds: int | None = None,
    ) -> VolumeInfo:
        """Changes the volume's I/O limits. See `Volumes.set_qos`."""
        operation = volume_operations.set_volume_qos(
            name,
            iops=iops,
            read_iops=read_iops,
            write_iops=write_iops,
            bandwidth=bandwidth,
            read_bandwidth=read_bandwidth,
            write_bandwidth=write_bandwidth,
            burst_seconds=burst_seconds,
        )
        return await run_async(self._client, operation)

    async def set_sector_size(self, name: str, sector_size: int | str) -> VolumeInfo:
        """Gives the volume's devices sectors of 512 or 4096 bytes. It must not be in use."""
        return await run_async(self._client, volume_operations.set_sector_size(name, sector_size))

    async def rename(self, name: str, new_name: str) -> VolumeInfo:
        """Renames the volume and its snapshots. Its id, UUID and data stay."""
        return await run_async(self._client, volume_operations.rename_volume(name, new_name))

    async def delete(
        self, name: str, *, force: bool = False, skip_trash: bool = False
    ) -> int | None:
        """Deletes the volume. See `Volumes.delete`."""
        return await run_async(
            self._client, volume_operations.delete_volume(name, force, skip_trash)
        )

    async def open(
        self,
        name: str,
        mode: AttachMode = AttachMode.EXCLUSIVE,
        *,
        refuse_when_attached: bool = False,
        holder: str | None = None,
        migrate: bool = False,
    ) -> AsyncVolume:
        """Attaches the volume and returns it, ready for I/O. See `Volumes.open`."""
        mode = attach_mode(mode, name)
        request = attachment.attach_request(name, mode, holder, refuse_when_attached, migrate)
        return await self.attach(request, mode)

    async def attach(
        self,
        request: pb.AttachVolumeRequest,
        mode: AttachMode,
        on_change: Callable[[], None] = lambda: None,
    ) -> AsyncVolume:
        """Opens a volume with a request that the caller has built, as the node agent does.

        `on_change` is called after each new map, and after the loss of the attachment. A request
        that continues an attachment leaves it in place on failure, so that the caller can retry.
        """
        self._cluster.node()  # first, so that a host that cannot do I/O fences no other user
        try:
            attached = await run_async(self._client, attachment.attach(request))
        except asyncio.CancelledError:
            if not request.continues_attachment_id:
                self._cluster.give_up(request)
            raise
        try:
            volume = AsyncVolume(self._cluster, request.name, mode, attached, on_change)
        except Exception:
            if not request.continues_attachment_id:
                await run_async(self._client, attachment.detach(attached))
            raise
        self._cluster.remember(volume)
        return volume
