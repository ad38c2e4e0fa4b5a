"""Random logs of a pool that breaks ties (R28), with late and repeated commands."""

import random

import pytest
from harness.commands.core import snapshot
from harness.models.scheduler import cluster

from metaserver.domain import machine
from metaserver.domain.codec import encode_command
from metaserver.domain.state_file import restore
from metaserver.features.pools.commands import UpdatePool
from metaserver.features.pools.records import PoolSettings
from metaserver.features.replicas.commands import (
    AdvanceMove,
    AllowPromotion,
    BreakTies,
    CancelMove,
    EndDemotions,
    EndMove,
    StartMove,
)
from metaserver.features.replicas.records import MoveReason, MoveStep, Tie

FIRST = 1 << 32


def some_command(rng, state):
    one, other = rng.sample(sorted(state.chunkservers), 2)
    move = state.moves.get(FIRST)
    ids = FIRST, move.move_id if move else 0
    source = rng.choice([one, b""])
    return rng.choice(
        [
            BreakTies(one, (Tie(FIRST, rng.randrange(1, 9), other),), 1000),
            EndDemotions((ids,)),
            AllowPromotion(*ids),
            StartMove(FIRST, source, other, MoveReason.COUNT, "", 0, 1, changes_count=not source),
            AdvanceMove(*ids, MoveStep.FILL),
            AdvanceMove(*ids, MoveStep.REMOVE),
            CancelMove(*ids, "why"),
            EndMove(*ids, b"", 0, 2000),
        ]
    )


@pytest.mark.parametrize("seed", range(10))
def test_the_table_keeps_its_invariants_and_a_snapshot_changes_nothing(seed):
    rng, model = random.Random(seed), cluster(3, copysets=1, replicas=2)
    model.run(UpdatePool(b"u" * 16, "default", PoolSettings(min_replicas=1), ("min_replicas",)))
    state, log, tie_count = model.state, [], 0
    for step in range(600):
        if step % 50 == 0:
            twin = restore([snapshot(state)])
        log.append(rng.choice(log) if log and rng.random() < 0.3 else some_command(rng, state))
        before, earlier = state.copysets[FIRST], state.moves.get(FIRST)
        data = encode_command(log[-1])
        assert machine.apply(state, data) == machine.apply(twin, data)
        after, move = state.copysets[FIRST], state.moves.get(FIRST)
        assert (after, move) == (twin.copysets[FIRST], twin.moves.get(FIRST))
        assert bool(after.alone_since_ms) == (len(after.replicas) == 1)
        assert after.preferred_leader in state.members_of(after)
        for joined in {*after.replicas} - {*before.replicas}:
            assert (earlier.target, earlier.step) == (joined, MoveStep.REMOVE)
        if len(after.replicas) < len(before.replicas):
            tie_count += 1
            assert move.step is MoveStep.DEMOTE
            assert not (earlier and earlier.may_vote)
        if earlier and earlier.step is MoveStep.DEMOTE:
            assert move.term >= earlier.term
    assert tie_count
