"""What the metaserver can be asked, in the domain's words: changes, attachments, watches, reads.

Owns: the way of a request from validated arguments to a committed answer. Knows no gRPC.
Invariants: changes are answered after commit (R16); an attach is answered only after every copyset
that the volume reaches has applied its fence (R12); reads see everything answered before them.
Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from dataclasses import dataclass, replace
from functools import partial

from curve_py.access.keyring import Keyring
from curve_py.errors import (
    ConflictError,
    CurveError,
    CurveTimeoutError,
    ErrorKind,
    ExistsError,
    FencedError,
    InvalidError,
    NotFoundError,
    UnavailableError,
    error_of_kind,
)
from curve_py.types import NODE_CHARACTERS_MAX, new_uuid, uuid_text
from curve_py.volume_map import check_numeric_address, split_address
from metaserver.domain.commands import (
    VERSION_MAX,
    VERSIONS_AHEAD,
    AttachVolume,
    Command,
    DetachVolume,
    InitCluster,
    PublishVolume,
    RaiseVersions,
    RegisterChunkserver,
    RegisterNode,
    ResizeVolume,
    UnpublishVolume,
)
from metaserver.domain.entities import (
    Attached,
    Attachment,
    Chunkserver,
    Cluster,
    Node,
    Postponed,
    Reason,
    Refusal,
    Result,
    Unpublished,
    Volume,
    ending,
    freeing,
)
from metaserver.domain.features import FOUNDING_REQUEST_ID
from metaserver.domain.fencing import revoked_max
from metaserver.domain.ports import ChunkserverGateway, UnreachableError
from metaserver.domain.publications import (
    NO_NODE,
    attached_by_hand,
    node_characters_max,
    node_to_forget,
    publications_max,
)
from metaserver.domain.reach import reached_copysets
from metaserver.domain.state import not_found
from metaserver.service.features import Features
from metaserver.service.foreign_stores import ForeignStores
from metaserver.service.health import DOWN_AFTER_SECONDS, Health
from metaserver.service.instances import Instances
from metaserver.service.maps import EncodedMap, Maps, needed_version
from metaserver.service.passes import until
from metaserver.service.replicator import Replicator
from metaserver.service.resize import Resizer
from metaserver.service.store_marks import StoreMarks

_log = logging.getLogger(__name__)

DEFAULT_POOL = "default"
ATTACH_SECONDS = 30.0
_VOLUMES_PER_SLICE = 5000  # looked at without a pause: some milliseconds
_LOOK_AGAIN_SECONDS = 1.0  # for a refused fence, which changes nothing of the volume
_POSTPONED_SECONDS = 1.5  # less than a client waits for one try; it then asks again
STUCK_REMEDY = (
    "Check that a majority of each copyset's chunkservers runs (`curve health`), and ask again."
)
_KIND_OF_REASON = {
    Reason.NOT_FOUND: ErrorKind.NOT_FOUND,
    Reason.EXISTS: ErrorKind.EXISTS,
    Reason.INVALID: ErrorKind.INVALID,
    Reason.CONFLICT: ErrorKind.CONFLICT,
    Reason.FENCED: ErrorKind.FENCED,
    Reason.NO_PLACEMENT: ErrorKind.NO_PLACEMENT,
    Reason.FULL: ErrorKind.NO_SPACE,
}


def now_ms() -> int:
    return time.time_ns() // 1_000_000


def error_of(refusal: Refusal) -> CurveError:
    return error_of_kind(_KIND_OF_REASON[refusal.reason], refusal.message, refusal.remedy)


def check_chunkserver(chunkserver: Chunkserver) -> None:
    """Raises InvalidError if a registration is malformed."""
    if len(chunkserver.store_id) != 16:
        raise InvalidError("A store id has 16 bytes.")
    check_numeric_address(chunkserver.data_address)
    split_address(chunkserver.admin_address)
    for what, name in (("zone", chunkserver.zone), ("server", chunkserver.server)):
        if not name or len(name) > NODE_CHARACTERS_MAX:
            raise InvalidError(
                f"A chunkserver's {what} is a name of 1 to {NODE_CHARACTERS_MAX} characters."
            )


@dataclass(frozen=True, slots=True)
class AttachAnswer:
    volume: Volume
    attachment: Attachment
    fenced: tuple[Attachment, ...]


class Metaserver:
    """One per process."""

    def __init__(
        self,
        replicator: Replicator,
        health: Health,
        gateway: ChunkserverGateway,
        features: Features,
        cluster_id: bytes,
        cluster_name: str,
        gateway_failover_seconds: float = DOWN_AFTER_SECONDS,
    ) -> None:
        self.replicator = replicator
        self.health = health
        self.features = features
        self.foreign_stores = ForeignStores(health)
        self.instances = Instances(gateway_failover_seconds, lambda: len(replicator.state.nodes))
        self.marks = StoreMarks(replicator, health)
        self._gateway = gateway
        self._cluster_id = cluster_id
        self._cluster_name = cluster_name
        self._resizer = Resizer(replicator, gateway, health)
        self._maps = Maps()
        self._map_turn = asyncio.Lock()

    # --- Cluster and topology -------------------------------------------------------------------

    async def found_cluster(self) -> None:
        """A leader's first duty: the cluster's identity, if there is none yet."""
        state = self.replicator.state
        removed = [s for s, c in state.chunkservers.items() if c.is_removed]
        self.health.reset(removed, state.silences.values())
        if state.cluster is None:
            cluster_id = self._cluster_id or new_uuid()
            await self.change(
                InitCluster(cluster_id, self._cluster_name, now_ms(), FOUNDING_REQUEST_ID)
            )

    def require_cluster(self, cluster_id: bytes) -> Cluster:
        """Raises unless `cluster_id` is this cluster's."""
        cluster = self.replicator.state.cluster
        if cluster is None:
            raise error_of_kind(ErrorKind.UNAVAILABLE, "The cluster has no identity yet.")
        if cluster.cluster_id != cluster_id:
            raise error_of_kind(
                ErrorKind.CONFLICT,
                f"The store is of cluster {uuid_text(cluster_id)}; this is "
                f"{uuid_text(cluster.cluster_id)}.",
                "Check the list of metaservers in the chunkserver's configuration.",
            )
        return cluster

    def check_version(self, known: int) -> None:
        """Of what somebody else has: the state's are raised above it. Raises InvalidError."""
        if known > max(VERSION_MAX, self.replicator.state.counters.version):
            raise InvalidError(f"No metaserver has ever given the version {known}.")

    async def register_chunkserver(self, chunkserver: Chunkserver) -> Chunkserver:
        """Commits it if it is new or has moved."""
        check_chunkserver(chunkserver)
        self.replicator.require_leader()
        known = self.replicator.state.chunkservers.get(chunkserver.store_id)
        if known is not None and not known.is_removed:
            if known == replace(
                chunkserver,
                registered_at_ms=known.registered_at_ms,
                life=known.life,
                disk_class=known.disk_class,
                maintenance_until_ms=known.maintenance_until_ms,
            ):
                return known
            if known.data_address != chunkserver.data_address and self.health.may_be_served(
                chunkserver.store_id
            ):
                raise ExistsError(
                    f"The store {uuid_text(chunkserver.store_id)} is served at "
                    f"{known.data_address}, or was a moment ago.",
                    "If it has moved, this goes on by itself. A copy of a store must never run.",
                )
        result = await self.change(
            RegisterChunkserver(
                store_id=chunkserver.store_id,
                data_address=chunkserver.data_address,
                admin_address=chunkserver.admin_address,
                http_address=chunkserver.http_address,
                zone=chunkserver.zone,
                server=chunkserver.server,
                capacity_bytes=chunkserver.capacity_bytes,
                at_ms=now_ms(),
            )
        )
        assert isinstance(result, Chunkserver)
        return result

    async def register_node(self, command: RegisterNode) -> Node:
        """Commits it if it is new or another than before."""
        state = await self.replicator.read_barrier()
        known = state.nodes.get(command.node_id)
        if known is not None and (known.zone, known.volumes_max) == (
            command.zone,
            command.volumes_max,
        ):
            return known
        command = replace(command, characters_max=node_characters_max(command))
        result = await self.change(replace(command, instead_of=node_to_forget(state)))
        assert isinstance(result, Node)
        return result

    # --- Changes --------------------------------------------------------------------------------

    async def change(self, command: Command) -> Result:
        """Commits it; a refusal is raised as CurveError. A command that a snapshot, clone or
        rollback has postponed is proposed again once that has finished.
        """
        return await self._settle(partial(self.replicator.submit, command))

    async def resize(self, command: ResizeVolume, seconds: float) -> Result:
        """R12: commits it after the copysets that the new size adds have the volume's fence."""
        seconds = min(seconds, ATTACH_SECONDS)
        return await self._settle(partial(self._resizer.resize, command, seconds))

    async def _settle(self, submit: Callable[[], Awaitable[Result]]) -> Result:
        deadline = time.monotonic() + _POSTPONED_SECONDS
        while isinstance(result := await submit(), Postponed):
            seconds = deadline - time.monotonic()
            is_free = partial(self._is_free, result.volume_id)
            if not (result.volume_id and await until(self.replicator, is_free, seconds)):
                raise CurveTimeoutError(result.message, STUCK_REMEDY)
        if isinstance(result, Refusal):
            raise error_of(result)
        return result

    def _is_free(self, volume_id: int) -> bool:
        return not self.replicator.state.is_busy(volume_id)

    # --- Attachments ----------------------------------------------------------------------------

    async def attach(
        self, command: AttachVolume, seconds: float, continues_epoch: int = 0
    ) -> AttachAnswer:
        """R12. Asked again with the same request id, it joins the attach that is under way."""
        volume = self.replicator.state.find_volume(command.name, command.volume_id)
        if command.gateway:  # an older metaserver may be a member while nothing is exported
            self.replicator.require_leader()
            if volume is None or volume.volume_id not in self.replicator.state.exports:
                raise FencedError("The volume is not exported on gateways.")
        if command.continues:
            self.replicator.require_leader()
            volume_id = volume.volume_id if volume else command.volume_id
            self._check_known(volume_id, command.continues, continues_epoch)
        if volume is not None:
            command = replace(command, revoked_max=revoked_max(volume, command.continues))
        result = await self.change(command)
        assert isinstance(result, Attached)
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
        with self.replicator.watches.volume(attachment.volume_id) as changed:
            while True:
                changed.clear()
                self.replicator.require_leader()
                volume, current = self._still_attached(
                    attachment.volume_id, attachment.attachment_id, attachment.epoch
                )
                if volume.is_active(current):
                    return volume
                if refused := self.health.fence_refused.get(attachment.volume_id):
                    raise refused
                with contextlib.suppress(TimeoutError):
                    await asyncio.wait_for(changed.wait(), _LOOK_AGAIN_SECONDS)

    def _check_known(self, volume_id: int, attachment_id: int, epoch: int) -> None:
        """Raises UnavailableError where nobody can say that it has ended. `epoch` 0: not told."""
        counters, volume = (
            self.replicator.state.counters,
            self.replicator.state.volumes.get(volume_id),
        )
        if (
            attachment_id >= counters.next_attachment_id
            or volume_id >= counters.next_volume_id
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
        volume = self.replicator.state.volumes.get(volume_id)
        if volume is None or volume.trashed:
            raise FencedError("The volume was deleted.")
        attachment = volume.attachment(attachment_id)
        if attachment is None:
            newest = max(volume.attachments, key=lambda a: a.epoch, default=None)
            if newest is None:
                raise FencedError(f"Volume '{volume.name}' was detached.")
            raise FencedError(f"Volume '{volume.name}' was attached elsewhere by {newest.holder}.")
        return volume, attachment

    async def detach(self, command: DetachVolume) -> Result:
        """Committed; the fence that shuts the attachment out is raised in the background."""
        if len(command.attach_request_id) not in (0, 16):
            raise InvalidError("A request id has 16 bytes.")
        return await self.change(command)

    async def shut_out(self, volume_id: int, seconds: float) -> None:
        """R12: returns once every attachment that has ended is fenced everywhere."""
        volume = self.replicator.state.volumes.get(volume_id)
        if volume is not None:
            await self._await_fence(volume_id, volume.fence_seq, seconds)

    async def publish(self, command: PublishVolume) -> Result:
        """Committed: the node may attach it.

        Not while somebody has it attached there by hand: the node's driver would take his place,
        and the end of the publication his attachment.
        """
        volume = (await self.replicator.read_barrier()).volumes.get(command.volume_id)
        if volume is not None:
            if by_hand := attached_by_hand(volume, command.node_id):
                raise ConflictError(
                    f"Volume '{volume.name}' is attached by {by_hand.holder}.",
                    f"{freeing(volume, by_hand)}.",
                )
            command = replace(command, publications_max=publications_max(volume))
        return await self.change(command)

    async def unpublish(self, command: UnpublishVolume, seconds: float) -> Unpublished:
        """R12: answered only once the node's fence is everywhere.

        A controller asks again for what it was answered already. What somebody has attached there
        by hand since then stays.
        """
        result = await self._unpublish(command)
        assert isinstance(result, Unpublished)
        await self._await_fence(result.volume_id, result.fence_seq, seconds)
        return result

    async def _unpublish(self, command: UnpublishVolume) -> Result:
        volumes, volume_id = self.replicator.state.volumes, command.volume_id
        if attached_by_hand(volumes.get(volume_id), command.node_id):
            # Changes nothing, but a publication that was on its way is there afterwards.
            nothing = replace(command, request_id=new_uuid(), node_id=NO_NODE)
            result = await self.change(nothing)
            volumes = self.replicator.state.volumes
            if attached_by_hand(volumes.get(volume_id), command.node_id):
                return result
        return await self.change(command)

    async def _await_fence(self, volume_id: int, fence_seq: int, seconds: float) -> None:
        try:
            async with asyncio.timeout(min(seconds, ATTACH_SECONDS)):
                await self._fence_reached(volume_id, fence_seq)
        except TimeoutError:
            raise CurveTimeoutError(
                "Not every copyset has confirmed yet that whoever had the volume is fenced.",
                "Check that a majority of each copyset's chunkservers runs (curve task list says "
                "what waits), and ask again.",
            ) from None

    async def _fence_reached(self, volume_id: int, fence_seq: int) -> None:
        with self.replicator.watches.volume(volume_id) as changed:
            while True:
                changed.clear()
                self.replicator.require_leader()
                state = self.replicator.state
                volume = state.volumes.get(volume_id)
                if volume is None:
                    if (
                        volume_id not in state.deletions
                        or volume_id in self.health.deleted_in_reach
                    ):
                        return
                elif volume.fenced_seq >= fence_seq or not volume.was_active:
                    return
                elif refused := self.health.fence_refused.get(volume_id):
                    raise refused
                with contextlib.suppress(TimeoutError):
                    await asyncio.wait_for(changed.wait(), _LOOK_AGAIN_SECONDS)

    # --- Volume maps ----------------------------------------------------------------------------

    def encode_map(
        self, volume: Volume, attachment: Attachment, issuer: Keyring | None
    ) -> EncodedMap:
        return self._maps.encode(self.replicator.state, volume, attachment, issuer)

    async def volume_map(
        self, volume_id: int, attachment_id: int, epoch: int, issuer: Keyring | None
    ) -> EncodedMap:
        await self.replicator.read_barrier()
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
    ) -> AsyncIterator[EncodedMap]:
        """A new map whenever something that the volume depends on is newer than `known_version`.

        A ticket that is older than `issuer` is replaced at once. `goes_on` is asked at each
        wake-up. Raises FencedError at the end of the attachment.
        """
        await self.replicator.read_barrier()
        self.check_version(known_version)
        needs_ticket = issuer is not None and issuer.generation > known_generation
        with self.replicator.watches.volume(volume_id) as changed:
            while goes_on():
                changed.clear()
                self.replicator.require_leader()
                volume, attachment = self._still_attached(volume_id, attachment_id, epoch)
                state = self.replicator.state
                if needed_version(state, volume) <= known_version:
                    if state.map_version(volume) < known_version:  # it came back from an older one
                        await self.change(RaiseVersions(known_version + VERSIONS_AHEAD))
                    if not needs_ticket:
                        await changed.wait()
                        continue
                async with self._map_turn:
                    # A change of the copysets wakes thousands: heartbeats are served in between.
                    await asyncio.sleep(0)
                    self.replicator.require_leader()
                    volume, attachment = self._still_attached(volume_id, attachment_id, epoch)
                    made = self.encode_map(volume, attachment, issuer)
                known_version, needs_ticket = made.map_version, False
                yield made

    # --- Reads ----------------------------------------------------------------------------------

    async def get_volume(self, name: str, volume_id: int) -> Volume:
        state = await self.replicator.read_barrier()
        volume = state.find_volume(name, volume_id)
        if volume is None:
            noun = "snapshot" if "@" in name else "volume"
            raise NotFoundError(not_found(name, volume_id), f"See: curve {noun} list")
        return volume

    async def list_volumes(
        self, after_volume_id: int, limit: int, node_id: str = ""
    ) -> Sequence[Volume]:
        """In order of id; with `node_id` those that it has attached."""
        state = await self.replicator.read_barrier()
        if not node_id:
            return state.volumes_after(after_volume_id, limit)
        found: list[Volume] = []
        for number, volume in enumerate(list(state.volumes.values()), 1):
            if volume.volume_id > after_volume_id and any(
                a.node_id == node_id for a in volume.attachments
            ):
                found.append(volume)
            if number % _VOLUMES_PER_SLICE == 0:
                await asyncio.sleep(0)
        return sorted(found, key=lambda volume: volume.volume_id)[:limit]

    async def volume_space(self, volume: Volume) -> dict[bytes, int | None]:
        """Bytes allocated for it by store; None where the chunkserver does not answer."""
        state = self.replicator.state
        stores = sorted({s for c in reached_copysets(state, volume) for s in state.members_of(c)})

        async def ask(store_id: bytes) -> int | None:
            address = state.chunkservers[store_id].admin_address
            try:
                return await self._gateway.volume_bytes(address, store_id, volume.volume_id)
            except UnreachableError:
                return None

        answers = await asyncio.gather(*(ask(store_id) for store_id in stores))
        return dict(zip(stores, answers, strict=True))
