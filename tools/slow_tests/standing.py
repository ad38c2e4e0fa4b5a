"""Judges a part by its latest result: whether a release may go ahead, and what runs next."""

from __future__ import annotations

from dataclasses import dataclass
from enum import IntEnum

from slow_tests.catalog import Part, Requirement
from slow_tests.checkout import Checkout
from slow_tests.ledger import Result


class State(IntEnum):
    """In the order in which `tools/test --next` takes the parts.

    Most commits make the final product's parts stale again. They come after the missing parts,
    which would otherwise never get their turn.
    """

    FAILED = 0
    MISSING = 1  # It has no result since the last release.
    STALE = 2  # It has passed, but a release requires it on the present code.
    AGED = 3  # It has passed on earlier code, which is enough for a release.
    PASSED = 4  # It has passed on the present code.


@dataclass(frozen=True)
class Standing:
    part: Part
    state: State
    result: Result | None

    @property
    def blocks_release(self) -> bool:
        return self.state <= State.STALE

    @property
    def expected_seconds(self) -> float:
        guess = self.part.guessed_seconds
        if self.result is None:
            return guess
        if self.result.has_passed:
            return self.result.seconds
        return max(guess, self.result.seconds)  # A failure may have ended it early.

    def __str__(self) -> str:
        seconds = f"{self.result.seconds} s" if self.result else ""
        state = self.state.name.lower()
        return f"{self.part.name:<52} {state:<7} {seconds:>7}  {self.part.requirement.value}"


def judge(part: Part, result: Result | None, checkout: Checkout) -> Standing:
    return Standing(part, _state(part, result, checkout), result)


def _state(part: Part, result: Result | None, checkout: Checkout) -> State:
    if result is None:
        return State.MISSING
    if not result.has_passed:
        return State.FAILED
    is_current = result.digest == checkout.digest(part.covered)
    is_final = part.requirement is not Requirement.ONCE
    if is_current and is_final:
        return State.PASSED  # also from before the last release, if that code has not changed
    if result.version != checkout.version:
        return State.MISSING
    if is_current:
        return State.PASSED
    return State.STALE if is_final else State.AGED


def most_urgent_first(standings: list[Standing]) -> list[Standing]:
    """Leaves out the parts that have passed on the present code."""
    due = (each for each in standings if each.state is not State.PASSED)
    return sorted(due, key=_urgency)


def _urgency(standing: Standing) -> tuple[State, bool, str]:
    """The oldest result leads. Missing parts that the final code must pass go before the others."""
    can_wait = standing.state is State.MISSING and standing.part.requirement is Requirement.ONCE
    return standing.state, can_wait, standing.result.ended if standing.result else ""
