"""What a StorageClass may say, and what the node needs of it.

Owns: the keys, their meaning and their normal form (docs/reference/csi.md). Keys of Kubernetes
itself (csi.storage.k8s.io/...) are kept as labels and mean nothing here. Pure functions, any
thread.
"""

from __future__ import annotations

import contextlib
import math
import re
import shlex
from collections.abc import Mapping
from dataclasses import dataclass, field
from fractions import Fraction

from csi_driver.failures import invalid
from csi_driver.request.backup_parameters import (
    SNAPSHOT_MEANINGS,
    SourceImage,
    parse_backup_class,
    parse_source_image,
)
from csi_driver.request.capabilities import parse_file_system
from csi_driver.request.handle import Transport
from csi_driver.request.mirror_parameters import MIRROR_MEANINGS, MirrorClass, parse_mirror_class
from csi_driver.request.mkfs_options import split_mkfs_options
from csi_driver.request.schedule_parameters import Schedules, parse_schedules
from curve_py.base.types import NAME_CHARACTERS_MAX, VOLUME_BYTES_MAX, name_prefix
from curve_py.errors import CurveError
from curve_py.linux.luks.header import HEADER_BYTES
from curve_py.linux.read_ahead import parse_read_ahead
from curve_py.parsing.durations import parse_duration
from curve_py.parsing.sizes import exact_size, parse_device_sector, parse_size
from curve_py.records.qos import check_limits

KUBERNETES_PREFIX = "csi.storage.k8s.io/"
ATTRIBUTES_POOL = "attributesPool"  # in the normal form
# A step of this form is kept as it is written, if it comes to whole bytes.
_PLAIN_SIZE = re.compile(r"\s*[0-9]+(\.[0-9]+)?\s*([kmgtp]?b?|[kmgtp]ib?)\s*", re.IGNORECASE)


@dataclass(frozen=True, slots=True)
class AutoGrow:
    """Opt-in growth of a mounted file system."""

    threshold_percent: int
    step: str  # a size, or a share of the volume as in "20%"
    limit_bytes: int

    def next_size(self, size_bytes: int) -> int:
        """The size after one more step, in MiB; as it is when the limit is reached."""
        if self.step.endswith("%"):
            step = size_bytes * int(self.step[:-1]) // 100
        else:
            step = parse_size(self.step)
        mib = 1 << 20
        grown = (size_bytes + max(step, mib) + mib - 1) // mib * mib
        return max(size_bytes, min(grown, self.limit_bytes // mib * mib))


@dataclass(frozen=True, slots=True)
class DirectoryClass:
    """The parameters of a StorageClass whose claims are directories of one share."""

    share: str
    share_bytes: int  # 0: the share is not created by a claim
    keep: bool
    enforce_size: bool

    def normal(self) -> dict[str, str]:
        """What distinguishes requests for one directory of the share."""
        return {
            "onDelete": "keep" if self.keep else "delete",
            "enforceSize": "true" if self.enforce_size else "false",
        }


@dataclass(frozen=True, slots=True)
class Attributes:
    """The checked parameters of a VolumeAttributesClass."""

    limits: Mapping[str, int]  # by field of QosLimits
    pool: str  # empty: it names none
    accept_risk: bool = False  # of a move to that pool

    def check_suits_directory(self) -> None:
        """Raises CsiError: a claim must not change the share that other claims use too."""
        if self.pool:
            raise invalid(
                "A directory of a share cannot have a pool of its own. Remove 'pool' from the "
                "VolumeAttributesClass, and move the whole share with `curve volume move`."
            )
        if self.limits:
            raise invalid(
                "A directory of a share cannot have I/O limits of its own. Remove them from the "
                "class, and limit the whole share with `curve volume qos`."
            )


@dataclass(frozen=True, slots=True)
class Parameters:
    """The checked parameters of a CreateVolume request."""

    project: str = ""
    class_pool: str = ""  # of the StorageClass
    attributes_pool: str = ""  # of the VolumeAttributesClass
    stripe_unit_bytes: int = 0
    stripe_count: int = 0
    sector_bytes: int = 0
    pool_zones_only: bool = False
    auto_grow: AutoGrow | None = None
    trim_interval_seconds: int = 0
    read_ahead_bytes: int | None = None
    file_system: str = ""
    mkfs_options: tuple[str, ...] = ()
    directory: DirectoryClass | None = None
    transport: Transport = Transport.AGENT
    encrypted: bool = False
    schedules: Schedules = field(default_factory=Schedules)
    image: SourceImage | None = None
    mirror: MirrorClass | None = None
    # By field of QosLimits. They can change later, so they are not in the normal form.
    limits: Mapping[str, int] = field(default_factory=dict)

    @property
    def pool(self) -> str:
        """The pool for a new volume, or empty for the default. An existing volume may
        have moved.
        """
        return self.attributes_pool or self.class_pool

    @property
    def header_bytes(self) -> int:
        return HEADER_BYTES if self.encrypted else 0

    def context(self) -> dict[str, str]:
        """What nodes are told (volume_context); the same for ever."""
        context = {}
        if self.auto_grow is not None:
            context["autoGrowThreshold"] = str(self.auto_grow.threshold_percent)
            context["autoGrowStep"] = self.auto_grow.step
            context["autoGrowLimit"] = str(self.auto_grow.limit_bytes)
        if self.trim_interval_seconds:
            context["trimInterval"] = f"{self.trim_interval_seconds}s"
        if self.read_ahead_bytes is not None:
            context["readAhead"] = str(self.read_ahead_bytes)
        if self.file_system:
            context["fsType"] = self.file_system
        if self.mkfs_options:
            context["mkfsOptions"] = shlex.join(self.mkfs_options)
        if self.transport is not Transport.AGENT:
            context["transport"] = self.transport.value
        if self.encrypted:
            context["encrypted"] = "true"
        return context

    def normal(self) -> dict[str, str]:
        """The same for requests that mean the same."""
        return {
            **({"project": self.project} if self.project else {}),
            "pool": self.class_pool,
            **({ATTRIBUTES_POOL: self.attributes_pool} if self.attributes_pool else {}),
            "stripeUnit": str(self.stripe_unit_bytes),
            "stripeCount": str(self.stripe_count),
            "accessibleFrom": "pool-zones" if self.pool_zones_only else "anywhere",
            **({"sectorSize": str(self.sector_bytes)} if self.sector_bytes else {}),
            **self.context(),
            **self.schedules.normal(),
            **(self.image.normal() if self.image else {}),
            **(self.mirror.normal() if self.mirror else {}),
        }


# The parameters that a volume keeps in its context, for the node that stages it.
CONTEXT_KEYS = (
    "autoGrowThreshold",
    "autoGrowStep",
    "autoGrowLimit",
    "trimInterval",
    "readAhead",
    "fsType",
    "mkfsOptions",
    "transport",
    "encrypted",
)
# Every parameter that the driver accepts; tools/gen-docs makes a table of it.
MEANINGS = {
    "fsType": "`ext4` (default) or `xfs`, in any letter case. `csi.storage.k8s.io/fstype` has the "
    "same effect.",
    "mkfsOptions": "Further options for mkfs, such as `-i 4096 -L data`.",
    "project": "The [project](#projects) that owns the volume. Default: none.",
    "pool": "The pool of the volume. Default: the project's first, or `default`. A "
    "VolumeAttributesClass can [change it](#changing-the-pool).",
    "stripeUnit": "Consecutive bytes on one copyset. Default: `16MiB`.",
    "stripeCount": "Number of copysets, and so of leaders, that share each 16 GiB. Raise it for a "
    "volume that needs more IOPS than one leader can serve. Default: `1`.",
    "sectorSize": "`512` or `4096`. Default: `4096`, or that of the volume's source. Shares "
    "ignore it.",
    "accessibleFrom": "`anywhere` (default), or `pool-zones`: only nodes in the zones where the "
    "pool has chunkservers may use the volume.",
    "autoGrowLimit": "Turns automatic growth on, up to this size (rounded down to MiB).",
    "autoGrowThreshold": "A mounted file system grows when it is this many percent full. Default: "
    "`80`.",
    "autoGrowStep": "How much it grows: a size, or a share of the volume. Default: `20%`.",
    "trimInterval": "How often a file system with the mount option `nodiscard` is "
    "[trimmed](#deleted-files), such as `12h`. Default: never.",
    "readAhead": "How far the kernel [reads ahead](../guides/volumes.md#read-ahead), such as "
    "`4Mi`. Default: the agent's setting, or the kernel's 128 KiB.",
    "transport": "`agent` (default): the node agent serves the device. `nvme-tcp`: the node's "
    "kernel connects to [gateways](#nvmetcp). Shares ignore it.",
    "encrypted": "`true` [encrypts](../guides/encryption.md) the volume with LUKS2, with the "
    "passphrase of the node-stage Secret. Not for shares or images. Default: `false`.",
    "snapshotEvery": "Takes a [scheduled snapshot](#schedules) at this interval, such as `1h`. A "
    "list such as `1h, 1d` gives several schedules. Default: none.",
    "snapshotKeep": "How many snapshots each schedule keeps, such as `24`, or `24, 7` for a list. "
    "Required with `snapshotEvery`.",
    "snapshotOnDelete": "`delete` (default) deletes the scheduled snapshots with their volume. "
    "`keep`, or `retain`, leaves them.",
    **SNAPSHOT_MEANINGS,
    "backupKeep": "How many backups each schedule keeps, such as `30`. In a list such as `0, 30`, "
    "a schedule with 0 takes no backups. Default: `snapshotKeep`.",
    **MIRROR_MEANINGS,
    "sourceImage": "New volumes begin with the content of this [image](#images), an `http://`, "
    "`https://` or `s3://` URL.",
    "sourceImageFormat": "`raw`, `qcow2`, `vmdk`, `vhdx`, `vhd` or `vdi`. Default: detected.",
    "share": "Claims become directories of the share with this name. The parameters above then "
    "describe that share.",
    "shareSize": "The size with which the first claim creates `share`. Without it, the share must "
    "exist.",
    "onDelete": "`delete` (default) removes a directory's files with its volume. `keep`, or "
    "`retain`, leaves them in the share.",
    "enforceSize": "`true` (default) limits a directory to its claim's size with an XFS project "
    "quota. `false` sets no limit.",
    "iops": "[Limits](../guides/volumes.md) the reads and writes per second together. Default: "
    "`0`, no limit. A VolumeAttributesClass can change this parameter and those below.",
    "readIops": "Limits the reads per second.",
    "writeIops": "Limits the writes per second.",
    "bandwidth": "Limits the data read and written per second, such as `100Mi`.",
    "readBandwidth": "Limits the data read per second.",
    "writeBandwidth": "Limits the data written per second.",
    "burstSeconds": "The volume saves up unused I/O of at most so many seconds. Default: `0`.",
}
_KEYS = frozenset(MEANINGS)
_LIMIT_FIELDS = {
    "iops": "iops",
    "readIops": "read_iops",
    "writeIops": "write_iops",
    "bandwidth": "bandwidth",
    "readBandwidth": "read_bandwidth",
    "writeBandwidth": "write_bandwidth",
    "burstSeconds": "burst_seconds",
}
NO_ENCRYPTED_SHARES = (
    "A share cannot be encrypted, because its server gets no Secret. Use ReadWriteOnce, "
    "ReadOnlyMany or volumeMode Block and no parameter 'share', or a class without 'encrypted'."
)


def parse_parameters(
    given: Mapping[str, str], secrets: Mapping[str, str] | None = None
) -> Parameters:
    """`secrets` are for the backups of schedules. Raises CsiError (INVALID_ARGUMENT)."""
    ours = {key: text for key, text in given.items() if not key.startswith(KUBERNETES_PREFIX)}
    # The external-provisioner takes this key in any letter case, and passes it on as it is.
    file_systems = {ours.pop(key).lower() for key in list(ours) if key.lower() == "fstype"} - {""}
    if len(file_systems) > 1:
        raise invalid("The parameter fsType is given twice, with different values.")
    for key in sorted(ours.keys() - _KEYS):
        raise invalid(f"The parameter '{key}' is not known; there are {', '.join(sorted(_KEYS))}.")
    accessible = ours.get("accessibleFrom", "anywhere")
    if accessible not in ("anywhere", "pool-zones"):
        raise invalid("accessibleFrom is 'anywhere' or 'pool-zones'.")
    project = ours.get("project", "")
    if project and not re.fullmatch(r"[A-Za-z0-9][A-Za-z0-9_-]{0,62}", project):
        raise invalid(f"project is the name of one in `curve project list`, not {project!r:.80}.")
    return Parameters(
        project=project,
        class_pool=ours.get("pool", ""),
        stripe_unit_bytes=_size("stripeUnit", ours["stripeUnit"]) if "stripeUnit" in ours else 0,
        stripe_count=_number("stripeCount", ours.get("stripeCount", "0"), 0, 1024),
        sector_bytes=_sector_bytes(ours.get("sectorSize")),
        pool_zones_only=accessible == "pool-zones",
        auto_grow=parse_auto_grow(ours),
        trim_interval_seconds=parse_interval("trimInterval", ours.get("trimInterval", "0s")),
        read_ahead_bytes=wanted_read_ahead(ours),
        file_system=parse_file_system(file_systems.pop()) if file_systems else "",
        mkfs_options=split_mkfs_options(ours.get("mkfsOptions", "")),
        directory=_directory_class(ours, project),
        transport=parse_transport(ours),
        encrypted=parse_encrypted(ours),
        schedules=parse_schedules(ours, parse_backup_class(ours, secrets or {})),
        image=parse_source_image(ours),
        mirror=parse_mirror_class(ours),
        limits=_limits(ours),
    )


def _sector_bytes(text: str | None) -> int:
    try:
        return parse_device_sector(text)
    except CurveError as error:
        raise invalid(f"sectorSize: {error}") from None


def parse_mutable_parameters(given: Mapping[str, str]) -> Attributes:
    """Raises CsiError (INVALID_ARGUMENT)."""
    keys = ("pool", "acceptRisk", *_LIMIT_FIELDS)
    for key in sorted(given):
        if key not in keys and not key.startswith(KUBERNETES_PREFIX):
            raise invalid(
                f"The parameter {key!r:.80} cannot be changed; these can: {', '.join(keys)}."
            )
    pool = given.get("pool", "")
    if "pool" in given and not 0 < len(pool) <= NAME_CHARACTERS_MAX:
        raise invalid(f"pool is the name of a pool, not {pool!r:.80}. See `curve pool list`.")
    return Attributes(_limits(given), pool, _choice("acceptRisk", given, "false", "true") == "true")


def _limits(given: Mapping[str, str]) -> dict[str, int]:
    limits = {}
    for key in sorted(_LIMIT_FIELDS.keys() & given.keys()):
        name, text = _LIMIT_FIELDS[key], given[key]
        if name.endswith("bandwidth"):
            limits[name] = _size(key, text.removesuffix("/s"))
        elif re.fullmatch(r"[0-9]{1,20}", text):
            limits[name] = int(text)
        else:
            raise invalid(f"{key} is a whole number, or 0 for none, not {text!r:.80}.")
        try:
            check_limits({name: limits[name]})
        except CurveError as error:
            raise invalid(f"{key}: {error}") from None
    return limits


def parse_transport(given: Mapping[str, str]) -> Transport:
    """`given` is a class's parameters or a volume_context. Raises CsiError."""
    return Transport(_choice("transport", given, Transport.AGENT, Transport.NVME_TCP))


def wanted_read_ahead(given: Mapping[str, str]) -> int | None:
    """The read-ahead in bytes, from a class's parameters or a volume_context. Raises CsiError."""
    if "readAhead" not in given:
        return None
    try:
        return parse_read_ahead(_size("readAhead", given["readAhead"]))
    except CurveError as error:
        raise invalid(f"readAhead: {error}") from None


def parse_encrypted(given: Mapping[str, str]) -> bool:
    """`given` is a class's parameters or a volume_context. Raises CsiError."""
    return _choice("encrypted", given, "false", "true") == "true"


def _directory_class(given: Mapping[str, str], project: str) -> DirectoryClass | None:
    if "share" not in given:
        for key in sorted(given.keys() & {"shareSize", "onDelete", "enforceSize"}):
            raise invalid(
                f"The parameter {key} is for directories of a share. Name that share with the "
                f"parameter 'share', or remove {key}."
            )
        return None
    name = given["share"]
    if project and name and name_prefix(name) != project:
        name = f"{project}.{name}"
    if len(name) > NAME_CHARACTERS_MAX or not re.fullmatch(r"[A-Za-z0-9][A-Za-z0-9._-]*", name):
        raise invalid(
            f"share is a name of at most {NAME_CHARACTERS_MAX} letters, digits, '.', '_' and '-', "
            f"with a letter or digit first, not {name!r:.80}."
        )
    share_bytes = _size("shareSize", given.get("shareSize", "0"))
    if "shareSize" in given and not share_bytes:
        raise invalid("shareSize is a size above zero, like 100Gi.")
    on_delete = _choice("onDelete", given, "delete", "keep", "retain")
    enforce = _choice("enforceSize", given, "true", "false")
    return DirectoryClass(name, share_bytes, on_delete != "delete", enforce == "true")


def _choice(key: str, given: Mapping[str, str], default: str, *others: str) -> str:
    """Accepts one of the allowed values in any letter case, and returns it in lower case."""
    text = given.get(key, default)
    if text.lower() not in (default, *others):
        raise invalid(f"{key} is {' or '.join((default, *others))}, not '{text}'.")
    return text.lower()


def parse_auto_grow(given: Mapping[str, str]) -> AutoGrow | None:
    """`given` is a class's parameters or a volume_context. Raises CsiError."""
    if not any(key in given for key in ("autoGrowThreshold", "autoGrowStep", "autoGrowLimit")):
        return None
    if "autoGrowLimit" not in given:
        raise invalid("A volume that grows by itself needs an autoGrowLimit.")
    step = given.get("autoGrowStep", "20%")
    if step.endswith("%"):
        _number("autoGrowStep", step[:-1], 1, 100)
    else:
        step = _step(step)
    percent = given.get("autoGrowThreshold", "80").removesuffix("%")
    threshold = _number("autoGrowThreshold", percent, 1, 99)
    return AutoGrow(threshold, step, _size("autoGrowLimit", given["autoGrowLimit"]))


def parse_interval(key: str, text: str) -> int:
    """Seconds of "90s", "15m", "24h" or "7d"; 0 is never. Raises CsiError."""
    try:
        seconds = parse_duration(text)
    except CurveError:
        raise invalid(f"{key} is a time like 12h, not '{text}'.") from None
    return seconds


def _number(key: str, text: str, least: int, most: int) -> int:
    if not re.fullmatch(r"[0-9]{1,6}", text) or not least <= int(text) <= most:
        raise invalid(f"{key} is a number from {least} to {most}, not '{text}'.")
    return int(text)


def _step(text: str) -> str:
    """A step as it is kept with the volume, in a form that `parse_size` reads."""
    size_bytes = _size("autoGrowStep", text)
    if not size_bytes:
        raise invalid("autoGrowStep is more than nothing.")
    if _PLAIN_SIZE.fullmatch(text) and exact_size(text) == size_bytes:
        return text
    return str(size_bytes)


def _size(key: str, text: str) -> int:
    """Bytes of a size of Curve or of a Kubernetes quantity; a fraction of a byte is rounded up.
    Where the two differ, as in "1G", Curve's meaning holds.
    """
    with contextlib.suppress(CurveError):
        size = exact_size(text)
        if text.rstrip().endswith("m") and size > VOLUME_BYTES_MAX:
            size /= 1000 * 2**20  # too much for MiB: Kubernetes prints 1.2Gi as 1288490188800m
        elif text.rstrip().endswith("E"):
            size *= Fraction(10**18, 2**60)  # as Kubernetes reads it
        return parse_size(math.ceil(size))
    raise invalid(f"{key} is a size below 16 EiB, like 10Gi, 1.2Gi or 4096, not '{text}'.")
