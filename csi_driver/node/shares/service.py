"""The node's calls for a share, or for a directory of one: an NFS mount, and bind mounts of it.

Invariants: the path to mount and the access come from the metaservers' record, never from a
request's context; only a volume that is published to this node is mounted; no call looks at a
mounted share's files, because that would wait while the server is away (mounts.py has the
exceptions). Thread: the asyncio loop; the caller keeps calls for one volume apart (in_flight.py).
"""

from __future__ import annotations

import asyncio
import contextlib
from dataclasses import dataclass

from csi_driver.failures import (
    already_exists,
    failed_precondition,
    no_staging_directory,
    unavailable,
)
from csi_driver.mounter.client import Mounter
from csi_driver.node.shares.mounts import (
    Answer,
    answer_of,
    mounts_of,
    owner_of,
    source_of,
    unmount_share,
)
from csi_driver.node.shares.stats import stats_of
from csi_driver.node.shares.takeover_watch import TakeoverWatch
from csi_driver.node.targets import check_only_target, confirm_target
from csi_driver.proto import csi_pb2 as csi
from csi_driver.request.capabilities import Access
from csi_driver.request.handle import ShareHandle
from csi_driver.request.nfs_options import address_options, nfs_options
from csi_driver.share_records import (
    describe_share,
    find_share,
    need_share,
    publication_of,
    wait_for_share,
)
from curve_py.client.agent import AsyncAgentClient
from curve_py.errors import CurveTimeoutError
from curve_py.linux.mount_table import Mount, mounts_apart_from
from curve_py.proto import agent_pb2
from curve_py.service.meta_client import AsyncMetaClient

_MOUNT_SECONDS = 40.0  # longer than a takeover
_RENEW_SECONDS = 5.0
_STATS_SECONDS = 10.0


@dataclass(eq=False)
class ShareNode:
    """Every method raises CsiError and CurveError. Paths are as the mount table writes them."""

    _node_id: str
    _client: AsyncMetaClient
    _agent: AsyncAgentClient
    _mounter: Mounter
    _watch: TakeoverWatch

    # --- Stage ----------------------------------------------------------------------------------

    async def stage(self, handle: ShareHandle, access: Access, path: str) -> None:
        share = await need_share(self._client, handle)
        # Not `access.reads_only`: of a claim's access modes, the kubelet passes only the first.
        publication = publication_of(share, handle, self._node_id)
        if publication is None:
            raise failed_precondition(
                f"Volume {handle} is not published to node {self._node_id}. "
                "ControllerPublishVolume does that first."
            )
        reads_only = publication.read_only or access.mounts_read_only
        staged = await self._staged_at(handle, path)
        if staged is None:
            await self._check_directory(path)
        elif staged.read_only != reads_only:
            raise already_exists(f"{path} has the volume mounted in another way.")
        route = await self._route(handle)  # a mount that is there may have lost its route
        if staged is None:
            options = [
                *nfs_options(access.mount_flags),
                *address_options(route.address, route.port),
                "ro" if reads_only else "rw",
            ]
            await self._mounter.mount_nfs(source_of(share, handle), path, options, _MOUNT_SECONDS)
            if await self._mount_at(handle, path) is None:  # `nofail` hides some failures
                raise failed_precondition(f"Share '{share.name}' was not mounted at {path}.")
        self._watch.mounts_changed()

    async def _mount_at(self, handle: ShareHandle, path: str) -> Mount | None:
        """Raises CsiError if something else is mounted there."""
        found = await self._mounter.mounts(path)
        if found and owner_of(found[-1]) != handle:
            raise failed_precondition(f"{path} has {found[-1].source} mounted, not this volume.")
        return found[-1] if found else None

    async def _staged_at(self, handle: ShareHandle, path: str) -> Mount | None:
        """As `_mount_at`, but removes a stale mount. Pods that still have it are in nobody's way,
        because each new mount has a superblock of its own.
        """
        staged = await self._mount_at(handle, path)
        if staged is None or await answer_of(self._mounter, path) is not Answer.STALE:
            return staged
        await unmount_share(self._mounter, handle, path)
        return None

    async def _check_directory(self, path: str) -> None:
        kind, _, _ = await self._mounter.look(path, follow=False)
        if kind != "directory":
            raise no_staging_directory(path)

    async def _route(self, handle: ShareHandle) -> agent_pb2.RoutedShare:
        await wait_for_share(self._client, handle, lambda share: not share.problem, "started")
        try:
            return await self._agent.route_share(handle.volume_id)
        except CurveTimeoutError as error:
            share = await need_share(self._client, handle)
            cause = share.problem or share.report.warning or error
            raise unavailable(f"Share '{share.name}' cannot be mounted yet. {cause}") from None

    async def unstage(self, handle: ShareHandle, path: str) -> None:
        """Leaves a mount of something else at `path` alone."""
        if held := mounts_apart_from(mounts_of(await self._mounter.mounts(), handle), path):
            raise failed_precondition(f"Volume {handle} is still mounted at {held[0].target}.")
        if await unmount_share(self._mounter, handle, path) is None:
            # This may release the last copy of the mount, which is slow without a server.
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(self._mounter.renew_directory(path), _RENEW_SECONDS)
        self._watch.mounts_changed()

    # --- Publish --------------------------------------------------------------------------------

    async def publish(
        self, handle: ShareHandle, access: Access, staging: str, target: str, readonly: bool
    ) -> None:
        """Needs no metaserver while the volume is staged and routed."""
        staged = await self._staged_at(handle, staging)
        routed = {share.volume_id for share in (await self._agent.list()).shares}
        if staged is None or handle.volume_id not in routed:
            # The kubelet stages once for all Pods of the node, whatever was lost since then.
            await self.stage(handle, access, staging)
            staged = await self._mount_at(handle, staging)
        if staged is None:
            raise failed_precondition(f"Volume {handle} is not staged on this node.")
        reads_only = readonly or staged.read_only or access.mounts_read_only
        if published := await self._mount_at(handle, target):
            await confirm_target(self._mounter, published, reads_only)
            return
        if access.single_writer:
            check_only_target(mounts_of(await self._mounter.mounts(), handle), staging, target)
        await self._mounter.make_directory(target)
        await self._mounter.bind(staging, target, read_only=reads_only)

    async def unpublish(self, handle: ShareHandle, target: str) -> None:
        if other := await unmount_share(self._mounter, handle, target):
            raise failed_precondition(f"{target} has {other.source} mounted, not volume {handle}.")
        self._watch.mounts_changed()
        await self._mounter.remove(target)

    # --- Questions ------------------------------------------------------------------------------

    async def stats(self, handle: ShareHandle) -> csi.NodeGetVolumeStatsResponse:
        """With the share's warnings as the condition. Whether the mount works is not asked here."""
        share = await find_share(self._client, handle, _STATS_SECONDS)
        return stats_of(share, handle, self._node_id)

    async def size(self, handle: ShareHandle) -> int:
        entries = describe_share(await need_share(self._client, handle))
        return entries[handle.directory_id].volume.capacity_bytes
