"""A store's annex in memory, with a disk that can fail."""

import errno

from chunkserver.ports import AnnexDone

SECTOR = 4096


class MemoryAnnex:
    def __init__(self, slot_bytes):
        self.slots = [bytearray(slot_bytes), bytearray(slot_bytes)]
        self.written_bytes = 0
        self.sectors_left = None  # until the power fails
        self.is_needed = False  # by a root

    async def read_annex(self, slot, offset_bytes, size_bytes):
        return AnnexDone(0, 0, bytes(self.slots[slot][offset_bytes : offset_bytes + size_bytes]))

    async def write_annex(self, slot, offset_bytes, data):
        assert offset_bytes % SECTOR == len(data) % SECTOR == 0
        assert offset_bytes + len(data) <= len(self.slots[slot])
        if self.is_needed:
            return AnnexDone(0, errno.ENOSPC, b"")
        kept = data if self.sectors_left is None else data[: self.sectors_left * SECTOR]
        self.slots[slot][offset_bytes : offset_bytes + len(kept)] = kept
        self.written_bytes += len(kept)
        if self.sectors_left is not None:
            self.sectors_left -= len(kept) // SECTOR
        return AnnexDone(0, 0 if kept == data else errno.EIO, b"")
