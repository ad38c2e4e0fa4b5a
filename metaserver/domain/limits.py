"""What names, sizes and layouts are allowed.

Each check returns None or a sentence. Pure, any thread.
"""

from __future__ import annotations

import re

from curve_py.base.types import (
    BACKUPS_KEPT_MAX,
    BLOCK_BYTES,
    CHUNK_BYTES,
    LABELS_CHARACTERS_MAX,
    LABELS_MAX,
    NAME_CHARACTERS_MAX,
    REGION_CHUNKS_MAX,
    SECTOR_BYTES,
    STRIPE_COUNT_MAX,
    TRANSFER_RATE_MIN,
    URL_CHARACTERS_MAX,
    VOLUME_BYTES_MAX,
)
from curve_py.rules.pool_settings import DISK_CLASS_CHARACTERS_MAX
from metaserver.domain.tenant_settings import complaint_about
from metaserver.features.pools.records import PoolSettings
from metaserver.features.transfers.records import Remote

OVERCOMMIT_PERCENT_MAX = 1_000_000
TRASH_SECONDS_MAX = 365 * 86400
MAINTENANCE_SECONDS_DEFAULT = 3600
MAINTENANCE_SECONDS_MAX = 86400
TURN_SECONDS = 600  # to stop servers; its holder can renew it
MAINTENANCE_STORES_MAX = 1024  # in one request

_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]*")


def check_name(name: str, what: str) -> str | None:
    if len(name) > NAME_CHARACTERS_MAX:
        return f"The {what} name is longer than {NAME_CHARACTERS_MAX} characters."
    if not _NAME.fullmatch(name):
        return (
            f"'{name}' is no {what} name: letters, digits, '.', '_' and '-' are allowed, "
            "a letter or digit first."
        )
    return None


def check_labels(labels: tuple[tuple[str, str], ...]) -> str | None:
    keys = [label[0] for label in labels if len(label) == 2]
    if len(keys) != len(labels) or keys != sorted(set(keys)):
        return "Labels are pairs of different keys and values, sorted by key."
    if len(labels) > LABELS_MAX or sum(len(k) + len(v) for k, v in labels) > LABELS_CHARACTERS_MAX:
        return f"A volume has at most {LABELS_MAX} labels of {LABELS_CHARACTERS_MAX} characters."
    return None


def check_size(size_bytes: int) -> str | None:
    if size_bytes <= 0 or size_bytes % SECTOR_BYTES:
        return f"A volume's size is a multiple of {SECTOR_BYTES} bytes above 0, not {size_bytes}."
    if size_bytes > VOLUME_BYTES_MAX:
        return f"A volume has at most {VOLUME_BYTES_MAX} bytes, not {size_bytes}."
    return None


def possible_size(size_bytes: int) -> str:
    """What to write instead of a size that `check_size` refuses."""
    if size_bytes > VOLUME_BYTES_MAX:
        return f"Write at most {VOLUME_BYTES_MAX}."
    if size_bytes < SECTOR_BYTES:
        meant = f"{size_bytes} means {size_bytes} bytes; did you mean {size_bytes}GiB?"
        return meant if size_bytes else "Write it like 10GiB."
    return f"The nearest size above is {-(-size_bytes // SECTOR_BYTES) * SECTOR_BYTES}."


def check_layout(stripe_unit_bytes: int, stripe_count: int, region_chunks: int) -> str | None:
    unit = stripe_unit_bytes
    if not BLOCK_BYTES <= unit <= CHUNK_BYTES or unit & (unit - 1):
        return f"A stripe unit is a power of two from 64 KiB to 16 MiB, not {unit} bytes."
    if not 1 <= stripe_count <= STRIPE_COUNT_MAX:
        return f"A stripe count is 1 to {STRIPE_COUNT_MAX}, not {stripe_count}."
    if not 1 <= region_chunks <= REGION_CHUNKS_MAX or region_chunks & (region_chunks - 1):
        return f"A region has a power of two of chunks up to {REGION_CHUNKS_MAX}."
    return None


def check_remote(remote: Remote) -> str | None:
    if not 0 < len(remote.url) <= URL_CHARACTERS_MAX:
        return f"A URL has 1 to {URL_CHARACTERS_MAX} characters."
    if not re.fullmatch("(age1[a-z0-9]{58})?", remote.recipient):
        return "Backups are encrypted for a public age key, which begins with age1."
    if 0 < remote.bytes_per_second < TRANSFER_RATE_MIN:
        return f"A rate limit is at least {TRANSFER_RATE_MIN >> 10}KiB/s; write it like 50MiB/s."
    if remote.keep > BACKUPS_KEPT_MAX:
        return f"A schedule keeps at most {BACKUPS_KEPT_MAX} backups."
    return None


def check_disk_class(name: str) -> str | None:
    if not re.fullmatch("([a-z0-9][a-z0-9_-]*)?", name) or len(name) > DISK_CLASS_CHARACTERS_MAX:
        return (
            f"{name[:40]!r} is no disk class: up to {DISK_CLASS_CHARACTERS_MAX} lower-case "
            "letters, digits, '_' and '-' are allowed, like nvme."
        )
    return None


def check_pool_settings(settings: PoolSettings) -> str | None:
    if settings.overcommit_percent > OVERCOMMIT_PERCENT_MAX:
        return f"A limit of overcommitment is at most {OVERCOMMIT_PERCENT_MAX} percent."
    if settings.trash_seconds > TRASH_SECONDS_MAX:
        return f"The trash keeps a volume for at most {TRASH_SECONDS_MAX // 86400} days."
    return complaint_about(settings) or check_disk_class(settings.disk_class)
