"""Commands to chunkservers over gRPC (curve.v1.ChunkserverAdmin), as the domain's gateway.

Owns: one signed channel per store, to its last address, deadlines, the mapping of every failure to
UnreachableError (the caller tries again). Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable, Hashable, Iterable, Sequence
from dataclasses import asdict, dataclass
from typing import Any

import grpc.aio

from curve_py.access.credential import Credential
from curve_py.base.types import PROTOCOL_VERSION
from curve_py.proto import chunkserver_pb2 as pb
from curve_py.proto import chunkserver_pb2_grpc, common_pb2
from curve_py.proto.activity_pb2 import ByCopyset, IoCounters, TakeIoCountersRequest
from curve_py.records.by_name import record_from
from curve_py.service.channel import AsyncSignedChannel
from curve_py.service.connection_options import OWN_CONNECTION
from curve_py.service.rpc_errors import from_rpc_error
from metaserver.domain.old_formats import stores_are_at_floor
from metaserver.domain.ports import (
    ChangeOutcome,
    CheckOutcome,
    CopysetOutcome,
    Genesis,
    IdListing,
    MemberChange,
    Survivor,
    UnreachableError,
    VolumeExtent,
    WriteOffStep,
)
from metaserver.domain.state import MetaState
from metaserver.features.chunkservers.records import Chunkserver
from metaserver.features.replicas.records import Tie

_WRITE_OFF_STEPS = {
    WriteOffStep.HOLD: pb.WRITE_OFF_STEP_HOLD,
    WriteOffStep.LEAD: pb.WRITE_OFF_STEP_LEAD,
    WriteOffStep.ADMIT: pb.WRITE_OFF_STEP_ADMIT,
    WriteOffStep.ABANDON: pb.WRITE_OFF_STEP_ABANDON,
    WriteOffStep.LEAD_ALONE: pb.WRITE_OFF_STEP_LEAD_ALONE,
}
_CALL_SECONDS = 2.0
_ORDERS_AT_ONCE = 512  # more would be over before they were sent
_FORM_SECONDS = 10.0
_TRACE_GRACE_SECONDS = 5.0
_CLOSE_SECONDS = 60.0  # for calls that are under way when a chunkserver moves
_CHECK_SECONDS = 24 * 3600.0  # a chunkserver that is gone is noticed by the connection


@dataclass(slots=True)
class _Channel:
    address: str
    channel: AsyncSignedChannel
    stub: Any
    has_failed: bool = False
    failed_process: Hashable = None  # the start of the store that the last failed call was for

    def suits(self, address: str, process: Hashable) -> bool:
        """After a failure, gRPC fails all calls for up to a second without trying to connect.

        That must not hit a store which has started since, and which health already shows as up.
        """
        return address == self.address and (not self.has_failed or process == self.failed_process)


class GrpcChunkserverGateway:
    """Implements ports.ChunkserverGateway."""

    def __init__(
        self,
        credential: Credential,
        state: Callable[[], MetaState] = MetaState,
        mark_of: Callable[[bytes], bytes] = lambda _: b"",
        process_of: Callable[[bytes], Hashable] = lambda _: None,
    ) -> None:
        """`process_of` returns another value for each start of a store."""
        self._credential = credential
        self._state = state
        self._mark_of = mark_of
        self._process_of = process_of
        self._orders = asyncio.Semaphore(_ORDERS_AT_ONCE)
        self._channels: dict[bytes, _Channel] = {}
        self._closing: set[asyncio.Task[None]] = set()  # channels that were replaced
        # The last table of peers, and its encoding: every chunkserver gets the same one.
        self._peers: tuple[list[tuple[bytes, str]], bytes] = ([], b"")

    async def close(self) -> None:
        for closing in self._closing:
            closing.cancel()
        channels = list(self._channels.values())
        self._channels.clear()
        for each in channels:
            await each.channel.close()

    async def set_peers(
        self, address: str, store_id: bytes, version: int, peers: list[tuple[bytes, str]]
    ) -> None:
        if peers != self._peers[0]:
            table = pb.SetPeersRequest(peers=[pb.Peer(store_id=s, address=at) for s, at in peers])
            self._peers = peers, table.SerializeToString()
        request = pb.SetPeersRequest.FromString(self._peers[1])
        request.store_id, request.topology_version = store_id, version
        await self._call(address, "SetPeers", request, _CALL_SECONDS)

    async def enable_features(self, address: str, store_id: bytes, features: int) -> None:
        request = pb.EnableFeaturesRequest(store_id=store_id, features=features)
        answer = await self._call(address, "EnableFeatures", request, _FORM_SECONDS)
        if features & ~answer.enabled:
            raise UnreachableError(f"{address} has not taken on the cluster's formats.")

    async def _prepare_for_replicas(self, address: str, store_id: bytes) -> None:
        """Otherwise an older program could open the store later, and skip entries of its logs."""
        if required := self._state().agreement.required:
            await self.enable_features(address, store_id, required)

    async def form_copysets(
        self, address: str, store_id: bytes, copysets: list[Genesis]
    ) -> set[int]:
        await self._prepare_for_replicas(address, store_id)
        request = pb.FormCopysetsRequest(
            store_id=store_id,
            copysets=[
                pb.CopysetGenesis(
                    copyset_id=genesis.copyset_id,
                    voters=genesis.voters,
                    preferred_leader=genesis.preferred_leader,
                    again=genesis.again,
                )
                for genesis in copysets
            ],
        )
        answer = await self._call(address, "FormCopysets", request, _FORM_SECONDS)
        return set(answer.copyset_ids)

    def _version_with(self, volume_ids: Iterable[int]) -> int:
        """The state's version if it has all these ids, and otherwise 0.

        A copyset takes the version as proof that the ids were not deleted up to then (R12). It is
        read here, for each message, so that no caller can attach it to an outdated order.
        """
        state = self._state()
        return state.counters.version if all(map(state.stored_as, volume_ids)) else 0

    async def fence_volume(
        self,
        address: str,
        store_id: bytes,
        volume_id: int,
        fence: tuple[int, int, tuple[int, ...]],
        copyset_ids: list[int],
    ) -> CopysetOutcome:
        floor, ceiling, revoked = fence
        request = pb.FenceVolumeRequest(
            store_id=store_id,
            volume_id=volume_id,
            floor_epoch=floor,
            ceiling_epoch=ceiling,
            revoked_epochs=revoked,
            mark=self._mark_of(store_id),
            copyset_ids=copyset_ids,
            state_version=self._version_with([volume_id]),
        )
        return _outcome(await self._call(address, "FenceVolume", request, _CALL_SECONDS))

    async def delete_volume(
        self, address: str, store_id: bytes, volume_id: int, copyset_ids: list[int]
    ) -> CopysetOutcome:
        if stores_are_at_floor(self._state()):
            return await self._delete_ids(
                address, store_id, pb.ID_STEP_RETIRE, [volume_id], copyset_ids
            )
        request = pb.DeleteVolumeData(
            store_id=store_id, volume_id=volume_id, copyset_ids=copyset_ids
        )
        return _outcome(await self._call(address, "DeleteVolume", request, _CALL_SECONDS))

    async def delete_volumes(
        self, address: str, store_id: bytes, volume_ids: list[int], copyset_ids: list[int]
    ) -> CopysetOutcome:
        if stores_are_at_floor(self._state()):
            return await self._delete_ids(
                address, store_id, pb.ID_STEP_SWEEP, volume_ids, copyset_ids
            )
        first, *rest = volume_ids
        request = pb.DeleteVolumeData(
            store_id=store_id, volume_id=first, more_volume_ids=rest, copyset_ids=copyset_ids
        )
        return _outcome(await self._call(address, "DeleteVolume", request, _FORM_SECONDS))

    async def _delete_ids(
        self,
        address: str,
        store_id: bytes,
        step: pb.IdStep,
        volume_ids: list[int],
        copyset_ids: list[int],
    ) -> CopysetOutcome:
        request = pb.ChangeIdsRequest(
            store_id=store_id,
            step=step,
            state_version=self._state().counters.version,
            copyset_ids=copyset_ids,
            dead_ids=volume_ids,
        )
        return _outcome(await self._call(address, "ChangeIds", request, _CALL_SECONDS))

    async def prune(
        self, address: str, store_id: bytes, copyset_id: int, listing: IdListing
    ) -> CopysetOutcome:
        request = pb.ChangeIdsRequest(
            store_id=store_id, step=pb.ID_STEP_PRUNE, copyset_ids=[copyset_id], **asdict(listing)
        )
        return _outcome(await self._call(address, "ChangeIds", request, _CALL_SECONDS))

    async def join_copysets(
        self, address: str, store_id: bytes, copyset_ids: list[int], *, again: bool = False
    ) -> None:
        await self._prepare_for_replicas(address, store_id)
        request = pb.JoinCopysetsRequest(store_id=store_id, copyset_ids=copyset_ids, again=again)
        answer = await self._call(address, "JoinCopysets", request, _CALL_SECONDS)
        if not set(copyset_ids) <= set(answer.copyset_ids):
            raise UnreachableError(f"{address} has not taken every replica.")

    async def change_members(
        self,
        address: str,
        store_id: bytes,
        copyset_id: int,
        change: tuple[MemberChange, bytes],
        voters_min: int,
        config_index: int = 0,
    ) -> ChangeOutcome:
        kind, subject = change
        request = pb.ChangeMembersRequest(
            store_id=store_id,
            copyset_id=copyset_id,
            voters_min=voters_min,
            config_index=config_index,
        )
        setattr(request, kind.value, subject)
        answer = await self._call(address, "ChangeMembers", request, _CALL_SECONDS)
        return ChangeOutcome(
            answer.applied,
            answer.leader_store_id or None,
            answer.busy,
            tuple(answer.voters),
            tuple(answer.learners),
            answer.config_index,
        )

    async def obey_ties(
        self, address: str, store_id: bytes, orders: Sequence[Tie]
    ) -> Sequence[int]:
        request = pb.ObeyTiesRequest(store_id=store_id)
        for each in orders:
            request.ties.add(copyset_id=each.copyset_id, term=each.term, other_store_id=each.other)
        answer = await self._call(address, "ObeyTies", request, _CALL_SECONDS)
        return tuple(answer.passed_copyset_ids)

    async def remove_replica(
        self, address: str, store_id: bytes, copyset_id: int, config_index: int, leader_term: int
    ) -> None:
        request = pb.RemoveReplicaRequest(
            store_id=store_id,
            copyset_id=copyset_id,
            config_index=config_index,
            leader_term=leader_term,
        )
        await self._call(address, "RemoveReplica", request, _CALL_SECONDS)

    async def write_off(
        self,
        address: str,
        store_id: bytes,
        copyset_id: int,
        step: WriteOffStep,
        lost: tuple[bytes, ...],
        term: int,
    ) -> Survivor:
        request = pb.WriteOffMembersRequest(
            store_id=store_id,
            copyset_id=copyset_id,
            step=_WRITE_OFF_STEPS[step],
            lost_store_ids=lost,
            term=term,
        )
        answer = await self._call(address, "WriteOffMembers", request, _CALL_SECONDS)
        return record_from(Survivor, answer)

    async def transfer_leader(
        self, address: str, store_id: bytes, copyset_id: int, to_store_id: bytes
    ) -> tuple[bool, bytes | None]:
        request = pb.TransferLeaderRequest(
            store_id=store_id, copyset_id=copyset_id, to_store_id=to_store_id
        )
        answer = await self._call(address, "TransferLeader", request, _CALL_SECONDS)
        return answer.started, answer.leader_store_id or None

    async def set_limits(
        self, address: str, store_id: bytes, sync_bytes_per_second: int, syncs_at_once: int
    ) -> None:
        request = pb.SetLimitsRequest(
            store_id=store_id,
            sync_bytes_per_second=sync_bytes_per_second,
            syncs_at_once=syncs_at_once,
        )
        await self._call(address, "SetLimits", request, _CALL_SECONDS)

    async def ask_for_heartbeat(self, store: Chunkserver) -> None:
        request = pb.AskForHeartbeatRequest(store_id=store.store_id)
        await self._call(store.admin_address, "AskForHeartbeat", request, 1.0)

    async def take_io_counters(
        self, store: Chunkserver, by_copyset: ByCopyset | None = None
    ) -> IoCounters:
        request = TakeIoCountersRequest(store_id=store.store_id, by_copyset=by_copyset)
        answer: IoCounters = await self._call(store.admin_address, "TakeIoCounters", request, 1.0)
        return answer

    async def volume_bytes(self, address: str, store_id: bytes, volume_id: int) -> int:
        request = pb.GetVolumeSpaceRequest(store_id=store_id, volume_id=volume_id)
        answer = await self._call(address, "GetVolumeSpace", request, _CALL_SECONDS)
        return int(answer.allocated_bytes)

    async def volumes_bytes(
        self, address: str, store_id: bytes, volume_ids: list[int]
    ) -> list[int]:
        request = pb.GetVolumeSpaceRequest(store_id=store_id, volume_ids=volume_ids)
        answer = await self._call(address, "GetVolumeSpace", request, _CALL_SECONDS)
        return list(answer.each_bytes)

    async def scrub(
        self, address: str, store_id: bytes, start: bool, bytes_per_second: int
    ) -> common_pb2.ScrubStatus:
        request = pb.ScrubRequest(store_id=store_id, start=start, bytes_per_second=bytes_per_second)
        status: common_pb2.ScrubStatus = await self._call(address, "Scrub", request, _CALL_SECONDS)
        return status

    async def check_volume(
        self, address: str, store_id: bytes, volume: VolumeExtent, copyset_id: int
    ) -> CheckOutcome:
        request = pb.CheckVolumeRequest(
            store_id=store_id,
            volume_id=volume.volume_id,
            placement_id=volume.placement_id,
            chunks=volume.chunks,
            stripe_count=volume.stripe_count,
            region_chunks=volume.region_chunks,
            copysets=volume.copysets,
            copyset_id=copyset_id,
        )
        answer = await self._call(address, "CheckVolume", request, _CHECK_SECONDS)
        return CheckOutcome(
            answer.led_here,
            answer.leader_store_id or None,
            answer.error,
            answer.chunks,
            answer.replicas,
            tuple(answer.differences),
        )

    async def open_headroom(
        self, address: str, store_id: bytes, volume_id: int, seconds: int, automatic: bool
    ) -> int:
        request = pb.OpenStoreHeadroomRequest(
            store_id=store_id, volume_id=volume_id, seconds=seconds, automatic=automatic
        )
        answer = await self._call(address, "OpenStoreHeadroom", request, _CALL_SECONDS)
        return int(answer.usable_bytes)

    async def trace_writes(
        self, address: str, store_id: bytes, volume_id: int, duration_ms: int
    ) -> common_pb2.StoreTrace:
        request = pb.TraceWritesRequest(
            store_id=store_id, volume_id=volume_id, duration_ms=duration_ms
        )
        seconds = duration_ms / 1000 + _TRACE_GRACE_SECONDS
        trace: common_pb2.StoreTrace = await self._call(address, "TraceWrites", request, seconds)
        return trace

    async def _call(
        self, address: str, method: str, request: Any, seconds: float, store_id: bytes = b""
    ) -> Any:
        """`store_id` is needed only for a request that names no store."""
        request.header.protocol_version = PROTOCOL_VERSION
        store_id = store_id or request.store_id
        process = self._process_of(store_id)
        channel = self._channel(address, store_id, process)
        try:
            async with self._orders if seconds <= _FORM_SECONDS else contextlib.nullcontext():
                return await getattr(channel.stub, method)(request, timeout=seconds)
        except grpc.RpcError as error:
            channel.has_failed, channel.failed_process = True, process
            raise UnreachableError(str(from_rpc_error(error, address))) from None
        except grpc.aio.UsageError:  # closed while it waited for its turn
            raise UnreachableError(f"The chunkserver {address} has moved or restarted.") from None

    def _channel(self, address: str, store_id: bytes, process: Hashable) -> _Channel:
        known = self._channels.get(store_id)
        if known is not None and known.suits(address, process):
            return known
        if known is not None:  # else it would try to connect for ever
            closing = asyncio.create_task(known.channel.close(_CLOSE_SECONDS))
            self._closing.add(closing)
            closing.add_done_callback(self._closing.discard)
        channel = AsyncSignedChannel(address, self._credential, OWN_CONNECTION)
        stub = chunkserver_pb2_grpc.ChunkserverAdminStub(channel)
        self._channels[store_id] = _Channel(address, channel, stub)
        return self._channels[store_id]


def _outcome(answer: pb.CopysetOutcome) -> CopysetOutcome:
    hints: Iterable[pb.CopysetLeaderHint] = answer.not_leader
    return CopysetOutcome(
        tuple(answer.applied_copyset_ids),
        tuple((hint.copyset_id, hint.leader_store_id or None) for hint in hints),
        tuple(answer.no_space_copyset_ids),
    )
