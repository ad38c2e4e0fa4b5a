"""The SIZE argument of the verbs that create and grow a volume."""

from __future__ import annotations

from curve_py.sizes import exact_size, format_size, is_increment, parse_sector_size
from curve_py.types import SECTOR_BYTES

HEADER_LINE = "That includes 16 MiB for the LUKS2 header."


def rounding_lines(given: str, size_bytes: int) -> list[str]:
    """One line if the volume is larger than the user asked for, else none."""
    if is_increment(given):
        size_bytes = parse_sector_size(given)
    if size_bytes == exact_size(given):
        return []
    return [
        f"{given.strip()} was rounded up to {size_bytes} bytes, "
        f"a multiple of {format_size(SECTOR_BYTES)}."
    ]
