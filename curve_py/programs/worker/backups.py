"""The jobs that back up a snapshot or the metadata, and delete a schedule's oldest backups."""

from __future__ import annotations

import contextlib
from dataclasses import dataclass
from functools import partial

from curve_py.backup import chains, metadata
from curve_py.backup.documents import Description, Manifest, Writer, identity_of
from curve_py.backup.layout import Backup
from curve_py.backup.notes import ClusterNotes
from curve_py.backup.parallel import Throttle
from curve_py.backup.patience import Patience
from curve_py.backup.repository import FULL_ERRORS, Repository
from curve_py.backup.retention import Retention
from curve_py.backup.verification import verify
from curve_py.backup.writer import BackupWriter
from curve_py.base.types import SMALL_SECTOR_BYTES, uuid_text
from curve_py.client import Cluster, SnapshotInfo, Volume
from curve_py.client.snapshots.diff import check_opened
from curve_py.errors import (
    BusyError,
    CorruptError,
    CurveError,
    CurveIoError,
    ErrorKind,
    NotFoundError,
    UnavailableError,
)
from curve_py.proto import meta_pb2, snapshot_pb2, transfer_pb2
from curve_py.records.volumes import volume_info
from curve_py.transfers.jobs.job import Job
from curve_py.transfers.jobs.stalls import Turns, Watch


@dataclass(frozen=True, slots=True)
class _WatchedSnapshot:
    """Implements changes.Snapshot."""

    volume: Volume
    watch: Watch
    need: str

    def block_status(self, offset: int, size: int, *, changed_since: int = 0) -> bytes:
        with self.watch.waiting_for(self.need):
            try:
                return self.volume.block_status(offset, size, changed_since=changed_since)
            except NotFoundError as error:  # the next attempt chooses another base, or none
                raise BusyError(f"{error.message} So the backup starts again.") from None

    def readinto(self, offset: int, buffer: memoryview) -> int:
        with self.watch.waiting_for(self.need):
            return self.volume.readinto(offset, buffer)


class _ClaimingJob(Job):
    def __init__(self, cluster: Cluster, assignment: transfer_pb2.TransferAssignment) -> None:
        super().__init__(assignment)
        self._cluster = cluster

    def _repository(self, *, remember_indexes: bool = False) -> Repository:
        target = self._assignment.target
        guard = partial(self._watch.waiting_for, target.url)
        return Repository(
            target.url, target.secrets, guard=guard, remember_indexes=remember_indexes
        )

    def _renew(self, request: transfer_pb2.RenewBackupClaimRequest) -> transfer_pb2.BackupClaim:
        request.transfer_id = self._transfer.id
        granted: transfer_pb2.BackupClaim = self._cluster.client.call("RenewBackupClaim", request)
        return granted


class MetadataJob(_ClaimingJob):
    def _attempt(self) -> None:
        target, repository = self._assignment.target, self._repository()
        metadata.store(self._cluster.client, repository, target.recipient, target.keep, self._renew)


class BackupJob(_ClaimingJob):
    def __init__(
        self,
        cluster: Cluster,
        assignment: transfer_pb2.TransferAssignment,
        turns: Turns,
    ) -> None:
        super().__init__(cluster, assignment)
        self._turns = turns
        self._copied_at_ms = 0
        if not self._transfer.schedule:  # a schedule's next backup must not wait behind this one
            self.passing |= {ErrorKind.NO_SPACE}

    def _attempt(self) -> None:
        target, repository = self._assignment.target, self._repository(remember_indexes=True)
        call = self._cluster.client.call
        cluster = call("GetClusterInfo", meta_pb2.GetClusterInfoRequest())
        self._copied_at_ms = cluster.copied_at_ms
        described = self._describe()
        family = {
            each.name: each
            for each in self._cluster.snapshots().list(described.name.partition("@")[0])
            if each.volume_id == described.volume_id
        }
        directory = chains.directory_of(
            repository, described, family, partial(self._was_backed_up, described)
        )
        notes = ClusterNotes(repository, call)
        damaged = notes.synchronize(directory)
        bases = {
            name: identity_of(each.uuid, each.created_at_ms)
            for name, each in family.items()
            if not (each.damaged or self._assignment.full)
        }
        schedule = self._transfer.schedule
        not_before_ms = self._transfer.started_at_ms if self._assignment.full else 0
        order = chains.Order(
            described,
            bases,
            self._assignment.tag_key,
            target.recipient,
            schedule,
            not_before_ms,
            copied_at_ms=self._copied_at_ms,
            damaged_ids={each.backup_id for each in damaged},
            nonce_of=self._nonce_of,
            cluster=Writer(id=uuid_text(cluster.cluster_id), name=cluster.name),
        )
        backup, manifest = chains.begin(repository, order, directory)
        # A backup that a user or the cluster's original has completed is not the schedule's.
        is_own = schedule and (manifest.schedule, manifest.copied_at_ms) == (
            schedule,
            self._copied_at_ms,
        )
        retention = Retention(repository, backup, manifest, self._renew) if is_own else None
        if not backup.is_complete:
            if not manifest.base:  # the cause may be damage, and a full backup takes long
                notes.synchronize(backup.volume)
            if retention:
                retention.drop_abandoned(notes)
            try:
                self._copy(repository, backup, manifest, order, family)
            except FULL_ERRORS:
                if retention:  # no later run resumes it, and other backups need the space
                    with contextlib.suppress(CurveError):
                        notes.delete([backup])
                raise
            # A user who may not write marks can have found damage in the meantime.
            news = (b for b in notes.synchronize(backup.volume) if b not in damaged)
            base = manifest.base.partition("@")[2]
            if any(b.snapshot == base or b.backup_id == backup.backup_id for b in news):
                with contextlib.suppress(CorruptError):
                    notes.delete([backup])
                raise BusyError(f"Backup '{backup.name}' builds on damage, so it starts again.")
        self._report_progress(manifest, manifest.read_bytes)
        self._update(backup=backup.unique_name)
        if self._assignment.verify and not self.report().verdict:
            self._verify(notes, backup)
        if retention:
            self._throttle.admit()
            retention.apply(target.keep, notes)
            notes.synchronize(backup.volume)

    def _was_backed_up(self, snapshot: Description) -> bool:
        volume = self._volume(snapshot.volume_id)
        places = self._transfer.url, self._assignment.target.url
        schedules = *volume.schedules, *volume.policy_schedules
        return any(each.backed_up_at_ms and each.backup.url in places for each in schedules)

    def _volume(self, volume_id: int) -> meta_pb2.Volume:
        """An empty one if it is deleted."""
        volume, request = meta_pb2.Volume(), meta_pb2.GetVolumeRequest(volume_id=volume_id)
        with contextlib.suppress(NotFoundError):
            volume = self._cluster.client.call("GetVolume", request)
        return volume

    def _verify(self, notes: ClusterNotes, backup: Backup) -> None:
        """Damage fails the job before its retention, which could delete the last intact backup."""

        def progress(done_bytes: int, size_bytes: int) -> None:
            self._throttle.admit()
            self._advance(done_bytes=done_bytes, size_bytes=size_bytes)

        repository = self._repository()  # a patient one, so that an outage does not restart it
        repository.patience = Patience(lambda why: self._update(error=why), self._throttle.stopped)
        with self._turns.take(self._watch, [self._assignment.target.url], self._throttle):
            stored = repository.find(backup.unique_name)
            throttle = Throttle(self._assignment.target.bytes_per_second)
            try:
                problems = verify(repository, notes, stored, throttle, progress)
            except UnavailableError as error:
                self._repository()  # during an outage it raises, and the job goes on waiting
                message = f"Backup '{backup.name}' could not be verified. {error.message}"
                raise CurveIoError(message, error.remedy) from None
        self._update(verdict="damaged" if problems else "intact")
        if problems:
            raise CorruptError(
                f"Backup '{backup.name}' is not intact. {problems[0]}",
                "The next backup does not build on it.",
            )

    def _nonce_of(self, name: str) -> int:
        try:
            request = snapshot_pb2.GetSnapshotRequest(name=name)
            return self._nonce(self._cluster.client.call("GetSnapshot", request))
        except NotFoundError:
            raise BusyError(f"Snapshot '{name}' was deleted meanwhile.") from None

    def _nonce(self, snapshot: snapshot_pb2.Snapshot) -> int:
        """Without the feature `guards`, at least a known copy differs from its original."""
        is_of_copy = snapshot.schedule and snapshot.created_at_ms > self._copied_at_ms
        return snapshot.nonce or (self._copied_at_ms if is_of_copy else 0)

    def _copy(
        self,
        repository: Repository,
        backup: Backup,
        manifest: Manifest,
        order: chains.Order,
        family: dict[str, SnapshotInfo],
    ) -> None:
        request = meta_pb2.GetVolumeRequest(volume_id=self._transfer.volume_id)
        load_id = self._cluster.client.call("GetVolume", request).load_id
        need = f"the load of task {load_id}" if load_id else f"snapshot '{order.snapshot.name}'"
        with contextlib.ExitStack() as stack:
            needs = need, self._assignment.target.url
            stack.enter_context(self._turns.take(self._watch, needs, self._throttle))

            def attach(name: str) -> Volume:
                try:
                    volume = self._cluster.volumes().open(
                        name, holder=self._assignment.holder, raw=True
                    )
                    check_opened(family[name], stack.enter_context(volume).attachment.volume_id)
                except (NotFoundError, KeyError):
                    raise BusyError(f"Snapshot '{name}' was deleted meanwhile.") from None
                return volume

            # The attachment of the base keeps it from being deleted.
            base_name = order.present_name(manifest.base)
            base_id = attach(base_name).attachment.volume_id if base_name else 0
            base = base_id, family[base_name].size_bytes if base_id else 0
            snapshot = _WatchedSnapshot(attach(order.snapshot.name), self._watch, need)
            writer = BackupWriter(repository, backup, manifest, snapshot, base, self._throttle)
            writer.run(lambda total_bytes: self._report_progress(manifest, total_bytes))

    def _report_progress(self, manifest: Manifest, total_bytes: int) -> None:
        has_advanced = manifest.read_bytes > self.report().done_bytes
        (self._advance if has_advanced else self._update)(
            size_bytes=max(total_bytes, manifest.read_bytes),
            done_bytes=manifest.read_bytes,
            stored_bytes=manifest.stored_bytes,
            base=manifest.base,
        )

    def _describe(self) -> Description:
        call, snapshot_id = self._cluster.client.call, self._transfer.volume_id
        snapshot = call("GetSnapshot", snapshot_pb2.GetSnapshotRequest(snapshot_id=snapshot_id))
        layout = volume_info(call("GetVolume", meta_pb2.GetVolumeRequest(volume_id=snapshot_id)))
        volume = self._volume(snapshot.volume_id)
        return Description(
            name=snapshot.name,
            uuid=snapshot.uuid,
            snapshot_id=snapshot.id,
            volume_uuid=snapshot.volume_uuid,
            volume_id=snapshot.volume_id,
            volume_created_at_ms=volume.created_at_ms,
            size_bytes=snapshot.size_bytes,
            taken_at_ms=snapshot.created_at_ms,
            stripe_unit_bytes=layout.stripe_unit_bytes,
            stripe_count=layout.stripe_count,
            sector_bytes=512 if layout.sector_bytes == SMALL_SECTOR_BYTES else 4096,
            content=layout.content,
            share=snapshot.of_share,
            group=snapshot.group,
            nonce=self._nonce(snapshot),
            labels={**volume.labels, **snapshot.labels},
        )
