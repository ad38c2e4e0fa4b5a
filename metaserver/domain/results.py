"""The results that any command can have, and the errors with which a handler ends early."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum


class Reason(StrEnum):
    """Why a command was refused.

    A refusal is a result like any other: same log, same refusal (R16).
    """

    NOT_FOUND = "not_found"
    EXISTS = "exists"
    INVALID = "invalid"
    CONFLICT = "conflict"
    NO_PLACEMENT = "no_placement"
    FENCED = "fenced"
    FULL = "full"
    FORBIDDEN = "forbidden"


@dataclass(frozen=True, slots=True)
class Refusal:
    reason: Reason
    message: str
    remedy: str = ""


class RefusedError(Exception):
    """Ends a command without a change."""

    def __init__(self, reason: Reason, message: str, remedy: str = "") -> None:
        super().__init__(message)
        self.refusal = Refusal(reason, message, remedy)


def refuse_invalid(complaint: str | None, remedy: str = "") -> None:
    """Raises RefusedError if a check of limits.py returned a complaint."""
    if complaint:
        raise RefusedError(Reason.INVALID, complaint, remedy)


@dataclass(frozen=True, slots=True)
class Postponed:
    """The command has changed nothing and is not remembered, so it can be proposed again."""

    volume_id: int  # worth trying once this one is not busy (state.py); 0: the proposer knows when
    message: str


class PostponedError(Exception):
    """Ends a command with Postponed."""

    def __init__(self, volume_id: int, message: str) -> None:
        super().__init__(message)
        self.postponed = Postponed(volume_id, message)


@dataclass(frozen=True, slots=True)
class Done:
    """The result of a command that returns no record."""

    changed: bool
