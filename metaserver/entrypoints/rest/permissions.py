"""Which key may use which route: a route needs the role that its main RPC needs.

Invariant: no key may use a route that is missing here. This check precedes the route, which may
read the state or open a repository by itself. The leader then checks each RPC in full.
"""

from __future__ import annotations

from fastapi import Request

from metaserver.domain.key_scope import forbid
from metaserver.entrypoints.authorization.gatekeeper import judging
from metaserver.entrypoints.authorization.table import VIEWERS, check_role
from metaserver.service.acting_key import acting_key

_ROUTES_OF_RPC = {
    "GetClusterStatus": "get_status get_health",
    "GetActivity": "get_activity",
    "ListEvents": "list_events",
    "ListPools": "list_pools",
    "CreatePool": "create_pool",
    "UpdatePool": "update_pool",
    "DeletePool": "delete_pool",
    "ListChunkservers": "list_chunkservers",
    "DrainChunkserver": "drain_chunkserver undrain_chunkserver",
    "SetMaintenance": "begin_maintenance end_maintenance",
    "ListVolumes": "list_volumes get_family",
    "GetVolume": "get_volume",
    "GetVolumeUsage": "get_volume_usage",
    "CreateVolume": "create_volume",
    "DeleteVolume": "delete_volume delete_share",
    "RenameVolume": "rename_volume",
    "ResizeVolume": "resize_volume resize_share",
    "SetVolumeQos": "set_volume_qos",
    "CloneVolume": "clone_volume clone_snapshot",
    "ListSnapshots": "list_snapshots",
    "GetSnapshot": "get_snapshot",
    "CreateSnapshots": "create_snapshot",
    "DeleteSnapshot": "delete_snapshot",
    "RollbackVolume": "roll_back",
    "ListTransfers": "list_backups get_task",
    "CreateBackup": "create_backup",
    "AdoptBackups": "adopt_backups",
    "LoadVolume": "restore_backup",
    "ListTasks": "list_tasks",
    "CancelTransfer": "cancel_task",
    "ListShares": "list_shares",
    "GetShare": "get_share",
    "CreateShare": "create_share",
    "UpdateShare": "update_share",
    "ListTrash": "list_trash",
    "RestoreVolume": "restore_volume",
    "PurgeVolume": "purge_volume",
}
_RPC_OF_ROUTE = {name: rpc for rpc, names in _ROUTES_OF_RPC.items() for name in names.split()}


async def check_route(request: Request) -> None:
    """Raises ForbiddenError."""
    if (key := acting_key.get()) is None:
        return
    route = request.scope["endpoint"].__name__
    with judging(key.name):
        if key.role not in VIEWERS:
            forbid(key, "use the REST API")
        check_role(key, _RPC_OF_ROUTE.get(route, route))
