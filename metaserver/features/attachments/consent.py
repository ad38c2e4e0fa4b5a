"""What a request must ask for in so many words: to steal a volume, or to get encrypted bytes.

Every attach and every export on gateways passes here, in the leader before it proposes. Clients
before version 0.6.0 send neither word. They keep their former rights until the upgrade is complete,
and afterwards only where they check the rule themselves or cannot break it. Pure, any thread.
"""

from __future__ import annotations

from curve_py.proto import meta_pb2 as pb
from curve_py.proto.gateway_pb2 import CreateExportRequest
from curve_py.rules.encryption import encrypted_refusal
from metaserver.domain.labels import is_encrypted
from metaserver.domain.log_version import LOG_0_6
from metaserver.domain.state import MetaState
from metaserver.features.volumes.records import Volume


def may_steal(state: MetaState, request: pb.AttachVolumeRequest) -> bool:
    if request.refuse_when_attached or request.HasField("steal"):
        return request.steal and not request.refuse_when_attached
    return bool(request.node_id) or state.log_version < LOG_0_6 or _has_no_users(state, request)


def check_raw_attach(state: MetaState, request: pb.AttachVolumeRequest) -> None:
    """Raises ConflictError. A successor and a gateway act on a consent that was given earlier."""
    if request.continues_attachment_id or request.gateway or _has_no_users(state, request):
        return
    is_harmless = bool(request.node_id) or request.mode == pb.ATTACH_MODE_READ_ONLY
    if volume := state.find_volume(request.name, request.volume_id):
        check_raw(state, volume, request, trusts_older=is_harmless)


def check_raw(
    state: MetaState,
    volume: Volume,
    request: pb.AttachVolumeRequest | pb.PublishVolumeRequest | CreateExportRequest,
    *,
    trusts_older: bool = False,
) -> None:
    """Raises ConflictError if the caller could take the encrypted bytes for the decrypted ones."""
    is_spared = not request.HasField("raw") and (trusts_older or state.log_version < LOG_0_6)
    if is_encrypted(state, volume) and not (request.raw or is_spared):
        raise encrypted_refusal(volume.name)


def _has_no_users(state: MetaState, request: pb.AttachVolumeRequest) -> bool:
    """Only Curve's own programs write a standby, the base of a load, or the copy of an image."""
    volume = state.find_volume(request.name, request.volume_id)
    return volume is not None and (volume.hidden or volume.is_standby)
