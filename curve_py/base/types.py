"""The names of things in Python: identifiers and limits that every part shares
(native/base/types.h).

Invariant: the numbers here are part of the formats in docs/formats/. Plain values, any thread.
"""

from __future__ import annotations

import hashlib
import uuid
from enum import StrEnum
from typing import NewType

StoreId = NewType("StoreId", bytes)  # 16 bytes; a chunkserver's store, or a metaserver's (R1)
CopysetId = NewType("CopysetId", int)  # pool id << 32 | index in the pool
VolumeId = NewType("VolumeId", int)  # never used twice; 0 is no volume
Epoch = NewType("Epoch", int)  # of an attachment (R12)

SECTOR_BYTES = 4096
SMALL_SECTOR_BYTES = 512  # a device may show these; the stores always work in SECTOR_BYTES
BLOCK_BYTES = 64 * 1024
CHUNK_BYTES = 16 * 1024 * 1024
REPLICAS_MAX = 7  # of a copyset
POOL_REPLICAS_MAX = REPLICAS_MAX - 1  # a move adds the new replica before it drops the old one
COPYSETS_MAX = 4096  # of one pool: creating it is one command
STRIPE_COUNT_MAX = 1024
REGION_CHUNKS = 1024  # of a new volume: 16 GiB in one copyset (docs/decisions/0019)
REGION_CHUNKS_MAX = 1 << 16
# Chunk indexes are 32-bit; a last row of stripes may be incomplete.
VOLUME_BYTES_MAX = (2**32 - STRIPE_COUNT_MAX) * CHUNK_BYTES
NAME_CHARACTERS_MAX = 128
NODE_CHARACTERS_MAX = 253  # a node's name in Kubernetes; CSI and the kubelet allow ids of 256 bytes
REPAIR_LABEL = "curve.repair"  # the record of a volume's latest repair (rules/repairs.py)
LOSS_LABEL = "curve.loss"  # a volume's loss of data, until the upgrade to 0.7.0 is complete
LABELS_MAX = 64
LABELS_CHARACTERS_MAX = 16 * 1024
CLAIM_LABEL = "kubernetes.claim"  # NAMESPACE/NAME; the CSI driver sets it
ENCRYPTED_LABEL = ("encryption", "luks2")  # of a volume with LUKS, and of each copy of its content
PROTOCOL_VERSION = 1
CLOCK_WINDOW_MS = 120_000  # a call whose time is further off is refused
CLOCK_SKEW_MS = 30_000  # health warns from here on
CRASH_LOOP_SECONDS = 1200  # it holds three crashes even at Kubernetes's longest back-off
EXPORT_HOLDER = "NBD export"  # how the holder of an export's attachment begins
NVME_EXPORT_HOLDER = "NVMe export"  # likewise
VHOST_USER_EXPORT_HOLDER = "vhost-user export"  # likewise
ENV_PREFIX = "CURVE_"  # of settings in the environment
ENV_POLL_US = "CURVE_POLL_US"  # the native event loop reads it
EVENTS_PAGE_MAX = 1000
CONDITION_VOLUMES_MAX = 500  # in one request for health and used space
SPACE_PARTS_MAX = 2000  # in one answer about a pool's used space
ACTIVITY_VOLUMES_MAX = 1000  # in one answer
TRACE_MS_MAX = 600_000
HEADROOM_SECONDS_MAX = 24 * 3600
SHARE_PORTS = range(20490, 20490 + 1024)  # each share has one, on whichever node serves it
SHARE_BYTES_MIN = 300 * 1024**2  # the smallest XFS

# The limits of snapshot schedules.
SCHEDULES_MAX = 8  # of one volume
EVERY_SECONDS_MIN = 10
EVERY_SECONDS_MAX = 366 * 86400
KEEP_MAX = 250  # by all schedules of a volume, so that a chain has room for the next snapshot
DELETED_MARK = " (deleted)"  # after a name that has passed to another pool or key since
POLICY_MARK = "policy:"  # and a policy's name, as the name of the schedules that it gives
POLICY_KEEP_DEFAULT = 7

# The limits of backups and loads.
CSI_BACKUP_LABEL = "csi.backup"  # on a snapshot: the repository that its class names
URL_CHARACTERS_MAX = 4096
DEVICE_TROUBLES_MAX = 20  # that health shows for one agent
BACKUPS_KEPT_MAX = 10_000  # by one schedule
TRANSFER_RATE_MIN = 64 * 1024  # bytes per second, of a rate limit

CLONES_END_AT = 16  # the last layers of a chain, which only snapshots may take

MIRRORS_MAX = 500
MIRROR_VOLUMES_MAX = 100
MIRROR_EVERY_SECONDS_DEFAULT = 60
MIRROR_CATCH_UP_SECONDS_DEFAULT, MIRROR_CATCH_UP_SECONDS_MAX = 30, 600  # of a forced promotion
MIRROR_ROUNDS_MAX = 16  # that a primary keeps
MIRROR_ROUND_PATTERN = r"[0-9]{6,12}-[0-9a-f]{8}"


class EventKind(StrEnum):
    CHANGE = "change"  # a caller asked for it
    REFUSAL = "refusal"
    DECISION = "decision"  # the cluster did or noticed it by itself


def uuid_text(value: bytes) -> str:
    """Canonical 8-4-4-4-12 text of 16 bytes; "" for none."""
    return str(uuid.UUID(bytes=value)) if value else ""


def uuid_bytes(text: str) -> bytes:
    """16 bytes of a UUID in text. Raises ValueError."""
    return uuid.UUID(text).bytes


def new_uuid() -> bytes:
    return uuid.uuid4().bytes


def copyset_id(pool_id: int, index: int) -> CopysetId:
    return CopysetId(pool_id << 32 | index)


def copyset_text(value: int) -> str:
    """As people read and write it: pool.index."""
    return f"{value >> 32}.{value & 0xFFFFFFFF}"


def volume_uuid(cluster_id: bytes, volume_id: int) -> str:
    """The UUID of a volume of a cluster, in text, for ever (RFC 4122, version 5).

    Lists need thousands of them, and `uuid.uuid5` takes several times as long.
    """
    digest = bytearray(hashlib.sha1(b"%s%d" % (cluster_id, volume_id)).digest()[:16])
    digest[6] = digest[6] & 0x0F | 0x50  # the version
    digest[8] = digest[8] & 0x3F | 0x80  # the variant
    text = digest.hex()
    return f"{text[:8]}-{text[8:12]}-{text[12:16]}-{text[16:20]}-{text[20:]}"


LOG_BYTES_MAX = 16 * 1024**3  # by default: memory and the time of a start grow with the log


def log_bytes(store_bytes: int) -> int:
    """Returns the default size of a store's log: a tenth of the store, up to 16 GiB. The log needs
    this space in addition to the store.
    """
    return min(max(store_bytes // 10, 256 * 1024**2), LOG_BYTES_MAX)


METADATA_STAMP_BYTES = 56


def metadata_record_bytes(payload_bytes: int) -> int:
    """What one write of the metadata's copy takes in a store: whole sectors, with its header."""
    return -(-(44 + METADATA_STAMP_BYTES + payload_bytes) // SECTOR_BYTES) * SECTOR_BYTES


ALL_PROJECTS = "*"  # as the receiver of an offer


def name_prefix(name: str) -> str:
    """The name of the project that would own this name: "shop" for shop.db and shop.db@monday.

    It is empty for a name without a dot, and for the names of Curve's own records.
    """
    prefix, dot, _ = name.partition(".")
    return prefix if dot and "@" not in prefix else ""
