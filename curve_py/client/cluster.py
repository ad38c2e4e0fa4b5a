"""The client of a cluster, with the calls on the whole cluster and the way to its features.

Each method imports its own feature, because all of them together take longer to load than most
commands run.
"""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Unpack

from curve_py.client.core.calls import run
from curve_py.client.core.connection import Connection
from curve_py.client.discovery.resolve import resolve

if TYPE_CHECKING:
    from curve_py.client.access.api import Keys, Security
    from curve_py.client.backups.api import Backups
    from curve_py.client.chunkservers.scrub import ScrubReport
    from curve_py.client.events.operations import EventList
    from curve_py.client.gateways.api import Gateways
    from curve_py.client.members.api import Metaservers
    from curve_py.client.mirrors.api import Mirrors
    from curve_py.client.policies.api import Policies
    from curve_py.client.projects.api import Projects
    from curve_py.client.replicas.losses import Loss
    from curve_py.client.repositories.api import Repositories
    from curve_py.client.shares.api import Shares
    from curve_py.client.snapshots.api import Snapshots
    from curve_py.client.status.activity import Activity
    from curve_py.client.transfers.api import Transfers
    from curve_py.client.trash.api import Trash
    from curve_py.client.volumes.api import Volumes
    from curve_py.records.chunkservers import ChunkserverInfo
    from curve_py.records.pools import PoolInfo
    from curve_py.records.replicas import CopysetInfo, LostMajority, TaskList
    from curve_py.records.space import PoolSpace
    from curve_py.records.status import ClusterStatus
    from curve_py.rules.health.features import FeatureState
    from curve_py.rules.health.findings import HealthReport
    from curve_py.rules.tenant_limits import LimitOptions


class Cluster(Connection):
    """A connection to a cluster. `connect` creates it, and it is a context manager.

    Every method that asks the metaservers blocks and raises CurveError.
    """

    @classmethod
    def connect(
        cls,
        dir: Path | str | None = None,  # noqa: A002
        *,
        metaservers: Sequence[str] | None = None,
        secret: bytes | Path | str | None = None,
    ) -> Cluster:
        """Returns a client of the cluster in `dir`, which `curve up` created, or of that with these
        `metaservers` (HOST:PORT, as a list or separated by commas). `secret` is 32 bytes, or the
        path of a key or of the secret. What is left out is found as the `curve` command finds it.

        It contacts no server yet. Raises CurveError.
        """
        return cls(*resolve(dir, metaservers, secret))

    def volumes(self) -> Volumes:
        """Returns the calls that create, manage and open volumes."""
        from curve_py.client.volumes.api import Volumes

        return Volumes(self)

    def snapshots(self) -> Snapshots:
        """Returns the calls that take, compare, schedule and delete snapshots."""
        from curve_py.client.snapshots.api import Snapshots

        return Snapshots(self)

    def mirrors(self) -> Mirrors:
        """Returns the calls that set up mirrors and switch them over."""
        from curve_py.client.mirrors.api import Mirrors

        return Mirrors(self.client)

    def repositories(self) -> Repositories:
        """Returns the calls for named repositories."""
        from curve_py.client.repositories.api import Repositories

        return Repositories(self.client)

    def backups(self) -> Backups:
        """Returns the calls that back up snapshots and restore them."""
        from curve_py.client.backups.api import Backups

        return Backups(self.client)

    def transfers(self) -> Transfers:
        """Returns the calls that follow, cancel and retry tasks, such as backups and moves."""
        from curve_py.client.transfers.api import Transfers

        return Transfers(self.client)

    def keys(self) -> Keys:
        """Returns the calls that create, list and revoke keys."""
        from curve_py.client.access.api import Keys

        return Keys(self.client)

    def projects(self) -> Projects:
        """Returns the calls that manage projects, and read their use."""
        from curve_py.client.projects.api import Projects

        return Projects(self.client)

    def trash(self) -> Trash:
        """Returns the calls that list, restore and purge deleted volumes."""
        from curve_py.client.trash.api import Trash

        return Trash(self.client)

    def policies(self) -> Policies:
        """Returns the calls that manage policies, and list the protection of volumes."""
        from curve_py.client.policies.api import Policies

        return Policies(self.client)

    def gateways(self) -> Gateways:
        """Returns the calls that export volumes on NVMe/TCP gateways."""
        from curve_py.client.gateways.api import Gateways

        return Gateways(self.client)

    def membership(self) -> Metaservers:
        """Returns the calls that list, add, remove and replace metaservers."""
        from curve_py.client.members.api import Metaservers

        return Metaservers(self.client)

    def security(self) -> Security:
        """Returns the calls that make the cluster strict, and rotate its secret and its CA."""
        from curve_py.client.access.api import Security

        return Security(self.client)

    def shares(self) -> Shares:
        """Returns the calls that create and manage shares."""
        from curve_py.client.shares.api import Shares

        return Shares(self.client)

    def status(self) -> ClusterStatus:
        """Returns the state of the servers, pools and copysets."""
        from curve_py.client.status import operations as status_operations

        return run(self.client, status_operations.status())

    def health(self) -> HealthReport:
        """Returns OK, WARN or ERROR with the findings of `curve health`. Metaservers that do not
        answer are a finding, so the call does not raise for them.
        """
        from curve_py.client.status import health

        return run(self.client, health.check(self.client.metaservers))

    def activity(self, volume_ids: Sequence[int] = (), limit: int = 100) -> Activity:
        """Returns the present I/O rates of the stores, and of the busiest or the given volumes."""
        from curve_py.client.status.activity import get_activity

        return run(self.client, get_activity(volume_ids, limit))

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
        from curve_py.client.events.operations import list_events

        return run(self.client, list_events(search, kind, since_ms, before_event_id, limit))

    def start_events(self) -> None:
        """Not needed: a cluster always records events."""
        from curve_py.client.events.operations import start_events

        run(self.client, start_events())

    def features(self) -> list[FeatureState]:
        """Returns the steps of an upgrade, and the servers that each one waits for."""
        from curve_py.client.members.features import list_features

        return run(self.client, list_features())

    def enable_feature(self, name: str | None = None) -> None:
        """Completes an upgrade, unless it is given a name. That rules out a downgrade."""
        from curve_py.client.members.features import enable_feature

        run(self.client, enable_feature(name))

    def pools(self) -> list[PoolInfo]:
        """Returns all pools."""
        from curve_py.client.pools import operations as pool_operations

        return run(self.client, pool_operations.pools())

    def pool_space(self, name: str = "default", *, limit: int | None = 100) -> PoolSpace:
        """Returns the largest parts of the pool's used space, or all if `limit` is None."""
        from curve_py.client.pools.space import pool_space

        return run(self.client, pool_space(name, limit))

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
        locality: str | None = None,
        accept_risk: bool = False,
        min_replicas: int | None = None,
        **limits: Unpack[LimitOptions],
    ) -> PoolInfo:
        """Creates a pool on the chunkservers that are up. No two replicas of a copyset share a
        `failure_domain`, which is "zone", "server" or "chunkserver". The default is the widest one
        that the cluster allows. A `copyset_count` of None is chosen from the number of disks. The
        pool grows by itself if the count is None or 64, unless `auto_grow` says otherwise.
        A pool on several hosts has `locality` by default. `update_pool` explains the other
        settings.
        """
        from curve_py.client.pools import operations as pool_operations
        from curve_py.rules.pool_settings import pool_settings

        settings = pool_settings(disk_class, quota, overcommit, trash_time, min_replicas, **limits)
        operation = pool_operations.create_pool(
            name,
            replica_count,
            copyset_count,
            failure_domain,
            auto_grow,
            settings,
            locality,
            accept_risk,
        )
        return run(self.client, operation)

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
        locality: str | None = None,
        min_replicas: int | None = None,
        **limits: Unpack[LimitOptions],
    ) -> PoolInfo:
        """Changes a pool's settings. None keeps a setting, and 0 or "none" removes it.
        `quota` limits the sum of the volumes' sizes, and `overcommit` limits it to this multiple of
        the pool's capacity. Deleted volumes are kept for `trash_time`: seconds, or a text like
        "7d". After a change of `disk_class`, `replica_count` or `failure_domain`, the replicas
        follow in the background. Fewer than three replicas, or a narrower failure domain, need
        `accept_risk`. With a `locality` of "zone" or "host" instead of "off", the replicas that are
        nearest to the clients serve them. With `min_replicas=1` and `accept_risk`, one of two
        replicas goes on alone; 2, or another `replica_count`, ends that. The `limits` are those of
        `Projects.create`.
        """
        from curve_py.client.pools import operations as pool_operations
        from curve_py.rules.pool_settings import pool_settings

        settings = pool_settings(disk_class, quota, overcommit, trash_time, min_replicas, **limits)
        update = pool_operations.update_pool(
            name, settings, replica_count, failure_domain, accept_risk, locality
        )
        return run(self.client, update)

    def delete_pool(self, name: str) -> None:
        """Deletes a pool that has no volumes, snapshots or trash."""
        from curve_py.client.pools import operations as pool_operations

        run(self.client, pool_operations.delete_pool(name))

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
        from curve_py.client.pools import operations as pool_operations

        return run(self.client, pool_operations.grow_pool(name, copyset_count, auto_grow))

    def chunkservers(self) -> list[ChunkserverInfo]:
        """Returns the chunkservers with their state and space."""
        from curve_py.client.chunkservers import operations as chunkserver_operations

        return run(self.client, chunkserver_operations.chunkservers())

    def drain_chunkserver(self, store_id: str, *, accept_risk: bool = False) -> ChunkserverInfo:
        """Starts to move all replicas off the chunkserver. `tasks` shows the progress. It needs
        `accept_risk` if two replicas of a copyset would then share a failure domain.
        """
        from curve_py.client.chunkservers import operations as chunkserver_operations

        drain = chunkserver_operations.drain_chunkserver(
            store_id, undrain=False, accept_risk=accept_risk
        )
        return run(self.client, drain)

    def undrain_chunkserver(self, store_id: str) -> ChunkserverInfo:
        """Takes a draining or drained chunkserver back into service."""
        from curve_py.client.chunkservers import operations as chunkserver_operations

        return run(self.client, chunkserver_operations.drain_chunkserver(store_id, undrain=True))

    def begin_maintenance(
        self, store_ids: Sequence[str], duration: int | str = "1h", *, wait: bool = True
    ) -> list[ChunkserverInfo]:
        """Prepares chunkservers for a planned stop. Their replicas are not rebuilt for
        `duration`, which is seconds or a text. With `wait`, the call returns when they lead no
        copyset. It raises ConflictError if stopping them would stop I/O.
        """
        from curve_py.client.chunkservers import maintenance

        return run(self.client, maintenance.begin(store_ids, duration, wait))

    def end_maintenance(self, store_ids: Sequence[str]) -> list[ChunkserverInfo]:
        """Ends the maintenance of the chunkservers before its time is over."""
        from curve_py.client.chunkservers import maintenance

        return run(self.client, maintenance.end(store_ids))

    def remove_chunkserver(
        self, store_id: str, *, lost: bool = False, accept_loss: bool = False
    ) -> ChunkserverInfo:
        """Removes the chunkserver from the cluster for good. It must be empty, unless `lost`
        declares that its data is gone. If that may lose acknowledged writes, it needs
        `accept_loss`, and fences the volumes.
        """
        from curve_py.client.chunkservers import operations as chunkserver_operations

        return run(
            self.client, chunkserver_operations.remove_chunkserver(store_id, lost, accept_loss)
        )

    def assess_loss(
        self, *, store_ids: Sequence[str] = (), copyset_ids: Sequence[int] = ()
    ) -> Loss:
        """Names the volumes and snapshots that may lose writes if these chunkservers are removed,
        or these copysets are recovered.
        """
        from curve_py.client.replicas import losses

        return run(self.client, losses.assess(store_ids, copyset_ids))

    def tasks(self) -> TaskList:
        """Returns running and recent replica moves and transfers, and the scheduler's decisions."""
        from curve_py.client.replicas import operations as replica_operations

        return run(self.client, replica_operations.tasks())

    def scrub(
        self,
        store_ids: Sequence[str] = (),
        *,
        start: bool = False,
        bytes_per_second: int = 0,
    ) -> ScrubReport:
        """Returns the progress of scrub on the given stores, or on all. With `start`, a scrub
        begins there, limited to `bytes_per_second`; 0 adds no limit.
        """
        from curve_py.client.chunkservers import scrub

        return run(self.client, scrub.scrub(store_ids, start, bytes_per_second))

    def copysets(self, copyset_id: int = 0) -> list[CopysetInfo]:
        """Returns all copysets, or only the one with the given id."""
        from curve_py.client.replicas import operations as replica_operations

        return run(self.client, replica_operations.copysets(copyset_id))

    def recover_copysets(
        self, copyset_ids: Sequence[int] = (), *, accept_loss: bool = False, keep: str = ""
    ) -> list[LostMajority]:
        """Returns the copysets that have lost their majority for good and have no leader yet.
        `copyset_ids` limits the search. With `accept_loss`, they continue with their remaining
        replicas, or with those on the store `keep`. Volumes that may lose writes are fenced.
        """
        from curve_py.client.replicas import operations as replica_operations

        return run(self.client, replica_operations.recover_copysets(copyset_ids, accept_loss, keep))
