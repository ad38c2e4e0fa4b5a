"""The CSI id of a volume: its number and its UUID, so that an id of another cluster is known.

`curve-<volume id>-<volume uuid>`; for a share `curve-share-<volume id>-<volume uuid>`, and for one
of its directories that with `-<directory id>`. A volume that nodes attach through gateways has
`curve-nvme-<volume id>-<volume uuid>`, because calls such as NodeUnstageVolume carry only the id.
An encrypted volume has `curve-luks-` or `curve-luks-nvme-`, so a node plugin that knows no
encryption does not find it, and cannot store plain text in it.
A snapshot has `curve-snapshot-<snapshot id>-<snapshot uuid>-<time>`, because a chart that is
installed again repeats numbers and UUIDs. One with a backup has `<repository URL>#VOLUME@NAME`,
which any cluster can use. The ids are part of PersistentVolumes and VolumeSnapshotContents, so they
never change. Any thread.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from enum import StrEnum

from csi_driver.failures import invalid
from csi_driver.request.backup_parameters import repository_url
from curve_py.backup.location import is_name
from curve_py.linux.luks.header import HEADER_BYTES

_NUMBER = r"([1-9][0-9]{0,18})"
_UUID = r"([0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12})"
_FORM = re.compile(f"curve-(luks-)?(nvme-)?{_NUMBER}-{_UUID}")
_SHARE_FORM = re.compile(f"curve-share-{_NUMBER}-{_UUID}(?:-{_NUMBER})?")
_SNAPSHOT_FORM = re.compile(f"curve-snapshot-{_NUMBER}-{_UUID}(?:-{_NUMBER})?")


class Transport(StrEnum):
    """How a node gets the block device of a volume."""

    AGENT = "agent"
    NVME_TCP = "nvme-tcp"


@dataclass(frozen=True, slots=True)
class Handle:
    volume_id: int
    uuid: str
    transport: Transport = Transport.AGENT
    encrypted: bool = False

    @property
    def header_bytes(self) -> int:
        """By how much the volume is larger than the capacity that Kubernetes sees."""
        return HEADER_BYTES if self.encrypted else 0

    def __str__(self) -> str:
        kind = "luks-" if self.encrypted else ""
        kind += "nvme-" if self.transport is Transport.NVME_TCP else ""
        return f"curve-{kind}{self.volume_id}-{self.uuid}"


def parse_handle(text: str) -> Handle | None:
    """None for what no driver of ours has made."""
    found = _FORM.fullmatch(text)
    if found is None:
        return None
    transport = Transport.NVME_TCP if found[2] else Transport.AGENT
    return Handle(int(found[3]), found[4], transport, encrypted=bool(found[1]))


@dataclass(frozen=True, slots=True)
class ShareHandle:
    volume_id: int
    uuid: str
    directory_id: int = 0  # 0: the whole share

    def __str__(self) -> str:
        directory = f"-{self.directory_id}" if self.directory_id else ""
        return f"curve-share-{self.volume_id}-{self.uuid}{directory}"


def parse_share_handle(text: str) -> ShareHandle | None:
    """None unless it is the id of a share or of a directory."""
    found = _SHARE_FORM.fullmatch(text)
    return ShareHandle(int(found[1]), found[2], int(found[3] or 0)) if found else None


@dataclass(frozen=True, slots=True)
class SnapshotHandle:
    snapshot_id: int
    uuid: str
    created_at_ms: int = 0  # 0: any; an id that is written by hand may leave it out

    def __str__(self) -> str:
        time = f"-{self.created_at_ms}" if self.created_at_ms else ""
        return f"curve-snapshot-{self.snapshot_id}-{self.uuid}{time}"


def parse_snapshot_handle(text: str) -> SnapshotHandle | None:
    """None unless it is the id of a snapshot."""
    found = _SNAPSHOT_FORM.fullmatch(text)
    return SnapshotHandle(int(found[1]), found[2], int(found[3] or 0)) if found else None


@dataclass(frozen=True, slots=True)
class BackupHandle:
    url: str  # in its normal form, which has no "#", or the name of a repository
    name: str  # VOLUME@NAME

    def __str__(self) -> str:
        return f"{self.url}#{self.name}"


def parse_backup_handle(text: str) -> BackupHandle | None:
    """None without a repository. People write these ids, so a malformed one raises CsiError."""
    if "://" not in text and not ("@" in text and is_name(text.strip().partition("#")[0])):
        return None
    url, _, name = text.strip().rpartition("#")
    if not url or not re.fullmatch("[^@]+@[^@]+", name):
        raise invalid(
            "The snapshotHandle of a backup is URL#VOLUME@NAME, like s3://bucket/prefix#data@monday."
            " `curve backup list --from URL` shows the names."
        )
    return BackupHandle(repository_url("The first part of the snapshotHandle", url), name)
