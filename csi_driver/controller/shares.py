"""The controller's calls for a share, or for a directory of one.

The metaservers record what is wanted, and the share's server carries it out. A call that promises
files or space waits for that server's report. Invariants: every call can be repeated; a request
that is refused for good leaves no directory behind; the share of a class of directories is never
deleted here. Thread: the asyncio loop; the caller keeps calls for one volume apart (in_flight.py).
"""

from __future__ import annotations

import contextlib

from csi_driver.controller.expansion import expand_volume, refuse_slip
from csi_driver.controller.schedules import set_schedules
from csi_driver.controller.snapshots.clones import check_is_to_be_empty
from csi_driver.failures import aborted, already_exists, failed_precondition, invalid, out_of_range
from csi_driver.pools import Pools
from csi_driver.proto import csi_pb2 as csi
from csi_driver.request.capabilities import SHARE_FILE_SYSTEM, parse_access
from csi_driver.request.capacity import grown_size, size_for
from csi_driver.request.handle import ShareHandle
from csi_driver.request.parameters import AutoGrow, DirectoryClass, Parameters, parse_auto_grow
from csi_driver.request.volume_request import (
    LABEL_NAME,
    LABEL_SOURCE,
    VolumeRequest,
    context_of,
    volume_name,
)
from csi_driver.share_records import (
    describe_share,
    find_share,
    is_served,
    need_share,
    wait_for_share,
)
from curve_py.base.command_text import command_text
from curve_py.client.core.attachment import FENCE_SECONDS
from curve_py.errors import ExistsError, NotFoundError
from curve_py.proto import meta_pb2
from curve_py.proto import share_pb2 as pb
from curve_py.service.meta_client import AsyncMetaClient


class ShareController:
    """Every method raises CsiError and CurveError."""

    def __init__(self, client: AsyncMetaClient, pools: Pools) -> None:
        self._client = client
        self._pools = pools

    # --- Create, delete -------------------------------------------------------------------------

    async def create(self, wanted: VolumeRequest) -> csi.Volume:
        """A whole share is not waited for: its server formats it while the Pod is scheduled."""
        if wanted.parameters.directory is not None:
            return await self._create_directory(wanted, wanted.parameters.directory)
        name = wanted.own_name
        share = await self._share_named(name)
        if share is None:
            check_is_to_be_empty(wanted)
            size_bytes = size_for(wanted.capacity, SHARE_FILE_SYSTEM)
            share = await self._create_share(name, size_bytes, wanted.parameters, wanted.labels())
        if share is None:
            raise already_exists(f"There is a volume '{name}' already, which is not a share.")
        wanted.check_served_by(share)
        await set_schedules(self._client, share.volume_id, wanted.parameters.schedules)
        return describe_share(share)[0].volume

    async def _share_named(self, name: str, directory_name: str = "") -> pb.Share | None:
        request = pb.GetShareRequest(name=name, directory_name=directory_name)
        try:
            share: pb.Share = await self._client.call("GetShare", request)
        except NotFoundError:
            return None
        return share

    async def _create_share(
        self, name: str, size_bytes: int, parameters: Parameters, labels: dict[str, str]
    ) -> pb.Share | None:
        """Another call may have been quicker. None: a volume that is no share has the name."""
        request = pb.CreateShareRequest(
            name=name,
            size_bytes=size_bytes,
            pool_name=parameters.pool,
            stripe_unit_bytes=parameters.stripe_unit_bytes,
            stripe_count=parameters.stripe_count,
            labels=labels,
            for_directories=parameters.directory is not None,
        )
        try:
            share: pb.Share = await self._client.call("CreateShare", request)
        except ExistsError:
            return await self._share_named(name)
        except NotFoundError as error:  # no such pool
            raise invalid(error.message) from None
        return share

    async def _create_directory(self, wanted: VolumeRequest, kind: DirectoryClass) -> csi.Volume:
        name, size_bytes = volume_name(wanted.name), size_for(wanted.capacity, "")
        share = await self._parent_share(wanted, kind, size_bytes)
        directory = next((each for each in share.directories if each.name == name), None)
        if directory is None:
            _check_fits(size_bytes, share.name, _limit_of(share))
            if kind.enforce_size:
                await self._check_enforces_sizes(share)
            request = pb.CreateShareDirectoryRequest(
                volume_id=share.volume_id,
                name=name,
                size_bytes=size_bytes,
                enforce_size=kind.enforce_size,
                keep=kind.keep,
                labels=wanted.labels(),
            )
            with contextlib.suppress(ExistsError):  # another controller was quicker
                directory = await self._client.call("CreateShareDirectory", request)
        if directory is None or directory.deleting:
            raise aborted(f"Volume {wanted.name} is just being created or deleted; try again.")
        wanted.check_served_by(directory)
        handle = ShareHandle(share.volume_id, share.uuid, directory.id)
        share = await wait_for_share(self._client, handle, _is_ready, "created the directory")
        return describe_share(share)[directory.id].volume

    async def _parent_share(
        self, wanted: VolumeRequest, kind: DirectoryClass, size_bytes: int
    ) -> pb.Share:
        """The class's share, which the first claim creates."""
        share = await self._share_named(kind.share, volume_name(wanted.name))
        if share is None:
            if not kind.share_bytes:
                raise invalid(
                    f"There is no share '{kind.share}'. "
                    + command_text(
                        "Give the StorageClass a shareSize, or run `curve share create {} SIZE`.",
                        kind.share,
                    )
                )
            share_bytes = _new_share_bytes(kind)
            _check_fits(size_bytes, kind.share, _limit(share_bytes, wanted.parameters.auto_grow))
            labels = wanted.labels_of_parent_share()
            share = await self._create_share(kind.share, share_bytes, wanted.parameters, labels)
        if share is None or LABEL_NAME in share.labels:
            what = (
                "a volume that is not a share" if share is None else "the volume of another claim"
            )
            raise invalid(
                f"'{kind.share}' is {what}, so it cannot hold directories. Give the StorageClass's "
                "parameter 'share' another name."
            )
        if not share.directory_count and share.labels == wanted.labels_of_parent_share():
            await set_schedules(self._client, share.volume_id, wanted.parameters.schedules)
        return share

    async def _check_enforces_sizes(self, share: pb.Share) -> None:
        if not is_served(share):
            handle = ShareHandle(share.volume_id, share.uuid)
            share = await wait_for_share(self._client, handle, is_served, "started")
        if not share.report.enforces_sizes:
            raise failed_precondition(
                f"Share '{share.name}' cannot limit the size of a directory, because its server "
                f"{share.server} has no XFS project quotas. Run the share servers on kernels with "
                'CONFIG_XFS_QUOTA, or use a StorageClass with enforceSize: "false".'
            )

    async def delete(self, handle: ShareHandle) -> None:
        """The server removes a directory's files later, so they may use space a while longer."""
        share = await find_share(self._client, handle)
        if share is None:
            return
        if handle.directory_id:
            request = pb.DeleteShareDirectoryRequest(
                volume_id=handle.volume_id, directory_id=handle.directory_id
            )
            await self._client.call("DeleteShareDirectory", request)
            return
        # A clone lists the directories of its source, but no claim owns these copies.
        has_copies = LABEL_SOURCE in share.labels and share.directory_count > 0
        is_unused = not share.client_count and not share.report.mounted_from
        deletion = meta_pb2.DeleteVolumeRequest(
            volume_id=handle.volume_id, force=has_copies and is_unused
        )
        with contextlib.suppress(NotFoundError):
            await self._client.call("DeleteVolume", deletion)

    # --- Publish --------------------------------------------------------------------------------

    async def publish(
        self, handle: ShareHandle, request: csi.ControllerPublishVolumeRequest
    ) -> None:
        """The node waits for the server when it stages the share."""
        access = parse_access(request.volume_capability, of_share=True)
        await need_share(self._client, handle)
        publication = pb.PublishShareRequest(
            volume_id=handle.volume_id,
            directory_id=handle.directory_id,
            node_id=request.node_id,
            read_only=request.readonly or access.reads_only,
            single_node=access.single_node,
        )
        await self._client.call("PublishShare", publication)

    async def unpublish(self, handle: ShareHandle, node_id: str) -> None:
        """Returns once the server has applied it. An empty `node_id` means all nodes."""
        if await self._pools.uuid_of(handle.volume_id) == handle.uuid:
            request = pb.UnpublishShareRequest(
                volume_id=handle.volume_id, directory_id=handle.directory_id, node_id=node_id
            )
            await self._client.call("UnpublishShare", request, FENCE_SECONDS)

    # --- Questions, growth ----------------------------------------------------------------------

    async def describe(self, handle: ShareHandle) -> csi.ListVolumesResponse.Entry:
        return describe_share(await need_share(self._client, handle))[handle.directory_id]

    async def limit_capacity(
        self, response: csi.GetCapacityResponse, parameters: Parameters
    ) -> None:
        """Narrows `response`, which describes the share's pool, to what a share can offer."""
        kind = parameters.directory
        if kind is None:
            smallest = csi.CapacityRange(required_bytes=1)
            response.minimum_volume_size.value = size_for(smallest, SHARE_FILE_SYSTEM)
            return
        limit_bytes = used_bytes = 0
        if share := await self._share_named(kind.share):
            limit_bytes, used_bytes = _limit_of(share), share.report.used_bytes
        elif kind.share_bytes:
            limit_bytes = _limit(_new_share_bytes(kind), parameters.auto_grow)
        response.maximum_volume_size.value = min(limit_bytes, response.maximum_volume_size.value)
        response.available_capacity = min(limit_bytes - used_bytes, response.available_capacity)

    async def expand(self, handle: ShareHandle, wanted: csi.CapacityRange) -> int:
        """Returns the new size, once Pods can use it. The node has nothing to do."""
        share = await need_share(self._client, handle)
        if not handle.directory_id:
            size_bytes = await expand_volume(self._client, share, wanted)
            await wait_for_share(
                self._client,
                handle,
                lambda now: now.report.filled_bytes >= size_bytes,
                "grown its file system",
            )
            return size_bytes
        size_bytes = grown_size(wanted, share.directories[0].size_bytes)
        if size_bytes > share.directories[0].size_bytes:
            _check_fits(size_bytes, share.name, _limit_of(share))
            await refuse_slip(self._client, share, size_bytes)
            request = pb.ResizeShareDirectoryRequest(
                volume_id=handle.volume_id, directory_id=handle.directory_id, size_bytes=size_bytes
            )
            await self._client.call("ResizeShareDirectory", request)
        share = await wait_for_share(self._client, handle, _is_ready, "resized the directory")
        return share.directories[0].size_bytes


def _is_ready(share: pb.Share) -> bool:
    """Whether the directory is ready. The record must have only that one directory."""
    return share.directories[0].ready


def _new_share_bytes(kind: DirectoryClass) -> int:
    return size_for(
        csi.CapacityRange(required_bytes=min(kind.share_bytes, 2**63 - 1)), SHARE_FILE_SYSTEM
    )


def _limit(share_bytes: int, auto_grow: AutoGrow | None) -> int:
    """The size that a share reaches without an operator."""
    return max(share_bytes, auto_grow.limit_bytes if auto_grow else 0)


def _limit_of(share: pb.Share) -> int:
    return _limit(share.size_bytes, parse_auto_grow(context_of(share)))


def _check_fits(size_bytes: int, share_name: str, limit_bytes: int) -> None:
    """Directories may together promise more than their share has, but none may alone."""
    if size_bytes > limit_bytes:
        raise out_of_range(
            f"A directory of {size_bytes} bytes does not fit into share '{share_name}', which can "
            f"have {limit_bytes}. Ask for less, or enlarge the share: `curve share resize` if it "
            "exists, and otherwise shareSize in the StorageClass."
        )
