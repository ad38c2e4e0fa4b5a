"""host.json: how far the setup of this host has come, so that a command can be repeated.

Invariants: an id is recorded before it is used. A server that is recorded as initialized is never
initialized again, because one that has lost its data must not start empty (R1). Blocks (disk).
"""

from __future__ import annotations

from pathlib import Path
from typing import Literal

from pydantic import BaseModel, ValidationError

from curve_py.base.files import write_durably
from curve_py.errors import ConfigError


class DiskRecord(BaseModel):
    """One store and its disk. A whole disk with several stores has a record for each."""

    number: int
    # A whole disk is partitioned. A device is any other block device, and its WAL is a file.
    kind: Literal["disk", "device", "directory"]
    path: Path
    size_bytes: int  # its share of the block device, or the data file in a directory
    table_id: str = ""  # UUID of a whole disk's partition table
    store_count: int = 1  # for which a whole disk is divided
    position: int = 0  # of this store's two partitions among those of the others
    initialized: bool = False
    taken_back: str = ""  # the id of the store that was on it already; it is never formatted

    @property
    def service(self) -> str:
        return f"chunkserver-{self.number}"

    @property
    def is_last(self) -> bool:
        """Whether the free space of a disk that has grown lies behind this store."""
        return self.position == self.store_count - 1

    def shares_disk_with(self, other: DiskRecord) -> bool:
        """Also true for itself."""
        return self is other or (self.store_count > 1 and self.table_id == other.table_id)


class MetaserverRecord(BaseModel):
    node_id: str
    founds_cluster: bool = False
    restores: bool = False  # it founds the group of metaservers, and waits for the old metadata
    initialized: bool = False
    started: bool = False


class HostRecord(BaseModel):
    version: Literal[1] = 1
    cluster_id: str
    is_first: bool
    name: str
    address: str
    zone: str
    finished: bool = False  # a command has run to its end
    has_left: bool = False  # only its files remain to be deleted
    metaserver: MetaserverRecord | None = None
    disks: list[DiskRecord] = []

    @classmethod
    def load(cls, path: Path) -> HostRecord | None:
        """None: the host was never set up. Raises ConfigError, OSError."""
        try:
            return cls.model_validate_json(path.read_bytes())
        except FileNotFoundError:
            return None
        except ValidationError as error:
            raise ConfigError(
                f"{path} is damaged, or from a newer version: {error.errors()[0]['msg']}.",
                "Restore it, or go on by files (docs/guides/by-files.md). The services do "
                "not need it.",
            ) from None

    def save(self, path: Path) -> None:
        write_durably(path, self.model_dump_json(indent=2) + "\n")
