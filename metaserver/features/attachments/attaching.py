"""The leader's part in attaching and publishing volumes, and in keeping clients' maps current.

Invariant: an attach is answered only after every copyset that the volume reaches has applied its
fence (R12). Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass, replace

from curve_py.access.keyring import Keyring
from curve_py.base.supervisor import wait_for
from curve_py.base.types import new_uuid
from curve_py.errors import ConflictError, CurveTimeoutError, FencedError, UnavailableError
from metaserver.domain.cluster import VERSIONS_AHEAD, RaiseVersions
from metaserver.domain.fencing import revoked_max
from metaserver.features.attachments.commands.attaching import AttachVolume, LocateAttachment
from metaserver.features.attachments.commands.publications import (
    NO_NODE,
    PublishVolume,
    UnpublishVolume,
    attached_by_hand,
    publications_max,
)
from metaserver.features.attachments.maps import EncodedMap, Maps, needed_version
from metaserver.features.attachments.places import zone_of
from metaserver.features.attachments.records import Attachment, Published, Unpublished
from metaserver.features.pools.records import Locality
from metaserver.features.volumes.records import Volume, ending, freeing, plain_id
from metaserver.service.metaserver import ATTACH_SECONDS, FENCE_LOOK_SECONDS, Metaserver

_LOCATIONS_AT_ONCE = 8


@dataclass(frozen=True, slots=True)
class AttachAnswer:
    volume: Volume
    attachment: Attachment
    fenced: tuple[Attachment, ...]


class Attachments:
    def __init__(self, metaserver: Metaserver) -> None:
        self._meta = metaserver
        self._replicator = metaserver.replicator
        self._maps = Maps()
        self._map_turn = asyncio.Lock()
        self._locating = asyncio.Semaphore(_LOCATIONS_AT_ONCE)

    async def attach(
        self, command: AttachVolume, seconds: float, continues_epoch: int = 0
    ) -> AttachAnswer:
        """R12. Asked again with the same request id, it joins the attach that is under way."""
        volume = self._replicator.state.find_volume(command.name, command.volume_id)
        if command.gateway:
            self._replicator.require_leader()
            if volume is None or volume.volume_id not in self._replicator.state.exports:
                raise FencedError("The volume is not exported on gateways.")
        if command.continues:
            self._replicator.require_leader()
            volume_id = volume.volume_id if volume else command.volume_id
            self._check_known(volume_id, command.continues, continues_epoch)
        if volume is not None:
            command = replace(command, revoked_max=revoked_max(volume, command.continues))
        result = await self._meta.change(command)
        attachment = result.attachment
        try:
            async with asyncio.timeout(min(seconds, ATTACH_SECONDS)):
                volume = await self._fenced_everywhere(attachment)
        except TimeoutError:
            name = volume.name if volume else command.name
            raise CurveTimeoutError(
                "Not every copyset has confirmed the attachment yet.",
                "Check that a majority of each copyset's chunkservers runs (`curve task list` says "
                f"what waits) and ask again; {ending(name, attachment.attachment_id)} "
                "ends what is left of this attach.",
            ) from None
        return AttachAnswer(volume, attachment, result.fenced)

    async def _fenced_everywhere(self, attachment: Attachment) -> Volume:
        with self._replicator.watches.volume(attachment.volume_id) as changed:
            while True:
                changed.clear()
                self._replicator.require_leader()
                volume, current = self._still_attached(
                    attachment.volume_id, attachment.attachment_id, attachment.epoch
                )
                if volume.is_active(current):
                    return volume
                if refused := self._meta.health.fence_refused.get(attachment.volume_id):
                    raise refused
                await wait_for(changed, FENCE_LOOK_SECONDS)

    def _check_known(self, volume_id: int, attachment_id: int, epoch: int) -> None:
        """Raises UnavailableError where nobody can say that it has ended. `epoch` 0: not told."""
        counters, volume = (
            self._replicator.state.counters,
            self._replicator.state.volumes.get(volume_id),
        )
        if (
            attachment_id >= counters.next_attachment_id
            or plain_id(volume_id) >= counters.next_volume_id
            or (volume is not None and epoch >= volume.next_epoch)
        ):
            raise UnavailableError(
                f"These metaservers never gave out attachment {attachment_id}.",
                "They have lost what they knew: see docs/guides/recovery.md, When most"
                " metaservers are lost.",
            )

    def _still_attached(
        self, volume_id: int, attachment_id: int, epoch: int
    ) -> tuple[Volume, Attachment]:
        self._check_known(volume_id, attachment_id, epoch)
        volume = self._replicator.state.volumes.get(volume_id)
        if volume is None or volume.trashed:
            raise FencedError("The volume was deleted.")
        attachment = volume.attachment(attachment_id)
        if attachment is None:
            newest = max(volume.attachments, key=lambda a: a.epoch, default=None)
            if newest is None:
                raise FencedError(f"Volume '{volume.name}' was detached.")
            raise FencedError(f"Volume '{volume.name}' was attached elsewhere by {newest.holder}.")
        return volume, attachment

    async def publish(self, command: PublishVolume) -> Published:
        """Committed: the node may attach it.

        Not while somebody has it attached there by hand: the node's driver would take his place,
        and the end of the publication his attachment.
        """
        volume = (await self._replicator.read_barrier()).volumes.get(command.volume_id)
        if volume is not None:
            if by_hand := attached_by_hand(volume, command.node_id):
                raise ConflictError(
                    f"Volume '{volume.name}' is attached by {by_hand.holder}.",
                    f"{freeing(self._replicator.state.nodes, volume, by_hand)}.",
                )
            command = replace(command, publications_max=publications_max(volume))
        return await self._meta.change(command)

    async def unpublish(self, command: UnpublishVolume, seconds: float) -> Unpublished:
        """R12: answered only once the node's fence is everywhere.

        A controller asks again for what it was answered already. What somebody has attached there
        by hand since then stays.
        """
        result = await self._unpublish(command)
        await self._meta.await_fence(result.volume_id, result.fence_seq, seconds)
        return result

    async def _unpublish(self, command: UnpublishVolume) -> Unpublished:
        volumes, volume_id = self._replicator.state.volumes, command.volume_id
        if attached_by_hand(volumes.get(volume_id), command.node_id):
            # Changes nothing, but a publication that was on its way is there afterwards.
            nothing = replace(command, request_id=new_uuid(), node_id=NO_NODE)
            result = await self._meta.change(nothing)
            volumes = self._replicator.state.volumes
            if attached_by_hand(volumes.get(volume_id), command.node_id):
                return result
        return await self._meta.change(command)

    def encode_map(
        self, volume: Volume, attachment: Attachment, issuer: Keyring | None
    ) -> EncodedMap:
        return self._maps.encode(self._replicator.state, volume, attachment, issuer)

    async def volume_map(
        self, volume_id: int, attachment_id: int, epoch: int, issuer: Keyring | None
    ) -> EncodedMap:
        await self._replicator.read_barrier()
        volume, attachment = self._still_attached(volume_id, attachment_id, epoch)
        return self.encode_map(volume, attachment, issuer)

    async def watch_map(
        self,
        volume_id: int,
        attachment_id: int,
        epoch: int,
        known_version: int,
        issuer: Keyring | None = None,
        known_generation: int = 0,
        goes_on: Callable[[], bool] = lambda: True,
        place: tuple[str, str] | None = None,
        follows_moves: bool = False,
    ) -> AsyncIterator[EncodedMap]:
        """A new map whenever something that the volume depends on is newer than `known_version`.

        A ticket that is older than `issuer` is replaced at once. `goes_on` is asked at each
        wake-up. Raises FencedError at the end of the attachment. The client's `place`, a host and a
        zone, is recorded once the pool has locality, if the attachment lacks it. If the client
        `follows_moves`, the stream ends after the first map of a move, so that the next one can
        confirm that map (R27).
        """
        await self._replicator.read_barrier()
        self._meta.check_version(known_version)
        needs_ticket = issuer is not None and issuer.generation > known_generation
        confirmed = known_version if follows_moves else 0
        with (
            self._replicator.watches.volume(volume_id) as changed,
            self._meta.map_watches.opened(attachment_id, confirmed),
        ):
            while goes_on():
                changed.clear()
                self._replicator.require_leader()
                volume, attachment = self._still_attached(volume_id, attachment_id, epoch)
                state = self._replicator.state
                move = state.transfers.moves.get(volume_id)
                if follows_moves and move and confirmed < move.transfer_id <= known_version:
                    return
                if place and state.pools[volume.pool_id].locality is not Locality.OFF:
                    await self._locate(attachment, *place)
                    place = None
                    continue
                if needed_version(state, volume) <= known_version:
                    if state.map_version(volume) < known_version:  # it came back from an older one
                        await self._meta.change(RaiseVersions(known_version + VERSIONS_AHEAD))
                    if not needs_ticket:
                        await changed.wait()
                        continue
                async with self._map_turn:
                    # A change of the copysets wakes thousands: heartbeats are served in between.
                    await asyncio.sleep(0)
                    self._replicator.require_leader()
                    volume, attachment = self._still_attached(volume_id, attachment_id, epoch)
                    made = self.encode_map(volume, attachment, issuer)
                known_version, needs_ticket = made.map_version, False
                yield made

    async def _locate(self, attachment: Attachment, host: str, zone: str) -> None:
        host = host or attachment.node_id
        if attachment.host or attachment.zone or not (host or zone):
            return
        async with self._locating:
            zone = zone or zone_of(self._replicator.state, host)
            command = LocateAttachment(attachment.volume_id, attachment.attachment_id, host, zone)
            with contextlib.suppress(ConflictError):  # the client needs its maps all the same
                await self._replicator.submit(command)
