"""The formula for a chunkserver's memory (docs/guides/sizing.md, Memory).

The chunkserver's metrics and heartbeats, `curve init`, `curve join` and the manual all take it from
here. The chart repeats it in templates/_memory.tpl, and tests/deploy holds the two equal.
Pure functions, any thread.
"""

from __future__ import annotations

_MIB, _GIB, _TIB = 1024**2, 1024**3, 1024**4

# The interpreter, the buffers and the connections, measured under load.
BASE_BYTES = 160 * _MIB
# The map of blocks, measured with one fully written TiB. Scattered blocks need up to four times as
# much, which the formula leaves out.
MAP_BYTES_PER_DATA_TIB = 1229 * _MIB
# The limit of the journal of changed sectors, from which a replica catches up.
JOURNAL_BYTES_PER_CAPACITY_TIB = 128 * _MIB
JOURNAL_BYTES_MIN = 16 * _MIB
# The overlay indexes the writes that are only in the WAL. These figures are computed for random
# writes of 4 KiB that fill half of the WAL. Each write takes an entry of about 224 bytes.
OVERLAY_BYTES_PER_WAL_GIB = 28 * _MIB
# Each chunk with such a write also takes a table of 2 KiB. In a very large store, the number of
# writes that the WAL holds limits the number of these chunks.
OVERLAY_TABLE_BYTES_PER_DATA_TIB = 128 * _MIB
OVERLAY_TABLE_BYTES_PER_WAL_GIB_MAX = 168 * _MIB


def memory_needed_bytes(*, capacity_bytes: int, wal_bytes: int, data_bytes: int) -> int:
    """Returns what a chunkserver needs under heavy load while its store holds `data_bytes`."""
    block_map = data_bytes * MAP_BYTES_PER_DATA_TIB // _TIB
    journal = max(JOURNAL_BYTES_MIN, capacity_bytes * JOURNAL_BYTES_PER_CAPACITY_TIB // _TIB)
    overlay = wal_bytes * OVERLAY_BYTES_PER_WAL_GIB // _GIB
    overlay_tables = min(
        data_bytes * OVERLAY_TABLE_BYTES_PER_DATA_TIB // _TIB,
        wal_bytes * OVERLAY_TABLE_BYTES_PER_WAL_GIB_MAX // _GIB,
    )
    return BASE_BYTES + block_map + journal + overlay + overlay_tables
