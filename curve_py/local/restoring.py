"""Starts the services of a `curve up` directory whose metadata is to be restored.

Invariant: no metaserver is started with --restore while another one has the cluster's log, because
that log is newer than any backup. Nothing is deleted here. May block.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator

from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.client.discovery.resolve import check_no_other_key
from curve_py.errors import ConflictError, UnavailableError
from curve_py.local.cluster import LocalCluster


@contextlib.contextmanager
def started_for_restore(directory: ClusterDirectory, cluster_id: str) -> Iterator[None]:
    """Does nothing for a cluster that runs elsewhere. `cluster_id` is that of the backup, if there
    is one. Raises CurveError.
    """
    description = directory.load()
    if description.elsewhere:
        yield
        return
    if cluster_id and description.cluster_id != cluster_id:
        raise ConflictError(
            f"The backup is of cluster {cluster_id}, but {directory.path} has the cluster "
            f"{description.cluster_id}.",
            "Name a backup of this cluster. See: curve metadata list",
        )
    check_no_other_key(directory.secret_file)
    cluster = LocalCluster(directory)
    with cluster.locked():
        names = [metaserver.name for metaserver in description.metaservers]
        survivors = [n for n in names if cluster.has_log(n) and not cluster.awaits_restore(n)]
        if not survivors:
            cluster.start_missing(description, restore=True)
        elif 2 * sum(cluster.processes.pid(name) is not None for name in names) <= len(names):
            raise ConflictError(
                f"{survivors[0]} still has its log, which is newer than any backup.",
                "Run `curve up`, or see docs/guides/recovery.md, When most metaservers are lost. "
                f"If the log is unusable, move {directory.data_dir(survivors[0])} aside.",
            )
        try:
            yield  # live metaservers refuse the restore themselves
        except UnavailableError:
            cluster.check_running()
            raise
