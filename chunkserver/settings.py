"""The chunkserver's settings.

Every key is a TOML key, CURVE_<KEY> and --<key>; docs/reference/settings.md.
"""

from __future__ import annotations

import socket
from pathlib import Path
from typing import Annotated, Literal

from pydantic import BeforeValidator, Field, field_validator, model_validator

from chunkserver.store_options import parse_store_options
from curve_py.base.types import LOG_BYTES_MAX, NODE_CHARACTERS_MAX, log_bytes
from curve_py.errors import InvalidError
from curve_py.rules.pool_settings import parse_disk_class
from curve_py.service.config import (
    Address,
    Addresses,
    NumericAddress,
    OptionalAddress,
    SectorBytes,
    SizeBytes,
    StoreServerSettings,
    UserPath,
    Uuid,
)

_MIB = 1024**2
_GIB = 1024**3
_DATA_BYTES = 10 * _GIB


class ChunkserverSettings(StoreServerSettings):
    """Of one process, which owns one store."""

    store_path: UserPath = Field(
        description="Directory of the store. It holds the files wal and data, the table of "
        "peers, identity.json, instance.json, metadata-progress and prewrite."
    )
    wal_device: UserPath | None = Field(
        None,
        description="Block device that holds the WAL instead of the file. /dev/ngXnY selects "
        "NVMe passthrough.",
    )
    data_device: UserPath | None = Field(
        None,
        description="Block device that holds the data instead of the file. /dev/ngXnY selects "
        "NVMe passthrough.",
    )
    data_listen: NumericAddress = Field(description="HOST:PORT for clients and other chunkservers.")
    data_advertise: OptionalAddress = Field(
        "",
        description="HOST:PORT that clients and other chunkservers connect to. Default: "
        "data_listen. Required if that is a wildcard address.",
    )
    admin_listen: Address = Field(description="HOST:PORT for the metaservers (gRPC).")
    admin_advertise: OptionalAddress = Field(
        "",
        description="HOST:PORT that the metaservers connect to. Default: admin_listen. Required "
        "if that is a wildcard address.",
    )
    metaservers: Addresses = Field(description="gRPC addresses of all metaservers.")
    zone: str = Field(
        "default",
        min_length=1,
        max_length=NODE_CHARACTERS_MAX,
        description="The wider failure domain, such as a rack, a room or a building.",
    )
    server: str = Field(
        default_factory=socket.gethostname,
        min_length=1,
        max_length=NODE_CHARACTERS_MAX,
        description="The narrower failure domain: the machine.",
    )
    shared_disk: str = Field(
        "",
        max_length=NODE_CHARACTERS_MAX,
        description="A name for the disk, if other stores of this server are on it too. A copyset "
        "never has two replicas on stores that give the same name.",
    )
    disk_class: str = Field(
        "",
        description="Class of the disk, to which a pool can be limited: nvme, ssd, hdd or a name "
        "of your own. Default: detected from the disk that holds the data.",
    )
    heartbeat_interval_ms: int = Field(
        1000,
        ge=50,
        le=4000,
        description="Time between two reports to the metaservers. A chunkserver "
        "counts as down after 5 s without a report.",
    )
    format: bool = Field(
        False, description="Create a new store before starting. Fails if there is one."
    )
    format_once: bool = Field(
        False,
        description="Create a new store unless a complete one has ever been there. It is safe "
        "to give at every start.",
    )
    force: bool = Field(
        False,
        description="With format: destroy an existing store, or the contents of a device that "
        "is not empty.",
    )
    cluster_id: Uuid = Field(
        b"", description="UUID of the cluster. Required with format and format_once."
    )
    data_bytes: SizeBytes = Field(
        0,
        description="Size of the store's data. 0: 10 GiB for a new file, and otherwise all of "
        "the file or of data_device. A store grows to it at a start, and never shrinks.",
    )
    wal_bytes: SectorBytes = Field(
        0,
        description="Size of a new store's WAL. 0: a tenth of the data (256 MiB to 16 GiB), or "
        "all of wal_device up to 16 GiB.",
    )
    preallocation: Literal["background", "falloc", "full"] = Field(
        "background",
        description="How a new data file is prepared: falloc only allocates its space, full also "
        "writes zeros over it, and background writes them while the store serves.",
    )
    headroom_percent: int = Field(
        1,
        ge=0,
        le=10,
        description="Share of the store that is kept so that a file system on a full pool can "
        "still be mounted and emptied. Unless it is 0, at least 32 MiB are kept, or a sixteenth "
        "of a store smaller than 512 MiB.",
    )
    options: Annotated[dict[str, int], BeforeValidator(parse_store_options)] = Field(
        default_factory=dict,
        description="Tuning of the store: docs/reference/settings.md#store-options.",
    )

    @field_validator("disk_class")
    @classmethod
    def _check_disk_class(cls, text: str) -> str:
        try:
            return parse_disk_class(text)
        except InvalidError as error:
            raise ValueError(str(error)) from None

    @model_validator(mode="after")
    def _check(self) -> ChunkserverSettings:
        if (self.format or self.format_once) and not self.cluster_id:
            raise ValueError("Formatting needs the cluster_id that the store will belong to.")
        if not (self.serve or self.format or self.format_once):
            raise ValueError("--no-serve is for a first start; give --format or --format-once too.")
        if self.force and not self.format:
            raise ValueError("force is for formatting; give format too, or leave it away.")
        if self.wal_device is not None and self.wal_device == self.data_device:
            raise ValueError("wal_device and data_device are one device; use two partitions.")
        return self

    @property
    def devices(self) -> list[Path]:
        return [device for device in (self.wal_device, self.data_device) if device is not None]

    @property
    def wal(self) -> Path:
        return self.wal_device or self.store_path / "wal"

    @property
    def data(self) -> Path:
        return self.data_device or self.store_path / "data"

    def sizes(self, data_device_bytes: int, wal_device_bytes: int) -> tuple[int, int]:
        """Returns the sizes of the data and the log for formatting. 0 means the whole device."""
        data = self.data_bytes or (0 if self.data_device else _DATA_BYTES)
        if self.wal_device:
            most = LOG_BYTES_MAX if wal_device_bytes > LOG_BYTES_MAX else 0
            return data, self.wal_bytes or most
        log = self.wal_bytes or log_bytes(data or data_device_bytes)
        return data, max(log // _MIB, 1) * _MIB  # files are made of aligned blocks
