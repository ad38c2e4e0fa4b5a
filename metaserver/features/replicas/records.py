"""The records of replica moves and forced reconfigurations."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum

from metaserver.domain.log_version import LOG_0_4, LOG_0_7, since

FORCED_TERMS = 1 << 20  # a forced election raises the term by so much (native/raft/group.h)


class MoveReason(StrEnum):
    """Why a replica goes elsewhere; the most urgent first."""

    RETURN = "return"  # it was demoted by a tie-break, and comes back to the same store (R28)
    REPLACE = "replace"  # its chunkserver is gone or has failed
    DRAIN = "drain"
    COUNT = "count"  # its copyset has fewer or more replicas than its pool wants
    SPACE = "space"  # its store gets full
    CLASS = "class"  # its store lacks the disk class of its pool
    DOMAIN = "domain"  # two replicas are in one failure domain, and need not be
    BALANCE = "balance"


class MoveStep(StrEnum):
    """How far a move is. Each step is done by idempotent orders, and ended by a command."""

    DEMOTE = "demote"  # instead of JOIN: the other replica takes the target's vote (R28)
    JOIN = "join"  # the target gets a replica without a vote, and is added as a learner
    FILL = "fill"  # a learner that is being filled, until it votes; in the table of clients
    REMOVE = "remove"  # the target votes; the source is taken out
    CANCEL = "cancel"  # the target is taken out again


@dataclass(frozen=True, slots=True)
class Tie:
    """A replica's request to go on without the other voter, or the order to do so (R28)."""

    copyset_id: int
    term: int  # the replica obeys only in this term
    other: bytes


@dataclass(frozen=True, slots=True)
class Confirmation:
    """The members of a doubted copyset, as its leader has confirmed them (R28)."""

    copyset_id: int
    version: int  # of its table, before the leader was asked
    voters: tuple[bytes, ...]  # sorted
    learner: bytes = b""  # beside a sole voter
    is_final: bool = False  # it had the same voters in an earlier term since the restore


@since(LOG_0_7, "term", "may_vote")
@dataclass(frozen=True, slots=True)
class Move:
    """A replica on its way from one chunkserver to another; one at a time per copyset.

    Invariant: the source counts as a replica until the target votes and the source is out of the
    committed configuration, so that there are never fewer voters than the copyset has replicas.

    A move without a source adds a replica, and ends when its target votes. One without a target
    drops a replica, and begins at the step REMOVE.
    """

    move_id: int  # never used twice
    copyset_id: int
    source: bytes
    target: bytes
    reason: MoveReason
    why: str  # one sentence, for people
    size_bytes: int  # expected
    started_at_ms: int
    step: MoveStep = MoveStep.JOIN
    listed: bool = False  # the target is in the table of clients
    cancelled: str = ""  # why it is given up
    stalled: bool = False  # because the target, though alive, was not filled
    term: int = 0  # of DEMOTE: the highest that a request has named
    may_vote: bool = False  # where ties are broken: an order to promote the target may be under way

    @property
    def leaving(self) -> bytes:
        """The store that must be out of the copyset's configuration when the move ends."""
        return self.target if self.step is MoveStep.CANCEL else self.source


@since(LOG_0_4, "lossless", "keep", "term", "abandoned")
@dataclass(frozen=True, slots=True)
class WriteOff:
    """A copyset whose majority is gone for good, and that is to go on with what is left."""

    copyset_id: int
    lossless: bool = False  # no operator has consented to a loss (R21)
    keep: bytes = b""  # the operator wants the history of this store
    # If this is not 0, the one remaining replica must lead alone, in a later term than this.
    term: int = 0
    abandoned: tuple[bytes, ...] = ()  # the stores of its other replicas


@dataclass(frozen=True, slots=True)
class FinishedMove:
    """A move that has ended, for `curve task list`."""

    move_id: int
    copyset_id: int
    source: bytes
    target: bytes
    reason: MoveReason
    why: str
    size_bytes: int
    started_at_ms: int
    ended_at_ms: int
    cancelled: str  # why it was given up; empty: it was done
    stalled: bool = False  # because the target, though alive, was not filled
