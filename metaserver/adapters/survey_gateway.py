"""The calls of curve.v1.ChunkserverAdmin with which a restore reads what the stores know, and
with which the leader keeps the copy of the metadata there.

Thread: the asyncio loop.
"""

from __future__ import annotations

from curve_py.base.types import copyset_text
from curve_py.proto import chunkserver_pb2 as pb
from curve_py.proto import common_pb2
from metaserver.adapters.layer_gateway import GrpcLayerGateway
from metaserver.domain.ports import UnreachableError
from metaserver.domain.survey import Contents, HeldCopy, Horizon, SeenLayer, SeenReplica, SeenStore
from metaserver.features.attachments.records import Fence
from metaserver.features.chunkservers.records import Chunkserver

_CALL_SECONDS = 10.0
_COPY_SECONDS = 60.0
_COPY_BYTES_PER_SECOND = 2 << 20
_WITHOUT_VOTE = (common_pb2.REPLICA_ROLE_LEARNER, common_pb2.REPLICA_ROLE_SYNCING)


class GrpcSurveyGateway(GrpcLayerGateway):
    """Implements survey.SurveyGateway and survey.CopyGateway in addition."""

    async def describe_store(self, store: Chunkserver) -> SeenStore:
        address, request = store.admin_address, pb.GetStoreStatusRequest()
        status = await self._call(address, "GetStoreStatus", request, _CALL_SECONDS, store.store_id)
        if status.store_id != store.store_id or status.report.failure:
            raise UnreachableError(f"{address} does not serve its store.")
        replicas = {each.copyset_id: _replica(store, each) for each in status.report.replicas}
        return SeenStore(store, replicas, status.topology_version, status.report.features.enabled)

    async def read_copy(self, store: Chunkserver, *, with_content: bool) -> HeldCopy:
        request = pb.ReadMetadataCopyRequest(store_id=store.store_id, with_content=with_content)
        seconds = _COPY_SECONDS if with_content else _CALL_SECONDS
        copy = await self._call(store.admin_address, "ReadMetadataCopy", request, seconds)
        return HeldCopy(copy.stamp, copy.content)

    async def write_copy(
        self, store: Chunkserver, expected_stamp: bytes, copy: HeldCopy, *, appends: bool
    ) -> None:
        request = pb.WriteMetadataCopyRequest(
            store_id=store.store_id,
            expected_stamp=expected_stamp,
            copy=pb.MetadataCopy(stamp=copy.stamp, content=copy.content),
            appends=appends,
        )
        seconds = _CALL_SECONDS + len(copy.content) / _COPY_BYTES_PER_SECOND
        await self._call(store.admin_address, "WriteMetadataCopy", request, seconds)

    async def describe_copyset(self, leader: Chunkserver, copyset_id: int) -> Contents:
        pages = await self._pages(leader, copyset_id)
        contents = _contents(pages)
        # A merge may join two layers between two pages.
        if pages[1:] and _contents(await self._pages(leader, copyset_id)).layers != contents.layers:
            raise UnreachableError(f"Copyset {copyset_text(copyset_id)} is merging layers.")
        return contents

    async def _pages(self, leader: Chunkserver, copyset_id: int) -> list[pb.CopysetDescription]:
        request = pb.DescribeCopysetRequest(store_id=leader.store_id, copyset_id=copyset_id)
        pages: list[pb.CopysetDescription] = []
        while not pages or request.from_id:
            page = await self._call(leader.admin_address, "DescribeCopyset", request, _CALL_SECONDS)
            if not page.led_here:
                raise UnreachableError(f"Copyset {copyset_text(copyset_id)} has lost its leader.")
            pages.append(page)
            request.from_id = page.next_id
        return pages


def _replica(store: Chunkserver, report: common_pb2.ReplicaReport) -> SeenReplica:
    others = (peer.store_id for peer in report.peers if peer.role == common_pb2.MEMBER_ROLE_VOTER)
    learners = (p.store_id for p in report.peers if p.role == common_pb2.MEMBER_ROLE_LEARNER)
    leads = report.role == common_pb2.REPLICA_ROLE_LEADER and report.config_committed
    return SeenReplica(
        report.term,
        report.last_index,
        can_vote=not report.damaged and report.role not in _WITHOUT_VOTE,
        voters=(store.store_id, *others) if leads else (),
        learners=tuple(learners) if leads else (),
    )


def _contents(pages: list[pb.CopysetDescription]) -> Contents:
    whole = pb.CopysetDescription()
    for page in pages:
        whole.MergeFrom(page)
    return Contents(
        fences={
            each.volume_id: Fence(each.floor_epoch, each.ceiling_epoch, tuple(each.revoked_epochs))
            for each in whole.fences
            if each.ceiling_epoch
        },
        deleted=tuple((each.first_id, each.last_id) for each in whole.deleted),
        layers={
            x.id: SeenLayer(
                x.id, x.parent_id, x.owner_id, x.name_id, x.serial, x.loading, x.base_chunks
            )
            for x in whole.layers
        },
        chunks={each.layer_id: (each.lowest_chunk, each.highest_chunk) for each in whole.data},
        enrolled=frozenset(each.volume_id for each in whole.fences if not each.ceiling_epoch),
        horizon=Horizon(whole.closed_through_id, whole.horizon_version, whole.listed_through_id),
    )
