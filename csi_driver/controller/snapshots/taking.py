"""Takes the snapshots of a CreateSnapshot or CreateVolumeGroupSnapshot request, exactly once.

Each snapshot is named VOLUME@NAME after the request, and has the request's name as a label. A
repeated request finds its snapshots by both, even if their volumes are deleted by then. Thread: the
asyncio loop; the caller keeps calls for one name apart (in_flight.py).
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from csi_driver.controller.snapshots.records import (
    GROUP_PREFIX,
    LABEL_BACKUP,
    describe_snapshot,
    list_snapshots,
    need_source_volume,
)
from csi_driver.controller.snapshots.sources import LABEL_ENCRYPTED
from csi_driver.failures import aborted, already_exists, invalid
from csi_driver.proto import csi_pb2 as csi
from csi_driver.request.backup_parameters import SNAPSHOT_MEANINGS
from csi_driver.request.handle import parse_handle, parse_share_handle
from csi_driver.request.parameters import KUBERNETES_PREFIX
from csi_driver.request.volume_request import LABEL_NAME, volume_name
from curve_py.base.types import NAME_CHARACTERS_MAX
from curve_py.errors import ExistsError
from curve_py.proto import snapshot_pb2 as pb
from curve_py.service.meta_client import AsyncMetaClient

LABEL_OBJECT = "kubernetes.snapshot"
_ID_CHARACTERS_MAX = 128  # of CSI


async def take_snapshots(
    client: AsyncMetaClient,
    name: str,
    volume_ids: Sequence[str],
    parameters: Mapping[str, str],
    *,
    as_group: bool,
    backup_url: str = "",
) -> list[csi.Snapshot]:
    """Returns one snapshot for each of the CSI ids. Raises CsiError, CurveError."""
    check_request(name, volume_ids, parameters, as_group=as_group)
    labels = _labels(name, parameters) | ({LABEL_BACKUP: backup_url} if backup_url else {})
    if encrypted := [h for h in map(parse_handle, volume_ids) if h and h.encrypted]:
        labels[LABEL_ENCRYPTED] = " ".join(str(each.volume_id) for each in encrypted)
    group = volume_name(name, _ID_CHARACTERS_MAX - len(GROUP_PREFIX)) if as_group else ""
    short_name = group or volume_name(name)
    taken = await taken_before(client, name, short_name, group)
    if not taken:
        request = pb.CreateSnapshotsRequest(labels=labels, group=group)
        for volume_id in volume_ids:
            volume = await need_source_volume(client, volume_id)
            request.snapshots.add(volume_id=volume.id, name=short_name)
        taken = await _take(client, name, request)
    by_volume = {(each.volume_id, each.volume_uuid): each for each in taken}
    wanted = {_identity_of(volume_id): volume_id for volume_id in volume_ids}
    if by_volume.keys() != wanted.keys():
        raise already_exists(f"Snapshot {name} exists, but not of the volumes that are asked for.")
    if any(each.labels.get(LABEL_BACKUP, "") != backup_url for each in taken):
        raise already_exists(f"Snapshot {name} exists, with another backupTo.")
    return [describe_snapshot(by_volume[key], volume_id) for key, volume_id in wanted.items()]


def check_request(
    name: str, volume_ids: Sequence[str], parameters: Mapping[str, str], *, as_group: bool
) -> None:
    """Raises CsiError (INVALID_ARGUMENT)."""
    if not name or len(name) > NAME_CHARACTERS_MAX:
        raise invalid(f"A snapshot needs a name of 1 to {NAME_CHARACTERS_MAX} characters.")
    if not volume_ids or not all(volume_ids):
        raise invalid("The request names no source volume.")
    for key in sorted(key for key in parameters if not key.startswith(KUBERNETES_PREFIX)):
        if as_group:
            raise invalid(
                f"A VolumeGroupSnapshotClass takes no parameters, so remove '{key}'. To back up a "
                "group, run `curve backup create` for each of its snapshots."
            )
        if key not in SNAPSHOT_MEANINGS:
            known = ", ".join(SNAPSHOT_MEANINGS)
            raise invalid(f"The parameter '{key}' is not known; a snapshot class has {known}.")


async def taken_before(
    client: AsyncMetaClient, name: str, short_name: str, group: str
) -> list[pb.Snapshot]:
    found = await list_snapshots(client, short_name=short_name)
    return [each for each in found if each.labels.get(LABEL_NAME) == name and each.group == group]


async def _take(
    client: AsyncMetaClient, name: str, request: pb.CreateSnapshotsRequest
) -> list[pb.Snapshot]:
    try:
        return list((await client.call("CreateSnapshots", request)).snapshots)
    except ExistsError:
        short_name = request.snapshots[0].name
        if taken := await taken_before(client, name, short_name, request.group):
            return taken  # another controller was quicker
        volume_ids = {each.volume_id for each in request.snapshots}
        namesakes = await list_snapshots(client, short_name=short_name)
        if any(each.volume_id in volume_ids for each in namesakes) or (
            request.group and await list_snapshots(client, group=request.group)
        ):
            raise
        # A snapshot is listed only when it is complete.
        raise aborted(f"Snapshot {name} is just being taken or deleted; try again.") from None


def _identity_of(volume_id: str) -> tuple[int, str]:
    """The number and UUID of a whole volume. Any other id gives a pair that no volume has."""
    share = parse_share_handle(volume_id)
    handle = share or parse_handle(volume_id)
    if handle is None or (share and share.directory_id):
        return 0, volume_id
    return handle.volume_id, handle.uuid


def _labels(name: str, parameters: Mapping[str, str]) -> dict[str, str]:
    keys = (
        f"{KUBERNETES_PREFIX}{kind}/{part}"
        for kind in ("volumesnapshot", "volumegroupsnapshot")
        for part in ("namespace", "name")
    )
    owner = "/".join(parameters[key] for key in keys if key in parameters)
    return {LABEL_NAME: name} | ({LABEL_OBJECT: owner} if owner else {})
