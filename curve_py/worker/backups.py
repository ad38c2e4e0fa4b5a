"""The jobs that back up a snapshot or the metadata, and delete a schedule's oldest backups."""

from __future__ import annotations

import contextlib
import threading

from curve_py.backup import chains, metadata
from curve_py.backup.documents import Description, Manifest, identity_of
from curve_py.backup.parallel import in_order
from curve_py.backup.repository import Backup, Repository
from curve_py.backup.writer import BackupWriter
from curve_py.client import Cluster, SnapshotInfo, Volume
from curve_py.client.records import volume_info
from curve_py.client.snapshot_diff import check_opened
from curve_py.errors import BusyError, ConflictError, CorruptError, NotFoundError
from curve_py.proto import meta_pb2, snapshot_pb2, transfer_pb2
from curve_py.worker.job import Job


class MetadataJob(Job):
    def _attempt(self) -> None:
        target = self._assignment.target
        repository = Repository(target.url, target.secrets)
        metadata.store(self._cluster.client, repository, target.recipient, target.keep)


class BackupJob(Job):
    def __init__(
        self,
        cluster: Cluster,
        assignment: transfer_pb2.TransferAssignment,
        turns: threading.Semaphore,
    ) -> None:
        super().__init__(cluster, assignment)
        self._turns = turns

    def _attempt(self) -> None:
        target = self._assignment.target
        repository = Repository(target.url, target.secrets)
        described = self._describe()
        family = {
            each.name: each
            for each in self._cluster.snapshots().list(described.name.partition("@")[0])
            if each.volume_id == described.volume_id
        }
        bases = {
            name: identity_of(each.uuid, each.created_at_ms)
            for name, each in family.items()
            if not (each.damaged or self._assignment.full)
        }
        schedule = self._transfer.schedule
        not_before_ms = self._transfer.started_at_ms if self._assignment.full else 0
        order = chains.Order(
            described, bases, self._assignment.tag_key, target.recipient, schedule, not_before_ms
        )
        backup, manifest = chains.begin(repository, order)
        if not backup.is_complete:
            self._copy(repository, backup, manifest, family)
        self._report_progress(manifest, manifest.read_bytes)
        if schedule:
            self._throttle.admit()
            repository.delete(expired(repository, backup, manifest, target.keep))

    def _copy(
        self,
        repository: Repository,
        backup: Backup,
        manifest: Manifest,
        family: dict[str, SnapshotInfo],
    ) -> None:
        with self._turns, contextlib.ExitStack() as stack:
            self._throttle.admit()

            def attach(name: str) -> Volume:
                try:
                    volume = self._cluster.volumes().open(name, holder=self._assignment.holder)
                    check_opened(family[name], stack.enter_context(volume).attachment.volume_id)
                except (NotFoundError, KeyError):
                    raise BusyError(f"Snapshot '{name}' was deleted meanwhile.") from None
                return volume

            # The attachment of the base keeps it from being deleted.
            base_id = attach(manifest.base).attachment.volume_id if manifest.base else 0
            base = base_id, family[manifest.base].size_bytes if base_id else 0
            snapshot = attach(backup.name)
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
        volume = meta_pb2.Volume()
        with contextlib.suppress(NotFoundError):
            volume = call("GetVolume", meta_pb2.GetVolumeRequest(volume_id=snapshot.volume_id))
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
            content=layout.content,
            share=snapshot.of_share,
            group=snapshot.group,
            labels={**volume.labels, **snapshot.labels},
        )


def expired(repository: Repository, newest: Backup, manifest: Manifest, keep: int) -> list[Backup]:
    """The older backups of the same schedule and volume, beyond `keep` complete ones in all.

    A volume that has taken over the name of a lost one must not delete that one's backups.
    """

    def origin(of: Manifest) -> tuple[str, str, int]:
        return of.schedule, of.snapshot.volume_uuid, of.snapshot.volume_created_at_ms

    older = [
        b for b in reversed(repository.backups(newest.volume)) if b.backup_id < newest.backup_id
    ]
    found, kept = [], 1
    for backup, each in zip(older, in_order(repository.readable_manifest, older), strict=True):
        if backup.state == "deleting":
            found.append(backup)
        elif (
            each is None and backup.is_complete and backup in repository.backups(backup.unique_name)
        ):
            raise CorruptError(
                f"Backup '{newest.name}' is complete, but no older one was deleted, because "
                f"'{backup.name}' is damaged.",
                f"Run `curve backup delete {backup.unique_name}`.",
            )
        elif each is not None and each.schedule and origin(each) == origin(manifest):
            kept += backup.is_complete
            if kept > keep or not backup.is_complete:
                with contextlib.suppress(ConflictError):
                    repository.check_unread(backup)
                    found.append(backup)
    return found
