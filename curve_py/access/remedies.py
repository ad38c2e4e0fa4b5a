"""Which commands a key can run, so that no remedy sends it to one that would be refused.

The metaservers decide; a test compares this table with their answers. Pure.
"""

from __future__ import annotations

import re
from collections.abc import Iterable

from curve_py.access.key import Role

_COMMAND = re.compile(r"(?:`|: )(curve [a-z-]+(?: [a-z-]+)?)")
_ANY = r"(volume|chunkserver|pool|copyset|host) (list|show)|node \S+|backup keygen"
_ATTACHING = r"volume (attach|detach|attachments|export|unexport|resize)"
_READING = (
    r"(status|health|top|dashboard)( \S+)?|(?!key)\S+ (list|show)|(scrub|security) status|"
    r"snapshot schedules|volume attachments|task wait|backup verify"
)
_CHANGING = (
    r"volume (?!check|trace|headroom)\S+|backup (?!adopt)\S+|gateway (?!remove)\S+|"
    r"(snapshot|trash|share|mirror|task) \S+"
)
_WITHOUT_POOL = r"events( \S+)?|key (list|show)"
_RUNNABLE = {
    Role.VIEWER: [_READING],
    Role.PROVISIONER: [_READING, _CHANGING],
    Role.ADMIN: [_READING, _CHANGING, r"volume \S+"],
    Role.NODE: [_ATTACHING, r"(share|gateway) show"],
}


def can_run(role: Role, pool: str, command: str) -> bool:
    """`command` is like "curve volume list"."""
    if role is Role.ADMIN and not pool:
        return True
    patterns = [_ANY, *_RUNNABLE.get(role, ())]
    if _READING in patterns and not pool:
        patterns.append(_WITHOUT_POOL)
    return any(re.fullmatch(each, command.removeprefix("curve ")) for each in patterns)


def remedy_for(role: Role, pool: str, remedy: str) -> str:
    """The remedy, which names an admin as the one to act if the key cannot."""
    if remedy.startswith("Ask an admin"):
        return remedy
    return referral(role, pool, _COMMAND.findall(remedy)) + remedy


def referral(role: Role, pool: str, commands: Iterable[str]) -> str:
    """The sentence that precedes a remedy with these commands. Empty if the key can run them."""
    barred = next((each for each in commands if not can_run(role, pool, each)), "")
    if not barred:
        return ""
    return f"Ask an admin of the cluster, because your key may not run `{barred}`. "
