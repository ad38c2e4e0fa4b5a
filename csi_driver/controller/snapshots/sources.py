"""Whether a snapshot, a backup or a volume that is to be copied is encrypted.

The controller reads no data, so it goes by labels. None means that they do not tell, as for a
volume from outside Kubernetes. The node then finds out from the device (staging.py).
Thread: the asyncio loop.
"""

from __future__ import annotations

from collections.abc import Mapping

from csi_driver.controller.snapshots.records import find_volume
from csi_driver.failures import invalid
from csi_driver.request.handle import Handle
from csi_driver.request.volume_request import LABEL_NAME, VolumeRequest
from curve_py.linux.luks.header import LABEL, LABEL_VALUE
from curve_py.proto import snapshot_pb2
from curve_py.service.meta_client import AsyncMetaClient

# Of a snapshot: the numbers of the encrypted volumes, because a group's snapshots share labels.
LABEL_ENCRYPTED = "csi.encrypted"


def by_labels(labels: Mapping[str, str], volume_id: int) -> bool | None:
    """The labels are those of the volume, of its snapshot or of its backup."""
    if labels.get(LABEL) == LABEL_VALUE:
        return True
    if str(volume_id) in labels.get(LABEL_ENCRYPTED, "").split():
        return True
    return False if LABEL_NAME in labels else None


async def of_snapshot(client: AsyncMetaClient, snapshot: snapshot_pb2.Snapshot) -> bool | None:
    known = by_labels(snapshot.labels, snapshot.volume_id)
    if known is not None or snapshot.volume_deleted:
        return known
    volume = await find_volume(client, Handle(snapshot.volume_id, snapshot.volume_uuid))
    return by_labels(volume.labels, volume.id) if volume else None


def check_copy(wanted: VolumeRequest, source_name: str, is_encrypted: bool | None) -> None:
    """Raises CsiError: a copy has the bytes of its source."""
    if is_encrypted and not wanted.parameters.encrypted:
        raise invalid(
            f"The source '{source_name}' is encrypted, and so is its copy. Use a StorageClass with "
            '`encrypted: "true"` and the passphrase of the source.'
        )
    if is_encrypted is False and wanted.parameters.encrypted:
        raise invalid(
            f"The source '{source_name}' is not encrypted, so its copy cannot be. Use a "
            "StorageClass without 'encrypted', or copy the files into a new encrypted claim."
        )
