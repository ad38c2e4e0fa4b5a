"""Keeps a copy of the cluster's metadata in the store's annex (docs/formats/store.md, "Annex").

The metaservers encrypt the copy, and only they interpret it or its stamps. Each of the annex's two
slots holds a chain of records. Invariant: a write touches no sector of the present chain. It goes
behind that chain or begins one in the other slot, and counts only if all of it is there, so a crash
leaves the old copy or the new one. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import errno
import os
import struct
import zlib
from dataclasses import dataclass
from typing import Protocol

from chunkserver.ports import AnnexDone
from curve_py.base import clock
from curve_py.base.types import METADATA_STAMP_BYTES, SECTOR_BYTES, metadata_record_bytes
from curve_py.errors import ConflictError, InvalidError, NoSpaceError, UnavailableError

_MAGIC = b"CVMCOPY1"
_SEAL = struct.Struct("<8sI")  # magic, CRC of the rest
# Store, generation, CRC of the previous record, length of the payload, stamp.
_HEAD = struct.Struct(f"<16sQII{METADATA_STAMP_BYTES}s")
_PAYLOAD_AT = _SEAL.size + _HEAD.size
_PIECE_BYTES = 256 * 1024
_VERIFY_SECONDS = 3600.0
_AGAIN_SECONDS, _AGAIN_COUNT = 0.05, 100


class Annex(Protocol):
    async def read_annex(self, slot: int, offset_bytes: int, size_bytes: int) -> AnnexDone: ...

    async def write_annex(self, slot: int, offset_bytes: int, data: bytes) -> AnnexDone: ...


@dataclass(frozen=True, slots=True)
class _Chain:
    slot: int
    generation: int = 0  # 0: the slot holds no chain
    end_bytes: int = 0
    crc: int = 0  # of the last record, like the stamp
    stamp: bytes = b""


class MetadataCopy:
    """One per open store. Each method raises CurveError."""

    def __init__(self, annex: Annex, store_id: bytes, slot_bytes: int) -> None:
        self._annex, self._store_id, self._slot_bytes = annex, store_id, slot_bytes
        self._turn = asyncio.Lock()
        self._chain: _Chain | None = None
        self._verify_at = 0.0

    async def stamp(self) -> bytes:
        """Empty if there is no copy. It rereads the copy hourly, so that corruption is mended."""
        async with self._turn:
            return (await self._present()).stamp

    async def read(self) -> tuple[bytes, bytes]:
        """The stamp, and the payloads of all records."""
        async with self._turn:
            chain, payloads = await self._scan()
            return chain.stamp, b"".join(payloads)

    async def write(self, expected: bytes, stamp: bytes, payload: bytes, *, appends: bool) -> None:
        """Replaces or extends the copy whose stamp is `expected`. An empty `stamp` ends it."""
        if len(stamp) not in (0, METADATA_STAMP_BYTES) or (appends and not expected):
            raise InvalidError("The stamp has a wrong length, or there is no copy to append to.")
        # A caller that gives up must not end the turn while a write is in flight.
        await asyncio.shield(self._write(expected, stamp, payload, appends))

    async def _write(self, expected: bytes, stamp: bytes, payload: bytes, appends: bool) -> None:
        async with self._turn:
            chain = await self._present()
            if chain.stamp != expected:
                raise ConflictError("The store's copy of the metadata has changed meanwhile.")
            if not appends:
                chain = _Chain(1 - chain.slot, chain.generation + 1)
            size_bytes = metadata_record_bytes(len(payload))
            if chain.end_bytes + size_bytes > self._slot_bytes:
                raise NoSpaceError("The store is too small for a copy of the metadata.")
            body = _HEAD.pack(self._store_id, chain.generation, chain.crc, len(payload), stamp)
            body += payload
            crc = zlib.crc32(body)
            record = (_SEAL.pack(_MAGIC, crc) + body).ljust(size_bytes, b"\0")
            self._chain = None  # after an error, only the disk knows
            for at in range(0, size_bytes, _PIECE_BYTES):
                await self._put(chain.slot, chain.end_bytes + at, record[at : at + _PIECE_BYTES])
            end_bytes = chain.end_bytes + size_bytes
            self._chain = _Chain(chain.slot, chain.generation, end_bytes, crc, stamp)

    async def _put(self, slot: int, offset_bytes: int, data: bytes) -> None:
        for _ in range(_AGAIN_COUNT):
            error = (await self._annex.write_annex(slot, offset_bytes, data)).errno
            if error != errno.EAGAIN:
                break
            await asyncio.sleep(_AGAIN_SECONDS)
        if error == errno.ENOSPC:
            raise NoSpaceError("The store's checkpoints leave no space for a copy of the metadata.")
        if error:
            raise UnavailableError(f"The metadata cannot be written: {os.strerror(error)}.")

    async def _present(self) -> _Chain:
        if self._chain is None or clock.monotonic() > self._verify_at:
            return (await self._scan())[0]
        return self._chain

    async def _scan(self) -> tuple[_Chain, list[bytes]]:
        found = [await self._scan_slot(slot) for slot in (1, 0)]
        self._chain, payloads = max(found, key=lambda each: each[0].generation)
        self._verify_at = clock.monotonic() + _VERIFY_SECONDS
        return self._chain, payloads

    async def _scan_slot(self, slot: int) -> tuple[_Chain, list[bytes]]:
        """The chain ends before the first record that is torn, corrupt or left from another one."""
        chain, payloads = _Chain(slot), []
        while first := await self._get(slot, chain.end_bytes, SECTOR_BYTES):
            magic, crc = _SEAL.unpack_from(first)
            store_id, generation, link, length, stamp = _HEAD.unpack_from(first, _SEAL.size)
            if (magic, store_id, link) != (_MAGIC, self._store_id, chain.crc):
                break
            size_bytes = metadata_record_bytes(length)
            rest = await self._get(slot, chain.end_bytes + SECTOR_BYTES, size_bytes - SECTOR_BYTES)
            record = (first + rest)[: _PAYLOAD_AT + length]
            if zlib.crc32(record[_SEAL.size :]) != crc:
                break
            payloads.append(record[_PAYLOAD_AT:])
            end_bytes = chain.end_bytes + size_bytes
            chain = _Chain(slot, generation, end_bytes, crc, stamp if any(stamp) else b"")
        return chain, payloads

    async def _get(self, slot: int, offset_bytes: int, size_bytes: int) -> bytes:
        """Empty if the range is unreadable or reaches beyond the slot."""
        end_bytes, pieces = offset_bytes + size_bytes, []
        if end_bytes > self._slot_bytes:
            return b""
        for at in range(offset_bytes, end_bytes, _PIECE_BYTES):
            done = await self._annex.read_annex(slot, at, min(_PIECE_BYTES, end_bytes - at))
            if done.errno:
                return b""
            pieces.append(done.data)
        return b"".join(pieces)
