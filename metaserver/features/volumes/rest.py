"""The routes that search, create, change and publish volumes. Thread: the asyncio loop."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import AsyncIterator, Mapping, Sequence
from dataclasses import dataclass
from operator import itemgetter
from typing import Literal

from pydantic import Field

from curve_py.base.types import CHUNK_BYTES, CLAIM_LABEL
from curve_py.client.core import requests
from curve_py.client.pools.operations import selection
from curve_py.client.pools.space import pool_space
from curve_py.client.projects import operations as project_operations
from curve_py.client.volumes import conditions, operations, publishing
from curve_py.records.volumes import VolumeInfo, VolumeUsage, volume_info
from curve_py.rules.selection import is_selector
from metaserver.api.convert import volume_message
from metaserver.api.rest import shapes
from metaserver.api.rest.backend import Cluster
from metaserver.api.rest.identity import SAME_FATE, ClusterById, OfVolume
from metaserver.api.rest.limits import QosChange
from metaserver.api.rest.permissions import needs
from metaserver.api.rest.routers import api_router
from metaserver.api.rest.shapes import PAGE_DEFAULT, After, Filter, Force, Limit, PathName
from metaserver.domain.snapshot_index import By, common_ids
from metaserver.domain.state import MetaState
from metaserver.features.volumes import records
from metaserver.service.acting_key import visible_ids, visible_pools
from metaserver.service.passes import in_slices

router = api_router("/volumes", tag="volumes")
_DRIVERS = (CLAIM_LABEL, "csi.")  # prefixes of labels


Health = Literal[
    "", "not healthy", "healthy", "degraded", "at risk", "stalled", "full", "not served",
    "load waits", "load failed", "data lost", "damaged", "unavailable", "unknown",
]  # fmt: skip


@dataclass(frozen=True, kw_only=True)
class Volume(VolumeInfo):
    claim: str  # NAMESPACE/NAME
    nodes: Sequence[str]  # to which it is attached or published


@dataclass(frozen=True)
class VolumePage(shapes.Page):
    volumes: Sequence[Volume]
    total: int  # on all pages


class NewLayout(shapes.Body):
    name: shapes.Name
    size: shapes.Size
    pool: shapes.Text = Field("", description="By default the key's, the project's or `default`.")
    stripe_unit_bytes: shapes.Count = CHUNK_BYTES
    stripe_count: shapes.Count = 1


class NewVolume(NewLayout):
    sector_size: shapes.Size | None = None


class NewName(shapes.Body):
    name: shapes.Name


class SeenLoss(shapes.Body):
    lost_at_ms: int = Field(description="As the volume has shown it.", strict=True)


class NewSize(shapes.Body):
    size: shapes.Size


class NewSectorSize(shapes.Body):
    sector_size: shapes.Size


class NewClone(shapes.Body):
    name: shapes.Name
    size: shapes.Size | None = None
    pool: shapes.Text = ""


class LabelChange(shapes.Body):
    """The value null removes a label. Labels that are left out stay."""

    labels: dict[shapes.Name, shapes.Text | None]


class NewPublication(shapes.Body):
    node: shapes.Name = Field(description="The node id of its key.")
    mode: Literal["exclusive", "shared", "read_only"] = "exclusive"
    migrate: bool = Field(False, description="Beside the present node, until either detaches.")
    steal: bool = Field(False, description="Unpublish and fence the present node.")


class Withdrawal(shapes.Body):
    node: shapes.Name | None = Field(None, description="Only from this node; by default from all.")
    force: bool = Field(False, description="Take it even while in use. Its users get I/O errors.")


@dataclass(frozen=True)
class Unpublished:
    nodes: Sequence[str]


def volume_of(info: VolumeInfo) -> Volume:
    return shapes.extended(Volume, info, claim=_claim(info.labels), nodes=_nodes(info))


def _claim(labels: Mapping[str, str]) -> str:
    return labels.get(CLAIM_LABEL, "")


def _nodes(volume: VolumeInfo | records.Volume) -> list[str]:
    nodes = {each.node_id for each in volume.attachments if each.node_id}
    return sorted(nodes.union(each.node_id for each in volume.publications))


def _matches(volume: records.Volume, words: set[str], with_labels: bool) -> bool:
    texts = [volume.name, _claim(dict(volume.labels)), *_nodes(volume)]
    if with_labels:  # the driver's keys are the same on all claims, and would match too much
        texts += (f"{k}={v}" for k, v in volume.labels if not k.startswith(_DRIVERS))
    text = "\n".join(texts).casefold()
    return all(word in text for word in words)


async def _records(state: MetaState, ids: Sequence[int]) -> AsyncIterator[records.Volume]:
    async for volume_id in in_slices(ids):
        if volume := state.volumes.get(volume_id):
            yield volume


async def _with_health(cluster: Cluster, ids: Sequence[int], wanted: Health) -> list[int]:
    asking = conditions.get_conditions(ids, without_space=True, without_healthy=True)
    found = {each.volume_id: each.health for each in await cluster.run(asking)}
    if wanted == "not healthy":
        return [i for i, health in found.items() if health != "healthy"]
    return [i for i in ids if found.get(i, "healthy") == wanted]


async def _used_bytes(cluster: Cluster, state: MetaState, pool: str) -> Counter[int]:
    """Returns the space that each volume uses with its snapshots. A volume that moves counts only
    in its present pool.
    """
    pools = [each for each in visible_pools(state) if pool in ("", each.name)]
    spaces = await asyncio.gather(*(cluster.run(pool_space(each.name, None)) for each in pools))
    used: Counter[int] = Counter()
    for its_pool, space in zip(pools, spaces, strict=True):
        async for part in in_slices(space.parts):
            volume = state.volumes.get(part.volume_id)
            if volume and volume.pool_id == its_pool.pool_id:
                used[part.volume_id] += part.used_bytes
    return used


def _rank(state: MetaState, volume: records.Volume, sort: str, used: Counter[int]) -> int | str:
    if sort == "used":
        return used[volume.volume_id]
    if sort == "claim":
        return shapes.name_rank(_claim(dict(volume.labels)))
    if sort == "pool":
        return shapes.name_rank(state.pools[volume.pool_id].name)
    if sort == "name":
        return shapes.name_rank(volume.name)
    return volume.size_bytes if sort == "size" else volume.volume_id


@router.get("")
@needs("ListVolumes")
async def list_volumes(
    cluster: Cluster,
    search: Filter = "",
    with_labels: bool = False,
    with_selector: bool = False,
    volume_id: OfVolume = 0,
    pool: shapes.OfPool = "",
    project: Filter = "",
    label: shapes.WithLabels = (),
    health: Health = "",
    sort: Literal["id", "name", "claim", "pool", "size", "used"] = "id",
    descending: bool = False,
    after: After = 0,
    limit: Limit = PAGE_DEFAULT,
) -> VolumePage:
    """Each word of `search` is a part of the name, the claim or a node, in any letter case;
    `with_labels`, also of a KEY=VALUE. `with_selector`, a search with one of `=!,(` counts as a
    `label`. Only in the default order do the later pages stay in place when a volume is deleted.
    """
    if with_selector and is_selector(search):
        label, search = (*label, search), ""
    wanted = await cluster.run(selection(pool, label))
    if project:  # the leader refuses one that is unknown, or is not the key's
        await cluster.run(project_operations.get(project))
    state = await cluster.current_state()
    ids = visible_ids(state, By.POOL_VOLUME, pool)
    if project:
        ids = common_ids(state.snapshots.find(By.PREFIX_VOLUME, project), ids)
    if volume_id:
        ids = common_ids([volume_id], ids)
    if label:
        found = _records(state, ids)
        ids = [each.volume_id async for each in found if wanted.admits_labels(dict(each.labels))]
    if words := set(search.casefold().split()):
        found = _records(state, ids)
        ids = [each.volume_id async for each in found if _matches(each, words, with_labels)]
    if health:
        ids = await _with_health(cluster, list(ids), health)
    if sort == "id" and not descending:
        page, following = shapes.page_by_id(ids, int, after, limit)
    else:
        used = await _used_bytes(cluster, state, pool) if sort == "used" else Counter()
        found = _records(state, ids)
        ranked = [(_rank(state, each, sort, used), each.volume_id) async for each in found]
        ranked.sort(key=itemgetter(0), reverse=descending)
        page, following = shapes.page_of([each for _, each in ranked], after, limit)
    listed = _records(state, page)
    volumes = [volume_of(volume_info(volume_message(state, each))) async for each in listed]
    return VolumePage(volumes, len(ids), next=following)


@router.post("", status_code=201)
@needs("CreateVolume")
async def create_volume(cluster: Cluster, body: NewVolume) -> Volume:
    return volume_of(await cluster.run(operations.create_volume(**body.model_dump())))


@router.get("/{name}")
@needs("GetVolume")
async def get_volume(cluster: Cluster, name: PathName) -> Volume:
    return volume_of(await cluster.run(requests.get_volume(name)))


@router.delete("/{name}", status_code=204, dependencies=SAME_FATE)
@needs("DeleteVolume")
async def delete_volume(
    cluster: ClusterById, name: PathName, force: Force = False, skip_trash: shapes.SkipTrash = False
) -> None:
    """Deletes the volume, or moves it to its pool's trash. Its snapshots and clones stay."""
    await cluster.run(operations.delete_volume(name, force, skip_trash))


@router.post("/{name}/rename")
@needs("RenameVolume")
async def rename_volume(cluster: ClusterById, name: PathName, body: NewName) -> Volume:
    return volume_of(await cluster.run(operations.rename_volume(name, body.name)))


@router.post("/{name}/acknowledge-loss")
@needs("AcknowledgeLoss")
async def acknowledge_loss(cluster: ClusterById, name: PathName, body: SeenLoss) -> Volume:
    """Ends the report that the volume has lost data, unless another loss has followed."""
    return volume_of(await cluster.run(operations.acknowledge_loss(name, body.lost_at_ms)))


@router.get("/{name}/usage")
@needs("GetVolumeUsage")
async def get_volume_usage(cluster: ClusterById, name: PathName) -> VolumeUsage:
    """Asks the chunkservers how much space the volume takes."""
    return await cluster.run(operations.get_usage(name))


@router.post("/{name}/resize")
@needs("ResizeVolume")
async def resize_volume(cluster: ClusterById, name: PathName, body: NewSize) -> Volume:
    """A volume can only grow. A size such as `+2GiB` adds."""
    return volume_of(await cluster.run(operations.resize_volume(name, body.size)))


@router.post("/{name}/sector-size")
@needs("SetSectorSize")
async def set_sector_size(cluster: ClusterById, name: PathName, body: NewSectorSize) -> Volume:
    """512 or 4096. The volume must not be in use."""
    return volume_of(await cluster.run(operations.set_sector_size(name, body.sector_size)))


@router.patch("/{name}/labels")
@needs("LabelVolume")
async def label_volume(cluster: ClusterById, name: PathName, body: LabelChange) -> Volume:
    put = {key: value for key, value in body.labels.items() if value is not None}
    remove = sorted(body.labels.keys() - put.keys())
    return volume_of(await cluster.run(operations.label_volume(name, put, remove)))


@router.patch("/{name}/qos")
@needs("SetVolumeQos")
async def set_volume_qos(cluster: ClusterById, name: PathName, body: QosChange) -> Volume:
    return volume_of(await cluster.run(operations.set_volume_qos(name, **body.model_dump())))


@router.post("/{name}/publish")
@needs("PublishVolume")
async def publish_volume(cluster: ClusterById, name: PathName, body: NewPublication) -> Volume:
    """Lets the node attach it. The volume lists its `publications`."""
    publish = publishing.publish(name, body.node, body.mode, body.migrate, body.steal)
    return volume_of(await cluster.run(publish))


@router.post("/{name}/unpublish")
@needs("UnpublishVolume")
async def unpublish_volume(
    cluster: ClusterById, name: PathName, body: Withdrawal | None = None
) -> Unpublished:
    """From `node`, or from all. A volume in use needs `force`."""
    node, force = (body.node or "", body.force) if body else ("", False)
    return Unpublished(await cluster.run(publishing.unpublish(name, node, force)))
