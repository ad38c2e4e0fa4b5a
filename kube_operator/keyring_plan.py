"""Turns the chart's values below `security` into changes of the keyring.

The values describe a state and are read in every pass, so planning twice must change nothing. A
rotation is asked for by a number, which is stored with the keyring that begins it. No I/O.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from curve_py.access import steps
from curve_py.access.certificates import create_authority
from curve_py.access.keyring import Adoption, Authority, Keyring, Step


@dataclass(frozen=True, slots=True)
class Wanted:
    strict: bool | None = None  # None: as it is
    data_tls: bool | None = None  # None: on in a strict cluster, and as it is in an open one
    ca_secret: str = ""
    secret_rotation: int = 0
    ca_rotation: int = 0
    force: bool = False


@dataclass(frozen=True, slots=True)
class Kept:
    """The content of the keyring's Secret."""

    keyring: Keyring
    secret_rotation: int = 0
    ca_rotation: int = 0


def planned(kept: Kept, wanted: Wanted, users_authority: Authority | None) -> Kept:
    """A rotation that is asked for during another one of its kind begins after that one."""
    keyring, left = kept.keyring, kept.keyring.steps
    access = keyring.access + left.count(Step.RAISE_ACCESS) - left.count(Step.LOWER_ACCESS)
    is_heading_there = access == (Adoption.REQUIRED if wanted.strict else Adoption.USED)
    goal = steps.Goal(None if is_heading_there else wanted.strict, wanted.data_tls)
    if wanted.data_tls is None and wanted.strict is not False and steps.heads_for_strict(keyring):
        goal = replace(goal, data_tls=True)
    if wanted.secret_rotation > kept.secret_rotation and Step.DROP_SECRET not in left:
        goal = replace(goal, new_secret=True)
        kept = replace(kept, secret_rotation=wanted.secret_rotation)
    if Step.DROP_AUTHORITY not in left:
        goal = replace(goal, authority=users_authority)
        if wanted.ca_rotation > kept.ca_rotation:
            goal = replace(goal, authority=users_authority or create_authority())
            kept = replace(kept, ca_rotation=wanted.ca_rotation)
    if not keyring.generation and goal in (steps.Goal(), steps.Goal(data_tls=False)):
        return kept  # Nothing is asked for.
    new = steps.plan(keyring, goal)
    if new.steps and new.forced != wanted.force:
        new = replace(new, generation=keyring.generation + 1, forced=wanted.force)
    return replace(kept, keyring=new)
