"""Puts the volume of a new claim into its namespace's mirror, and takes it out before its deletion.

All claims of a namespace thus reach the other cluster as of one point in time. The coroutines
belong to the asyncio loop, and raise CsiError and CurveError.
"""

from __future__ import annotations

import contextlib
from collections.abc import Mapping

from csi_driver.controller.backups import remote
from csi_driver.failures import exhausted, failed_precondition, invalid
from csi_driver.request.backup_parameters import SECRET_PRIVATE_KEY, credentials_of
from csi_driver.request.handle import parse_handle, parse_share_handle
from csi_driver.request.volume_request import VolumeRequest
from curve_py.backup.keys import parse_key
from curve_py.base.types import MIRROR_VOLUMES_MAX
from curve_py.errors import NotFoundError
from curve_py.proto import meta_pb2
from curve_py.proto import mirror_pb2 as pb
from curve_py.service.meta_client import AsyncMetaClient
from curve_py.transfers.mirror.requests import enable_request, key_for


async def prepare(
    client: AsyncMetaClient, wanted: VolumeRequest, secrets: Mapping[str, str]
) -> pb.CreateMirrorRequest | None:
    """Finds what would keep the volume out of its mirror, before that volume exists."""
    kind, directory = wanted.parameters.mirror, wanted.parameters.directory
    if kind is None:
        return None
    member = directory.share if directory else wanted.own_name
    # A share's directories may belong to many namespaces, so it has a mirror of its own.
    namespace = "" if directory else wanted.claim.partition("/")[0]
    owner = (wanted.parameters.project, namespace) if namespace else (member,)
    name = ".".join(filter(None, (*owner, kind.group)))
    has_key = kind.encrypted and SECRET_PRIVATE_KEY in secrets
    key = parse_key(secrets[SECRET_PRIVATE_KEY], SECRET_PRIVATE_KEY) if has_key else None
    credentials, known = credentials_of(secrets), pb.Mirror()
    with contextlib.suppress(NotFoundError):
        known = await client.call("GetMirror", pb.MirrorRequest(name=name))
    url = await remote.located(client, kind.url)
    key = key_for(url, key, known)
    if kind.encrypted and not key:
        raise invalid(f"mirrorEncrypted needs {SECRET_PRIVATE_KEY} in the provisioner's Secret.")
    rate, exists = kind.bytes_per_second, bool(known.name)
    request = await remote.run(
        lambda: enable_request(name, url, credentials, key, rate, exists=exists)
    )
    if exists and all(each.name != member for each in known.members):
        _check_admits(known, request)
    request.every_seconds = kind.every_seconds
    request.volumes.add(name=member)
    return request


def _check_admits(known: pb.Mirror, request: pb.CreateMirrorRequest) -> None:
    another = "Give this StorageClass a mirrorGroup."
    if known.role != "primary":
        raise failed_precondition(
            f"This cluster is not the primary of mirror '{known.name}'. Promote it first."
        )
    if len(known.members) >= MIRROR_VOLUMES_MAX:
        raise exhausted(f"Mirror '{known.name}' has {MIRROR_VOLUMES_MAX} volumes. {another}")
    old, new = ((t.url.partition("?")[0], t.recipient) for t in (known.target, request.target))
    if old != new:
        raise failed_precondition(
            f"Mirror '{known.name}' has another repository or key. {another} If the repository "
            "has moved, give its new address to the class and to `curve mirror follow`."
        )


async def leave(client: AsyncMetaClient, volume_id: str) -> bool:
    """Whether the volume with this CSI id may be deleted now.

    A standby stays, and its deletion counts as done. If that were refused, Kubernetes would repeat
    it until the volume is promoted again, and would then delete the data in use.
    """
    share = parse_share_handle(volume_id)
    if (handle := share or parse_handle(volume_id)) is None or (share and share.directory_id):
        return True
    with contextlib.suppress(NotFoundError):
        asked = meta_pb2.GetVolumeRequest(volume_id=handle.volume_id)
        volume = await client.call("GetVolume", asked)
        if volume.uuid != handle.uuid or not volume.mirror:
            return True
        if volume.is_standby:
            return False
        member = pb.MirrorSource(volume_id=volume.id)
        request = pb.DisableMirrorRequest(name=volume.mirror, volumes=[member])
        await client.call("DisableMirror", request)
    return True
