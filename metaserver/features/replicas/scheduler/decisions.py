"""What a pass of the scheduler can decide, and the limits that it keeps."""

from __future__ import annotations

from dataclasses import dataclass

from metaserver.domain.command import Command
from metaserver.features.replicas.commands import CancelMove, PreferLeader, StartMove


@dataclass(frozen=True, slots=True)
class Limits:
    """Percentages are of a store's capacity."""

    syncs_per_store_max: int = 4  # replicas being filled on, and being read from, one store
    moves_max: int = 64  # at once, in the whole cluster
    leader_changes_max: int = 4  # in one pass
    full_percent: int = 85  # above, copysets move away
    fill_percent: int = 75  # up to which rebalancing fills a store
    # Of a store's capacity without its reserve and headroom. No move is to fill a store beyond
    # that, not even a rebuild, because clients need the rest.
    replace_percent: int = 95
    # How long a target may get nothing more before it is given up, and how long after that the
    # copyset does not go there, and others only when nobody else can take them.
    fill_patience_seconds: float = 300.0
    bar_seconds: float = 1200.0

    @property
    def cancel_percent(self) -> float:
        """A running move may go further, so that a cancelled one does not start again at once."""
        return (self.replace_percent + 100) / 2


@dataclass(frozen=True, slots=True)
class NewLeader:
    """The command PreferLeader, with the reason that it lacks."""

    copyset_id: int
    store_id: bytes
    why: str
    pinned: bool = False


Decision = StartMove | CancelMove | NewLeader


def command_of(decision: Decision) -> Command[object]:
    if isinstance(decision, NewLeader):
        return PreferLeader(decision.copyset_id, decision.store_id, pinned=decision.pinned)
    return decision


@dataclass(frozen=True, slots=True)
class Need:
    """What a note asks for, so that no program has to read its sentence."""

    kind: str = ""  # chunkserver, space or domain; "": no new chunkserver would help
    pool: str = ""  # of `domain`
    where: str = ""  # of `domain`: continues "a chunkserver"


NO_NEED, CHUNKSERVER, SPACE = Need(), Need("chunkserver"), Need("space")


@dataclass(frozen=True, slots=True)
class Plan:
    """`notes` say what should be done and cannot be, one sentence each."""

    decisions: tuple[Decision, ...]
    notes: tuple[str, ...]
    queued_moves: int  # wanted too, and kept waiting by the limits; of many an estimate
    queued_bytes: int
    needs: tuple[Need, ...] = ()  # one for each note
