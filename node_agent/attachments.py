"""How this agent makes and ends its attachments at the metaservers, also those that no open volume
knows of.

One that is left keeps other nodes out. Invariants: none is ended but the agent's own (identity.py);
a volume is opened again only by the attachment that its record names (R12). Thread: the asyncio
loop.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from curve_py.base.backoff import Backoff
from curve_py.base.chart import by_place
from curve_py.base.command_text import command_text
from curve_py.client import AsyncCluster, AsyncVolume, AttachMode
from curve_py.client.core.attachment import DETACH_SECONDS, attach_request
from curve_py.errors import ConflictError, CurveError, FencedError, NotFoundError
from curve_py.proto import agent_pb2, meta_pb2
from curve_py.records.volumes import VolumeInfo, volume_info
from node_agent.identity import Identity
from node_agent.records import Record

_RETRY_SECONDS = 2.0
_RETRY_SECONDS_MAX = 10.0


class Attachments:
    """Of one agent."""

    def __init__(self, cluster: AsyncCluster, identity: Identity) -> None:
        self._cluster, self._identity = cluster, identity
        self._is_sweeping = self._is_sweep_due = False

    async def open(
        self,
        record: Record,
        on_change: Callable[[], None],
        *,
        steal: bool = False,
        spares_others: bool = False,
        raw: bool = False,
        published: bool = False,
        migrate: bool = False,
    ) -> AsyncVolume:
        """A new attachment (R12); of a record that has one it continues that one."""
        mode = AttachMode.EXCLUSIVE
        if record.read_only:
            mode = AttachMode.READ_ONLY
        elif record.shared:
            mode = AttachMode.SHARED
        if not steal and not published:
            await self._check_other_agents(record)
        identity = self._identity
        request = attach_request(
            "",
            mode,
            identity.holder,
            steal=steal and not spares_others,
            raw=raw,
            migrate=migrate,
            node_id=identity.node_id,
        )
        request.volume_id = record.volume_id
        # Who goes on with an attachment leaves the content as it was when that was made: a
        # published volume that is new stays new. It is let in by `continues` alone.
        request.published = published or record.attachment_id != 0
        request.continues_attachment_id = record.attachment_id
        request.continues_epoch = record.epoch
        return await self._cluster.volumes().attach(request, mode, on_change)

    def check_publication(
        self, volume: meta_pb2.Volume, request: agent_pb2.AttachDeviceRequest
    ) -> None:
        """Raises ConflictError for who attaches by hand what is published to this node: with the
        publication every attachment of the node ends, in the middle of a repair.
        """
        node_id = self._identity.node_id
        if request.published or all(each.node_id != node_id for each in volume.publications):
            return
        if volume.is_share:  # even a steal would only get the device that the server has mounted
            raise ConflictError(
                f"Volume '{volume.name}' is a share, which this node serves.",
                command_text(
                    "`curve volume repair {}` repairs its file system. For other work, attach it "
                    "with --steal on another node, or after stopping this node's share server. "
                    "On a cluster of `curve up`, --steal is enough.",
                    volume.name,
                ),
            )
        if not request.steal:
            raise ConflictError(
                f"Volume '{volume.name}' is published to this node, and will be taken away from it "
                "with all that is attached here.",
                by_place(
                    "Once nothing uses it here, ",
                    "End the pods that use it and try again once `curve volume show` names no "
                    "node; where Kubernetes has forgotten it, ",
                )
                + command_text(
                    "run `curve volume unpublish {} --node {}` with a provisioner's key.",
                    volume.name,
                    node_id,
                ),
            )

    async def _check_other_agents(self, record: Record) -> None:
        """The metaservers take every attachment of the node for this agent's, which a new one of it
        replaces. Raises ConflictError; FencedError where the record's own was replaced like that.

        A publication is the node's, whichever agent it has: it needs no look.
        """
        request = meta_pb2.GetVolumeRequest(volume_id=record.volume_id)
        volume = volume_info(await self._cluster.client.call("GetVolume", request))
        for attachment in volume.attachments:
            is_known = attachment.attachment_id == record.attachment_id
            is_ours = is_known or self._identity.owns(attachment)
            if is_ours or not self._identity.is_of_node(attachment):
                continue
            text = f"Volume '{volume.name}' is attached by another agent: {attachment.holder}."
            if record.attachment_id:
                raise FencedError(text)
            raise ConflictError(
                text,
                "Unmount it and detach it by that agent first; `curve volume attach --steal` takes "
                "it over, as after a reinstallation. Each agent needs a node_id of its own.",
            )

    async def sweep(self, is_used: Callable[[VolumeInfo], bool]) -> None:
        """Ends this agent's own of volumes that are not used. Tries until metaservers answer; who
        comes while another one is at it has that one look once more.
        """
        self._is_sweep_due = True
        if self._is_sweeping:
            return
        self._is_sweeping = True
        backoff = Backoff(_RETRY_SECONDS, _RETRY_SECONDS_MAX)
        try:
            while self._is_sweep_due:
                self._is_sweep_due = False
                try:
                    async for volume in self._cluster.volumes().list(self._identity.node_id):
                        if not is_used(volume):
                            await self._end_own(volume)
                except CurveError:
                    self._is_sweep_due = True
                    await asyncio.sleep(backoff.next_seconds())
        finally:
            self._is_sweeping = False

    async def _end_own(self, volume: VolumeInfo) -> None:
        """Those that the volume was listed with. Raises CurveError."""
        for attachment in volume.attachments:
            if self._identity.owns(attachment):
                await self._end(volume.volume_id, attachment.attachment_id)

    async def try_to_end(self, record: Record) -> bool:
        """The one that the record names, and whatever came of an attach that was cut off. False:
        no metaserver answers.
        """
        request = meta_pb2.GetVolumeRequest(volume_id=record.volume_id)
        try:
            # First, also when it has ended: an attach that was asked for before is decided before.
            await self._end(record.volume_id, record.attachment_id)
            volume = await self._cluster.client.call("GetVolume", request, DETACH_SECONDS)
            await self._end_own(volume_info(volume))
        except NotFoundError:  # it was deleted
            return True
        except CurveError:
            return False
        return True

    async def _end(self, volume_id: int, attachment_id: int) -> None:
        request = meta_pb2.DetachVolumeRequest(volume_id=volume_id, attachment_id=attachment_id)
        await self._cluster.client.call("DetachVolume", request, DETACH_SECONDS)
