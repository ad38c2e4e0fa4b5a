"""What a clone, a restored backup and a moved volume each keep of the original.

The manual's table and the output of the three commands are made from it. It decides nothing;
tests/cluster/test_inheritance.py compares it with a real cluster. Pure, any thread.
"""

from __future__ import annotations

from typing import Literal, NamedTuple

Way = Literal["clone", "restore", "move"]  # a clone into another pool is a clone too
YES, NO, IF_SELECTED = "yes", "no", "if they select it"
# For a move that changes the volume's protection, which the leader then describes.
KEPT_BY_ANY_MOVE = "It keeps its labels, I/O limits, own schedules and snapshots."


class Trait(NamedTuple):
    name: str
    clone: str
    restore: str
    move: str
    is_told: bool = False  # by the commands

    def is_kept(self, way: Way) -> bool:
        cell: str = getattr(self, way)
        return cell.startswith(YES)


TRAITS = (
    Trait("content and size", YES, YES, YES),
    Trait("sector size and stripes", YES, YES, YES),
    Trait("encryption", YES, YES, YES),
    Trait("being a share", YES, YES, YES),
    Trait("a share's allowed networks", NO, NO, YES),
    Trait("labels", NO, f"{YES}, except the CSI driver's", YES, is_told=True),
    Trait("I/O limits", NO, NO, YES, is_told=True),
    Trait("schedules", NO, NO, YES, is_told=True),
    Trait("policies", IF_SELECTED, IF_SELECTED, f"{YES}, or the new pool's"),
    Trait("snapshots", NO, NO, YES, is_told=True),
    Trait("chain of backups", NO, NO, YES, is_told=True),
    Trait("id and UUID", NO, NO, YES),
    Trait("attachments and exports", NO, NO, YES),
)


def sentence(way: Way) -> str:
    """For a command that has just named the volume."""
    kept = [each.name for each in TRAITS if each.is_told and each.is_kept(way)]
    lost = [each.name for each in TRAITS if each.is_told and not each.is_kept(way)]
    if not lost:
        return f"It keeps its {_listed(kept, 'and')}."
    but = f"{_listed(kept, 'and')}, but " if kept else ""
    return f"It inherits {but}no {_listed(lost, 'or')}."


def _listed(names: list[str], word: str) -> str:
    return f" {word} ".join(filter(None, (", ".join(names[:-1]), names[-1])))
