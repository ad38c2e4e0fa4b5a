"""How `--if-needed` compares a volume with the source of a clone, a restore or an import.

Invariant: a source that cannot be shown to be the same is different. A volume from before version
14 of the log has no origin, so its parent or its task stands in for that while it exists. The code
that opens repositories and images is slow to import, so each function imports it when it runs.
"""

from __future__ import annotations

import contextlib
import os
from functools import partial

from curve_py.cli.repeat import Traits, look_up
from curve_py.cli.traits import places
from curve_py.client import Cluster, OriginInfo, VolumeInfo
from curve_py.client.core.calls import run
from curve_py.errors import ExistsError, ForbiddenError
from curve_py.proto import meta_pb2, transfer_pb2
from curve_py.records.volumes import origin_info

REMEDY = (
    "If it is the volume that you want, leave out this command. Otherwise choose another name, or "
    "delete that volume."
)


def origin_text(origin: OriginInfo) -> str:
    """Like "import of /images/a.raw"."""
    if not origin.source:
        return f"{origin.kind} of a source that this key may not see"
    if origin.kind == "restore":
        return f"restore of {origin.version} from {origin.source}"
    text = f"{origin.kind} of {origin.source}"
    if origin.source_id:
        return f"{text} (id {origin.source_id})"
    return f"{text} (SHA-256 {origin.sha256})" if origin.sha256 else text


def clone_traits(cluster: Cluster, volume: VolumeInfo, source: str) -> Traits:
    """If nothing has the name `source` any more, it stands for the deleted source that had it."""
    origin = _origin_of(cluster, volume)
    if origin is None or origin.kind != "clone" or not origin.source:
        return _other_kind(origin, source)
    present_id, created_at_ms = _present_source(cluster, source, volume.name)
    if present_id and present_id == origin.source_id:
        return {}
    if not present_id or origin.source != source:
        return {"source": (origin.source, source)}
    if not origin.source_id and created_at_ms <= volume.created_at_ms:
        return {}  # a task has only the name
    return {"source": (f"an earlier {source}", f"the present one (id {present_id})")}


def _present_source(cluster: Cluster, source: str, clone_name: str) -> tuple[int, int]:
    """The id and the time of what has this name, or zeros if the key sees nothing there."""
    from curve_py.client.snapshots.operations import offer_for

    if offer := run(cluster.client, offer_for(source, clone_name)):
        return offer.snapshot_id, offer.created_at_ms
    with contextlib.suppress(ForbiddenError):  # its offer was withdrawn
        if found := look_up(partial(cluster.volumes().get, source)):
            return found.volume_id, found.created_at_ms
    return 0, 0


def restore_traits(
    cluster: Cluster, volume: VolumeInfo, url: str, backup: str, *, or_older: bool
) -> Traits:
    """With `or_older`, any backup of the volume of which `backup` was taken will do."""
    from curve_py.backup.named import bind
    from curve_py.backup.repository import Repository

    origin = _origin_of(cluster, volume)
    if origin is None or origin.kind != "restore" or not origin.source:
        return _other_kind(origin, backup)
    if origin.repository != url.strip():  # a name may have followed its backups to a new URL
        present, asked = places(cluster, origin.source, url)
        if present != asked:
            return {"repository": (present, asked)}
    if backup == origin.version:
        return {}
    repository = Repository(bind(url, cluster.client.call))
    wanted = repository.find(backup)
    if wanted.unique_name == origin.version:
        return {}
    if or_older and (restored := look_up(partial(repository.find, origin.version))):
        one, other = (repository.readable_manifest(each) for each in (restored, wanted))
        if one and other and one.snapshot.is_of_same_volume(other.snapshot):
            return {}
    return {"backup": (origin.version, f"{wanted.name} ({wanted.unique_name})")}


def import_traits(
    cluster: Cluster, volume: VolumeInfo, source: str, image_format: str, sha256: str
) -> Traits:
    """A digest identifies the content by itself, so with `sha256` the image is not opened."""
    from curve_py.transfers.sources.formats import parse_format
    from curve_py.transfers.sources.images import image_place, is_unchanged
    from curve_py.transfers.sources.staging import parse_sha256

    place, origin = image_place(source), _origin_of(cluster, volume)
    if origin is None or origin.kind != "import" or not origin.source:
        return _other_kind(origin, place)
    where: tuple[object, object] = origin.source, place
    if all(each.lower().startswith("s3://") for each in (origin.source, place)):
        where = places(cluster, origin.source, place)
    elif place.startswith("/") and os.path.normpath(place) == os.path.normpath(origin.source):
        where = place, place
    traits = {
        "source": where,
        "format": (origin.format or "not recorded", parse_format(image_format) or None),
        "checked digest": (origin.sha256, parse_sha256(sha256) or None),
    }
    if where[0] == where[1] and not sha256 and not is_unchanged(source, origin.version):
        raise ExistsError(
            f"Volume '{volume.name}' exists, but {place} may have changed since its import.",
            f"{REMEDY} An import with --sha256 can always be compared.",
        )
    return traits


def _other_kind(origin: OriginInfo | None, wanted: str) -> Traits:
    return {"source": (origin_text(origin) if origin else "none that is recorded", wanted)}


def _origin_of(cluster: Cluster, volume: VolumeInfo) -> OriginInfo | None:
    if volume.origin and volume.origin.source:
        return volume.origin
    if volume.source:
        request = meta_pb2.GetVolumeRequest(volume_id=volume.volume_id)
        return OriginInfo(
            "clone", volume.source, cluster.client.call("GetVolume", request).source_id
        )
    listing = transfer_pb2.ListTransfersRequest(volume_id=volume.volume_id)
    for task in cluster.client.call("ListTransfers", listing).transfers:
        if task.kind == "load" and task.volume_id == volume.volume_id:
            return _origin_in(task)
    return volume.origin


def _origin_in(task: transfer_pb2.Transfer) -> OriginInfo:
    """A task does not tell raw from qcow2, so only the other formats can be compared."""
    if task.restores:
        return OriginInfo("restore", task.url, version=task.restores)
    if task.imports:
        return origin_info(
            meta_pb2.VolumeOrigin(kind="import", source=task.url, version=task.imports)
        )
    return OriginInfo("clone", task.url)
