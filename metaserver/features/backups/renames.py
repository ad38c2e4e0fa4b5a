"""Says what the volumes of backups are called today, as far as the acting key may see them.

Thread: the asyncio loop.
"""

from __future__ import annotations

from curve_py.backup.documents import Description
from curve_py.backup.links import chain_of_volume
from curve_py.base.types import volume_uuid
from metaserver.domain.snapshot_index import common_ids
from metaserver.domain.state import MetaState
from metaserver.service.acting_key import visible_ids
from metaserver.service.passes import in_slices


async def names_by_chain(state: MetaState, search: str) -> dict[str, str]:
    """Those of the volumes whose names may match this search for VOLUME@SNAPSHOT."""
    wanted = search.partition("@")[0].casefold()
    if not (wanted and state.cluster):
        return {}
    return {
        chain_of_volume(volume_uuid(state.cluster.cluster_id, volume_id)): volume.name
        async for volume_id in in_slices(visible_ids(state))
        if (volume := state.volumes.get(volume_id)) and wanted in volume.name.casefold()
    }


def renamed_to(state: MetaState, backup_name: str, snapshot: Description | None) -> str:
    """The present name of the backup's volume, unless the backup bears it."""
    if not (snapshot and state.cluster):
        return ""
    if not common_ids([snapshot.volume_id], visible_ids(state)):
        return ""
    volume = state.volumes[snapshot.volume_id]
    # A cluster that is founded again repeats UUIDs, but not their times.
    own = (volume_uuid(state.cluster.cluster_id, volume.volume_id), volume.created_at_ms)
    is_own = own == (snapshot.volume_uuid, snapshot.volume_created_at_ms)
    return volume.name if is_own and volume.name != backup_name.partition("@")[0] else ""
