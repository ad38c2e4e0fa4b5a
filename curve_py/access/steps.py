"""Changes the keyring of a running cluster, one generation at a time.

Invariant: servers with neighbouring generations accept each other and each other's tickets. A
change is therefore safe if each generation reaches all servers before the next one is created. The
leading metaserver sees to that, or on Kubernetes the operator. No I/O; any thread.
"""

from __future__ import annotations

import secrets
from dataclasses import dataclass, replace

from curve_py.access.keyring import SECRET_BYTES, Adoption, Authority, Keyring, Step
from curve_py.errors import ConflictError

RETIRED_MAX = 1000


@dataclass(frozen=True, slots=True)
class Goal:
    """What is to change. Even an empty goal makes the cluster ready for keys."""

    strict: bool | None = None  # becoming strict also replaces the secret, which nodes have had
    data_tls: bool | None = None  # None: it comes with strictness, and otherwise stays
    new_secret: bool = False
    authority: Authority | None = None


def new_keyring(*, data_tls: bool = True, authority: Authority | None = None) -> Keyring:
    """For a new cluster, which is strict from its start."""
    from curve_py.access.certificates import create_authority  # slow, and rarely needed

    return Keyring(
        secrets=(secrets.token_bytes(SECRET_BYTES),),
        generation=1,
        access=Adoption.REQUIRED,
        data_tls=Adoption.REQUIRED if data_tls else Adoption.OFF,
        authorities=(authority or create_authority(),),
    )


def heads_for_strict(keyring: Keyring) -> bool:
    """Whether the cluster is strict once the remaining steps are taken."""
    return _final_access(keyring) == Adoption.REQUIRED


def _final_access(keyring: Keyring) -> int:
    left = keyring.steps
    return keyring.access + left.count(Step.RAISE_ACCESS) - left.count(Step.LOWER_ACCESS)


def plan(keyring: Keyring, goal: Goal) -> Keyring:
    """Returns the next generation, with the steps to `goal`, or the same keyring if it needs no
    change. The goal is merged into an unfinished change. Raises ConflictError.
    """
    left = keyring.steps
    access = _final_access(keyring)
    data_tls = keyring.data_tls + left.count(Step.RAISE_DATA_TLS) - left.count(Step.LOWER_DATA_TLS)
    if goal.strict is not None:
        access = Adoption.REQUIRED if goal.strict else Adoption.USED
        if goal.strict and not heads_for_strict(keyring):
            data_tls = Adoption.REQUIRED
        elif not goal.strict and heads_for_strict(keyring) and not keyring.is_strict:
            data_tls = min(data_tls, keyring.data_tls)  # it is abandoned with the rest of the way
    if goal.data_tls is not None:
        data_tls = Adoption.REQUIRED if goal.data_tls else Adoption.OFF
    authorities, authority_steps = _plan_authority(keyring, goal.authority)
    usable = max(keyring.access, Adoption.USED)
    steps = (
        *[Step.RAISE_ACCESS] * (usable - keyring.access),
        *[Step.LOWER_ACCESS] * (usable - max(access, Adoption.USED)),
        *[Step.LOWER_DATA_TLS] * (keyring.data_tls - data_tls),
        *authority_steps,
        # The steps from here on may have to wait for clients.
        *[Step.RAISE_ACCESS] * (access - usable),
        *_secret_steps(keyring, goal),
        *[Step.RAISE_DATA_TLS] * (data_tls - keyring.data_tls),
    )
    if steps == left:
        return keyring
    generation = keyring.generation + 1
    return replace(
        keyring, generation=generation, authorities=authorities, steps=steps, forced=False
    )


def advance(keyring: Keyring) -> Keyring:
    """Returns the generation after the first of the remaining steps."""
    left = keyring.steps[1:]
    return replace(
        _take(keyring, keyring.steps[0]),
        generation=keyring.generation + 1,
        steps=left,
        forced=keyring.forced and bool(left),
    )


def shuts_out_bare_secrets(keyring: Keyring) -> bool:
    """Whether the next step begins to stop clients that have only the secret."""
    if keyring.is_strict or not keyring.steps:
        return False
    return {
        Step.RAISE_ACCESS: keyring.access is Adoption.USED,
        Step.RAISE_DATA_TLS: keyring.data_tls is Adoption.USED,
        Step.ADD_SECRET: True,
    }.get(keyring.steps[0], False)


def _secret_steps(keyring: Keyring, goal: Goal) -> list[Step]:
    rotation = [Step.ADD_SECRET, Step.SWITCH_SECRET, Step.DROP_SECRET]
    left = [step for step in rotation if step in keyring.steps]
    if goal.new_secret and left and left != rotation:
        # A server that was removed meanwhile may know the secret of this rotation.
        raise _under_way("secret")
    if goal.strict is False and left == rotation and not goal.new_secret and not keyring.is_strict:
        return []  # the way to a strict cluster is abandoned
    is_wanted = goal.new_secret or (goal.strict and not keyring.is_strict)
    return left or (rotation if is_wanted else [])


def _plan_authority(
    keyring: Keyring, new: Authority | None
) -> tuple[tuple[Authority, ...], list[Step]]:
    from curve_py.access.certificates import create_authority, cross_sign

    known = keyring.authorities
    rotation = [Step.SWITCH_AUTHORITY, Step.DROP_AUTHORITY]
    left = [step for step in rotation if step in keyring.steps]
    if not known:
        return (new or create_authority(),), []
    coming = known[-1] if Step.SWITCH_AUTHORITY in left else known[0]
    if new is None or new.certificate == coming.certificate:
        return known, left
    if left:
        raise _under_way("certificate authority")
    return (known[0], cross_sign(known[0], new)), rotation


def _under_way(what: str) -> ConflictError:
    return ConflictError(
        f"The {what} is being replaced already.",
        "Try again when `curve security status` shows no more steps.",
    )


def _take(keyring: Keyring, step: Step) -> Keyring:
    match step:
        case Step.RAISE_ACCESS:
            return replace(keyring, access=Adoption(keyring.access + 1))
        case Step.LOWER_ACCESS:
            return replace(keyring, access=Adoption(keyring.access - 1))
        case Step.RAISE_DATA_TLS:
            return replace(keyring, data_tls=Adoption(keyring.data_tls + 1))
        case Step.LOWER_DATA_TLS:
            return replace(keyring, data_tls=Adoption(keyring.data_tls - 1))
        case Step.ADD_SECRET:
            return replace(keyring, secrets=(keyring.secret, secrets.token_bytes(SECRET_BYTES)))
        case Step.SWITCH_SECRET:
            return replace(keyring, secrets=keyring.secrets[::-1])
        case Step.DROP_SECRET:
            retired = (*keyring.secrets[1:], *keyring.retired)[:RETIRED_MAX]
            return replace(keyring, secrets=(keyring.secret,), retired=retired)
        case Step.SWITCH_AUTHORITY:
            return replace(keyring, authorities=keyring.authorities[::-1])
        case Step.DROP_AUTHORITY:
            return replace(keyring, authorities=keyring.authorities[:1])
