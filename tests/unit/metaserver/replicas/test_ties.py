"""One of two replicas goes on alone (R28): the commands, the duty, and the replica's return."""

import asyncio
from dataclasses import replace
from types import SimpleNamespace

import pytest
from harness.models.scheduler import cluster, starts
from harness.virtual.clock import advance

from curve_py.proto import common_pb2 as pb
from metaserver.domain import machine
from metaserver.domain.health_view import StoreState
from metaserver.domain.results import Done, Refusal
from metaserver.domain.tables import Tables
from metaserver.features.chunkservers.commands.lives import DrainChunkserver, RemoveChunkserver
from metaserver.features.chunkservers.commands.maintenance import SetMaintenance
from metaserver.features.pools.commands import UpdatePool
from metaserver.features.pools.records import PoolSettings
from metaserver.features.replicas.assess import find_leftovers, find_strays
from metaserver.features.replicas.commands import (
    AdvanceMove,
    AllowPromotion,
    BreakTies,
    CancelMove,
    EndDemotions,
    EndMove,
    StartMove,
)
from metaserver.features.replicas.fill_watch import FillWatch
from metaserver.features.replicas.journal import Journal
from metaserver.features.replicas.records import MoveReason, MoveStep, Tie, WriteOff
from metaserver.features.replicas.tie_breaks import TieBreaks
from metaserver.service.event_origin import with_event
from metaserver.service.health import Health

A, B, C = (bytes([n]) * 16 for n in (1, 2, 3))
FIRST = 1 << 32


def set_minimum(model, count):
    request_id = model.state.counters.version.to_bytes(16)
    model.run(
        UpdatePool(request_id, "default", PoolSettings(min_replicas=count), ("min_replicas",))
    )


def two(copysets=1, breaks_ties=True):
    model = cluster(2, copysets=copysets, replicas=2)
    set_minimum(model, int(breaks_ties))
    return model


def ask(model, asker=A, other=B, term=5):
    asked = tuple(Tie(each, term, other) for each in model.state.copysets)
    return model.run(BreakTies(asker, asked, 1000)).changed


def ids(model, copyset_id=FIRST):
    return copyset_id, model.state.moves[copyset_id].move_id


def demoted(copysets=1):
    model = two(copysets)
    assert ask(model)
    model.run(EndDemotions(tuple(ids(model, each) for each in model.state.copysets)))
    return model


def finish(model, copyset_id=FIRST):
    model.run(AdvanceMove(*ids(model, copyset_id), MoveStep.REMOVE))
    model.run(EndMove(*ids(model, copyset_id), b"", 0, 2000))


def fill_third(model):
    model.run(StartMove(FIRST, B, model.add(), MoveReason.BALANCE, "why", 1, 1))
    model.run(AdvanceMove(*ids(model), MoveStep.FILL))


# --- The commands -------------------------------------------------------------------------------


def test_only_a_replica_of_the_table_goes_on_alone():
    model = demoted()
    copyset = model.state.copysets[FIRST]
    assert (copyset.replicas, copyset.alone_since_ms) == ((A,), 1000)
    assert model.state.members_of(copyset) == (A, B)
    assert not ask(model, B, A, term=99)
    finish(model)
    assert model.state.copysets[FIRST].alone_since_ms == 0
    assert ask(model, B, A)


def test_a_replica_does_not_return_before_its_demotion_is_confirmed():
    model = two()
    ask(model)
    for step in (MoveStep.FILL, MoveStep.REMOVE):
        assert model.run(AdvanceMove(*ids(model), step)) == Done(False)
    assert model.run(EndMove(*ids(model), b"", 0, 1)) == Done(False)


def test_a_confirmation_for_an_earlier_request_does_not_count():
    model = demoted()
    earlier = ids(model)
    assert ask(model, term=8)
    assert model.run(EndDemotions((earlier,))) == Done(False)
    assert model.state.moves[FIRST].step is MoveStep.DEMOTE
    model.run(EndDemotions((ids(model),)))
    assert model.run(AdvanceMove(*earlier, MoveStep.REMOVE)) == Done(False)


def test_a_late_request_does_not_lower_the_term():
    model = two()
    ask(model, term=8)
    ask(model, term=5)
    assert model.state.moves[FIRST].term == 8


def test_a_tie_break_replaces_a_move_only_until_its_target_may_vote():
    early, late = two(), two()
    fill_third(early)
    promotion = AllowPromotion(*ids(early))
    assert ask(early)
    assert early.run(promotion) == Done(False)
    fill_third(late)
    late.run(AllowPromotion(*ids(late)))
    assert not ask(late)
    late.run(CancelMove(*ids(late), "why"))
    assert not ask(late)
    late.run(EndMove(*ids(late), b"", 0, 1))
    assert ask(late)


def test_a_move_from_before_the_setting_may_have_promoted_its_target():
    model = two(breaks_ties=False)
    fill_third(model)
    set_minimum(model, 1)
    assert not ask(model)


def test_no_tie_is_broken_without_the_setting_in_a_write_off_or_in_doubt():
    assert not ask(two(breaks_ties=False))
    model = two()
    assert not ask(model, other=C)
    model.state.write_offs[FIRST] = WriteOff(FIRST)
    assert not ask(model)
    model.state.write_offs.clear()
    model.state.copysets[FIRST] = replace(model.state.copysets[FIRST], doubted=True)
    assert not ask(model)


def test_a_maintenance_takes_one_of_two_but_not_the_second_or_the_survivor():
    def is_granted(model, store):
        return not isinstance(
            machine.execute(model.state, SetMaintenance(b"", (store,), 9)), Refusal
        )

    model = two()
    assert is_granted(model, B)
    assert not is_granted(model, A)
    assert not is_granted(demoted(), A)
    assert not is_granted(two(breaks_ties=False), B)


# --- The duty -----------------------------------------------------------------------------------


def duty(model, gateway=None):
    """Over a log that commits at once. Also returns its health, and the log's events."""
    events, health = [], Health(gone_after_seconds=20)

    async def submit(command):
        return model.run(command)

    async def record(event):
        events.append(event)

    log = SimpleNamespace(
        state=model.state, require_leader=lambda: None, submit=submit, record=record
    )
    return TieBreaks(log, gateway, health), health, events


async def test_a_reverted_store_does_not_go_on_alone():
    model = two()
    ties, health, _ = duty(model)
    health.reverted[A] = frozenset({FIRST})
    await ties.ask(A, [Tie(FIRST, 5, B)])
    assert not model.state.moves
    health.reverted.clear()
    await ties.ask(A, [Tie(FIRST, 5, B)])
    first = ids(model)
    await ties.ask(A, [Tie(FIRST, 5, B)])  # a repetition must not outdate the order's answer
    assert ids(model) == first


async def test_an_answer_ends_only_the_demotion_that_was_ordered():
    model, terms = two(), []

    async def obey_ties(address, store_id, orders):
        terms.append(orders[0].term)
        if len(terms) == 1:
            ask(model, term=8)
        return [FIRST]

    ask(model, term=5)
    await duty(model, SimpleNamespace(obey_ties=obey_ties))[0]._order_until_done(int.from_bytes(A))
    assert terms == [5, 8]
    assert model.state.moves[FIRST].step is MoveStep.FILL


async def test_a_store_that_fails_repeatedly_waits_longer_for_its_vote():
    model = two(copysets=4)
    ties, waits = duty(model)[0], []

    async def outage(after_seconds):
        advance(after_seconds)
        for copyset_id in model.state.copysets:  # the requests of one outage count once
            await ties.ask(A, [Tie(copyset_id, 5, B)])
            model.run(EndDemotions((ids(model, copyset_id),)))
            finish(model, copyset_id)
        return round(ties.seconds_until_vote(B))

    waits = [await outage(30) for _ in range(9)]
    assert waits == [0, 0, 10, 20, 40, 80, 160, 300, 300]
    assert ties.seconds_until_vote(A) == 0
    assert await outage(601) == 0


async def test_the_returns_of_a_store_share_one_event():
    model = demoted(copysets=4)
    ties, _, events = duty(model)
    first, *rest = model.state.moves.values()
    end = EndMove(*ids(model), b"", 0, 1)
    assert with_event(model.state, end, "") is end
    finish(model, first.copyset_id)
    await ties.note_return(first)
    assert not events
    for move in rest:
        finish(model, move.copyset_id)
    await asyncio.gather(*map(ties.note_return, rest))
    assert [each.action for each in events] == ["copyset.return"]


# --- The scheduler ------------------------------------------------------------------------------


def is_cancelled(model):
    return any(isinstance(d, CancelMove) for _ in range(30) for d in model.plan().decisions)


@pytest.mark.parametrize("trouble", ["silent", "maintenance", "drained"])
def test_a_return_outlasts_the_troubles_of_its_store(trouble):
    model = demoted()
    model.add()
    if trouble == "drained":
        model.run(DrainChunkserver(b"d" * 16, B, True))
    else:
        model.lazy.add(B)
    if trouble == "silent":
        model.lose(B, StoreState.DOWN)
    if trouble == "maintenance":
        model.run(SetMaintenance(b"", (B,), 9))
    model.flaws[B] = {"stalled": trouble == "silent"}
    assert not is_cancelled(model)


@pytest.mark.parametrize("trouble", ["gone", "stalled", "full"])
def test_a_return_is_given_up_only_for_another_store_and_while_the_survivor_leads(trouble):
    model = demoted()
    model.lazy.add(B)
    model.flaws[B] = {"full": trouble == "full"}
    if trouble == "gone":
        model.lose(B)
    assert not is_cancelled(model)
    model.add()
    model.lose(A, StoreState.DOWN)
    assert not is_cancelled(model)
    model.lose(A, StoreState.UP)
    assert is_cancelled(model)


def test_a_full_store_keeps_a_return_that_gets_on():
    model = demoted()
    model.add()
    model.flaws[B] = {"full": True}
    assert not is_cancelled(model)


def test_no_more_returns_are_given_up_than_the_other_store_can_take():
    model = demoted(copysets=16)
    model.lose(B)
    model.add(capacity=5 * model.sizes[FIRST])
    for _ in range(3):
        model.apply(model.plan())
    assert 0 < sum(bool(each.cancelled) for each in model.state.moves.values()) < 5


def test_a_removed_store_is_replaced_before_the_survivor_is_drained():
    model = demoted()
    model.run(RemoveChunkserver(b"r" * 16, B, lost=True))
    model.lose(B)
    model.apply(model.plan())
    model.advance(model.state.moves[FIRST])
    copyset = model.state.copysets[FIRST]
    assert (copyset.replicas, copyset.preferred_leader, copyset.alone_since_ms) == ((A,), A, 1000)
    model.add()
    model.add()
    model.run(DrainChunkserver(b"d" * 16, A, True))
    (move,) = starts(model.plan())
    assert (move.source, move.reason) == (b"", MoveReason.REPLACE)


def test_successors_are_rebuilt_with_the_full_limits_and_space_of_a_rebuild():
    model = demoted(copysets=8)
    model.lose(B)
    model.add(capacity=int(8.6 * model.sizes[FIRST]))  # 93 % full in the end
    model.apply(model.plan())
    assert all(move.cancelled for move in model.state.moves.values())
    for move in list(model.state.moves.values()):
        model.advance(move)
    assert len(starts(model.plan())) == model.limits.syncs_per_store_max
    for _ in range(20):
        model.apply(model.plan())
        for move in list(model.state.moves.values()):
            model.advance(move)
    assert {each.replicas for each in model.state.copysets.values()} == {(A, C)}


def test_returns_do_not_use_up_the_limits_of_other_moves():
    model = demoted(copysets=16)
    finish(model)
    model.add()
    model.run(DrainChunkserver(b"d" * 16, B, True))
    model.check_limits = lambda made: None  # it counts every move
    assert [each.copyset_id for each in starts(model.plan())] == [FIRST]


def test_a_return_counts_as_waiting_while_its_store_is_away():
    model, journal = demoted(copysets=4), Journal()
    for state, counts in ((StoreState.DOWN, (0, 4)), (StoreState.UP, (4, 0))):
        model.lose(B, state)
        journal.note(1, model.plan(), model.state.chunkservers, model.state.moves, model.view())
        assert (journal.progress().running, journal.progress().queued) == counts


def hear(health, *stores):
    led = pb.ReplicaReport(
        copyset_id=FIRST, role="REPLICA_ROLE_LEADER", term=7, config_committed=True
    )
    led.peers.add(store_id=B, role=pb.MEMBER_ROLE_LEARNER, lag_entries=9)
    reports = {A: led, B: pb.ReplicaReport(copyset_id=FIRST, role="REPLICA_ROLE_LEARNER")}
    for store in stores:
        health.record(store, 1, 0, pb.StoreReport(replicas=[reports[store]]), 1, "h")
    return health.heard()


def test_the_time_that_its_store_was_away_does_not_count_against_a_return():
    tables, health, watch = Tables.of(demoted().state), Health(gone_after_seconds=900), FillWatch()
    for stores in [(A, B), *[(A,)] * 400, (A, B)]:
        advance(1)
        still = watch.look(tables, hear(health, *stores))
    assert still[FIRST] < 5


def test_a_demoted_replica_is_no_stray_until_its_return_is_given_up():
    model = demoted()
    heard = hear(Health(gone_after_seconds=20), A, B)
    assert not find_strays(Tables.of(model.state), heard)
    assert not find_leftovers(Tables.of(model.state), heard)
    model.state.moves.clear()
    assert find_strays(Tables.of(model.state), heard).keys() == {(B, FIRST)}
