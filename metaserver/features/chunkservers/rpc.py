"""The RPCs about chunkservers, and those that chunkservers make."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from dataclasses import dataclass, replace
from typing import Any

from curve_py.base import clock
from curve_py.base.types import NODE_CHARACTERS_MAX, TRACE_MS_MAX, uuid_text
from curve_py.errors import ConflictError, ExistsError, FencedError, InvalidError, NotFoundError
from curve_py.parsing.addresses import check_numeric_address, split_address
from curve_py.proto import meta_pb2 as pb
from curve_py.proto.common_pb2 import Empty
from metaserver.api.convert import check_reference, request_id_of
from metaserver.api.rpc import ADMINS, ALL, CLUSTER_ADMINS, SERVERS, VIEWERS, Calls, rpc, to
from metaserver.domain import limits
from metaserver.domain.key_scope import forbid
from metaserver.domain.progress import progress_of
from metaserver.domain.state import MetaState
from metaserver.domain.ties import tie_pool_ids
from metaserver.domain.touches import VOLUME
from metaserver.features.access.records import KeyRecord
from metaserver.features.chunkservers.commands.lives import (
    DrainChunkserver,
    RegisterChunkserver,
    drain_risk,
)
from metaserver.features.chunkservers.commands.maintenance import SetMaintenance
from metaserver.features.chunkservers.convert import (
    chunkserver_message,
    chunkserver_messages,
    count_assigned,
)
from metaserver.features.chunkservers.disk_classes import hear_disk_class
from metaserver.features.chunkservers.foreign_stores import ForeignStores
from metaserver.features.chunkservers.inspections import Inspections
from metaserver.features.chunkservers.maintenance import Maintenance
from metaserver.features.chunkservers.marks import StoreMarks
from metaserver.features.chunkservers.records import Chunkserver
from metaserver.features.events.records import TEXT_CHARACTERS_MAX
from metaserver.service.health import ReportOrder

_CROWDED_ABOVE = 256  # chunkservers; each heartbeat costs the leader most of a millisecond


def scrub_status(_: MetaState, key: KeyRecord, request: Any) -> None:
    if request.start or request.bytes_per_second:
        forbid(key, "start a scrub")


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
    if len(chunkserver.shared_disk) > NODE_CHARACTERS_MAX:
        raise InvalidError(
            f"The name of a shared disk has at most {NODE_CHARACTERS_MAX} characters."
        )


@dataclass
class ChunkserverCalls(Calls):
    _marks: StoreMarks
    _foreign_stores: ForeignStores
    _maintenance: Maintenance
    _inspections: Inspections
    _hear_for_restore: Callable[[bytes, Chunkserver], None]
    _narrow_pools: Callable[[Chunkserver], Awaitable[None]]

    @rpc(SERVERS)
    async def RegisterChunkserver(
        self, request: pb.RegisterChunkserverRequest, _: Any
    ) -> pb.RegisterChunkserverResponse:
        offered = Chunkserver(
            store_id=request.store_id,
            data_address=request.data_address,
            admin_address=request.admin_address,
            http_address=request.http_address,
            zone=request.zone,
            server=request.server,
            capacity_bytes=request.capacity_bytes,
            registered_at_ms=0,
            shared_disk=request.shared_disk,
        )
        if self._replicator.awaits_restore:
            check_chunkserver(offered)
            self._hear_for_restore(request.cluster_id, offered)
        self._replicator.require_leader()
        self._meta.require_cluster(request.cluster_id)
        await self._replicator.hear_witness(request.metadata_progress)
        self._foreign_stores.check(self._state, offered, request.copyset_ids)
        await self._register(offered)
        await hear_disk_class(self._meta, request.store_id, request.disk_class)
        chunkserver = self._state.chunkservers[request.store_id]
        if request.reverted:
            await self._marks.admit_reverted(request.store_id, went_on=request.went_on)
        return pb.RegisterChunkserverResponse(
            chunkserver=chunkserver_message(self._meta.health, chunkserver, 0),
            mark=self._marks.mark_of(request.store_id),
        )

    async def _register(self, chunkserver: Chunkserver) -> Chunkserver:
        """Commits it if it is new or has moved."""
        check_chunkserver(chunkserver)
        self._replicator.require_leader()
        known = self._state.chunkservers.get(chunkserver.store_id)
        if known is None:
            self._meta.health.note_new_store(chunkserver.store_id)
        elif not known.is_removed:
            if known == replace(
                chunkserver,
                registered_at_ms=known.registered_at_ms,
                life=known.life,
                disk_class=known.disk_class,
                maintenance_until_ms=known.maintenance_until_ms,
            ):
                return known
            if known.data_address != chunkserver.data_address and self._meta.health.may_be_served(
                chunkserver.store_id
            ):
                raise ExistsError(
                    f"The store {uuid_text(chunkserver.store_id)} is served at "
                    f"{known.data_address}, or was a moment ago.",
                    "If it has moved, this goes on by itself. A copy of a store must never run.",
                )
        return await self._meta.change(
            RegisterChunkserver(
                store_id=chunkserver.store_id,
                data_address=chunkserver.data_address,
                admin_address=chunkserver.admin_address,
                http_address=chunkserver.http_address,
                zone=chunkserver.zone,
                server=chunkserver.server,
                capacity_bytes=chunkserver.capacity_bytes,
                at_ms=clock.now_ms(),
                shared_disk=chunkserver.shared_disk,
            )
        )

    @rpc(SERVERS)
    async def Heartbeat(self, request: pb.HeartbeatRequest, _: Any) -> pb.HeartbeatResponse:
        if self._replicator.awaits_restore:
            raise NotFoundError("The restore needs this chunkserver's addresses.", "Register it.")
        self._replicator.require_leader()
        self._meta.require_cluster(request.cluster_id)
        self._meta.check_version(request.topology_version)
        state = self._state
        known = state.chunkservers.get(request.store_id)
        if known is None:
            raise NotFoundError("This chunkserver is not registered.", "Register it first.")
        if known.is_removed:
            raise FencedError(
                "This chunkserver was removed from the cluster.",
                "Make a new store: a removed one is never let in again.",
            )
        if request.incarnation == 0:
            self._meta.health.check_silent(request.store_id)
        await hear_disk_class(self._meta, request.store_id, request.disk_class)
        self._marks.hear(request)
        known_number = self._meta.health.record(
            request.store_id,
            request.incarnation,
            request.topology_version,
            request.report,
            request.pid,
            request.hostname,
            ReportOrder(
                request.report_number, request.report_since, tuple(request.gone_copyset_ids)
            ),
            request.version,
            request.scrub_findings if request.HasField("scrub_findings") else None,
        )
        return pb.HeartbeatResponse(
            topology_version=state.counters.topology_version,
            report_known=known_number,
            mark=self._marks.mark_of(request.store_id),
            metadata_progress=b"" if self._replicator.is_reverted else progress_of(state),
            crowded=len(state.chunkservers) > _CROWDED_ABOVE,
            expects_space=request.store_id in self._meta.health.expecting_space,
            tie_pool_ids=tie_pool_ids(state),
            hand_overs=[
                pb.HandOver(copyset_id=copyset_id, to_store_id=heir)
                for copyset_id, heir in self._meta.health.hand_overs(
                    request.store_id, state.copysets
                )
            ],
        )

    @rpc(SERVERS)
    async def ReportDiskFault(self, request: pb.ReportDiskFaultRequest, _: Any) -> Empty:
        self._replicator.require_leader()
        self._meta.require_cluster(request.cluster_id)
        known = self._state.chunkservers.get(request.store_id)
        if known is None or known.is_removed:
            raise NotFoundError("This chunkserver is not in the cluster.")
        self._meta.health.note_disk_fault(
            request.store_id, request.pid, request.hostname, request.fault
        )
        return Empty()

    @rpc(ALL)
    async def ListChunkservers(
        self, request: pb.ListChunkserversRequest, _: Any
    ) -> pb.ListChunkserversResponse:
        state = await self._replicator.read_barrier()
        return pb.ListChunkserversResponse(
            chunkservers=chunkserver_messages(state, self._meta.health)
        )

    @rpc(CLUSTER_ADMINS)
    async def DrainChunkserver(self, request: pb.DrainChunkserverRequest, _: Any) -> pb.Chunkserver:
        if not (request.undrain or request.accept_risk):
            state = await self._replicator.read_barrier()
            known = state.chunkservers.get(request.store_id)
            if known and (risk := drain_risk(state, known)):
                remedy = (
                    "Add a chunkserver there or elsewhere first, or give --accept-risk, which "
                    "narrows the pool's failure domain until you widen it again."
                )
                raise ConflictError(risk, remedy)
        result = await self._meta.change(
            DrainChunkserver(request_id_of(request.header), request.store_id, not request.undrain)
        )
        if request.accept_risk and not request.undrain:
            await self._narrow_pools(result)
        assigned = count_assigned(self._state)
        return chunkserver_message(self._meta.health, result, assigned[result.store_id])

    @rpc(CLUSTER_ADMINS)
    async def SetMaintenance(
        self, request: pb.SetMaintenanceRequest, _: Any
    ) -> pb.ListChunkserversResponse:
        request_id = request_id_of(request.header)
        if not 1 <= len(request.store_ids) <= limits.MAINTENANCE_STORES_MAX:
            raise InvalidError(f"Name 1 to {limits.MAINTENANCE_STORES_MAX} chunkservers.")
        if request.seconds > limits.MAINTENANCE_SECONDS_MAX:
            raise InvalidError(
                f"A maintenance lasts at most {limits.MAINTENANCE_SECONDS_MAX // 3600} hours.",
                "Extend it before it ends, or drain the chunkserver.",
            )
        store_ids = tuple(dict.fromkeys(request.store_ids))
        seconds = request.seconds or limits.MAINTENANCE_SECONDS_DEFAULT
        until_ms = 0 if request.off else clock.now_ms() + 1000 * seconds
        await self._maintenance.set(SetMaintenance(request_id, store_ids, until_ms))
        by_id = {c.store_id: c for c in chunkserver_messages(self._state, self._meta.health)}
        return pb.ListChunkserversResponse(chunkservers=[by_id[i] for i in store_ids])

    @rpc(CLUSTER_ADMINS)
    async def RequestStop(self, request: pb.RequestStopRequest, _: Any) -> pb.RequestStopResponse:
        if not pb.STOP_NEED_IO <= request.need <= pb.STOP_NEED_NONE:
            raise InvalidError("The request does not say what must remain.", "Set `need`.")
        if len(request.stopping.store_ids) > limits.MAINTENANCE_STORES_MAX:
            raise InvalidError(f"Name at most {limits.MAINTENANCE_STORES_MAX} chunkservers.")
        if len(request.holder) > TEXT_CHARACTERS_MAX:
            raise InvalidError(f"A holder's name has at most {TEXT_CHARACTERS_MAX} characters.")
        if request.need == pb.STOP_NEED_NONE and (request.holder or request.stopping.ByteSize()):
            raise InvalidError("STOP_NEED_NONE permits no stop.", "Name no server and no holder.")
        return pb.RequestStopResponse(leader_count=await self._maintenance.request_stop(request))

    @rpc(CLUSTER_ADMINS)
    async def EndTurn(self, request: pb.EndTurnRequest, _: Any) -> Empty:
        await self._maintenance.end_turn(request.holder)
        return Empty()

    @rpc(to(*VIEWERS, when=scrub_status))
    async def ScrubStores(self, request: pb.ScrubStoresRequest, _: Any) -> pb.ScrubStoresResponse:
        return await self._inspections.scrub(
            list(request.store_ids), request.start, request.bytes_per_second
        )

    @rpc(ADMINS, VOLUME)
    async def CheckCopyset(self, request: pb.CheckCopysetRequest, _: Any) -> pb.CopysetCheck:
        volume = await self._volume_of(request)
        return await self._inspections.check(volume, request.copyset_id)

    @rpc(ADMINS, VOLUME)
    async def TraceVolume(self, request: pb.TraceVolumeRequest, _: Any) -> pb.VolumeTrace:
        check_reference(request.name, request.volume_id)
        if not 0 < request.duration_ms <= TRACE_MS_MAX:
            raise InvalidError(f"The time of a trace is 1 to {TRACE_MS_MAX} ms.")
        volume = await self._meta.get_volume(request.name, request.volume_id)
        return await self._inspections.trace(volume, request.duration_ms)
