"""What the agent must know after a restart: its devices, one file each, and the links to them.

Owns: records/UUID.json and devices/UUID below the agent's directory. Invariant: a device that was
answered to somebody has its record, durably, and its link. So one that cannot be read may be of a
device that somebody uses: `unread` has its volume, and nobody touches that. May block (disk).
"""

from __future__ import annotations

import contextlib
import json
import logging
import os
from collections.abc import Collection
from dataclasses import asdict, dataclass
from pathlib import Path

from curve_py.base.files import sync_folder, write_durably
from curve_py.base.host_errors import explain
from curve_py.errors import ConflictError

_log = logging.getLogger(__name__)
_UNREAD_REMEDY = (
    "Put back the record, or the version of the agent that wrote it; or delete the record, to give "
    "up the device and what is not written yet. Then send SIGHUP to curve-agent. To give up a "
    "ublk device, finally run: curve volume detach NAME --force"
)


@dataclass(frozen=True, slots=True)
class Record:
    """One device."""

    volume_id: int
    volume_name: str
    volume_uuid: str
    device_type: str  # fuse, nbd, ublk
    number: int  # of the device
    read_only: bool
    shared: bool
    attachment_id: int
    epoch: int
    attached_at_ms: int


class Records:
    """Those of one directory."""

    def __init__(self, directory: Path) -> None:
        self._records = directory / "records"
        self._links = directory / "devices"
        self.unread: set[str] = set()  # UUIDs

    def make(self) -> None:
        for folder in (self._records, self._links):
            folder.mkdir(parents=True, exist_ok=True, mode=0o700)

    def link(self, uuid: str) -> Path:
        return self._links / uuid

    def load(self, types: Collection[str]) -> list[Record]:
        """In order of volumes. What cannot be read, or is of none of these types of devices, is
        said in the log and left where it is.
        """
        found = []
        for path in sorted(self._records.glob("*.json")):
            try:
                record = Record(**json.loads(path.read_text()))
                if record.device_type not in types:
                    raise ValueError(f"no type of device: {record.device_type}")
                found.append(record)
            except (OSError, ValueError, TypeError) as error:
                self.unread.add(path.stem)
                _log.error(
                    "a record cannot be read: its device is not served, and I/O to it waits",
                    extra={"path": path, "error": str(error), "remedy": _UNREAD_REMEDY},
                )
        return sorted(found, key=lambda record: record.volume_id)

    def check(self, uuid: str) -> None:
        """Raises ConflictError: the volume may have a device, of which nothing is known."""
        if uuid in self.unread:
            path = self._records / f"{uuid}.json"
            raise ConflictError(f"The record of a device cannot be read: {path}.", _UNREAD_REMEDY)

    def save(self, record: Record, device: str) -> None:
        """Durable and atomic; the link first, so that a record has one."""
        link = self.link(record.volume_uuid)
        fresh = link.with_suffix(".new")
        fresh.unlink(missing_ok=True)
        fresh.symlink_to(device)
        os.replace(fresh, link)
        write_durably(self._records / f"{record.volume_uuid}.json", json.dumps(asdict(record)))

    def remove_all(self) -> None:
        for path in list(self._records.glob("*.json")):
            self.remove(path.stem)

    def remove(self, uuid: str) -> None:
        """A failure is only logged: the next agent drops a record whose device is gone."""
        try:
            self.link(uuid).unlink(missing_ok=True)
            with contextlib.suppress(FileNotFoundError):
                (self._records / f"{uuid}.json").unlink()
                sync_folder(self._records)
        except OSError as error:
            _log.error("a record cannot be removed", extra={"error": str(explain(error))})
