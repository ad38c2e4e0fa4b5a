"""Which commands a key can run, so that no remedy sends it to one that would be refused.

The metaservers decide; a test compares this table with their answers. Pure.
"""

from __future__ import annotations

import re

from curve_py.access.key import Role

_COMMAND = re.compile(r"(?:`|: )(curve [a-z][a-z-]*(?: [a-z][a-z-]*)?)")
_NAMES_A_KEY = re.compile(r"[Aa]sk an admin|an? (admin|provisioner|viewer)'s key")
_ANY = r"(volume|chunkserver|pool|copyset|host) (list|show)|node \S+|backup keygen"
_ATTACHING = r"volume (attach|detach|attachments|export|unexport|resize)"
_READING = (
    r"(status|health|protection|top|dashboard)( \S+)?|"
    r"(?!key|project show)\S+ (list|show)|"
    r"(scrub|security) status|snapshot schedules|volume attachments|task wait|backup verify"
)
_CHANGING = (
    r"volume (?!check|trace|headroom)\S+|backup (?!adopt)\S+|gateway (?!remove)\S+|"
    r"(snapshot|trash|share|mirror|policy|task) \S+"
)
_WITHOUT_POOL = r"events( \S+)?|project show"
_UNLIMITED = r"key (list|show)"
_RUNNABLE = {
    Role.VIEWER: [_READING],
    Role.PROVISIONER: [_READING, _CHANGING],
    Role.ADMIN: [_READING, _CHANGING, r"volume \S+"],
    Role.NODE: [_ATTACHING, r"(share|gateway) show"],
}


def can_run(role: Role, pool: str, command: str, project: str = "") -> bool:
    """`command` is like "curve volume list". The key is limited to `pool` or `project`, if any."""
    if role is Role.ADMIN and not (pool or project):
        return True
    patterns = [_ANY, *_RUNNABLE.get(role, ())]
    if _READING in patterns and not pool:
        patterns += [_WITHOUT_POOL] if project else [_WITHOUT_POOL, _UNLIMITED]
    return any(re.fullmatch(each, command.removeprefix("curve ")) for each in patterns)


def commands_in(text: str) -> list[str]:
    """Without arguments. A command behind `kubectl exec` uses the Pod's key, and does not count."""
    return _COMMAND.findall(text)


def remedy_for(role: Role, pool: str, remedy: str, project: str = "") -> str:
    """The remedy. If the key cannot run its commands, a first sentence names the weakest that can.

    A remedy that already says whose key it takes stays as it is.
    """
    barred = [each for each in commands_in(remedy) if not can_run(role, pool, each, project)]
    if not barred or _NAMES_A_KEY.search(remedy):
        return remedy
    for other in (Role.VIEWER, Role.PROVISIONER):
        if all(can_run(other, pool, each, project) for each in barred):
            return f"Your key may not run `{barred[0]}`, which takes a {other}'s key. {remedy}"
    hardest = next(each for each in barred if not can_run(Role.PROVISIONER, pool, each, project))
    return f"Ask an admin of the cluster, because your key may not run `{hardest}`. {remedy}"
