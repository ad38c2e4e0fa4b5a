"""A worker that accepts every kind of transfer, and limits how many steps of each run at once.

It imports each kind of job and source on first use, because a client may wait for its first read.
"""

from __future__ import annotations

from functools import partial

from curve_py.client import Cluster
from curve_py.client.clones.local_load import load_job
from curve_py.proto import transfer_pb2 as pb
from curve_py.transfers.jobs.job import Job
from curve_py.transfers.jobs.loader import STEPS_MAX
from curve_py.transfers.jobs.runner import BACKUPS_MAX, JobRunner
from curve_py.transfers.jobs.stalls import Turns
from curve_py.transfers.sources.source import Source

_MIRROR_STEPS_MAX = 12  # of all mirrors of a process, which bounds its memory


class Worker(JobRunner):
    def __init__(self, cluster: Cluster, backups_max: int = BACKUPS_MAX) -> None:
        super().__init__(cluster.client, self._create_job, backups_max)
        self._cluster = cluster
        # The leader does not count backups that wait, and many of those can resume together.
        self._backup_turns = Turns(backups_max)
        self._load_turns = Turns(STEPS_MAX)
        self._mirror_turns = Turns(_MIRROR_STEPS_MAX)

    def _create_job(self, assignment: pb.TransferAssignment) -> Job:
        if assignment.transfer.kind == "load":
            open_source = partial(self._open_source, assignment)
            return load_job(self._cluster, self._load_turns, open_source, assignment)
        if assignment.transfer.kind == "mirror":
            from curve_py.programs.worker.mirrors import MirrorJob

            return MirrorJob(self._cluster, assignment, self._mirror_turns)
        if assignment.transfer.kind == "move":
            from curve_py.programs.worker.moves import MoveJob

            return MoveJob(self._cluster, assignment)
        from curve_py.programs.worker.backups import BackupJob, MetadataJob

        if assignment.transfer.kind == "metadata":
            return MetadataJob(self._cluster, assignment)
        return BackupJob(self._cluster, assignment, self._backup_turns)

    def _open_source(self, assignment: pb.TransferAssignment) -> Source:
        source = assignment.source
        if source.format == "backup":
            from curve_py.transfers.sources.backup import BackupSource

            return BackupSource(source, assignment.transfer, self._cluster.client.call)
        if source.format == "snapshot":
            from curve_py.programs.worker.snapshot_source import SnapshotSource

            return SnapshotSource(self._cluster, int(source.version), assignment.holder)
        from curve_py.transfers.sources.images import open_image

        return open_image(source)
