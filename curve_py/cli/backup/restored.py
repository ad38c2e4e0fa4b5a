"""Whether a volume is what `curve backup restore --if-needed` asks for."""

from __future__ import annotations

from curve_py.cli.output import Output
from curve_py.cli.repeat import Traits
from curve_py.cli.traits import places, source_traits, volume_traits
from curve_py.client import Cluster, VolumeInfo
from curve_py.proto.transfer_pb2 import Transfer


def restore_traits(
    cluster: Cluster,
    backup: str,
    url: str,
    size: str | None,
    pool: str,
    output: Output,
    volume: VolumeInfo,
) -> Traits:
    """A `backup` that names only a volume is satisfied by each backup of that volume."""

    def compare(task: Transfer) -> Traits:
        from curve_py.backup.catalog import BackupCatalog

        if not task.restores:
            return {"source": (task.url, backup)}
        repository = places(cluster, task.url, url)
        if repository[0] != repository[1]:
            return {"repository": repository}
        of_volume, _, backup_id = task.restores.partition("@")
        if "@" not in backup:
            return {"the backup's volume": (of_volume, backup)}
        is_same = BackupCatalog(url, cluster).get(backup).backup_id == backup_id
        return {"backup": (task.restores, None if is_same else backup)}

    origin = source_traits(cluster, volume, backup, compare, output)
    return {**origin, **volume_traits(volume, size, pool)}
