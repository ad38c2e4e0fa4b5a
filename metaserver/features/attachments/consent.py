"""A request gets the encrypted bytes of a volume only if it asks for them in so many words.

Every attach and every export on gateways passes here, in the leader before it proposes. Pure, any
thread.
"""

from __future__ import annotations

from curve_py.proto import meta_pb2 as pb
from curve_py.rules.encryption import encrypted_refusal
from metaserver.domain.labels import is_encrypted
from metaserver.domain.state import MetaState
from metaserver.features.volumes.records import Volume


def check_raw_attach(state: MetaState, request: pb.AttachVolumeRequest) -> None:
    """Raises ConflictError. A successor and a gateway act on a consent that was given earlier."""
    if request.continues_attachment_id or request.gateway:
        return
    volume = state.find_volume(request.name, request.volume_id)
    if volume and not _has_no_users(volume):
        check_raw(state, volume, raw=request.raw)


def check_raw(state: MetaState, volume: Volume, *, raw: bool) -> None:
    """Raises ConflictError if the caller could take the encrypted bytes for the decrypted ones."""
    if is_encrypted(state, volume) and not raw:
        raise encrypted_refusal(volume.name)


def _has_no_users(volume: Volume) -> bool:
    """Only Curve's own programs write a standby, the base of a load, or the copy of an image."""
    return volume.hidden or volume.is_standby
