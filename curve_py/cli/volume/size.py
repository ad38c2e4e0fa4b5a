"""The SIZE argument of the verbs that create and grow a volume."""

from __future__ import annotations

from curve_py.base.types import SECTOR_BYTES
from curve_py.parsing.sizes import (
    exact_size,
    format_size,
    is_exact_size,
    is_increment,
    parse_sector_size,
    parse_size,
)

HEADER_LINE = "That includes 16 MiB for the LUKS2 header."
_NOT_EXACT = "To keep such a size, upgrade the cluster and the volume's users."


def size_text(size_bytes: int) -> str:
    """A whole number of a unit looks exact, so it is marked if it is not."""
    text = format_size(size_bytes)
    return text if "." in text or parse_size(text) == size_bytes else f"about {text}"


def rounding_lines(
    given: str, size_bytes: int, sector_bytes: int = SECTOR_BYTES, before_bytes: int = 0
) -> list[str]:
    """Empty unless the volume is larger than the user asked for."""
    if is_increment(given):
        size_bytes = size_bytes - before_bytes if before_bytes else parse_sector_size(given)
    if size_bytes == exact_size(given) or size_bytes % SECTOR_BYTES:
        return []
    lines = [
        f"{given.strip()} was rounded up to {size_bytes} bytes, "
        f"a multiple of {format_size(SECTOR_BYTES)}."
    ]
    if sector_bytes < SECTOR_BYTES and is_exact_size(parse_size(given)):
        lines.append(_NOT_EXACT)
    return lines
