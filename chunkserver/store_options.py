"""The table [options] of a chunkserver's settings: names, types and limits.

The native store checks its options only when it opens, which is after formatting. This check comes
before anything is written. The defaults repeat those of native/copyset/types.h, native/raft/host.h
and native/wal/wal.h; only the options that were given are passed on.
"""

from __future__ import annotations

from typing import Annotated, Any

from pydantic import BaseModel, ConfigDict, Field, field_validator, model_validator

from curve_py.parsing.sizes import format_size
from curve_py.rules.store_memory import CHECKSUM_CACHE_BYTES, CHECKSUM_CACHE_BYTES_MIN
from curve_py.service.config import BytesPerSecond, SizeBytes

Count = Annotated[int, Field(ge=0, lt=2**32)]


class StoreOptions(BaseModel):
    """Tuning of one store."""

    model_config = ConfigDict(extra="forbid")

    lease_ms: Count = Field(
        300,
        description="Duration of a leader's lease. Followers start no election before it has run "
        "out.",
    )
    beat_ms: int = Field(
        50,
        ge=1,
        description="Time between two beats, the messages with which a leader renews its lease "
        "with the other chunkservers. An idle store may wait twice as long. Keep it "
        "well below `lease_ms`. Reports to the metaservers follow "
        "`heartbeat_interval_ms` instead.",
    )
    election_min_ms: Count = Field(
        20, description="Shortest random delay between the end of a lease and an election."
    )
    election_max_ms: int = Field(170, ge=1, lt=2**32, description="Longest such delay.")
    checkpoint_idle_ms: Count = Field(
        2000,
        description="The WAL is flushed to the chunk store after this long without writes. Stores "
        "of many TiB wait longer, because their checkpoints are large.",
    )
    checkpoint_interval_ms: Count = Field(
        60_000,
        description="A write is flushed after this long at the latest. A flush also starts when "
        "three eighths of the WAL have been written since the last one, or a quarter directly "
        "after another flush.",
    )
    background_blocks_max: int = Field(
        16,
        ge=1,
        lt=2**32,
        description="Blocks that a flush has in flight. It uses fewer while clients write and the "
        "WAL is less than half full, and none while the device stalls.",
    )
    wal_inflight_appends_max: int = Field(
        2,
        ge=1,
        le=64,
        description="Concurrent appends to the WAL. A second one starts only when 128 KiB are "
        "waiting.",
    )
    scrub_bytes_per_second: BytesPerSecond = Field(
        8 * 1024**2,
        lt=2**32,
        description="Periodic scrub rate. A large store reads faster, to finish within the "
        "interval. 0: scrub only on request.",
    )
    scrub_interval_s: Count = Field(7 * 24 * 3600, description="Time from one scrub to the next.")
    layer_bytes_per_second: BytesPerSecond = Field(
        0,
        lt=2**32,
        description="Highest rate at which a store merges deleted snapshots and flattens clones, "
        "at least 1MiB. Below that, it follows clients' latency. 0: no limit.",
    )
    fair_queues: bool = Field(
        True,
        description="While several volumes write, keep each from filling the queues that they "
        "share. Turn it off if the rate of large writes matters more than the others' latency.",
    )
    trim: bool = Field(
        True,
        description="Discard free blocks on a data device. Turn it off if the device is a thin "
        "volume whose space must stay allocated. A data file is never trimmed.",
    )
    checksum_cache_bytes: SizeBytes = Field(
        CHECKSUM_CACHE_BYTES,
        lt=2**64,
        description="Memory for checksums, at least 16MiB. Each GiB covers 1 TiB of data, and "
        "other data costs a second disk read. 0: keep all, as pools with one replica always do.",
    )

    @field_validator("checksum_cache_bytes")
    @classmethod
    def _check_cache(cls, size_bytes: int) -> int:
        if 0 < size_bytes < CHECKSUM_CACHE_BYTES_MIN:
            raise ValueError(
                f"a cache of {format_size(size_bytes)} is too small. Give at least "
                f"{format_size(CHECKSUM_CACHE_BYTES_MIN)}, or 0 to keep all checksums in memory"
            )
        return size_bytes

    @model_validator(mode="after")
    def _check(self) -> StoreOptions:
        if self.beat_ms >= self.lease_ms:
            raise ValueError(
                f"beat_ms ({self.beat_ms}) must be less than lease_ms ({self.lease_ms})"
            )
        if 0 < self.layer_bytes_per_second < 1024**2:
            raise ValueError("layer_bytes_per_second must be at least 1MiB, or 0 for no limit")
        if self.election_max_ms < self.election_min_ms:
            raise ValueError(
                f"election_max_ms ({self.election_max_ms}) must be at least election_min_ms "
                f"({self.election_min_ms})"
            )
        return self


def parse_store_options(given: Any) -> dict[str, int]:
    """The options that were given, as numbers. Raises pydantic's ValidationError."""
    return StoreOptions.model_validate(given).model_dump(exclude_unset=True)
