"""The volume map: what the native client needs to find every byte of a volume
(docs/formats/volume-map.md).

Owns both directions; the native reader is written from the page. Pure functions, any thread.
"""

from __future__ import annotations

import ipaddress
import struct
from dataclasses import astuple, dataclass, field

from curve_py._native.checksum import crc32c
from curve_py.base.types import REGION_CHUNKS_MAX, REPLICAS_MAX
from curve_py.errors import CorruptError, InvalidError
from curve_py.parsing.addresses import check_numeric_address, split_address
from curve_py.records.qos import AttachmentQos

MAGIC = b"CVMP"
VERSION = 1
FLAG_READ_ONLY = 1
FLAG_QOS = 2
FLAG_TICKET = 4
FLAG_EXCLUSIVE = 8
FLAG_DISTANCES = 16
FLAG_MOVING = 32
_HEADER = struct.Struct("<4sHHIQQQQQIHHIIQ")
_STORE = struct.Struct("<16sHBB16s")
_COPYSET = struct.Struct("<BB7H")
_QOS = struct.Struct("<7QII")
_TICKET = struct.Struct("<32s32sQQ")
_CHECKSUM = struct.Struct("<I")
_NO_STORE = 0xFFFF

assert (_HEADER.size, _STORE.size, _COPYSET.size) == (76, 36, 16)


@dataclass(frozen=True, slots=True)
class MapStore:
    store_id: bytes
    address: str  # IP:PORT, IPv6 in brackets


@dataclass(frozen=True, slots=True)
class MapCopyset:
    stores: tuple[int, ...]  # indexes into VolumeMap.stores
    preferred_position: int


@dataclass(frozen=True, slots=True)
class VolumeMap:
    map_version: int
    volume_id: int
    placement_id: int
    size_bytes: int
    epoch: int
    stripe_unit_bytes: int
    stripe_count: int
    region_chunks: int
    pool_id: int
    read_only: bool
    stores: tuple[MapStore, ...]
    copysets: tuple[MapCopyset, ...]


@dataclass(frozen=True, slots=True)
class Ticket:
    """See curve_py/access/ticket.py."""

    claims: bytes
    key: bytes = field(repr=False)
    generation: int  # of the keyring that issued it
    tls: bool  # the client dials with TLS


def encode_table(stores: tuple[MapStore, ...], copysets: tuple[MapCopyset, ...]) -> bytes:
    """The part that all volumes of a pool share. Raises InvalidError for what the format cannot
    hold.
    """
    if not copysets or len(copysets) & (len(copysets) - 1):
        raise InvalidError(f"A pool has a power-of-two number of copysets, not {len(copysets)}.")
    if len(stores) >= _NO_STORE:
        raise InvalidError(f"A volume map holds at most {_NO_STORE - 1} stores.")
    parts = [_encode_store(store) for store in stores]
    parts.extend(_encode_copyset(copyset, len(stores)) for copyset in copysets)
    return b"".join(parts)


def encode(volume_map: VolumeMap, table: bytes | None = None) -> bytes:
    """The bytes of the map. `table`: of its stores and copysets, where that is there already.
    Raises InvalidError for what the format cannot hold.
    """
    if table is None:
        table = encode_table(volume_map.stores, volume_map.copysets)
    header = _HEADER.pack(
        MAGIC,
        VERSION,
        FLAG_READ_ONLY if volume_map.read_only else 0,
        _HEADER.size + len(table) + _CHECKSUM.size,
        volume_map.map_version,
        volume_map.volume_id,
        volume_map.placement_id,
        volume_map.size_bytes,
        volume_map.epoch,
        volume_map.stripe_unit_bytes,
        volume_map.stripe_count,
        volume_map.region_chunks.bit_length() - 1,
        len(volume_map.copysets),
        len(volume_map.stores),
        volume_map.pool_id,
    )
    body = header + table
    return body + _CHECKSUM.pack(crc32c(body))


def with_qos(data: bytes, qos: AttachmentQos) -> bytes:
    """Adds I/O limits to an encoded map. Raises CorruptError, so that the new checksum never covers
    up corruption.
    """
    limits = _QOS.pack(*astuple(qos.limits), qos.attachment_count, qos.writer_count)
    return _with_section(data, FLAG_QOS, limits)


def with_distances(data: bytes, distances: bytes) -> bytes:
    """Like `with_qos`, and before it. `distances` has one byte for each store of the map."""
    return _with_section(data, FLAG_DISTANCES, distances)


def with_ticket(data: bytes, ticket: Ticket) -> bytes:
    """Like `with_qos`, and after it."""
    return _with_section(data, FLAG_TICKET, _TICKET.pack(*astuple(ticket)))


def as_exclusive(data: bytes) -> bytes:
    """Marks an encoded map as that of the volume's only writer (R9). Raises CorruptError."""
    return _with_section(data, FLAG_EXCLUSIVE, b"")


def as_moving(data: bytes) -> bytes:
    """Marks an encoded map as that of a volume that moves to another pool (R27)."""
    return _with_section(data, FLAG_MOVING, b"")


def is_moving(data: bytes) -> bool:
    """Whether `as_moving` has marked this encoded map."""
    return len(data) >= _HEADER.size and bool(_HEADER.unpack_from(data)[2] & FLAG_MOVING)


def _with_section(data: bytes, flag: int, section: bytes) -> bytes:
    body, checksum = data[: -_CHECKSUM.size], data[-_CHECKSUM.size :]
    if len(body) < _HEADER.size or _CHECKSUM.pack(crc32c(body)) != checksum:
        raise CorruptError("The volume map's checksum does not match.")
    magic, version, flags, total, *rest = _HEADER.unpack_from(body)
    header = _HEADER.pack(magic, version, flags | flag, total + len(section), *rest)
    body = header + body[_HEADER.size :] + section
    return body + _CHECKSUM.pack(crc32c(body))


def decode(data: bytes) -> VolumeMap:
    """The map in `data`, without its distances, I/O limits and ticket. Raises CorruptError."""
    if len(data) < _HEADER.size + _CHECKSUM.size:
        raise CorruptError(f"A volume map of {len(data)} bytes is shorter than its header.")
    fields = _HEADER.unpack_from(data)
    magic, version, flags, total = fields[:4]
    copyset_count, store_count, pool_id = fields[12:15]
    if magic != MAGIC:
        raise CorruptError("These bytes are not a volume map: the magic at offset 0 is another.")
    if version != VERSION:
        raise CorruptError(f"The volume map has version {version}; this program reads {VERSION}.")
    expected = _HEADER.size + store_count * _STORE.size + copyset_count * _COPYSET.size
    if flags & FLAG_DISTANCES:
        expected += store_count
    if flags & FLAG_QOS:
        expected += _QOS.size
    if flags & FLAG_TICKET:
        expected += _TICKET.size
    if total != len(data) or total != expected + _CHECKSUM.size:
        raise CorruptError("The volume map's counts do not add up to its size.")
    if crc32c(data[:-4]) != _CHECKSUM.unpack_from(data, expected)[0]:
        raise CorruptError("The volume map's checksum does not match.")
    if not copyset_count or copyset_count & (copyset_count - 1):
        raise CorruptError(f"The volume map's copyset count {copyset_count} is no power of two.")
    if 1 << fields[11] > REGION_CHUNKS_MAX:
        raise CorruptError(f"The volume map's regions have 2^{fields[11]} chunks.")
    copysets_at = _HEADER.size + store_count * _STORE.size
    return VolumeMap(
        map_version=fields[4],
        volume_id=fields[5],
        placement_id=fields[6],
        size_bytes=fields[7],
        epoch=fields[8],
        stripe_unit_bytes=fields[9],
        stripe_count=fields[10],
        region_chunks=1 << fields[11],
        pool_id=pool_id,
        read_only=bool(flags & FLAG_READ_ONLY),
        stores=tuple(
            _decode_store(data, _HEADER.size + i * _STORE.size) for i in range(store_count)
        ),
        copysets=tuple(
            _decode_copyset(data, copysets_at + i * _COPYSET.size, store_count)
            for i in range(copyset_count)
        ),
    )


def _encode_store(store: MapStore) -> bytes:
    check_numeric_address(store.address)
    host, port = split_address(store.address)
    number = ipaddress.ip_address(host)
    return _STORE.pack(store.store_id, port, number.version, 0, number.packed)


def _encode_copyset(copyset: MapCopyset, store_count: int) -> bytes:
    count = len(copyset.stores)
    if not 1 <= count <= REPLICAS_MAX or not 0 <= copyset.preferred_position < count:
        raise InvalidError(f"A copyset with {count} replicas does not fit into a volume map.")
    if not all(0 <= index < store_count for index in copyset.stores):
        raise InvalidError("A copyset names a store that the volume map does not hold.")
    slots = copyset.stores + (_NO_STORE,) * (REPLICAS_MAX - count)
    return _COPYSET.pack(count, copyset.preferred_position, *slots)


def _decode_store(data: bytes, offset: int) -> MapStore:
    store_id, port, family, _, address = _STORE.unpack_from(data, offset)
    if family == 4:
        return MapStore(store_id, f"{ipaddress.IPv4Address(address[:4])}:{port}")
    if family == 6:
        return MapStore(store_id, f"[{ipaddress.IPv6Address(address)}]:{port}")
    raise CorruptError(f"The store at offset {offset} of the volume map has family {family}.")


def _decode_copyset(data: bytes, offset: int, store_count: int) -> MapCopyset:
    count, preferred, *slots = _COPYSET.unpack_from(data, offset)
    stores = tuple(slots[:count])
    if not 1 <= count <= REPLICAS_MAX or preferred >= count:
        raise CorruptError(f"The copyset at offset {offset} of the volume map is malformed.")
    if any(index >= store_count for index in stores):
        raise CorruptError(f"The copyset at offset {offset} of the volume map names no store.")
    return MapCopyset(stores, preferred)
