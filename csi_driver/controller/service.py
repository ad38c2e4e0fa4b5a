"""csi.v1.Controller: volumes and their publication to nodes, against the metaservers.

Keeps nothing itself: a volume's normal form of the request that made it is kept with the volume, as
labels; who may attach it is its publications. Invariants: every call can be repeated; an unpublish
is answered only after every copyset has fenced the node (R12, UnpublishVolume). Calls about shares
go on to shares.py, and those about snapshots to snapshot_service.py. Thread: the asyncio loop.
"""

from __future__ import annotations

import contextlib
import re
from functools import partial
from pathlib import Path
from typing import Any

from csi_driver import first_mount
from csi_driver.controller import attributes, projects
from csi_driver.controller.backups import loads, remote
from csi_driver.controller.expansion import expand_volume
from csi_driver.controller.listing import describe_volume, list_volumes
from csi_driver.controller.mirrors import membership
from csi_driver.controller.nvme_publishing import publish_through_gateways
from csi_driver.controller.schedules import delete_scheduled_snapshots
from csi_driver.controller.shares import ShareController
from csi_driver.controller.snapshot_service import SnapshotController
from csi_driver.controller.snapshots import clones, sources
from csi_driver.controller.snapshots.records import find_volume
from csi_driver.failures import CsiError, aborted, exhausted, invalid, not_found
from csi_driver.pools import Pools, PoolView
from csi_driver.proto import csi_pb2 as csi
from csi_driver.request import encryption
from csi_driver.request.capabilities import parse_access, parse_accesses, wants_share
from csi_driver.request.capacity import BYTES_MAX, MIB, size_for, with_header
from csi_driver.request.handle import (
    Handle,
    ShareHandle,
    Transport,
    parse_backup_handle,
    parse_handle,
    parse_share_handle,
)
from csi_driver.request.parameters import (
    NO_ENCRYPTED_SHARES,
    Parameters,
    parse_encrypted,
    parse_parameters,
    parse_transport,
)
from csi_driver.request.publish_context import CONTEXT_FILE_SYSTEM, CONTEXT_MODE, CONTEXT_READ_ONLY
from csi_driver.request.volume_request import VolumeRequest, context_of, parse_request
from curve_py.client.core.attachment import FENCE_SECONDS
from curve_py.errors import ExistsError, NotFoundError
from curve_py.proto import meta_pb2 as pb
from curve_py.records.projects import ProjectInfo
from curve_py.records.volumes import MODE_TO_PROTO
from curve_py.service.meta_client import AsyncMetaClient

_Rpc = csi.ControllerServiceCapability.RPC
_CAPABILITIES = (
    _Rpc.CREATE_DELETE_VOLUME,
    _Rpc.PUBLISH_UNPUBLISH_VOLUME,
    _Rpc.LIST_VOLUMES,
    _Rpc.LIST_VOLUMES_PUBLISHED_NODES,
    _Rpc.GET_CAPACITY,
    _Rpc.GET_VOLUME,
    _Rpc.EXPAND_VOLUME,
    _Rpc.PUBLISH_READONLY,
    _Rpc.SINGLE_NODE_MULTI_WRITER,
    _Rpc.CREATE_DELETE_SNAPSHOT,
    _Rpc.LIST_SNAPSHOTS,
    _Rpc.GET_SNAPSHOT,
    _Rpc.CLONE_VOLUME,
    _Rpc.MODIFY_VOLUME,
)


class Controller(SnapshotController):
    def __init__(
        self,
        client: AsyncMetaClient,
        topology_key: str,
        server_claims: str = "",
        backup_key_file: Path | None = None,
    ) -> None:
        super().__init__(client)
        self._server_claims = re.compile(server_claims)
        self._backup_key_file = backup_key_file
        self._pools = Pools(client)
        self._shares = ShareController(client, self._pools)
        self._topology_key = topology_key

    # --- Create, delete -------------------------------------------------------------------------

    async def CreateVolume(
        self, request: csi.CreateVolumeRequest, _: Any
    ) -> csi.CreateVolumeResponse:
        wanted = parse_request(request, self._topology_key, self._server_claims)
        name = wanted.own_name
        async with self._in_flight.holding(f"volume {wanted.name}"):
            await self._check_new(name, wanted.parameters)
            topology = await self._topology(name, wanted)
            backup, image = wanted.parameters.schedules.backup, wanted.parameters.image
            if backup and not await self._volume_named(name):
                bound = await remote.bound(self._client, backup)
                await remote.prepare(self._client, bound, for_schedule=True)
            joining = await membership.prepare(self._client, wanted, request.secrets)
            if wanted.source:
                wanted = await self._clone(name, request)
            elif image and not await self._volume_named(name):
                load = await loads.of_image(image, request.secrets)
                await loads.create(self._client, name, wanted, load)
            if wanted.is_share:
                answer = await self._shares.create(wanted)
            else:
                volume = await self._volume_named(name)
                if volume is None:
                    volume = await self._create(name, wanted)
                wanted.check_served_by(volume)
                answer = describe_volume(volume).volume
            limits = wanted.parameters.limits
            await attributes.limit_new_volume(self._client, answer.volume_id, limits)
            if joining:
                await self._client.call("CreateMirror", joining, FENCE_SECONDS)
        answer.accessible_topology.extend(topology)
        return csi.CreateVolumeResponse(volume=answer)

    async def _check_new(self, name: str, parameters: Parameters) -> None:
        """A repeated call is not judged again, because its project may have changed since."""
        if not (parameters.project or parameters.limits):
            return
        if await self._volume_named(parameters.directory.share if parameters.directory else name):
            if parameters.directory:  # the share may be older than a project of its prefix
                await projects.need_project(self._client, parameters.project)
            return
        project = await projects.need_project(self._client, parameters.project)
        pool_name = projects.pool_for(project, parameters.pool)
        await attributes.check_new_limits(self._client, parameters.limits, project, pool_name)

    async def _clone(self, name: str, request: csi.CreateVolumeRequest) -> VolumeRequest:
        """Creates the copy unless its name is in use. A repeated call needs no source, which may
        be deleted by then. Returns what the request means for this kind of source.
        """
        request_like = partial(parse_request, request, self._topology_key, self._server_claims)
        if existing := await self._volume_named(name):
            return request_like(existing)
        backup = parse_backup_handle(request.volume_content_source.snapshot.snapshot_id)
        backup = await remote.bound(self._client, backup) if backup else None
        project = parse_parameters(request.parameters, request.secrets).project
        if backup is None:
            content = request.volume_content_source
            source, is_encrypted = await clones.need_source(self._client, content)
        elif snapshot := await loads.local_snapshot(self._client, backup, request.secrets):
            source = await clones.view_of(self._client, snapshot)
            is_encrypted = await sources.of_snapshot(self._client, snapshot)
        else:
            await projects.check_may_copy(self._client, backup.name, project)
            load = await loads.of_backup(backup, request.secrets, self._backup_key_file)
            wanted = request_like(loads.view_of(load, backup.name))
            is_encrypted = await loads.is_encrypted(backup, request.secrets)
            sources.check_copy(wanted, backup.name, is_encrypted)
            await loads.create(self._client, name, wanted, load)
            return wanted
        snapshot_id = source.id if source.is_snapshot else 0
        await projects.check_may_copy(self._client, source.name, project, snapshot_id)
        wanted = request_like(source)
        sources.check_copy(wanted, source.name, is_encrypted)
        await clones.create_clone(self._client, name, wanted, source)
        return wanted

    async def _create(self, name: str, wanted: VolumeRequest) -> pb.Volume:
        clones.check_is_to_be_empty(wanted)
        request = pb.CreateVolumeRequest(
            name=name,
            size_bytes=with_header(
                size_for(wanted.capacity, wanted.file_system), wanted.parameters.header_bytes
            ),
            pool_name=wanted.parameters.pool,
            stripe_unit_bytes=wanted.parameters.stripe_unit_bytes,
            stripe_count=wanted.parameters.stripe_count,
            sector_bytes=wanted.parameters.sector_bytes,
            labels=wanted.labels(),
            schedules=wanted.parameters.schedules.messages(),
        )
        try:
            volume: pb.Volume = await self._client.call("CreateVolume", request)
        except ExistsError:  # another controller was quicker
            found = await self._volume_named(name)
            if found is None:
                raise aborted(f"Volume {wanted.name} is just being made or deleted.") from None
            return found
        except NotFoundError as error:  # no such pool
            raise invalid(error.message) from None
        return volume

    async def DeleteVolume(
        self, request: csi.DeleteVolumeRequest, _: Any
    ) -> csi.DeleteVolumeResponse:
        if not request.volume_id:
            raise invalid("The request names no volume.")
        async with self._in_flight.holding(request.volume_id):
            if not await membership.leave(self._client, request.volume_id):
                return csi.DeleteVolumeResponse()
            if share := parse_share_handle(request.volume_id):
                await self._shares.delete(share)
            elif (volume := await self._volume(request.volume_id)) and not volume.is_share:
                with contextlib.suppress(NotFoundError):
                    await self._client.call(
                        "DeleteVolume", pb.DeleteVolumeRequest(volume_id=volume.id)
                    )
            await delete_scheduled_snapshots(self._client, request.volume_id)
        return csi.DeleteVolumeResponse()

    # --- Publish --------------------------------------------------------------------------------

    async def ControllerPublishVolume(
        self, request: csi.ControllerPublishVolumeRequest, _: Any
    ) -> csi.ControllerPublishVolumeResponse:
        if not request.volume_id or not request.node_id:
            raise invalid("The request names no volume or no node.")
        if not request.HasField("volume_capability"):
            raise invalid("The request has no volume capability.")
        if share := parse_share_handle(request.volume_id):
            if parse_encrypted(request.volume_context):
                raise invalid(NO_ENCRYPTED_SHARES)
            async with self._in_flight.holding(_place(request)):
                await self._shares.publish(share, request)
            return csi.ControllerPublishVolumeResponse()
        access = parse_access(request.volume_capability)
        mode = access.attach_mode(request.readonly)
        async with self._in_flight.holding(_place(request)), contextlib.AsyncExitStack() as held:
            volume = await self._existing(request.volume_id)
            handle = _handle_of(request.volume_id)
            encryption.check_handle(handle, volume, request.volume_context)
            is_new = volume.content == pb.VOLUME_CONTENT_NEW
            if handle.encrypted and is_new and not access.single_node:
                key = f"the encryption of '{volume.name}'"
                await held.enter_async_context(self._in_flight.holding(key))
                encryption.check_one_formatter(
                    await self._existing(request.volume_id), request.node_id
                )
            publication = pb.PublishVolumeRequest(
                volume_id=volume.id,
                node_id=request.node_id,
                mode=MODE_TO_PROTO[mode],
                single_node=access.single_node,
                raw=handle.encrypted,
            )
            if _transport_of(request, volume) is Transport.NVME_TCP:
                await publish_through_gateways(self._client, volume, publication)
            elif not access.is_block and first_mount.applies(volume, mode):
                await first_mount.publish(self._client, self._in_flight, volume, publication)
            else:
                await self._client.call("PublishVolume", publication)
        reads_only = "true" if request.readonly or access.reads_only else "false"
        context = {CONTEXT_MODE: mode.value, CONTEXT_READ_ONLY: reads_only}
        if file_system := context_of(volume).get(CONTEXT_FILE_SYSTEM):
            context[CONTEXT_FILE_SYSTEM] = file_system
        return csi.ControllerPublishVolumeResponse(publish_context=context)

    async def ControllerUnpublishVolume(
        self, request: csi.ControllerUnpublishVolumeRequest, _: Any
    ) -> csi.ControllerUnpublishVolumeResponse:
        if not request.volume_id:
            raise invalid("The request names no volume.")
        handle = parse_handle(request.volume_id)
        async with self._in_flight.holding(_place(request)):
            if share := parse_share_handle(request.volume_id):
                await self._shares.unpublish(share, request.node_id)
            # Also when the volume is gone: a deletion by force may still be fencing the node.
            elif handle is not None and await self._may_fence(handle):
                await self._client.call(
                    "UnpublishVolume",
                    pb.UnpublishVolumeRequest(volume_id=handle.volume_id, node_id=request.node_id),
                    FENCE_SECONDS,  # the sidecars wait longer
                )
        return csi.ControllerUnpublishVolumeResponse()

    # --- Questions ------------------------------------------------------------------------------

    async def ValidateVolumeCapabilities(
        self, request: csi.ValidateVolumeCapabilitiesRequest, _: Any
    ) -> csi.ValidateVolumeCapabilitiesResponse:
        if not request.volume_id:
            raise invalid("The request names no volume.")
        if not request.volume_capabilities:
            raise invalid("The request has no volume capabilities.")
        volume = None
        if share := parse_share_handle(request.volume_id):
            await self._shares.describe(share)
        else:
            volume = await self._existing(request.volume_id)
        try:
            attributes.checked(request.volume_id, request.mutable_parameters)
            file_system = context_of(volume).get(CONTEXT_FILE_SYSTEM, "") if volume else ""
            accesses = parse_accesses(
                request.volume_capabilities, file_system, of_share=share is not None
            )
            made = {access.file_system for access in accesses} - {""}
            if volume and made and not _can_hold(volume, made.pop()):
                raise invalid("The volume holds something else.")
            if request.parameters:
                parse_parameters(request.parameters)
        except CsiError as error:
            return csi.ValidateVolumeCapabilitiesResponse(message=error.message)
        return csi.ValidateVolumeCapabilitiesResponse(
            confirmed=csi.ValidateVolumeCapabilitiesResponse.Confirmed(
                volume_context=request.volume_context,
                volume_capabilities=request.volume_capabilities,
                parameters=request.parameters,
                mutable_parameters=request.mutable_parameters,
            )
        )

    async def ListVolumes(self, request: csi.ListVolumesRequest, _: Any) -> csi.ListVolumesResponse:
        if request.max_entries < 0:
            raise invalid("max_entries cannot be negative.")
        return await list_volumes(self._client, request.starting_token, request.max_entries)

    async def ControllerGetVolume(
        self, request: csi.ControllerGetVolumeRequest, _: Any
    ) -> csi.ControllerGetVolumeResponse:
        if not request.volume_id:
            raise invalid("The request names no volume.")
        if share := parse_share_handle(request.volume_id):
            entry = await self._shares.describe(share)
        else:
            volume = await self._existing(request.volume_id)
            entry = describe_volume(volume, _handle_of(request.volume_id).encrypted)
        return csi.ControllerGetVolumeResponse(
            volume=entry.volume,
            status=csi.ControllerGetVolumeResponse.VolumeStatus(
                published_node_ids=entry.status.published_node_ids
            ),
        )

    async def GetCapacity(self, request: csi.GetCapacityRequest, _: Any) -> csi.GetCapacityResponse:
        response = csi.GetCapacityResponse()
        response.minimum_volume_size.value = MIB
        response.maximum_volume_size.value = BYTES_MAX
        is_share = wants_share(request.volume_capabilities) or bool(request.parameters.get("share"))
        try:
            parse_accesses(request.volume_capabilities or [], of_share=is_share)
        except CsiError:
            if request.volume_capabilities:
                return response  # nothing of that kind can be made
        parameters = parse_parameters(request.parameters)
        project = await projects.need_project(self._client, parameters.project)
        pool = await self._pool_of(parameters, project)
        zone = request.accessible_topology.segments.get(self._topology_key)
        if zone and parameters.pool_zones_only and zone not in pool.zones:
            return response
        response.available_capacity = pool.free_bytes
        if project and (writable_bytes := projects.writable_bytes(project)) is not None:
            response.available_capacity = min(pool.free_bytes, writable_bytes)
        largest = response.maximum_volume_size
        for room in (
            pool.provisionable_bytes,
            projects.provisionable_bytes(project) if project else None,
        ):
            # A directory of a share is no volume, so these quotas do not count it.
            if room is not None and not parameters.directory:
                response.available_capacity = min(response.available_capacity, room)
                largest.value = min(largest.value, room // MIB * MIB)
        largest.value = max(0, largest.value - parameters.header_bytes)
        if is_share:
            await self._shares.limit_capacity(response, parameters)
        return response

    async def ControllerExpandVolume(
        self, request: csi.ControllerExpandVolumeRequest, _: Any
    ) -> csi.ControllerExpandVolumeResponse:
        if not request.volume_id:
            raise invalid("The request names no volume.")
        if not request.HasField("capacity_range"):
            raise invalid("The request does not say how large the volume is to be.")
        async with self._in_flight.holding(request.volume_id):
            if share := parse_share_handle(request.volume_id):
                size_bytes = await self._shares.expand(share, request.capacity_range)
                return csi.ControllerExpandVolumeResponse(capacity_bytes=size_bytes)
            volume = await self._existing(request.volume_id)
            header_bytes = _handle_of(request.volume_id).header_bytes
            size_bytes = await expand_volume(
                self._client, volume, request.capacity_range, header_bytes
            )
        # The node's half may be hours away, or have been done by somebody else: it looks itself.
        return csi.ControllerExpandVolumeResponse(
            capacity_bytes=size_bytes, node_expansion_required=True
        )

    async def ControllerModifyVolume(
        self, request: csi.ControllerModifyVolumeRequest, _: Any
    ) -> csi.ControllerModifyVolumeResponse:
        if not request.volume_id:
            raise invalid("The request names no volume.")
        async with self._in_flight.holding(request.volume_id):
            await attributes.modify(self._client, request.volume_id, request.mutable_parameters)
        return csi.ControllerModifyVolumeResponse()

    async def ControllerGetCapabilities(
        self, request: csi.ControllerGetCapabilitiesRequest, _: Any
    ) -> csi.ControllerGetCapabilitiesResponse:
        return csi.ControllerGetCapabilitiesResponse(
            capabilities=[
                csi.ControllerServiceCapability(rpc=_Rpc(type=kind)) for kind in _CAPABILITIES
            ]
        )

    # --- Volumes --------------------------------------------------------------------------------

    async def _topology(self, name: str, wanted: VolumeRequest) -> list[csi.Topology]:
        """Where the volume can be used; empty: everywhere. Raises CsiError."""
        if not wanted.parameters.pool_zones_only:
            return []
        project = await projects.need_project(self._client, wanted.parameters.project)
        pool = await self._pool_of(wanted.parameters, project, name)
        if wanted.zones and not pool.zones.intersection(wanted.zones):
            raise exhausted(  # Kubernetes looks for another node then
                f"Pool '{pool.name}' has no chunkservers in {', '.join(wanted.zones)}.",
            )
        return [csi.Topology(segments={self._topology_key: zone}) for zone in sorted(pool.zones)]

    async def _pool_of(
        self, parameters: Parameters, project: ProjectInfo | None, name: str = ""
    ) -> PoolView:
        """Where the volume with this name, or the class's share, is or would be created."""
        name = parameters.directory.share if parameters.directory else name
        existing = await self._volume_named(name) if name else None
        return await self._pools.find(
            existing.pool_name if existing else projects.pool_for(project, parameters.pool)
        )

    async def _volume_named(self, name: str) -> pb.Volume | None:
        try:
            volume: pb.Volume = await self._client.call("GetVolume", pb.GetVolumeRequest(name=name))
        except NotFoundError:
            return None
        return volume

    async def _volume(self, text: str) -> pb.Volume | None:
        """Finds a volume by its CSI id. Ids of other drivers and clusters give None too."""
        handle = parse_handle(text)
        return await find_volume(self._client, handle) if handle else None

    async def _existing(self, text: str) -> pb.Volume:
        volume = await self._volume(text)
        if volume is None:
            raise not_found(f"There is no volume {text} in this cluster.")
        if volume.is_share:
            raise not_found(
                f"'{volume.name}' is a share. Give its PersistentVolume the volumeHandle "
                f"{ShareHandle(volume.id, volume.uuid)}."
            )
        return volume

    async def _may_fence(self, handle: Handle) -> bool:
        """A share's server must not be fenced, and a PersistentVolume may name its volume by
        mistake.
        """
        volume = await self._volume(str(handle))
        if volume is not None:
            return not volume.is_share
        return await self._pools.uuid_of(handle.volume_id) == handle.uuid


def _place(
    request: csi.ControllerPublishVolumeRequest | csi.ControllerUnpublishVolumeRequest,
) -> str:
    """The call's in-flight key. It names the node, so that the nodes of a shared volume do not wait
    for each other.
    """
    return f"{request.volume_id} {request.node_id}"


def _handle_of(volume_id: str) -> Handle:
    handle = parse_handle(volume_id)
    assert handle is not None  # the volume was found by it
    return handle


def _transport_of(request: csi.ControllerPublishVolumeRequest, volume: pb.Volume) -> Transport:
    """The id decides. Raises CsiError if the attributes of a PersistentVolume contradict it."""
    handle = _handle_of(request.volume_id)
    named = parse_transport({"transport": handle.transport, **request.volume_context})
    if named is not handle.transport:
        raise invalid(
            f"For the transport {named}, give the PersistentVolume of '{volume.name}' the "
            f"volumeHandle {Handle(volume.id, volume.uuid, named, handle.encrypted)}."
        )
    return named


def _can_hold(volume: pb.Volume, file_system: str) -> bool:
    held = {pb.VOLUME_CONTENT_EXT4: "ext4", pb.VOLUME_CONTENT_XFS: "xfs"}.get(volume.content)
    return volume.content != pb.VOLUME_CONTENT_RAW and held in (None, file_system)
