"""Lays rows out as lines of text. Invariant: no word is ever cut or broken. Pure."""

from __future__ import annotations

import textwrap
from collections.abc import Iterator, Sequence

# The columns of a table that describes one thing. It has no heading.
PROPERTIES = ("property", "value")

_GAP = "  "
_WRAPPED_COLUMNS_MIN = 24  # a narrower column of sentences is hard to read


def table_lines(
    columns: Sequence[str], rows: Sequence[Sequence[str]], width: int | None, *, wide: bool
) -> Iterator[str]:
    """A column whose title begins with + appears only if `wide`; # (after that) marks numbers.

    In too little `width` the last column wraps. If that is not enough, the columns that do not fit
    follow below their row.
    """
    shown = [index for index, column in enumerate(columns) if wide or not column.startswith("+")]
    titles = [columns[index].lstrip("+#") for index in shown]
    numbers = ["#" in columns[index] for index in shown]
    heading = [] if tuple(columns) == PROPERTIES else [[title.upper() for title in titles]]
    lines = [*heading, *([row[index] for index in shown] for row in rows)]
    widths = [max(map(len, column)) for column in zip(*lines, strict=True)]

    def end_of(count: int) -> int:
        return sum(widths[:count]) + len(_GAP) * (count - 1)

    def aligned(cells: Sequence[str]) -> str:
        padded = (
            cell.rjust(size) if is_number else cell.ljust(size)
            for cell, size, is_number in zip(cells, widths, numbers, strict=False)
        )
        return _GAP.join(padded)

    if width is None or end_of(len(shown)) <= width:
        yield from (aligned(cells).rstrip() for cells in lines)
    elif width - (start := end_of(len(shown) - 1) + len(_GAP)) >= _WRAPPED_COLUMNS_MIN:
        for cells in lines:
            first = aligned(cells[:-1]) + _GAP
            yield from wrapped(cells[-1], width, first, " " * start) or [first.rstrip()]
    else:
        count = max(each for each in range(1, len(shown) + 1) if each == 1 or end_of(each) <= width)
        for cells in lines:
            yield aligned(cells[:count]).rstrip()
            if cells not in heading:
                rest = zip(titles[count:], cells[count:], strict=True)
                text = "; ".join(f"{title}: {cell}" for title, cell in rest if cell.strip("-"))
                yield from wrapped(text, width, _GAP, _GAP)


def wrapped(text: str, width: int, first: str, others: str) -> list[str]:
    """`first` and `others` stand before the lines."""
    return textwrap.wrap(
        text,
        width,
        initial_indent=first,
        subsequent_indent=others,
        break_long_words=False,
        break_on_hyphens=False,
    )
