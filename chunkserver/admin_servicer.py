"""curve.v1.ChunkserverAdmin: the metaserver's orders, handed to the native store.

Errors are mapped by the guard around it. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import os
import socket
from collections.abc import Callable, Sequence
from functools import cached_property
from typing import Any, TypeVar

from chunkserver.metadata_copy import MetadataCopy
from chunkserver.ports import CopysetsDone, IdOrder, VolumePart
from chunkserver.report import leaders, report_for_people
from chunkserver.space_count import count_space
from chunkserver.store import Store
from curve_py.base.types import CONDITION_VOLUMES_MAX, PROTOCOL_VERSION, TRACE_MS_MAX, uuid_text
from curve_py.errors import ConflictError, InvalidError, UnavailableError, UnsupportedError
from curve_py.parsing.addresses import check_numeric_address
from curve_py.proto import chunkserver_pb2 as pb
from curve_py.proto import common_pb2
from curve_py.proto.activity_pb2 import IoCounters, TakeIoCountersRequest
from curve_py.proto.chunkserver_pb2_grpc import ChunkserverAdminServicer
from curve_py.records.by_name import message_from

_WRITE_OFF_STEPS = {
    pb.WRITE_OFF_STEP_HOLD: "hold",
    pb.WRITE_OFF_STEP_LEAD: "lead",
    pb.WRITE_OFF_STEP_ADMIT: "admit",
    pb.WRITE_OFF_STEP_ABANDON: "abandon",
    pb.WRITE_OFF_STEP_LEAD_ALONE: "lead_alone",
}
_LAYER_STEPS = {
    pb.LAYER_STEP_HOLD: "hold",
    pb.LAYER_STEP_CUT: "cut",
    pb.LAYER_STEP_BRANCH: "branch",
    pb.LAYER_STEP_FLATTEN: "flatten",
    pb.LAYER_STEP_LOAD: "load",
}
_ID_STEPS = {pb.ID_STEP_RETIRE: "retire", pb.ID_STEP_SWEEP: "sweep", pb.ID_STEP_PRUNE: "prune"}
_SPACE_ITEMS_MAX = 4096
_SLICE_ITEMS = 32

_Item = TypeVar("_Item")
_Answer = TypeVar("_Answer")


class AdminServicer(ChunkserverAdminServicer):
    """One per process."""

    def __init__(self, store: Store, data_address: str, http_address: str) -> None:
        self._store = store
        self._data_address = data_address
        self._http_address = http_address
        self._checked_mark = b""
        self.topology_version = 0  # of the peers table set in this run
        self._newest_topology_version = 0  # it may still wait for the disk
        self.on_formed: Callable[[], None] = lambda: None  # called when copysets were formed
        self.on_heartbeat_wanted: Callable[[], None] = lambda: None

    async def SetPeers(self, request: pb.SetPeersRequest, _: Any) -> pb.SetPeersResponse:
        self._check(request.header, request.store_id)
        for peer in request.peers:
            if len(peer.store_id) != 16:
                raise InvalidError("A store id has 16 bytes.")
            check_numeric_address(peer.address)
        # An order that was overtaken by a newer one must not bring old addresses back.
        if request.topology_version >= self._newest_topology_version:
            self._newest_topology_version = request.topology_version
            mine = self._store.native.store_id
            await self._store.set_peers(
                [(peer.store_id, peer.address) for peer in request.peers if peer.store_id != mine]
            )
            self.topology_version = request.topology_version
        return pb.SetPeersResponse(topology_version=self.topology_version)

    async def FormCopysets(
        self, request: pb.FormCopysetsRequest, _: Any
    ) -> pb.FormCopysetsResponse:
        self._check(request.header, request.store_id)
        self._check_admitted()
        for genesis in request.copysets:
            voters = list(genesis.voters)
            if self._store.native.store_id not in voters or len(set(voters)) != len(voters):
                raise InvalidError("The genesis of a copyset does not name this store once.")
        done = await self._store.form_copysets(
            [
                (
                    genesis.copyset_id,
                    [(voter, "voter") for voter in genesis.voters],
                    genesis.preferred_leader,
                    genesis.again,
                )
                for genesis in request.copysets
            ]
        )
        self.on_formed()
        return pb.FormCopysetsResponse(copyset_ids=done.formed)

    async def FenceVolume(self, request: pb.FenceVolumeRequest, _: Any) -> pb.CopysetOutcome:
        self._check(request.header, request.store_id)
        if request.mark != self._checked_mark:  # the order may come before the first registration
            self._store.native.exchange_marks(request.mark)
            self._checked_mark = request.mark
        done = await self._store.fence(
            request.volume_id,
            request.floor_epoch,
            request.ceiling_epoch,
            list(request.revoked_epochs),
            list(request.copyset_ids),
            request.state_version,
        )
        return self._outcome(done)

    async def DeleteVolume(self, request: pb.DeleteVolumeData, _: Any) -> pb.CopysetOutcome:
        self._check(request.header, request.store_id)
        volume_ids, copyset_ids = [request.volume_id, *request.more_volume_ids], request.copyset_ids
        each = await asyncio.gather(
            *(self._store.delete_volume(volume_id, list(copyset_ids)) for volume_id in volume_ids)
        )
        applied = set(copyset_ids).intersection(*(done.applied for done in each))
        return self._outcome(CopysetsDone(0, sorted(applied), sorted({*copyset_ids} - applied)))

    async def ChangeIds(self, request: pb.ChangeIdsRequest, _: Any) -> pb.CopysetOutcome:
        self._check(request.header, request.store_id)
        if request.step not in _ID_STEPS:
            raise InvalidError(f"There is no step {request.step} of changing ids.")
        order = IdOrder(
            _ID_STEPS[request.step],
            request.state_version,
            list(request.copyset_ids),
            list(request.dead_ids),
            list(request.live_ids),
            request.listed_through_id,
        )
        return self._outcome(await self._store.change_ids(order))

    async def EnableFeatures(
        self, request: pb.EnableFeaturesRequest, _: Any
    ) -> common_pb2.StoreFeatures:
        self._check(request.header, request.store_id)
        supported = self._store.native.look().summary()["features_supported"]
        if request.features & ~supported:
            raise UnsupportedError(
                f"This chunkserver does not know the features {request.features & ~supported:#x}.",
                "Upgrade it.",
            )
        await self._store.enable_features(request.features)
        enabled = self._store.native.look().summary()["features_enabled"]
        return common_pb2.StoreFeatures(supported=supported, enabled=enabled)

    async def ChangeLayers(self, request: pb.ChangeLayersRequest, _: Any) -> pb.CopysetOutcome:
        self._check(request.header, request.store_id)
        if request.step not in _LAYER_STEPS:
            raise InvalidError(f"There is no step {request.step} of changing layers.")
        items = [
            (i.copyset_id, i.volume_id, i.snapshot_id, i.serial, i.base_chunks)
            for i in request.items
        ]
        done = await self._store.change_layers(
            _LAYER_STEPS[request.step],
            items,
            request.hold_id,
            request.hold_ms,
            request.state_version,
        )
        return self._outcome(done)

    async def ListLayerNames(self, request: pb.ListLayerNamesRequest, _: Any) -> pb.LayerNames:
        self._check(request.header, request.store_id)
        names = self._store.native.layer_names(request.copyset_id)
        answer = pb.LayerNames(led_here=names is not None)
        for volume_id, is_snapshot, serial in names or ():
            answer.names.add(volume_id=volume_id, is_snapshot=is_snapshot, serial=serial)
        return answer

    async def DescribeCopyset(
        self, request: pb.DescribeCopysetRequest, _: Any
    ) -> pb.CopysetDescription:
        self._check(request.header, request.store_id)
        page = self._store.native.describe(request.copyset_id, request.from_id)
        return pb.CopysetDescription(led_here=page is not None, **(page or {}))

    async def GetSnapshotSpace(
        self, request: pb.GetSnapshotSpaceRequest, _: Any
    ) -> pb.SnapshotSpace:
        self._check(request.header, request.store_id)
        if len(request.items) > _SPACE_ITEMS_MAX:
            raise InvalidError(f"At most {_SPACE_ITEMS_MAX} snapshots can be asked for at once.")
        snapshots = [(item.copyset_id, item.snapshot_id) for item in request.items]
        freed = await _in_slices(self._store.native.freed_bytes, snapshots)
        copysets = [item.copyset_id for item in request.items]
        elsewhere = {c for c, size in zip(copysets, freed, strict=True) if size is None}
        done = CopysetsDone(0, sorted(set(copysets) - elsewhere), sorted(elsewhere))
        return pb.SnapshotSpace(
            outcome=self._outcome(done),
            freed_bytes=[
                0 if c in elsewhere else size or 0 for c, size in zip(copysets, freed, strict=True)
            ],
        )

    async def AskForHeartbeat(self, request: pb.AskForHeartbeatRequest, _: Any) -> common_pb2.Empty:
        self._check(request.header, request.store_id)
        self.on_heartbeat_wanted()
        return common_pb2.Empty()

    async def GetStoreStatus(self, request: pb.GetStoreStatusRequest, _: Any) -> pb.StoreStatus:
        native = self._store.native
        self._check(request.header, native.store_id)
        return pb.StoreStatus(
            store_id=native.store_id,
            cluster_id=native.cluster_id,
            incarnation=native.incarnation,
            topology_version=self.topology_version,
            report=report_for_people(native.status()),
            data_address=self._data_address,
            http_address=self._http_address,
            pid=os.getpid(),
            hostname=socket.gethostname(),
        )

    async def JoinCopysets(
        self, request: pb.JoinCopysetsRequest, _: Any
    ) -> pb.JoinCopysetsResponse:
        self._check(request.header, request.store_id)
        self._check_admitted()
        if 0 in request.copyset_ids:
            raise InvalidError("No copyset has the id 0.")
        done = await self._store.join_copysets(list(request.copyset_ids), request.again)
        return pb.JoinCopysetsResponse(copyset_ids=done.formed)

    async def ChangeMembers(
        self, request: pb.ChangeMembersRequest, _: Any
    ) -> pb.ChangeMembersResponse:
        self._check(request.header, request.store_id)
        change = request.WhichOneof("change")
        if change is None:
            raise InvalidError("The request names no change.")
        member = self._member(getattr(request, change))
        done = await self._store.change_members(
            request.copyset_id, change, member, request.voters_min, request.config_index
        )
        return message_from(
            pb.ChangeMembersResponse,
            done,
            leader_store_id=b"" if done.applied else done.leader or b"",
        )

    async def ObeyTies(self, request: pb.ObeyTiesRequest, _: Any) -> pb.ObeyTiesResponse:
        self._check(request.header, request.store_id)
        ties = []
        for each in request.ties:
            # An order without another store only makes a leader of that term begin a new one.
            other = self._member(each.other_store_id) if each.other_store_id else bytes(16)
            ties.append((each.copyset_id, each.term, other))
        return pb.ObeyTiesResponse(passed_copyset_ids=(await self._store.break_ties(ties)).passed)

    async def RemoveReplica(
        self, request: pb.RemoveReplicaRequest, _: Any
    ) -> pb.RemoveReplicaResponse:
        self._check(request.header, request.store_id)
        done = await self._store.remove_replica(
            request.copyset_id, request.config_index, request.leader_term
        )
        return pb.RemoveReplicaResponse(removed=done.removed)

    async def WriteOffMembers(
        self, request: pb.WriteOffMembersRequest, _: Any
    ) -> pb.WriteOffMembersResponse:
        self._check(request.header, request.store_id)
        if request.step not in _WRITE_OFF_STEPS:
            raise InvalidError(f"There is no step {request.step} of writing members off.")
        done = await self._store.write_off(
            request.copyset_id,
            _WRITE_OFF_STEPS[request.step],
            [self._member(store) for store in request.lost_store_ids],
            request.term,
        )
        if done.absent:
            raise UnavailableError("The store does not serve at present.")
        return message_from(pb.WriteOffMembersResponse, done)

    async def TransferLeader(
        self, request: pb.TransferLeaderRequest, _: Any
    ) -> pb.TransferLeaderResponse:
        self._check(request.header, request.store_id)
        done = await self._store.transfer(request.copyset_id, self._member(request.to_store_id))
        leader = done.leader if done.leader != self._store.native.store_id else None
        return pb.TransferLeaderResponse(
            started=done.started, leader_store_id=b"" if done.started else leader or b""
        )

    async def SetLimits(self, request: pb.SetLimitsRequest, _: Any) -> pb.SetLimitsResponse:
        self._check(request.header, request.store_id)
        self._store.native.set_limits(request.sync_bytes_per_second, request.syncs_at_once)
        return pb.SetLimitsResponse()

    async def OpenStoreHeadroom(
        self, request: pb.OpenStoreHeadroomRequest, _: Any
    ) -> pb.StoreHeadroom:
        self._check(request.header, request.store_id)
        usable_bytes = self._store.native.open_headroom(
            request.volume_id, request.seconds, request.automatic
        )
        return pb.StoreHeadroom(usable_bytes=usable_bytes)

    async def TakeIoCounters(self, request: TakeIoCountersRequest, _: Any) -> IoCounters:
        self._check(request.header, request.store_id)
        by_copyset = {field.name: value for field, value in request.by_copyset.ListFields()}
        return IoCounters(**self._store.native.take_io_counters(**by_copyset))

    @staticmethod
    def _member(store_id: bytes) -> bytes:
        if len(store_id) != 16 or not any(store_id):
            raise InvalidError("A store id has 16 bytes.")
        return store_id

    async def GetVolumeSpace(self, request: pb.GetVolumeSpaceRequest, _: Any) -> pb.VolumeSpace:
        self._check(request.header, request.store_id)
        native = self._store.native
        volume_ids = [request.volume_id, *request.volume_ids[:CONDITION_VOLUMES_MAX]]
        first, *others = await _in_slices(native.mapped_bytes, volume_ids)
        return pb.VolumeSpace(store_id=native.store_id, allocated_bytes=first, each_bytes=others)

    async def CountSpace(self, request: pb.CountSpaceRequest, _: Any) -> pb.SpaceCount:
        self._check(request.header, request.store_id)
        return await count_space(self._store, request.copyset_ids)

    async def Scrub(self, request: pb.ScrubRequest, _: Any) -> common_pb2.ScrubStatus:
        self._check(request.header, request.store_id)
        native = self._store.native
        if request.start:
            native.scrub(request.bytes_per_second)
        status = native.status()
        answer = common_pb2.ScrubStatus(store_id=native.store_id, **status.get("scrub", {}))
        for name in ("damaged_sectors", "repaired_sectors", "repairs_failed"):
            setattr(answer, name, int(status.get("counters", {}).get(name, 0)))
        return answer

    async def CheckVolume(self, request: pb.CheckVolumeRequest, _: Any) -> pb.CheckVolumeResponse:
        self._check(request.header, request.store_id)
        copysets = request.copysets
        if request.volume_id == 0 or copysets == 0 or copysets & (copysets - 1):
            raise InvalidError("The volume is not named, or the copysets are no power of two.")
        part = VolumePart(
            request.volume_id,
            request.placement_id,
            request.chunks,
            request.stripe_count or 1,
            request.region_chunks or 1,
            copysets,
            request.copyset_id,
        )
        report = (await self._store.check(part)).report
        leader = report["leader"]
        return pb.CheckVolumeResponse(
            led_here=report["code"] not in ("not_leader", "no_copyset"),
            leader_store_id=leader if any(leader) else b"",
            chunks=report["chunks"],
            replicas=report["replicas"],
            differences=[common_pb2.ReplicaDifference(**each) for each in report["differences"]],
            error="" if report["code"] == "ok" else report["code"],
        )

    async def TraceWrites(self, request: pb.TraceWritesRequest, _: Any) -> common_pb2.StoreTrace:
        self._check(request.header, request.store_id)
        if request.volume_id == 0 or not 0 < request.duration_ms <= TRACE_MS_MAX:
            raise InvalidError(
                f"The volume is not named, or the time is not 1 to {TRACE_MS_MAX} ms."
            )
        report = (await self._store.trace(request.volume_id, request.duration_ms)).report
        if report["code"] == "busy":
            raise ConflictError("Another trace runs on this store.", "Wait until it has ended.")
        if report["code"] != "ok":
            raise UnavailableError("The store is about to stop.")
        return common_pb2.StoreTrace(
            store_id=request.store_id,
            writes=report["writes"],
            whole=report["whole"],
            stages=[
                common_pb2.TraceStage(
                    name=name,
                    count=numbers[0],
                    sum_ns=numbers[1],
                    max_ns=numbers[2],
                    bucket_ns=numbers[3::2],
                    bucket_counts=numbers[4::2],
                )
                for name, numbers in report["stages"].items()
            ],
        )

    async def ReadMetadataCopy(
        self, request: pb.ReadMetadataCopyRequest, _: Any
    ) -> pb.MetadataCopy:
        self._check(request.header, request.store_id)
        if not request.with_content:
            return pb.MetadataCopy(stamp=await self._metadata_copy.stamp())
        stamp, content = await self._metadata_copy.read()
        return pb.MetadataCopy(stamp=stamp, content=content)

    async def WriteMetadataCopy(
        self, request: pb.WriteMetadataCopyRequest, _: Any
    ) -> pb.MetadataCopy:
        self._check(request.header, request.store_id)
        copy = request.copy
        await self._metadata_copy.write(
            request.expected_stamp, copy.stamp, copy.content, appends=request.appends
        )
        return pb.MetadataCopy(stamp=copy.stamp)

    @cached_property
    def _metadata_copy(self) -> MetadataCopy:
        native = self._store.native
        return MetadataCopy(self._store, native.store_id, native.status().get("annex_bytes", 0))

    def _check(self, header: common_pb2.RequestHeader, store_id: bytes) -> None:
        """R1: an order is for one store, not for whoever listens at its address."""
        if header.protocol_version > PROTOCOL_VERSION:
            raise UnsupportedError(
                f"The request has protocol version {header.protocol_version}; this chunkserver "
                f"speaks {PROTOCOL_VERSION}."
            )
        mine = self._store.native.store_id
        if store_id != mine:
            raise ConflictError(
                f"This is store {uuid_text(mine)}, not {uuid_text(store_id) or 'none'}."
            )

    def _check_admitted(self) -> None:
        """R21: a new replica would make promises that the store's current disk does not have."""
        if self._store.native.awaits_admission():
            raise UnavailableError("The store is in an earlier state, and takes no new replica.")

    def _outcome(self, done: CopysetsDone) -> pb.CopysetOutcome:
        outcome = pb.CopysetOutcome(
            applied_copyset_ids=done.applied,
            no_space_copyset_ids=done.no_space,
            refused_copyset_ids=done.refused,
            working_copyset_ids=done.working,
        )
        if done.not_leader:
            known = leaders(self._store.native.status())
            for copyset_id in done.not_leader:
                outcome.not_leader.add(
                    copyset_id=copyset_id, leader_store_id=known.get(copyset_id, b"")
                )
        return outcome


async def _in_slices(
    ask: Callable[[Sequence[_Item]], list[_Answer]], items: Sequence[_Item]
) -> list[_Answer]:
    """Each call of `ask` waits for the store's loop, so other calls get their turn between them."""
    answers: list[_Answer] = []
    for first in range(0, len(items), _SLICE_ITEMS):
        answers += ask(items[first : first + _SLICE_ITEMS])
        await asyncio.sleep(0)
    return answers
