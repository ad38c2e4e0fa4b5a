"""The CSI id of a volume: its number and its UUID, so that an id of another cluster is known.

`curve-<volume id>-<volume uuid>`; for a share `curve-share-<volume id>-<volume uuid>`, and for one
of its directories that with `-<directory id>`. Part of PersistentVolumes, so never changed. Any
thread.
"""

from __future__ import annotations

import re
from dataclasses import dataclass

_NUMBER = r"([1-9][0-9]{0,18})"
_UUID = r"([0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12})"
_FORM = re.compile(f"curve-{_NUMBER}-{_UUID}")
_SHARE_FORM = re.compile(f"curve-share-{_NUMBER}-{_UUID}(?:-{_NUMBER})?")


@dataclass(frozen=True, slots=True)
class Handle:
    volume_id: int
    uuid: str

    def __str__(self) -> str:
        return f"curve-{self.volume_id}-{self.uuid}"


def parse_handle(text: str) -> Handle | None:
    """None for what no driver of ours has made."""
    found = _FORM.fullmatch(text)
    return Handle(int(found[1]), found[2]) if found else None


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
