"""Volume capabilities: how a volume is to be used, checked and in our words.

Owns: which access modes there are for file systems and for raw block devices, and which attachment
each needs (R12). Pure functions, any thread.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from csi_driver.failures import invalid
from csi_driver.proto import csi_pb2 as csi
from csi_driver.request.nfs_options import nfs_options
from curve_py.records.volumes import AttachMode

DEFAULT_FILE_SYSTEM = "ext4"
FILE_SYSTEMS = ("ext4", "xfs")
SHARE_FILE_SYSTEM = "xfs"

_Mode = csi.VolumeCapability.AccessMode
_SINGLE_NODE_WRITERS = (
    _Mode.SINGLE_NODE_WRITER,
    _Mode.SINGLE_NODE_SINGLE_WRITER,
    _Mode.SINGLE_NODE_MULTI_WRITER,
)
_READERS = (_Mode.SINGLE_NODE_READER_ONLY, _Mode.MULTI_NODE_READER_ONLY)
_SINGLE_NODE = (*_SINGLE_NODE_WRITERS, _Mode.SINGLE_NODE_READER_ONLY)


@dataclass(frozen=True, slots=True)
class Access:
    """One capability."""

    mode: csi.VolumeCapability.AccessMode.Mode
    file_system: str  # empty: a raw block device
    mount_flags: tuple[str, ...] = ()

    @property
    def is_block(self) -> bool:
        return not self.file_system

    @property
    def reads_only(self) -> bool:
        return self.mode in _READERS

    @property
    def single_node(self) -> bool:
        return self.mode in _SINGLE_NODE

    @property
    def single_writer(self) -> bool:
        """One workload on the node, not only one node."""
        return self.mode == _Mode.SINGLE_NODE_SINGLE_WRITER

    @property
    def mounts_read_only(self) -> bool:
        """Whether the last of the mount flags `ro` and `rw` is `ro`, whatever the attachment
        allows.
        """
        words = ",".join(self.mount_flags).split(",")
        modes = [word for word in words if word in ("ro", "rw")]
        return bool(modes) and modes[-1] == "ro"

    def attach_mode(self, readonly: bool = False) -> AttachMode:
        if readonly or self.reads_only:
            return AttachMode.READ_ONLY
        return AttachMode.EXCLUSIVE if self.single_node else AttachMode.SHARED

    def text(self) -> str:
        """What must be the same for a volume to serve a request again."""
        kind = f"mount {self.file_system}" if self.file_system else "block"
        return f"{kind} {_Mode.Mode.Name(self.mode)}"


def parse_file_system(text: str) -> str:
    """The name of a file system, given in any letter case. Raises CsiError."""
    if text.lower() not in FILE_SYSTEMS:
        raise invalid(f"'{text}' is no file system for volumes: ext4 or xfs.")
    return text.lower()


def wants_share(capabilities: Iterable[csi.VolumeCapability]) -> bool:
    """Whether many nodes are to write to one file system."""
    return any(
        each.HasField("mount") and each.access_mode.mode == _Mode.MULTI_NODE_MULTI_WRITER
        for each in capabilities
    )


def parse_access(
    capability: csi.VolumeCapability, file_system: str = "", *, of_share: bool = False
) -> Access:
    """`file_system` is the volume's parameter fsType, for a capability that names none. A share
    ignores both. Raises CsiError (INVALID_ARGUMENT) for what this driver does not do.
    """
    mode = capability.access_mode.mode
    kind = capability.WhichOneof("access_type")
    if kind is None:
        raise invalid("A volume capability says neither mount nor block.")
    if mode in (_Mode.UNKNOWN, _Mode.MULTI_NODE_SINGLE_WRITER):
        raise invalid(f"The access mode {_mode_name(mode)} is not supported.")
    if mode not in _Mode.Mode.values():
        raise invalid(f"The access mode {mode} is not known.")
    if kind == "block":
        if of_share:
            raise invalid(
                "A share or a directory of one cannot be a raw block device. Use volumeMode "
                "Filesystem, or for a raw block claim a StorageClass without the parameter 'share'."
            )
        return Access(mode, "")
    if mode == _Mode.MULTI_NODE_MULTI_WRITER and not of_share:
        raise invalid(
            "This volume is not a share, so many nodes can write to it only as a raw block device. "
            "For a shared file system, create a new claim with ReadWriteMany."
        )
    named = capability.mount.fs_type or file_system or DEFAULT_FILE_SYSTEM
    file_system = SHARE_FILE_SYSTEM if of_share else parse_file_system(named)
    flags = tuple(capability.mount.mount_flags)
    for number, flag in enumerate(flags, 1):
        if not flag or any(character in flag for character in "\n\0") or flag.startswith("-"):
            raise invalid(  # without its text, which may hold a secret
                f"Mount option number {number} is empty, begins with '-' or has a control "
                "character in it. Write each option as NAME or NAME=VALUE."
            )
    if of_share:
        nfs_options(flags)
    return Access(mode, file_system, flags)


def _mode_name(mode: csi.VolumeCapability.AccessMode.Mode) -> str:
    return _Mode.Mode.Name(mode)


def parse_accesses(
    capabilities: Iterable[csi.VolumeCapability], file_system: str = "", *, of_share: bool = False
) -> tuple[Access, ...]:
    """Parses the capabilities of a volume, which must have at least one. Raises CsiError."""
    accesses = tuple(parse_access(each, file_system, of_share=of_share) for each in capabilities)
    if not accesses:
        raise invalid("The request has no volume capabilities.")
    kinds = {access.file_system for access in accesses}
    if len(kinds - {""}) > 1:
        raise invalid("A volume has one file system, not both ext4 and xfs.")
    if file_system and kinds - {"", file_system}:
        raise invalid(
            f"The parameter fsType says {file_system}, but the volume capability says "
            f"{max(kinds)}. Name the file system only once."
        )
    return accesses


def check_attachable(accesses: Iterable[Access]) -> None:
    """Raises CsiError for access modes with which a claim would bind but never attach.

    Kubernetes' external-attacher has to choose one mode for the whole volume. It takes
    ReadWriteMany if that is there, and otherwise refuses ReadOnlyMany beside a mode that writes.
    """
    modes = {access.mode for access in accesses}
    if (
        _Mode.MULTI_NODE_READER_ONLY in modes
        and modes.intersection(_SINGLE_NODE_WRITERS)
        and _Mode.MULTI_NODE_MULTI_WRITER not in modes
    ):
        raise invalid(
            "Kubernetes cannot attach a volume that is both ReadWriteOnce and ReadOnlyMany. Create "
            "the claim with ReadWriteOnce alone. To read the volume on many nodes later, bind it "
            "to a PersistentVolume and a claim that have only ReadOnlyMany."
        )
