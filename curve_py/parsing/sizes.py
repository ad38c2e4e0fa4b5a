"""Sizes as people write them: "10GiB", "1.5T", "4096". Bytes inside. Pure functions, any thread.

Units without "i" and with "B" (kB, MB) are decimal; a bare letter (K, M, G, T, P) is binary, as fio
and qemu take it, and so is Gi, as Kubernetes writes it. A fraction of a byte is rounded up.
"""

from __future__ import annotations

import math
import re
from fractions import Fraction

from curve_py.base.types import SECTOR_BYTES, SMALL_SECTOR_BYTES
from curve_py.errors import InvalidError

_PATTERN = re.compile(
    r"\s*\+?(?P<number>(?:[0-9]{1,64}(?:\.[0-9]{0,64})?|\.[0-9]{1,64})(?:[eE][+-]?[0-9]{1,2})?)"
    r"\s*(?P<unit>[A-Za-z]*)\s*"
)
_PER_SECOND = re.compile(r"(?:\s*(?:/|per )\s*s(?:ec|econd)?|(?<=B)ps)?\s*$")
_BITS = re.compile(r"(?P<number>[^a-zA-Z]+)(?P<prefix>(?:[kmgt]i?)?)(?:bits?|bps)", re.IGNORECASE)
_WORDS = re.compile(r"(?:([kmgtp])(?:ilo|ega|iga|era|eta)|([kmgtp])[ie]b(i))?bytes?")
_POWERS = {"k": 1, "m": 2, "g": 3, "t": 4, "p": 5, "e": 6}
_BINARY_NAMES = ("B", "KiB", "MiB", "GiB", "TiB", "PiB")


def exact_size(text: str | int) -> Fraction:
    """Bytes before any rounding. Raises InvalidError with an example."""
    if isinstance(text, int) and text < 0:
        raise InvalidError(f"A size cannot be negative: {text}.")
    match = _PATTERN.fullmatch(str(text))
    factor = _factor(match["unit"]) if match else None
    if match is None or factor is None:
        comma = " Use no comma." if "," in str(text) else ""
        raise InvalidError(f"'{text}' is not a size.", f"Write it like 10GiB, 1.5T or 4096.{comma}")
    return Fraction(match["number"]) * factor


def parse_size(text: str | int) -> int:
    """Bytes of "10GiB", "1.5T", "512". Raises InvalidError with an example."""
    exact = exact_size(text)
    size_bytes = math.ceil(exact)
    if size_bytes != exact and str(text).rstrip()[-1].isdigit():
        raise InvalidError(f"'{text}' is not a whole number of bytes.", "Add a unit, as in 1.5GiB.")
    if size_bytes >= 2**64:
        raise InvalidError(f"'{text}' is too large: sizes end below 16 EiB.")
    return size_bytes


def parse_rate(text: str | int) -> int:
    """Bytes per second of a size, with or without "/s" after it, or of "100Mbit" or "1Gbps".
    Raises InvalidError.
    """
    size = _PER_SECOND.sub("", text) if isinstance(text, str) else text
    if bits := _BITS.fullmatch(str(size)):
        return math.ceil(Fraction(parse_size(f"{bits['number']}{bits['prefix']}B"), 8))
    if re.search(r"[kKMGT]b$", str(size)):
        raise InvalidError(f"'{text}' could mean bits or bytes.", "Write it like 80Mbit or 10MB.")
    return parse_size(size)


def is_increment(text: str | int | None) -> bool:
    """Whether it is like "+2G", which people write for "2 GiB more"."""
    return isinstance(text, str) and text.lstrip().startswith("+")


def refuse_increment(text: str | int | None) -> None:
    """For a value that replaces another one. Raises InvalidError."""
    if is_increment(text):
        raise InvalidError(
            f"'{text}' looks like an amount to add, but only a resize adds.",
            "Write the whole new value, without the plus sign.",
        )


def parse_sector_size(text: str | int) -> int:
    """Bytes of a size, rounded up to whole sectors, as volumes and WALs need it.

    Less than one sector stays as it is, to be refused: "20" is far more likely to lack its unit
    than to mean 4 KiB. Raises InvalidError.
    """
    size_bytes = parse_size(text)
    if size_bytes < SECTOR_BYTES:
        return size_bytes
    return min(round_to_sectors(size_bytes), 2**64 - SECTOR_BYTES)


def round_to_sectors(size_bytes: int) -> int:
    return size_bytes + -size_bytes % SECTOR_BYTES


def is_exact_size(size_bytes: int) -> bool:
    """Whether only a volume with sectors of 512 bytes can have this size."""
    sectors, rest_bytes = divmod(size_bytes, SECTOR_BYTES)
    return sectors > 0 and rest_bytes > 0 and rest_bytes % SMALL_SECTOR_BYTES == 0


def parse_volume_size(text: str | int) -> int:
    """Like `parse_sector_size`, but the metaservers decide whether an exact size is rounded."""
    return size_bytes if is_exact_size(size_bytes := parse_size(text)) else parse_sector_size(text)


def grown_size(present_bytes: int, text: str | int) -> int:
    """The size that a resize asks for: "+2G" adds to the present one. Raises InvalidError."""
    size_bytes = parse_volume_size(text)
    if not is_increment(text):
        return size_bytes
    if 0 < size_bytes < SECTOR_BYTES:
        raise InvalidError(f"'{text}' adds less than 4 KiB.", "Add a unit, as in +2GiB.")
    return parse_size(present_bytes + size_bytes)


def _factor(unit: str) -> int | None:
    lowered = unit.lower()
    if words := _WORDS.fullmatch(lowered):
        lowered = "".join(words.groups("")) + "b"
    if lowered in ("", "b"):
        return 1
    power = _POWERS.get(lowered[0])
    if power is None or lowered[1:] not in ("", "b", "i", "ib"):
        return None
    return int(1000**power if lowered[1:] == "b" else 1024**power)


def format_size(size_bytes: int) -> str:
    """The shortest binary form with at most two decimals: 10737418240 -> "10 GiB"."""
    power = 0
    while power + 1 < len(_BINARY_NAMES) and size_bytes >= 1024 ** (power + 1):
        power += 1
    number = f"{size_bytes / 1024**power:.2f}".rstrip("0").rstrip(".") if power else str(size_bytes)
    return f"{number} {_BINARY_NAMES[power]}"


def parse_device_sector(given: str | int | None) -> int:
    """The sector size of a volume's devices; 0 for None. Raises InvalidError."""
    if given is None:
        return 0
    spelled = re.sub(r"\s*(bytes?|i?b|i)$", "", str(given).strip().lower()).replace(" ", "")
    if spelled in ("512", "512e", "512n"):
        return SMALL_SECTOR_BYTES
    if spelled in ("4096", "4k", "4kn"):
        return SECTOR_BYTES
    raise InvalidError(f"A sector cannot have the size {given!r:.40}.", "Give 512 or 4096.")
