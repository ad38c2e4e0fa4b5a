"""Gives the label of encrypted volumes to one that turns out to be encrypted.

A volume lacks the label if it was created without `--encrypted`, imported, or recovered by a
restore of the metadata. Only its user finds out, because no server looks at the content.
"""

from __future__ import annotations

import contextlib

from curve_py.base.types import ENCRYPTED_LABEL
from curve_py.client.core.calls import Operation, Rpc
from curve_py.errors import ForbiddenError, InvalidError
from curve_py.proto import meta_pb2 as pb


def mark_encrypted(volume: pb.Volume) -> Operation[None]:
    """For the caller that has just decrypted the volume. A refusal must not cost it the device: a
    node that only reads may not change the volume, and a volume may have no room for a label.
    """
    if not (volume.is_snapshot or ENCRYPTED_LABEL in volume.labels.items()):
        request = pb.SetVolumeContentRequest(volume_id=volume.id, encrypted=True)
        with contextlib.suppress(ForbiddenError, InvalidError):
            yield Rpc("SetVolumeContent", request)
