"""What a clone, a restore and a move each inherit."""

from __future__ import annotations

from curve_py.rules.inheritance import TRAITS

from doctools.markdown import table


def blocks() -> dict[str, str]:
    head = ("Kept by", "`volume clone`", "`backup restore`", "`volume move`")
    rows = ((each.name, each.clone, each.restore, each.move) for each in TRAITS)
    return {"inheritance": table(head, rows)}
