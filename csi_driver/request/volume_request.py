"""A CreateVolume request: its checks, its normal form, and the labels that keep it with the volume.

The controller has no state, so it recognises a repeated request by these labels. Nodes and share
servers read the volume's parameters from them too. Pure functions, any thread.
"""

from __future__ import annotations

import json
import re
from dataclasses import dataclass, replace

from csi_driver.failures import CsiError, already_exists, invalid
from csi_driver.proto import csi_pb2 as csi
from csi_driver.request.capabilities import (
    SHARE_FILE_SYSTEM,
    Access,
    check_attachable,
    parse_accesses,
    wants_share,
)
from csi_driver.request.capacity import check_range, in_range
from csi_driver.request.handle import Transport, parse_snapshot_handle
from csi_driver.request.mkfs_options import checked_mkfs_options
from csi_driver.request.parameters import (
    ATTRIBUTES_POOL,
    CONTEXT_KEYS,
    KUBERNETES_PREFIX,
    NO_ENCRYPTED_SHARES,
    Attributes,
    Parameters,
    parse_mutable_parameters,
    parse_parameters,
)
from curve_py.base.chart import MOVE_IN_SUFFIX
from curve_py.base.types import CHUNK_BYTES, NAME_CHARACTERS_MAX, SECTOR_BYTES
from curve_py.linux.luks.header import LABEL, LABEL_VALUE
from curve_py.proto import meta_pb2 as pb
from curve_py.proto import share_pb2
from curve_py.rules.labels import digest_name

LABEL_NAME = "csi.name"
LABEL_REQUEST = "csi.request"
LABEL_CLAIM = "kubernetes.claim"
LABEL_SOURCE = "csi.source"  # the CSI id of what a clone or a snapshot was taken from


@dataclass(frozen=True, slots=True)
class VolumeRequest:
    """A CreateVolume request, checked and in its normal form."""

    name: str
    capacity: csi.CapacityRange
    accesses: tuple[Access, ...]
    parameters: Parameters
    zones: tuple[str, ...]  # of the topology requirement; empty: none
    claim: str
    is_share: bool  # or a directory of one
    source: str = ""  # the CSI id of the snapshot or volume that it is to be a copy of

    @property
    def file_system(self) -> str:
        return next((a.file_system for a in self.accesses if a.file_system), "")

    @property
    def own_name(self) -> str:
        """The name of its volume in the cluster. A project owns the names with its prefix."""
        prefix = f"{self.parameters.project}." if self.parameters.project else ""
        return prefix + volume_name(self.name, NAME_CHARACTERS_MAX - len(prefix))

    def normal(self) -> str:
        """What is kept with the volume: the same text for requests that mean the same."""
        return _label_text(
            required_bytes=self.capacity.required_bytes,
            limit_bytes=self.capacity.limit_bytes,
            capabilities=sorted({access.text() for access in self.accesses}),
            # A directory's other parameters describe its share, and are kept there.
            parameters=(self.parameters.directory or self.parameters).normal(),
        )

    def labels(self) -> dict[str, str]:
        labels = {LABEL_NAME: self.name, LABEL_REQUEST: self.normal()}
        if self.claim:
            labels[LABEL_CLAIM] = self.claim
        if self.source:
            labels[LABEL_SOURCE] = self.source
        if self.parameters.encrypted:
            labels[LABEL] = LABEL_VALUE
        return labels

    def labels_of_parent_share(self) -> dict[str, str]:
        """For the share that holds this directory. It is no claim's, so it has no LABEL_NAME."""
        return {LABEL_REQUEST: _label_text(parameters=self.parameters.normal())}

    def check_served_by(
        self, volume: pb.Volume | share_pb2.Share | share_pb2.ShareDirectory
    ) -> None:
        """Raises CsiError (ALREADY_EXISTS) where the volume is another than the one asked for."""
        kept = volume.labels.get(LABEL_REQUEST)
        if kept is None or volume.labels.get(LABEL_NAME) != self.name:
            raise already_exists(
                f"There is a volume '{volume.name}' already, which this driver has not made."
            )
        if volume.labels.get(LABEL_SOURCE, "") != self.source:
            raise already_exists(f"Volume {self.name} exists, with another content source.")
        if kept == self.normal():
            return
        made, asked = json.loads(kept), json.loads(self.normal())
        pool = getattr(volume, "pool_name", "")
        if pool and pool == self.parameters.attributes_pool:  # it may have moved there since
            made.setdefault("parameters", {})[ATTRIBUTES_POOL] = pool
        for what in ("capabilities", "parameters"):
            if made.get(what) != asked[what]:
                raise already_exists(f"Volume {self.name} exists, with other {what}.")
        if not in_range(volume.size_bytes - self.parameters.header_bytes, self.capacity):
            raise already_exists(f"Volume {self.name} exists, with {volume.size_bytes} bytes.")


def _label_text(**fields: object) -> str:
    return json.dumps({"version": 1, **fields}, sort_keys=True, separators=(",", ":"))


def parse_request(
    request: csi.CreateVolumeRequest,
    topology_key: str,
    server_claims: re.Pattern[str],
    like: pb.Volume | None = None,
) -> VolumeRequest:
    """`server_claims` matches the claims that are refused. A clone takes after `like` where the
    request leaves a choice: in being a share, and in its file system. Raises CsiError.
    """
    if not request.name:
        raise invalid("The request names no volume.")
    if len(request.name) > NAME_CHARACTERS_MAX:
        raise invalid(f"A volume's name has at most {NAME_CHARACTERS_MAX} characters.")
    source = _source_of(request)
    check_range(request.capacity_range)
    given = request.parameters
    claim = "/".join(
        given[key]
        for part in ("namespace", "name")
        if (key := f"{KUBERNETES_PREFIX}pvc/{part}") in given
    ).removesuffix(MOVE_IN_SUFFIX)  # A mirror's promotion needs the claim's final name.
    if claim and server_claims.fullmatch(claim):
        raise invalid(
            f"{claim} is a claim of Curve's own servers, which cannot keep their data on a "
            "Curve volume. It got Curve's StorageClass, probably as the default class. Delete "
            "the claim and create it with the storageClassName of local disks."
        )
    requirement = request.accessibility_requirements
    zones = [topology.segments.get(topology_key) for topology in requirement.requisite]
    parameters = _parameters_of(request)
    _check_effective(parameters, request)
    is_share = parameters.directory is not None or wants_share(request.volume_capabilities)
    if like is not None:
        mounts = [each.mount for each in request.volume_capabilities if each.HasField("mount")]
        is_share |= like.is_share and len(mounts) == len(request.volume_capabilities)
        is_named = parameters.file_system or any(mount.fs_type for mount in mounts)
        if mounts and not is_named and not is_share and like.content == pb.VOLUME_CONTENT_XFS:
            parameters = replace(parameters, file_system="xfs")
    if parameters.encrypted:
        _check_encryptable(is_share, bool(parameters.image and not source))
    if is_share and parameters.image and not source:
        raise invalid(
            "A share cannot be created from a sourceImage. Use ReadWriteOnce, ReadOnlyMany or "
            "volumeMode Block, and a StorageClass without the parameter 'share'."
        )
    if is_share:
        parameters = _for_share(parameters, request)
    accesses = parse_accesses(
        request.volume_capabilities, parameters.file_system, of_share=is_share
    )
    check_attachable(accesses)
    for file_system in {access.file_system for access in accesses} - {""}:
        checked_mkfs_options(parameters.mkfs_options, file_system)
    return VolumeRequest(
        request.name,
        request.capacity_range,
        accesses,
        parameters,
        tuple(zone for zone in zones if zone),
        claim,
        is_share,
        source,
    )


def _check_effective(parameters: Parameters, request: csi.CreateVolumeRequest) -> None:
    """Refuses a parameter that no claim of the class would obey. Only new claims are checked."""
    has_unit = parameters.stripe_unit_bytes not in (0, CHUNK_BYTES)
    if has_unit and parameters.stripe_count <= 1 and not _source_of(request):
        raise invalid("stripeUnit has no effect without a stripeCount above 1. Remove it.")
    if parameters.directory:
        obeyed = _for_share(parameters, request)
        dropped = {
            "fsType": parameters.file_system not in ("", obeyed.file_system),
            "mkfsOptions": parameters.mkfs_options != obeyed.mkfs_options,
            "sectorSize": parameters.sector_bytes not in (0, SECTOR_BYTES),
            "transport": parameters.transport is not obeyed.transport,
        }
        for key in filter(dropped.get, dropped):
            remedy = "Add fsType xfs, or remove it." if key == "mkfsOptions" else "Remove it."
            raise invalid(f"{key} has no effect on the directories of a share. {remedy}")


def _check_encryptable(is_share: bool, has_image: bool) -> None:
    if is_share:
        raise invalid(NO_ENCRYPTED_SHARES)
    if has_image:
        raise invalid(
            "A sourceImage is stored as it is, so its volume cannot be encrypted. Remove one of "
            "the two parameters, or let a Pod copy the image into an encrypted claim."
        )


def _parameters_of(request: csi.CreateVolumeRequest) -> Parameters:
    """A VolumeAttributesClass takes precedence over the StorageClass."""
    parameters = parse_parameters(request.parameters, request.secrets)
    attributes = parse_mutable_parameters(request.mutable_parameters)
    limits = {**parameters.limits, **attributes.limits}
    if parameters.directory:
        Attributes(limits if any(limits.values()) else {}, attributes.pool).check_suits_directory()
    return replace(parameters, limits=limits, attributes_pool=attributes.pool)


def _source_of(request: csi.CreateVolumeRequest) -> str:
    content = request.volume_content_source
    source = content.snapshot.snapshot_id or content.volume.volume_id
    if request.HasField("volume_content_source") and not source:
        raise invalid("The content source names neither a snapshot nor a volume.")
    return source


def _for_share(parameters: Parameters, request: csi.CreateVolumeRequest) -> Parameters:
    """A share has XFS whatever its class says, so options that are meant for ext4 are dropped."""
    named = {capability.mount.fs_type.lower() for capability in request.volume_capabilities}
    says_xfs = SHARE_FILE_SYSTEM in {*named, parameters.file_system}
    options = parameters.mkfs_options if says_xfs else ()
    return replace(
        parameters,
        file_system=SHARE_FILE_SYSTEM,
        mkfs_options=options,
        transport=Transport.AGENT,
        sector_bytes=0,
    )


def volume_name(name: str, characters_max: int = NAME_CHARACTERS_MAX) -> str:
    """The name of a volume or snapshot in the cluster, for a name that may be any text."""
    allowed = name.isascii() and name[0].isalnum() and len(name) <= characters_max
    if allowed and all(letter.isalnum() or letter in "._-" for letter in name):
        return name
    return digest_name(name)


def context_of(volume: pb.Volume | share_pb2.Share) -> dict[str, str]:
    """What nodes are told of a volume; nothing of one that somebody else has made."""
    try:
        kept = json.loads(volume.labels[LABEL_REQUEST])["parameters"]
        return parse_parameters({k: v for k, v in kept.items() if k in CONTEXT_KEYS}).context()
    except (KeyError, ValueError, CsiError):
        return {}  # made by somebody else


def pool_of_zones(volume: pb.Volume) -> str | None:
    """The pool to whose zones the volume was bound at its creation. Empty: the default pool. None:
    it can be used anywhere.
    """
    try:
        kept = json.loads(volume.labels[LABEL_REQUEST])["parameters"]
        pool: str = kept.get(ATTRIBUTES_POOL, kept["pool"])
        return pool if kept["accessibleFrom"] == "pool-zones" else None
    except (KeyError, ValueError):
        return None  # made by somebody else


def class_project_of(volume: pb.Volume) -> str:
    """The project that the volume's StorageClass has named, if any."""
    try:
        return str(json.loads(volume.labels.get(LABEL_REQUEST, ""))["parameters"]["project"])
    except (KeyError, ValueError):
        return ""


def content_source_of(volume: pb.Volume | share_pb2.Share) -> csi.VolumeContentSource | None:
    """None unless this driver has created the volume as a copy."""
    source = volume.labels.get(LABEL_SOURCE)
    if not source:
        return None
    if parse_snapshot_handle(source) or "://" in source or "#" in source:
        return csi.VolumeContentSource(snapshot={"snapshot_id": source})
    return csi.VolumeContentSource(volume={"volume_id": source})


def is_read_only_clone(volume: pb.Volume) -> bool:
    """Whether this driver has created it as a copy, for a claim with no access mode that writes."""
    try:
        capabilities = json.loads(volume.labels.get(LABEL_REQUEST, ""))["capabilities"]
    except (KeyError, ValueError):
        return False
    return LABEL_SOURCE in volume.labels and all(c.endswith("_READER_ONLY") for c in capabilities)
