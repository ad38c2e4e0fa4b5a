"""The blocking client of a cluster: `Cluster` and `Volumes`.

The methods are thin fronts for the operations that the asyncio client runs too (calls.py). A
cluster owns the connection to the metaservers, and the native node whose one thread serves all of
its open volumes. Any thread may use it.
"""

from __future__ import annotations

import os
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from pathlib import Path
from types import TracebackType
from typing import Self

from curve_py.access.credential import Credential
from curve_py.client.access.api import Keys, Security
from curve_py.client.backups.api import Backups
from curve_py.client.chunkservers import maintenance, scrub
from curve_py.client.chunkservers import operations as chunkserver_operations
from curve_py.client.chunkservers.scrub import ScrubReport
from curve_py.client.clones import images
from curve_py.client.clones import operations as clone_operations
from curve_py.client.core import attachment
from curve_py.client.core.calls import run
from curve_py.client.core.map_watch import MapWatcher
from curve_py.client.core.native import VolumeNode, start_node
from curve_py.client.core.requests import get_volume
from curve_py.client.core.stalls import StallReporter
from curve_py.client.core.volume import Volume
from curve_py.client.events.operations import EventList, list_events, start_events
from curve_py.client.gateways.api import Gateways
from curve_py.client.members.api import Metaservers
from curve_py.client.members.features import enable_feature, list_features
from curve_py.client.mirrors.api import Mirrors
from curve_py.client.pools import operations as pool_operations
from curve_py.client.replicas import losses
from curve_py.client.replicas import operations as replica_operations
from curve_py.client.replicas.losses import Loss
from curve_py.client.shares.api import Shares
from curve_py.client.snapshots.api import Snapshots
from curve_py.client.status import health
from curve_py.client.status import operations as status_operations
from curve_py.client.status.activity import Activity, get_activity
from curve_py.client.transfers import operations as transfer_operations
from curve_py.client.transfers.api import Transfers
from curve_py.client.trash.api import Trash
from curve_py.client.volumes import checks, headroom, tracing
from curve_py.client.volumes import operations as volume_operations
from curve_py.client.volumes.checks import CopysetCheck
from curve_py.client.volumes.conditions import VolumeCondition, get_conditions
from curve_py.client.volumes.headroom import VolumeHeadroom
from curve_py.client.volumes.tracing import VolumeTrace
from curve_py.discovery.resolve import resolve
from curve_py.records.chunkservers import ChunkserverInfo
from curve_py.records.pools import PoolInfo
from curve_py.records.replicas import CopysetInfo, LostMajority, TaskList
from curve_py.records.status import ClusterStatus
from curve_py.records.transfers import OnProgress
from curve_py.records.volumes import AttachMode, VolumeInfo, VolumeUsage, attach_mode
from curve_py.rules.health.features import FeatureState
from curve_py.rules.health.findings import HealthReport
from curve_py.rules.pool_settings import pool_settings
from curve_py.service.meta_client import MetaClient, check_not_forked
from curve_py.types import CHUNK_BYTES


class Cluster:
    """A connection to a cluster. `connect` creates it, and it is a context manager.

    Every method that asks the metaservers blocks and raises CurveError.
    """

    def __init__(self, metaservers: Sequence[str], secret: bytes | Credential) -> None:
        self.metaservers = tuple(metaservers)
        self.credential = Credential.of(secret)
        self._client = MetaClient(metaservers, self.credential)
        self._node: VolumeNode | None = None
        self._stalls: StallReporter | None = None
        self._open: list[Volume] = []
        self._lock = threading.RLock()  # a signal handler may close it
        self._pid = os.getpid()

    @classmethod
    def connect(
        cls,
        dir: Path | str | None = None,  # noqa: A002
        *,
        metaservers: Sequence[str] | None = None,
        secret: bytes | Path | str | None = None,
    ) -> Cluster:
        """Returns a client of the cluster in `dir`, which `curve up` created; without arguments,
        that of the default directory. For any other cluster, pass `metaservers` (HOST:PORT, as a
        list or separated by commas) and `secret` (32 bytes, or the path of the secret file).

        It contacts no server yet. Raises CurveError.
        """
        return cls(*resolve(dir, metaservers, secret))

    def volumes(self) -> Volumes:
        """Returns the calls that create, manage and open volumes."""
        return Volumes(self)

    def snapshots(self) -> Snapshots:
        """Returns the calls that take, compare, schedule and delete snapshots."""
        return Snapshots(self)

    def mirrors(self) -> Mirrors:
        """Returns the calls that set up mirrors and switch them over."""
        return Mirrors(self._client)

    def backups(self) -> Backups:
        """Returns the calls that back up snapshots and restore them."""
        return Backups(self._client)

    def transfers(self) -> Transfers:
        """Returns the calls that follow, cancel and retry backups and loads."""
        return Transfers(self._client)

    def keys(self) -> Keys:
        """Returns the calls that create, list and revoke keys."""
        return Keys(self._client)

    def trash(self) -> Trash:
        """Returns the calls that list, restore and purge deleted volumes."""
        return Trash(self._client)

    def gateways(self) -> Gateways:
        """Returns the calls that export volumes on NVMe/TCP gateways."""
        return Gateways(self._client)

    def membership(self) -> Metaservers:
        """Returns the calls that list, add, remove and replace metaservers."""
        return Metaservers(self._client)

    def security(self) -> Security:
        """Returns the calls that make the cluster strict, and rotate its secret and its CA."""
        return Security(self._client)

    def shares(self) -> Shares:
        """Returns the calls that create and manage shares."""
        return Shares(self._client)

    def status(self) -> ClusterStatus:
        """Returns the state of the servers, pools and copysets."""
        return run(self._client, status_operations.status())

    def health(self) -> HealthReport:
        """Returns OK, WARN or ERROR with the findings of `curve health`. Metaservers that do not
        answer are a finding, so the call does not raise for them.
        """
        return run(self._client, health.check(self._client.metaservers))

    def activity(self, volume_ids: Sequence[int] = (), limit: int = 100) -> Activity:
        """Returns the present I/O rates of the stores, and of the busiest or the given volumes."""
        return run(self._client, get_activity(volume_ids, limit))

    def events(
        self,
        search: str = "",
        *,
        kind: str = "",
        since_ms: int = 0,
        before_event_id: int = 0,
        limit: int = 100,
    ) -> EventList:
        """Returns the latest events that mention `search`, the newest first."""
        return run(self._client, list_events(search, kind, since_ms, before_event_id, limit))

    def start_events(self) -> None:
        """Begins to record events in an upgraded cluster, which rules out its downgrade."""
        run(self._client, start_events())

    def features(self) -> list[FeatureState]:
        """Returns the state of each feature, and the servers that it waits for."""
        return run(self._client, list_features())

    def enable_feature(self, name: str | None = None) -> None:
        """Enables a feature and the earlier ones, by default all. That rules out a downgrade."""
        run(self._client, enable_feature(name))

    def pools(self) -> list[PoolInfo]:
        """Returns all pools."""
        return run(self._client, pool_operations.pools())

    def create_pool(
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
        """Creates a pool on the chunkservers that are up. No two replicas of a copyset share a
        `failure_domain`, which is "zone", "server" or "chunkserver". The default is the widest one
        that the cluster allows. A `copyset_count` of None is chosen from the number of disks. The
        pool grows by itself if the count is None or 64, unless `auto_grow` says otherwise.
        `update_pool` explains the other settings.
        """
        settings = pool_settings(disk_class, quota, overcommit, trash_time)
        operation = pool_operations.create_pool(
            name, replica_count, copyset_count, failure_domain, auto_grow, settings
        )
        return run(self._client, operation)

    def update_pool(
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
        """Changes a pool's settings. None keeps a setting, and 0 or "none" removes it.
        `quota` limits the sum of the volumes' sizes, and `overcommit` limits it to this multiple of
        the pool's capacity. Deleted volumes are kept for `trash_time`: seconds, or a text like
        "7d". After a change of `disk_class`, `replica_count` or `failure_domain`, the replicas
        follow in the background. Fewer than three replicas, or a narrower failure domain, need
        `accept_risk`.
        """
        settings = pool_settings(disk_class, quota, overcommit, trash_time)
        update = pool_operations.update_pool(
            name, settings, replica_count, failure_domain, accept_risk
        )
        return run(self._client, update)

    def delete_pool(self, name: str) -> None:
        """Deletes a pool that has no volumes, snapshots or trash."""
        run(self._client, pool_operations.delete_pool(name))

    def grow_pool(
        self,
        name: str = "default",
        *,
        copyset_count: int | None = None,
        auto_grow: bool | None = None,
    ) -> PoolInfo:
        """Adds copysets until the pool has `copyset_count`, by default as many as its disks call
        for. Only later volumes use them. `auto_grow` sets whether the pool grows by itself from now
        on; False without a count adds nothing.
        """
        return run(self._client, pool_operations.grow_pool(name, copyset_count, auto_grow))

    def chunkservers(self) -> list[ChunkserverInfo]:
        """Returns the chunkservers with their state and space."""
        return run(self._client, chunkserver_operations.chunkservers())

    def drain_chunkserver(self, store_id: str, *, accept_risk: bool = False) -> ChunkserverInfo:
        """Starts to move all replicas off the chunkserver. `tasks` shows the progress. It needs
        `accept_risk` if two replicas of a copyset would then share a failure domain.
        """
        drain = chunkserver_operations.drain_chunkserver(
            store_id, undrain=False, accept_risk=accept_risk
        )
        return run(self._client, drain)

    def undrain_chunkserver(self, store_id: str) -> ChunkserverInfo:
        """Takes a draining or drained chunkserver back into service."""
        return run(self._client, chunkserver_operations.drain_chunkserver(store_id, undrain=True))

    def begin_maintenance(
        self, store_ids: Sequence[str], duration: int | str = "1h", *, wait: bool = True
    ) -> list[ChunkserverInfo]:
        """Prepares chunkservers for a planned stop. Their replicas are not rebuilt for
        `duration`, which is seconds or a text. With `wait`, the call returns when they lead no
        copyset. It raises ConflictError if stopping them would stop I/O.
        """
        return run(self._client, maintenance.begin(store_ids, duration, wait))

    def end_maintenance(self, store_ids: Sequence[str]) -> list[ChunkserverInfo]:
        """Ends the maintenance of the chunkservers before its time is over."""
        return run(self._client, maintenance.end(store_ids))

    def remove_chunkserver(
        self, store_id: str, *, lost: bool = False, accept_loss: bool = False
    ) -> ChunkserverInfo:
        """Removes the chunkserver from the cluster for good. It must be empty, unless `lost`
        declares that its data is gone. If that may lose acknowledged writes, it needs
        `accept_loss`, and fences the volumes.
        """
        return run(
            self._client, chunkserver_operations.remove_chunkserver(store_id, lost, accept_loss)
        )

    def assess_loss(
        self, *, store_ids: Sequence[str] = (), copyset_ids: Sequence[int] = ()
    ) -> Loss:
        """Names the volumes and snapshots that may lose writes if these chunkservers are removed,
        or these copysets are recovered.
        """
        return run(self._client, losses.assess(store_ids, copyset_ids))

    def tasks(self) -> TaskList:
        """Returns running and recent replica moves and transfers, and the scheduler's decisions."""
        return run(self._client, replica_operations.tasks())

    def scrub(
        self,
        store_ids: Sequence[str] = (),
        *,
        start: bool = False,
        bytes_per_second: int = 0,
    ) -> ScrubReport:
        """Returns the progress of scrub on the given stores, or on all. With `start`, a scrub
        begins there at `bytes_per_second`; 0 keeps the previous rate.
        """
        return run(self._client, scrub.scrub(store_ids, start, bytes_per_second))

    def copysets(self, copyset_id: int = 0) -> list[CopysetInfo]:
        """Returns all copysets, or only the one with the given id."""
        return run(self._client, replica_operations.copysets(copyset_id))

    def recover_copysets(
        self, copyset_ids: Sequence[int] = (), *, accept_loss: bool = False, keep: str = ""
    ) -> list[LostMajority]:
        """Returns the copysets that have lost their majority for good and have no leader yet.
        `copyset_ids` limits the search. With `accept_loss`, they continue with their remaining
        replicas, or with those on the store `keep`. Volumes that may lose writes are fenced.
        """
        return run(
            self._client, replica_operations.recover_copysets(copyset_ids, accept_loss, keep)
        )

    @property
    def client(self) -> MetaClient:
        """The client of curve.v1.MetaService, for RPCs that have no method here."""
        return self._client

    @property
    def secret(self) -> bytes:
        """The cluster's secret; empty for a client with a key."""
        return self.credential.secret()

    def node(self) -> VolumeNode:
        """Returns the native node. The first call starts its thread."""
        check_not_forked(self._pid)
        with self._lock:
            if self._node is None:
                self._node = start_node(self.credential.secret())
                self._stalls = StallReporter.of_node(self.metaservers, self.credential, self._node)
            return self._node

    def remember(self, volume: Volume) -> None:
        """Registers an open volume, so that `close` closes it."""
        with self._lock:
            self._open = [v for v in self._open if not v.closed] + [volume]

    def close(self) -> None:
        """Closes the open volumes and the connection. The call is idempotent. If it is interrupted,
        another call finishes the work.
        """
        if self._pid != os.getpid():
            return  # a forked child must not close its parent's cluster
        with self._lock:
            volumes = self._open
        for volume in volumes:
            volume.close()
        with self._lock:
            node, self._node = self._node, None
        if self._stalls is not None:
            self._stalls.close()
        if node is not None:
            node.close()
        self._client.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        self.close()


class Volumes:
    """The volumes of a cluster. Every method blocks and raises CurveError."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._client = cluster.client

    def create(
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
        """Creates a thin volume. `size` is a number of bytes or a text such as "10GiB". An empty
        `pool` means the pool `default`. `sector_size` is 512, or by default 4096.
        """
        operation = volume_operations.create_volume(
            name, size, stripe_unit_bytes, stripe_count, pool, labels, sector_size
        )
        return run(self._client, operation)

    def clone(
        self, source: str, name: str, *, size: int | str | None = None, pool: str = ""
    ) -> VolumeInfo:
        """Creates a volume with the content of `source`: a snapshot "VOLUME@NAME", or a volume as
        it is now. Nothing is copied, and the clone is writable at once. `size` may make it larger.
        In another `pool` than the source's, the clone is a copy that loads in the background.
        """
        return run(self._client, clone_operations.clone(source, name, size, pool))

    def import_image(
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
        """Creates a volume from a disk image: a path, or an HTTP or S3 URL. The volume can be used
        at once, while the task `load_id` loads it. A local file, a compressed image and one that
        must have the digest `sha256` are loaded before the call returns; `progress` follows that.
        Without `sector_size`, the image decides it, and `explain` receives a sentence on how.
        """
        options = transfer_operations.load_options(name, size, pool, rate, sector_size)
        cluster = self._cluster.metaservers, self._cluster.credential
        operation = images.import_image(
            str(source), image_format, sha256, options, cluster, progress, explain
        )
        return run(self._client, operation)

    def flatten(self, name: str, *, wait: bool = True, seconds: float | None = None) -> VolumeInfo:
        """Copies into a clone what it shares with its source. The clone may be in use. With `wait`,
        the call returns when the copy is complete, or raises CurveTimeoutError after `seconds`.
        """
        return run(self._client, clone_operations.flatten(name, wait, seconds))

    def get(self, name: str) -> VolumeInfo:
        """Returns the volume's size, layout and attachments."""
        return run(self._client, get_volume(name))

    def list(self, node_id: str = "") -> Iterator[VolumeInfo]:
        """Yields the volumes in the order of their creation. With `node_id`, it yields only the
        volumes that this node has attached.
        """
        pages = volume_operations.VolumePages(node_id)
        while pages.has_more:
            yield from run(self._client, pages.next_page())

    def conditions(self, volume_ids: Sequence[int]) -> Sequence[VolumeCondition]:
        """Returns the health and the used space of those of these volumes that exist."""
        return run(self._client, get_conditions(volume_ids))

    def usage(self, name: str) -> VolumeUsage:
        """Asks the chunkservers how much space the volume takes."""
        return run(self._client, volume_operations.get_usage(name))

    def check(
        self, name: str, progress: Callable[[int, int], None] = lambda done, total: None
    ) -> tuple[CopysetCheck, ...]:
        """Reads and compares all replicas of the volume, which may be in use meanwhile. The call
        has no time limit. It calls `progress` with the number of finished copysets and their total.
        """
        return run(self._client, checks.check(name, progress))

    def check_attachable(self, name: str) -> None:
        """Raises UnavailableError at once if too many chunkservers are down for `open`."""
        run(self._client, checks.check_attachable(name))

    def trace(self, name: str, seconds: float) -> VolumeTrace:
        """Measures for `seconds` where the writes of all clients spend their time."""
        return run(self._client, tracing.trace(name, seconds))

    def open_headroom(self, name: str, seconds: int = 3600) -> VolumeHeadroom:
        """Lets the volume write into the headroom of its full pool. 0 seconds close it."""
        return run(self._client, headroom.open_headroom(name, seconds))

    def resize(self, name: str, size: int | str) -> VolumeInfo:
        """Grows the volume to `size`, or by a size such as "+2GiB". It cannot shrink. Open volumes
        follow the new size by themselves.
        """
        return run(self._client, volume_operations.resize_volume(name, size))

    def set_qos(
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
        """Changes the volume's I/O limits, also while it is in use. None keeps a limit, and 0
        removes it. A bandwidth is bytes per second, or a size like "100MiB". The volume's
        attachments each get an equal part.
        """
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
        return run(self._client, operation)

    def set_sector_size(self, name: str, sector_size: int | str) -> VolumeInfo:
        """Gives the volume's devices sectors of 512 or 4096 bytes. It must not be in use."""
        return run(self._client, volume_operations.set_sector_size(name, sector_size))

    def rename(self, name: str, new_name: str) -> VolumeInfo:
        """Renames the volume and its snapshots. Its id, UUID and data stay."""
        return run(self._client, volume_operations.rename_volume(name, new_name))

    def delete(self, name: str, *, force: bool = False, skip_trash: bool = False) -> int | None:
        """Deletes the volume. An attached volume is deleted only with `force`, which fences its
        attachments. Its snapshots and clones stay. If it goes to its pool's trash, the call returns
        the time at which it expires there, in milliseconds since 1970.
        """
        return run(self._client, volume_operations.delete_volume(name, force, skip_trash))

    def open(
        self,
        name: str,
        mode: AttachMode = AttachMode.EXCLUSIVE,
        *,
        refuse_when_attached: bool = False,
        holder: str | None = None,
        migrate: bool = False,
    ) -> Volume:
        """Attaches the volume and returns it, ready for I/O. Conflicting attachments are fenced;
        with `refuse_when_attached`, they cause a ConflictError instead. `holder` is the name under
        which commands show this attachment. A snapshot, "VOLUME@NAME", is always opened read-only.
        With `migrate`, the present exclusive attachment stays beside this one until either closes.
        """
        cluster, client = self._cluster, self._client
        mode = attach_mode(mode, name)
        node = cluster.node()  # first, so that a host that cannot do I/O fences no other user
        request = attachment.attach_request(name, mode, holder, refuse_when_attached, migrate)
        attached = attachment.attach_blocking(client, request)

        def detach() -> None:
            run(client, attachment.detach(attached))

        def resize(size_bytes: int) -> None:
            volume.take_map(run(client, attachment.resize(attached, size_bytes)))

        def refresh() -> None:
            volume.take_map(run(client, attachment.fetch_map(attached)))

        watch = partial(MapWatcher, cluster.metaservers, cluster.credential, attached)
        try:
            volume = Volume(node, name, mode, attached, watch, detach, resize, refresh, client)
        except BaseException:
            detach()
            raise
        cluster.remember(volume)
        return volume
