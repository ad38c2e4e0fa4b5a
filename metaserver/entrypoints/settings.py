"""The metaserver's settings.

Every key is a TOML key, CURVE_<KEY> and --<key>; docs/reference/settings.md.
"""

from __future__ import annotations

import os
from dataclasses import replace
from datetime import datetime

from pydantic import AwareDatetime, BaseModel, ConfigDict, Field, field_validator, model_validator

from curve_py.access.key import Role
from curve_py.base import clock
from curve_py.service.config import (
    Address,
    BytesPerSecond,
    NumericAddress,
    OptionalAddress,
    SectorBytes,
    StoreServerSettings,
    UserPath,
    Uuid,
)
from curve_py.service.incarnation import Incarnation, read_incarnation
from metaserver.features.members.commands import METASERVERS_MAX
from metaserver.features.replicas.duties import RecoverySettings
from metaserver.features.replicas.scheduler.decisions import Limits

TLS_NAMES_MAX = 64


class MemberSettings(BaseModel):
    """One metaserver of the cluster; a table [[members]] in the file."""

    model_config = ConfigDict(extra="forbid")

    node_id: Uuid = Field(description="UUID of that metaserver.")
    peer_address: Address = Field(description="Where the other metaservers reach it.")
    grpc_address: Address = Field(description="Where clients and chunkservers reach it.")
    leaving: bool = Field(False, description="Removes this metaserver from the cluster.")


class MetaserverSettings(StoreServerSettings):
    """Of one process."""

    data_dir: UserPath = Field(
        description="Directory for the WAL and the snapshots. It must hold nothing else."
    )
    node_id: Uuid = Field(description="UUID of this metaserver. It must be one of the members.")
    members: list[MemberSettings] = Field(
        description="The 1, 3 or 5 metaservers that the cluster should have, this one included. "
        "The list must be the same on all of them, but may stay behind after `curve metaserver`."
    )
    grpc_listen: Address = Field(description="HOST:PORT for clients and chunkservers.")
    peer_listen: NumericAddress = Field(description="HOST:PORT for the other metaservers.")
    grpc_advertise: OptionalAddress = Field(
        "",
        description="gRPC address that this metaserver reports as its own. Default: its "
        "grpc_address in members.",
    )
    bootstrap: bool = Field(
        False,
        description="Form a new cluster. Give it to each founding metaserver at its first start "
        "only, with an empty data_dir.",
    )
    join: bool = Field(
        False,
        description="Join an existing cluster. Give it at the first start only, with an empty "
        "data_dir and a new node_id.",
    )
    rescue: bool = Field(
        False,
        description="Start again under the old node_id with an empty data_dir, after most "
        "metaservers have lost their disks. Read docs/guides/recovery.md first.",
    )
    restore: bool = Field(
        False,
        description="Wait for `curve metadata restore`, after all metaservers have lost their "
        "disks. Give it at the first start only, with an empty data_dir.",
    )
    copied_at: AwareDatetime | None = Field(
        None,
        description="Declares this cluster a copy of another, made at this time, such as "
        "`2027-01-01T09:30:00Z`. It then leaves the original's backups alone. Give all metaservers "
        "the same value; see docs/guides/backups.md#copies-of-a-cluster.",
    )
    cluster_id: Uuid = Field(
        b"", description="UUID of the cluster. Only the bootstrap reads it. Default: a new one."
    )
    cluster_name: str = Field("curve", description="Display name of the cluster.")
    wal_bytes: SectorBytes = Field(256 * 1024 * 1024, description="Size of the WAL on disk.")
    tls_names: list[str] = Field(
        [],
        description=f"Up to {TLS_NAMES_MAX} further DNS names or addresses for the certificate of "
        "the REST API and the dashboard.",
    )
    kubernetes_audience: str = Field(
        "curve.storage", min_length=1, description="Audience of the tokens with which Pods log in."
    )
    kubernetes_accounts: dict[str, Role] = Field(
        {},
        description="The role of each service account, as NAMESPACE/NAME, whose Pods may log in. "
        "The chart sets it.",
    )

    gone_after_seconds: float = Field(
        600.0,
        gt=0,
        description="After a chunkserver has missed its heartbeats for this long, its replicas "
        "are rebuilt elsewhere.",
    )
    grow_pools_after_seconds: float = Field(
        60.0,
        ge=0.1,
        le=86400,
        description="A pool that grows by itself gains copysets after its disks have called for "
        "the same higher number for this long.",
    )
    locality_sample_seconds: float = Field(
        60.0,
        ge=0.2,
        le=3600,
        description="Length of one sample of the requests in pools with locality. A leader follows "
        "its clients after two samples.",
    )
    share_failover_seconds: float = Field(
        4.0,
        ge=2,
        le=600,
        description="After a share server has missed its heartbeats for this long, its shares "
        "move to other servers.",
    )
    gateway_failover_seconds: float = Field(
        4.0,
        ge=2,
        le=600,
        description="A standby gateway takes an export over after the active one has missed its "
        "heartbeats for this long, or has had no connected host while the standby had one.",
    )
    start_worker: bool = Field(
        True,
        description="Start a worker on this host when backups or loads wait and no curve-worker "
        "runs.",
    )
    sync_bytes_per_second: BytesPerSecond = Field(
        0,
        description="Highest backfill rate that each chunkserver may receive. Below it, the rate "
        "follows the latency of clients. 0: no limit.",
    )
    syncs_per_store: int = Field(
        4, ge=1, le=64, description="Concurrent backfills to, and from, one chunkserver."
    )
    moves_max: int = Field(
        64, ge=1, le=4096, description="Concurrent replica moves in the whole cluster."
    )
    fill_patience_seconds: float = Field(
        300.0,
        gt=0,
        description="A backfill that makes no progress for this long is given up, and another "
        "target is chosen.",
    )
    full_percent: int = Field(
        85, ge=10, le=99, description="Replicas move away from a store that is fuller than this."
    )

    @field_validator("tls_names", mode="before")
    @classmethod
    def _split(cls, value: object) -> object:
        names = value.replace(",", " ").split() if isinstance(value, str) else value
        if isinstance(names, list) and len(names) > TLS_NAMES_MAX:
            raise ValueError(f"A certificate has at most {TLS_NAMES_MAX} further names.")
        return names

    @property
    def recovery(self) -> RecoverySettings:
        """What the scheduler keeps to."""
        limits = Limits(
            syncs_per_store_max=self.syncs_per_store,
            moves_max=self.moves_max,
            full_percent=self.full_percent,
            fill_percent=max(self.full_percent - 10, 1),
            replace_percent=min(self.full_percent + 10, 99),
            fill_patience_seconds=self.fill_patience_seconds,
            bar_seconds=4 * self.fill_patience_seconds,
        )
        return RecoverySettings(limits, self.sync_bytes_per_second)

    @field_validator("copied_at")
    @classmethod
    def _is_past(cls, time: datetime | None) -> datetime | None:
        """The cluster keeps the latest time, so a future one could not be corrected."""
        if time and not 0 < time.timestamp() <= clock.now():
            raise ValueError("Give the time of the copy, which is between 1970 and now.")
        return time

    @model_validator(mode="after")
    def _is_member(self) -> MetaserverSettings:
        # A cluster that changes by one metaserver at a time also has 2 or 4.
        exists = self.join or self.rescue or self.restore or os.path.exists(self.data_dir / "wal")
        counts = range(1, METASERVERS_MAX + 1) if exists else (1, 3, 5)
        if sum(not member.leaving for member in self.members) not in counts:
            raise ValueError("There are 1, 3 or 5 metaservers.")
        ids = [member.node_id for member in self.members]
        if len(set(ids)) != len(ids):
            raise ValueError("Two members have the same node_id.")
        if self.node_id not in ids:
            raise ValueError("The node_id is not among the members.")
        if sum((self.bootstrap, self.join, self.rescue)) > 1:
            raise ValueError("A cluster is either formed (bootstrap), joined or rescued.")
        if self.restore and (self.bootstrap or self.join or self.rescue):
            raise ValueError("A cluster that is restored is not formed, joined or rescued.")
        if not (self.serve or self.beginning):
            raise ValueError("--no-serve is for a first start; give --bootstrap or --join too.")
        return self

    @property
    def beginning(self) -> str:
        """The flag that says how an empty directory begins; empty: none was given."""
        given = {
            "--bootstrap": self.bootstrap,
            "--join": self.join,
            "--rescue": self.rescue,
            "--restore": self.restore,
        }
        return next((flag for flag, is_given in given.items() if is_given), "")

    def incarnation(self) -> Incarnation:
        """Combines `copied_at` with what `curve up` has recorded. Raises ConfigError or OSError."""
        recorded = read_incarnation(self.secret_file)
        declared_ms = int(1000 * self.copied_at.timestamp()) if self.copied_at else 0
        return replace(recorded, copied_at_ms=max(recorded.copied_at_ms, declared_ms))

    @property
    def advertised(self) -> str:
        """The gRPC address that others use."""
        me = next(member for member in self.members if member.node_id == self.node_id)
        return self.grpc_advertise or me.grpc_address
