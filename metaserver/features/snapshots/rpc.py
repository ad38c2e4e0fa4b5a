"""The RPCs about snapshots and schedules."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

from curve_py.access.key import Role
from curve_py.base import clock
from curve_py.base.types import ALL_PROJECTS, name_prefix, volume_uuid
from curve_py.errors import ExistsError, InvalidError, NotFoundError
from curve_py.proto import meta_pb2
from curve_py.proto import snapshot_pb2 as pb
from curve_py.proto.common_pb2 import Empty
from metaserver.api.conditions import safe_remotes
from metaserver.api.convert import check_reference, request_id_of, seconds_left
from metaserver.api.rpc import PROVISIONERS, VIEWERS, Calls, rpc, to
from metaserver.domain import offers
from metaserver.domain.projects import need_project
from metaserver.domain.snapshot_index import By, common_ids
from metaserver.domain.state import MetaState
from metaserver.domain.touches import SNAPSHOT, VOLUME, Touches
from metaserver.features.snapshots.commands.offers import UpdateOffers, check_receivers
from metaserver.features.snapshots.commands.schedules import UpdateSchedules, completed
from metaserver.features.snapshots.commands.snapshots import (
    SNAPSHOTTED,
    BeginSnapshots,
    DeleteSnapshot,
    NewSnapshot,
    need_snapshot,
)
from metaserver.features.snapshots.layer_orders import LayerOrders
from metaserver.features.snapshots.records import COPY_HOLDER, Schedule
from metaserver.features.snapshots.retention_changes import (
    deletions_by,
    ended_backup,
    refuse_deletions,
)
from metaserver.features.snapshots.taking import VolumeSnapshots
from metaserver.features.volumes.commands.labelling import check_first_labels
from metaserver.features.volumes.records import Volume, facts_of
from metaserver.service.acting_key import is_limited, is_visible, own_project, visible_ids
from metaserver.service.passes import in_slices
from metaserver.service.premises import asks_about_loss, check_loss, require

_LIST_MAX = 1000
_SPACE_SECONDS = 3.0


@dataclass
class SnapshotCalls(Calls):
    _taker: VolumeSnapshots
    _orders: LayerOrders

    @rpc(PROVISIONERS, SNAPSHOTTED)
    async def CreateSnapshots(
        self, request: pb.CreateSnapshotsRequest, context: Any
    ) -> pb.SnapshotList:
        request_id = request_id_of(request.header)
        for new in request.snapshots:
            check_reference(new.volume_name, new.volume_id)
            check_first_labels(new.name, request.labels, of_snapshot=True)
        wanted = BeginSnapshots(
            attempt=0,
            at_ms=0,
            snapshots=tuple(
                NewSnapshot(new.volume_name, new.volume_id, new.name) for new in request.snapshots
            ),
            labels=tuple(sorted(request.labels.items())),
            group=request.group,
        )
        ids = await self._taker.take(request_id, wanted, seconds_left(context))
        state = self._state
        if not all(snapshot_id in state.volumes for snapshot_id in ids):
            raise NotFoundError("The snapshots were taken, but one was deleted since.")
        return pb.SnapshotList(
            snapshots=[snapshot_message(state, state.volumes[i], None) for i in ids]
        )

    @rpc(to(*VIEWERS, Role.WORKER), SNAPSHOT)
    async def GetSnapshot(self, request: pb.GetSnapshotRequest, context: Any) -> pb.Snapshot:
        state = await self._replicator.read_barrier()
        check_named(request.name, request.snapshot_id)
        snapshot = need_snapshot(state, request.name, request.snapshot_id)
        return (await self._messages([snapshot], request.with_space, context))[0]

    @rpc(to(*VIEWERS, Role.WORKER), Touches(names=("volume_name",), ids=("volume_id",)))
    async def ListSnapshots(
        self, request: pb.ListSnapshotsRequest, context: Any
    ) -> pb.SnapshotList:
        state = await self._replicator.read_barrier()
        ids = matching_ids(state, request)
        first = bisect_right(ids, request.after_id)
        end = first + min(request.limit or _LIST_MAX, _LIST_MAX)
        page, more = [state.volumes[i] for i in ids[first:end]], end < len(ids)
        return pb.SnapshotList(
            snapshots=await self._messages(page, request.with_space, context), more=more
        )

    async def _messages(
        self, snapshots: Sequence[Volume], with_space: bool, context: Any
    ) -> list[pb.Snapshot]:
        freed: dict[int, int] = {}
        if with_space:
            seconds = min(_SPACE_SECONDS, 0.8 * seconds_left(context))
            freed = await self._orders.freed_bytes(snapshots, seconds)
        return [
            snapshot_message(self._state, each, freed.get(each.volume_id))
            async for each in in_slices(snapshots)
        ]

    @rpc(PROVISIONERS, SNAPSHOT)
    async def DeleteSnapshot(self, request: pb.DeleteSnapshotRequest, _: Any) -> Empty:
        request_id = request_id_of(request.header)
        check_named(request.name, request.snapshot_id)
        await self._meta.change(
            DeleteSnapshot(request_id, request.name, request.snapshot_id, request.force)
        )
        return Empty()

    @rpc(PROVISIONERS, SNAPSHOT)
    async def UpdateOffers(self, request: pb.UpdateOffersRequest, _: Any) -> pb.Snapshot:
        request_id, projects = request_id_of(request.header), tuple(request.projects)
        check_named(request.name, request.snapshot_id)
        check_receivers(projects)
        if not (request.withdraw or is_limited()):  # a limited key must not learn which exist
            state = await self._replicator.read_barrier()
            for name in sorted(set(projects) - {ALL_PROJECTS}):
                need_project(state, name)
        snapshot = await self._meta.change(
            UpdateOffers(request_id, request.name, request.snapshot_id, projects, request.withdraw)
        )
        return snapshot_message(self._state, snapshot, None)

    @rpc(VIEWERS, Touches(project="project"))
    async def ListOffers(self, request: pb.ListOffersRequest, _: Any) -> pb.OfferList:
        state = await self._replicator.read_barrier()
        project = request.project or own_project()
        if project:
            need_project(state, project)
        ids, page = _offer_ids(state, project, request.only), pb.OfferList()
        async for snapshot_id in in_slices(ids[bisect_right(ids, request.after_id) :]):
            each = state.volumes.get(snapshot_id)
            if each is None or not _is_listed_offer(state, each, project):
                continue
            if len(page.offers) == min(request.limit or _LIST_MAX, _LIST_MAX):
                page.more = True
                break
            page.offers.add(
                id=snapshot_id,
                name=each.name,
                pool_name=state.pools[each.pool_id].name,
                size_bytes=each.size_bytes,
                created_at_ms=each.created_at_ms,
            )
        return page

    @rpc(to(*PROVISIONERS, when=safe_remotes), VOLUME)
    async def UpdateSchedules(self, request: pb.UpdateSchedulesRequest, _: Any) -> meta_pb2.Volume:
        check_reference(request.name, request.volume_id)
        command = UpdateSchedules(
            request_id=request_id_of(request.header),
            at_ms=clock.now_ms(),
            name=request.name,
            volume_id=request.volume_id,
            put=self._schedules_of(request.set),
            remove=tuple(request.remove),
        )
        state = await self._replicator.read_barrier()
        known = state.find_volume(request.name, request.volume_id)
        kept = {each.name: each for each in (known.schedules if known else ())}
        if known and kept:
            put = [
                self._completed(request, None if e.name in command.remove else kept.get(e.name), e)
                for e in command.put
            ]
            # By its id, because the name may pass to another volume meanwhile.
            command = replace(command, name="", volume_id=known.volume_id, put=tuple(put))
        if known and command.request_id not in state.remembered:
            _check_wishes(state, request, known, command.put)
            if asks_about_loss():
                require(partial(_check_loss, command))
        answer = await self._change_volume(command)
        given = {each.name: each for each in command.put}
        for each in answer.schedules if known else ():
            new = given.get(each.name)
            if new and (found := deletions_by(state, known, kept.get(each.name), new)):
                each.deletions.CopyFrom(found)
        return answer

    def _completed(
        self, request: pb.UpdateSchedulesRequest, known: Schedule | None, wanted: Schedule
    ) -> Schedule:
        if wanted.backup or not request.no_backup:
            return completed(
                self._state,
                known,
                wanted,
                no_encryption=request.no_encryption,
                keeps_rate=request.keeps_rate,
            )
        return replace(wanted, ended_backup=ended_backup(self._state, known))


def _check_wishes(
    state: MetaState, request: pb.UpdateSchedulesRequest, volume: Volume, put: Sequence[Schedule]
) -> None:
    for new in put:
        old = volume.schedule(new.name)
        if old and request.only_new:
            raise ExistsError(
                f"Volume '{volume.name}' has a schedule '{new.name}' already.",
                "Change that one, or choose another interval.",
            )
        if request.refuse_deletions:
            refuse_deletions(deletions_by(state, volume, old, new))


def _check_loss(command: UpdateSchedules, state: MetaState) -> None:
    volume, sentences = state.need_volume(command.name, command.volume_id), []
    for new in command.put:
        old = volume.schedule(new.name)
        if old and old.backup and not new.backup:
            sentences.append(f"The schedule '{new.name}' will no longer back up '{volume.name}'.")
        if found := deletions_by(state, volume, old, new):
            sentences.append(found.warning)
    check_loss(*sentences)


def _offer_ids(state: MetaState, project: str, name: str) -> list[int]:
    """The snapshots that may be on offer, sorted."""
    index = state.snapshots
    if name:
        return [index.named(name)]
    if project:
        return sorted(
            {i for key in (project, ALL_PROJECTS) for i in index.find(By.OFFERED_TO, key)}
        )
    return sorted(set(index.under(By.OFFERED_TO)))


def _is_listed_offer(state: MetaState, snapshot: Volume, project: str) -> bool:
    if facts_of(snapshot).damaged:
        return False
    if project:
        return name_prefix(snapshot.name) != project and offers.is_offered(state, snapshot, project)
    return is_visible(state, snapshot.volume_id) and bool(_receivers(state, snapshot))


def _receivers(state: MetaState, snapshot: Volume) -> list[str]:
    """A limited key also sees the void offers, or it would learn which projects exist."""
    made = facts_of(snapshot).offers
    return [each.project for each in made if is_limited() or offers.is_valid(state, each)]


def check_named(name: str, snapshot_id: int) -> None:
    if not name and not snapshot_id:
        raise InvalidError("The request names no snapshot.")


def matching_ids(
    state: MetaState, request: pb.ListSnapshotsRequest, pool: str = ""
) -> Sequence[int]:
    """Sorted. The pool of a limited key takes the place of `pool`."""
    filters: dict[By, int | str] = {
        By.VOLUME_NAME: request.volume_name,
        By.VOLUME_ID: request.volume_id,
        By.SHORT_NAME: request.short_name,
        By.GROUP: request.group,
    }
    found = [state.snapshots.find(by, key) for by, key in filters.items() if key]
    if request.only_attached:
        found.append(sorted(state.snapshots.attached))
    if pool or is_limited():
        found.append(visible_ids(state, By.POOL_SNAPSHOT, pool))
    return common_ids(*found) if found else state.snapshots.listed_ids


def snapshot_message(state: MetaState, snapshot: Volume, freed_bytes: int | None) -> pb.Snapshot:
    facts = facts_of(snapshot)
    assert state.cluster is not None
    return pb.Snapshot(
        id=snapshot.volume_id,
        name=snapshot.name,
        volume_id=facts.volume_id,
        volume_deleted=state.find_volume("", facts.volume_id) is None,
        uuid=volume_uuid(state.cluster.cluster_id, snapshot.volume_id),
        pool_name=state.pools[snapshot.pool_id].name,
        size_bytes=snapshot.size_bytes,
        created_at_ms=snapshot.created_at_ms,
        labels=dict(snapshot.labels),
        group=facts.group,
        schedule=facts.schedule,
        of_share=facts.share is not None,
        clone_count=len(state.snapshots.find(By.SOURCE, snapshot.volume_id)),
        attachment_count=sum(each.holder != COPY_HOLDER for each in snapshot.attachments),
        damaged=facts.damaged,
        nonce=facts.nonce,
        lost_at_ms=snapshot.loss_mark,
        freed_bytes=freed_bytes,
        offered_to=_receivers(state, snapshot),
        volume_uuid=volume_uuid(state.cluster.cluster_id, facts.volume_id),
    )
