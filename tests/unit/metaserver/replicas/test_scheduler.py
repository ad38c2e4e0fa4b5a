"""The scheduler on a model cluster: what it decides, that it keeps its limits, and that it ends."""

from __future__ import annotations

import random
import sys

import pytest
from harness.models.scheduler import GIB, LIMITS, Model, cluster, starts
from hypothesis import given, settings
from hypothesis import strategies as st

from metaserver.domain import machine
from metaserver.domain.codec import encode_command
from metaserver.domain.health_view import HealthView, StoreState, StoreView
from metaserver.domain.state_file import Capture, restore
from metaserver.domain.tables import Tables
from metaserver.features.chunkservers.commands.lives import DrainChunkserver, RemoveChunkserver
from metaserver.features.chunkservers.records import ChunkserverLife
from metaserver.features.pools.commands import ConfirmFormed, UpdatePool
from metaserver.features.pools.records import FailureDomain, PoolSettings
from metaserver.features.replicas.commands import CancelMove, PreferLeader
from metaserver.features.replicas.records import MoveReason
from metaserver.features.replicas.scheduler.board import Board
from metaserver.features.replicas.scheduler.decisions import Limits, Plan
from metaserver.features.replicas.scheduler.planning import plan


def test_a_new_cluster_is_left_alone() -> None:
    for count in (3, 4, 5, 7):
        made = cluster(count).plan()
        assert made == Plan((), (), 0, 0)


def test_a_lost_store_is_rebuilt_elsewhere_and_leaders_are_even_again() -> None:
    model = cluster(5)
    lost = bytes([2]) * 16
    model.lose(lost)
    first = model.plan()
    assert {move.source for move in starts(first)} == {lost}
    assert all("10.0.0.2:1 is gone" in move.why for move in starts(first))
    assert first.queued_moves == model.load()[lost] - len(starts(first))
    assert first.queued_bytes == first.queued_moves * GIB
    assert model.settle().notes == ()
    load, wishes = model.load(), model.wishes()
    assert load[lost] == wishes[lost] == 0
    left = [store for store in load if store != lost]
    assert max(load[s] for s in left) - min(load[s] for s in left) <= 1
    assert max(wishes[s] for s in left) - min(wishes[s] for s in left) <= 2


def test_a_replica_that_may_have_a_last_copy_is_kept_as_long_as_the_rule_says():
    model = cluster(4, copysets=1)
    (copyset,) = model.state.copysets.values()
    away, other, _ = copyset.replicas
    model.lose(away)
    model.kept = frozenset({other})
    (move,) = starts(model.plan())
    model.run(move)
    model.kept = frozenset({away})  # the backfill has met the sector
    (cancel,) = (each for each in model.plan().decisions if isinstance(each, CancelMove))
    assert "may have the last copy" in cancel.why
    assert any("may have the last copy" in note for note in model.settle().notes)
    assert away in model.state.copysets[copyset.copyset_id].replicas
    model.kept = frozenset()
    model.settle()
    assert away not in model.state.copysets[copyset.copyset_id].replicas


def test_a_lost_replica_beyond_the_pools_count_is_dropped_and_not_rebuilt() -> None:
    model = cluster(4, copysets=1)
    (copyset,) = model.state.copysets.values()
    model.run(UpdatePool(b"u" * 16, "default", PoolSettings(), (), replica_count=2))
    model.lose(copyset.replicas[0])
    (move,) = starts(model.plan())
    assert (move.source, move.target, move.reason) == (copyset.replicas[0], b"", MoveReason.REPLACE)


def test_the_copysets_at_most_risk_come_first() -> None:
    model = cluster(7, copysets=64, replicas=5)
    one, two = bytes([1]) * 16, bytes([2]) * 16
    model.lose(one)
    model.lose(two, StoreState.FAILED)
    both = {c.copyset_id for c in model.state.copysets.values() if {one, two} <= set(c.replicas)}
    assert both
    first = [move.copyset_id for move in starts(model.plan())]
    assert set(first) <= both
    model.settle()
    assert model.load()[one] == model.load()[two] == 0


def test_a_store_that_is_only_silent_is_waited_for() -> None:
    model = cluster(5)
    model.lose(bytes([1]) * 16, StoreState.DOWN)
    assert model.plan() == Plan((), (), 0, 0)


def test_three_of_three_cannot_be_replaced_and_it_says_so() -> None:
    model = cluster(3)
    model.lose(bytes([1]) * 16)
    made = model.plan()
    assert made.decisions == ()
    assert made.notes == (
        "Copysets 1.0, 1.1, 1.2, 1.3 and 12 more: chunkserver 10.0.0.1:1 is gone, and pool "
        "'default' needs a chunkserver in a server other than s2 and s3: add one.",
    )
    model.add()
    model.settle()
    assert model.load()[bytes([1]) * 16] == 0


def test_a_store_that_is_lost_before_its_pool_was_formed_is_replaced() -> None:
    """Else the pool would never be formed, and nobody could use it."""
    lost, late = bytes([1]) * 16, bytes([2]) * 16
    model = cluster(5, unformed=frozenset({lost, late}))
    model.lose(lost)
    made = model.plan()
    # Who gets its genesis only now must not get another than the rest.
    assert starts(made)
    for move in starts(made):
        assert late not in model.state.copysets[move.copyset_id].replicas
    assert any("the pool is not formed yet" in note for note in made.notes)
    model.run(ConfirmFormed(1, late))
    assert model.state.pools[1].unformed == (lost,)
    model.settle()
    assert model.load()[lost] == 0
    assert model.state.pools[1].unformed == ()


def test_without_a_majority_nothing_is_moved() -> None:
    model = cluster(4)
    model.lose(bytes([1]) * 16)
    model.lose(bytes([2]) * 16)
    made = model.plan()
    for move in starts(made):
        assert len(model.healthy(move.copyset_id)) == 2
    assert any("nobody leads" in note for note in made.notes)
    assert not any("curve copyset recover" in note for note in made.notes)


def test_who_has_lost_a_replica_for_good_is_told_of_the_way_out() -> None:
    """The log of another one may be damaged (R3): the two that are left are no majority then."""
    model = cluster(3)
    model.run(RemoveChunkserver(b"r" * 16, bytes([1]) * 16, lost=True))
    model.lose(bytes([1]) * 16)
    model.lose(bytes([2]) * 16, StoreState.DOWN)
    assert any("see curve copyset recover" in note for note in model.plan().notes)


def test_more_lost_copysets_than_a_pass_looks_at(monkeypatch: pytest.MonkeyPatch) -> None:
    """Those that lost most come first, and nobody leads them."""
    monkeypatch.setattr("metaserver.features.replicas.scheduler.repair._LOST_MAX", 4)
    model = cluster(5)
    model.lose(bytes([1]) * 16)
    model.lose(bytes([2]) * 16)
    assert starts(model.plan())


def test_a_move_without_a_leader_keeps_no_other_waiting() -> None:
    model = cluster(6, copysets=64)
    model.lose(bytes([1]) * 16)
    model.apply(model.plan())
    assert not starts(model.plan())
    model.lose(bytes([2]) * 16, StoreState.DOWN)
    halted = [c for c in model.state.moves if model.leader(c) is None]
    assert halted
    assert len(starts(model.plan())) == len(halted)
    # A metaserver that has just begun to lead does not know yet who leads.
    model.lose(bytes([2]) * 16, StoreState.UNKNOWN)
    assert not starts(model.plan())


def test_a_store_that_comes_back_early_is_kept() -> None:
    model = cluster(5)
    lost = bytes([1]) * 16
    model.lose(lost)
    model.apply(model.plan())
    moves = list(model.state.moves.values())
    for move in moves[:-1]:
        model.advance(move)
    model.conditions[lost] = StoreState.UP
    nearly = moves[0].copyset_id  # almost filled: goes on
    made = model.plan({nearly: GIB - 1, moves[1].copyset_id: GIB // 4})
    cancelled = {d.copyset_id for d in made.decisions if isinstance(d, CancelMove)}
    assert cancelled == {move.copyset_id for move in moves} - {nearly}
    assert not starts(made)
    model.apply(made)
    model.advance(model.state.moves[nearly])
    model.settle()
    ended = model.state.finished_moves.values()
    assert {f.copyset_id for f in ended if "has come back" in f.cancelled} == cancelled


def test_a_lost_target_is_replaced_by_another() -> None:
    model = cluster(6)
    model.lose(bytes([1]) * 16)
    model.apply(model.plan())
    target = next(iter(model.state.moves.values())).target
    target_name = model.state.chunkservers[target].data_address
    model.lose(target, StoreState.FAILED)
    model.settle()
    for copyset in model.state.copysets.values():
        lost = {target, bytes([1]) * 16} & set(copyset.replicas)
        assert not lost or len(lost) == 2  # those have no majority
    assert any(target_name in f.cancelled for f in model.state.finished_moves.values())


def test_a_repair_is_not_kept_waiting_by_a_move_for_balance() -> None:
    model = cluster(4)
    model.add()
    model.apply(model.plan())
    move = next(iter(model.state.moves.values()))
    assert move.reason is MoveReason.BALANCE
    other = next(s for s in model.state.copysets[move.copyset_id].replicas if s != move.source)
    model.lose(other)
    made = model.plan()
    cancelled = [d for d in made.decisions if isinstance(d, CancelMove)]
    assert move.copyset_id in {d.copyset_id for d in cancelled}
    assert all("makes way" in d.why for d in cancelled)
    made = model.plan(filled={move.copyset_id: 3 * GIB // 4})  # it is the repair, when it is done
    assert move.copyset_id not in {d.copyset_id for d in made.decisions}


def test_draining_empties_and_undraining_fills_again() -> None:
    model = cluster(5)
    store = bytes([3]) * 16
    model.run(DrainChunkserver(b"d" * 16, store, True))
    made = model.plan()
    assert {move.reason for move in starts(made)} == {MoveReason.DRAIN}
    model.settle()
    assert model.load()[store] == 0
    model.run(DrainChunkserver(b"u" * 16, store, False))
    model.settle()
    assert model.load()[store] >= 9
    assert model.wishes()[store] >= 2


def test_a_drain_waits_for_full_replication() -> None:
    """Never below it: a copyset with a silent replica stays where it is."""
    model = cluster(5)
    model.run(DrainChunkserver(b"d" * 16, bytes([3]) * 16, True))
    model.lose(bytes([1]) * 16, StoreState.DOWN)
    made = model.plan()
    for move in starts(made):
        assert bytes([1]) * 16 not in model.state.copysets[move.copyset_id].replicas
    assert any("waits until all replicas serve" in note for note in made.notes)


def test_a_new_store_is_filled_with_replicas_and_leaders() -> None:
    model = cluster(3, copysets=64)
    new = [model.add(), model.add()]
    model.settle()
    load, wishes = model.load(), model.wishes()
    assert max(load.values()) - min(load.values()) <= 1
    assert max(wishes.values()) - min(wishes.values()) <= 2
    assert all(wishes[store] >= 11 for store in new)


def test_what_is_left_is_never_less_than_nothing() -> None:
    """A volume is deleted while its copysets move, which count with what they had."""
    model = cluster(4, copysets=64)
    model.add()
    model.apply(model.plan())
    for move in list(model.state.moves.values()):
        model.advance(move)
    filled = dict.fromkeys(model.state.moves, GIB * 9 // 10)
    model.sizes = dict.fromkeys(model.sizes, 1 << 20)
    made = model.plan(filled)
    assert made.queued_moves > 0
    assert made.queued_bytes >= 0


def test_what_cannot_leave_its_server_is_looked_at_once(monkeypatch: pytest.MonkeyPatch) -> None:
    """The smallest server has one of each copyset's replicas, so its stores have the most, and a
    new store elsewhere can take none of them.
    """
    model = Model(limits=Limits())
    for server, stores in (("a", 4), ("b", 8), ("c", 8)):
        for _ in range(stores):
            model.add(server=server)
    model.pool(copysets=1024, size=1 << 20)
    new = model.add(server="b")
    looked = 0
    spread_with = Board.spread_with

    def counted(board: Board, copyset_id: int, source: bytes, target: bytes) -> tuple[int, int]:
        nonlocal looked
        looked += 1
        return spread_with(board, copyset_id, source, target)

    monkeypatch.setattr(Board, "spread_with", counted)
    tables, health = Tables.of(model.state), model.view()
    made = plan(tables, health, model.limits, 1, 1)
    assert {move.target for move in starts(made)} == {new}
    assert made.queued_moves + len(starts(made)) > 100
    assert looked <= 2 * 3 * 1024  # each replica for each of two other servers, not for each move


def test_a_pass_does_not_plan_more_than_may_start() -> None:
    """Counts calls, not time: of a pass that only looks, and of one that begins to fill a cluster
    that was doubled.
    """
    model = cluster(40, copysets=2048, size=1 << 20)
    calls = 0

    def count(*_: object) -> None:
        nonlocal calls
        calls += 1

    def look() -> tuple[Plan, int]:
        nonlocal calls
        tables, health, calls = Tables.of(model.state), model.view(), 0
        sys.setprofile(count)
        try:
            return plan(tables, health, model.limits, 1, 1), calls
        finally:
            sys.setprofile(None)

    rest, least = look()
    assert not rest.decisions
    for _ in range(40):
        model.add()
    made, needed = look()
    assert len(starts(made)) == model.limits.moves_max // 2
    # What has to wait is an estimate, and a good one.
    assert made.queued_moves + len(starts(made)) == pytest.approx(3 * 2048 / 2, rel=0.02)
    assert made.queued_bytes == made.queued_moves << 20
    assert needed < least + 20_000


def test_what_cannot_be_moved_is_not_waited_for() -> None:
    """The stores of the smallest server keep more than others: the estimate does not count that."""
    model = Model()
    for server in "aabbbbcccc":
        model.add(server=server)
    model.pool(copysets=64)
    model.add(server="b")
    assert model.settle() == Plan((), (), 0, 0)
    assert max(model.load().values()) == 32


@pytest.mark.parametrize("level", ["zone", "server"])
def test_replicas_keep_to_different_places_when_one_is_lost(level: str) -> None:
    model = Model()
    for number in range(8):
        where = f"d{number % 4}"
        model.add(zone=where if level == "zone" else "z", server=where)
    model.pool(copysets=32)
    model.lose(bytes([1]) * 16)
    model.lose(bytes([2]) * 16)
    model.settle()
    board = model.board()
    for copyset in model.state.copysets.values():
        zones, servers = board.spread_of(copyset.replicas)
        assert (zones if level == "zone" else servers) == 3


def test_a_lost_server_is_rebuilt_only_on_a_new_one() -> None:
    model = Model()
    for number in range(6):
        model.add(server=f"s{number % 3}")
    model.pool(copysets=16)
    assert model.state.pools[1].failure_domain is FailureDomain.SERVER
    for number in (3, 6):  # the whole server s2
        model.lose(bytes([number]) * 16)
    made = model.plan()
    assert not starts(made)
    assert made.notes
    assert all("in a server other than s0 and s1: add one" in note for note in made.notes)
    model.add(server="s9")
    assert model.settle().notes == ()
    board = model.board()
    assert all(board.spread_of(c.replicas)[1] == 3 for c in model.state.copysets.values())


def test_a_copyset_is_spread_wider_only_while_it_is_whole() -> None:
    model = cluster(3, copysets=1)
    elsewhere = model.add(zone="other")
    model.lagging.add(bytes([1]) * 16)
    assert not starts(model.plan())
    model.lagging.clear()
    (move,) = starts(model.plan())
    assert (move.target, move.reason) == (elsewhere, MoveReason.DOMAIN)


def test_a_single_replica_is_moved_too() -> None:
    model = cluster(2, copysets=8, replicas=1)
    model.add()
    model.settle()
    assert max(model.load().values()) <= 3


def test_nothing_goes_where_something_is_left_over() -> None:
    model = cluster(4)
    model.lose(bytes([1]) * 16)
    view = model.view()
    stores = {
        store: StoreView(
            v.state,
            v.why,
            False,
            v.capacity_bytes,
            v.used_bytes,
            frozenset(model.state.copysets),
        )
        for store, v in view.stores.items()
    }
    state = model.state
    made = plan(Tables.of(state), HealthView(stores, view.copysets), LIMITS, 1, 0)
    assert made.decisions == ()


def given_up(model: Model) -> set[tuple[int, bytes]]:
    return {(f.copyset_id, f.target) for f in model.state.finished_moves.values() if f.stalled}


def test_a_target_that_is_not_filled_is_given_up_for_another() -> None:
    model = cluster(6)
    lost, lazy = bytes([1]) * 16, bytes([2]) * 16
    kept = {c.copyset_id for c in model.state.copysets.values() if lazy in c.replicas}
    model.lazy.add(lazy)
    model.lose(lost)
    model.settle()
    assert given_up(model)
    assert {target for _, target in given_up(model)} == {lazy}
    for move in model.state.finished_moves.values():
        if move.stalled:
            assert move.cancelled.startswith(
                "chunkserver 10.0.0.2:1 has got nothing more for 360 s, 0 B of 1 GiB are there"
            )
    # Whole again; what the lazy one had it keeps, and it got nothing else.
    assert model.load()[lost] == 0
    assert {c.copyset_id for c in model.state.copysets.values() if lazy in c.replicas} <= kept


def test_the_only_target_is_tried_again_after_a_while() -> None:
    model = cluster(4, copysets=1)
    copyset = next(iter(model.state.copysets.values()))
    spare = next(s for s in model.state.chunkservers if s not in copyset.replicas)
    model.lose(copyset.replicas[0])
    model.lazy.add(spare)
    rest = model.settle()
    assert given_up(model) == {(copyset.copyset_id, spare)}
    assert rest.notes == (
        "Copyset 1.0: chunkserver 10.0.0.1:1 is gone, and chunkserver "
        f"{model.state.chunkservers[spare].data_address} was given up because it was not filled, "
        "and no other can take it: it is tried again later; add one.",
    )
    model.lazy.clear()
    given_up_ms = next(iter(model.state.finished_moves.values())).ended_at_ms
    while not starts(made := model.plan()):
        assert model.now_ms < given_up_ms + 1000 * model.limits.bar_seconds
    assert model.now_ms >= given_up_ms + 1000 * model.limits.bar_seconds
    model.apply(made)
    assert model.settle().notes == ()
    assert spare in model.state.copysets[copyset.copyset_id].replicas


def test_a_clock_that_was_set_back_bars_nobody() -> None:
    model = cluster(4, copysets=1)
    copyset = next(iter(model.state.copysets.values()))
    model.lose(copyset.replicas[0])
    model.lazy.update(s for s in model.state.chunkservers if s not in copyset.replicas)
    model.settle()
    assert not starts(model.plan())
    model.now_ms = 0
    assert starts(model.plan())


def test_what_can_wait_does_not_go_where_something_was_not_filled() -> None:
    model = cluster(3, copysets=64)
    lazy, other = model.add(), model.add()
    model.lazy.add(lazy)
    model.settle()
    assert given_up(model)
    assert model.load()[lazy] == 0
    load = model.load()
    left = [load[store] for store in load if store != lazy]
    assert load[other] >= 40
    assert max(left) - min(left) <= 1


@st.composite
def clusters(draw: st.DrawFn) -> tuple[Model, list[tuple[str, int]], int]:
    model = Model()
    model.limits = Limits(
        syncs_per_store_max=draw(st.integers(1, 4)), moves_max=draw(st.integers(1, 12))
    )
    place_of = st.tuples(st.sampled_from("abc"), st.sampled_from("xyz"))
    for zone, server in draw(st.lists(place_of, min_size=3, max_size=9)):
        model.add(zone, server, draw(st.sampled_from([50, 100, 100, 200])) * GIB)
    model.pool(copysets=draw(st.sampled_from([1, 8, 16])), replicas=draw(st.sampled_from([1, 3])))
    for copyset_id in model.sizes:
        model.sizes[copyset_id] = draw(st.integers(0, 2)) * GIB
    event = st.tuples(
        st.sampled_from(["lose", "back", "drain", "undrain", "add", "grow", "lazy"]),
        st.integers(0, 20),
    )
    return model, draw(st.lists(event, max_size=6)), draw(st.integers(0, 1 << 20))


def happen(model: Model, what: str, number: int, request: int) -> None:
    stores = list(model.state.chunkservers)
    store = stores[number % len(stores)]
    request_id = request.to_bytes(16, "big")
    match what:
        case "lose":
            model.lose(store)
        case "back":
            model.conditions[store] = StoreState.UP
        case "drain" | "undrain":
            machine.apply(  # may be refused
                model.state,
                encode_command(DrainChunkserver(request_id, store, what == "drain")),
            )
        case "add":
            model.add("abcd"[number % 4], "xyz"[number % 3])
        case "lazy":
            model.lazy.add(store)
        case "grow":
            copysets = list(model.sizes)
            model.sizes[copysets[number % len(copysets)]] += 3 * GIB


@given(clusters())
@settings(max_examples=120)
def test_it_always_comes_to_rest(drawn: tuple[Model, list[tuple[str, int]], int]) -> None:
    """Whatever happens while moves run: it ends, and then all that can be done is done."""
    model, events, seed = drawn
    rng = random.Random(seed)
    for number, (what, which) in enumerate(events, 1):
        happen(model, what, which, number)
        for _ in range(rng.randrange(4)):  # in the middle of it
            model.apply(model.plan())
            for move in list(model.state.moves.values()):
                if rng.random() < 0.5:
                    model.advance(model.state.moves[move.copyset_id])
            model.check()
    lives = {s: c.life for s, c in model.state.chunkservers.items()}
    usable = [
        s
        for s, condition in model.conditions.items()
        if condition is StoreState.UP and lives[s] is ChunkserverLife.IN_SERVICE
    ]
    pool = model.state.pools[1]
    enough = len(set(usable) - model.lazy) >= pool.replica_count
    stores = model.board().stores
    domains = {stores[s].domains[pool.failure_domain] for s in set(usable) - model.lazy}
    if model.lazy and len(domains) < pool.replica_count:
        return  # it tries those that are not filled again and again
    last = model.settle(rng)
    assert b"".join(Capture(restore(Capture(model.state).slices())).slices()) == b"".join(
        Capture(model.state).slices()
    )
    if not enough:
        return
    board = model.board()
    for copyset in model.state.copysets.values():
        members, healthy = set(copyset.replicas), model.healthy(copyset.copyset_id)
        if len(healthy) <= pool.replica_count // 2:
            assert any("nobody leads" in note for note in last.notes)
            continue
        if len(domains) < pool.replica_count and not members <= set(usable):
            # A replica stays where it is, or lost, until a failure domain without one can take it.
            assert any(" other than " in note for note in last.notes)
            continue
        # Full replication, on chunkservers that are to stay, as far apart as can be.
        assert members <= set(usable)
        if not model.lazy:
            assert board.spread_of(members) >= board.widest_spread(pool.replica_count)


def test_a_drain_waits_for_the_only_other_store_of_its_zone():
    model = Model()
    drained, *_ = map(model.add, "abc")
    model.pool(copysets=1)
    heir, _ = map(model.add, "ab")
    model.lose(heir, StoreState.DOWN)
    model.run(DrainChunkserver(b"d" * 16, drained, True))
    waiting = model.plan()
    assert not starts(waiting)
    assert "needs a chunkserver in a zone other than b and c" in waiting.notes[0]
    model.conditions[heir] = StoreState.UP
    assert [(move.source, move.target) for move in starts(model.plan())] == [(drained, heir)]


def test_a_repeated_choice_of_the_leader_changes_nothing():
    model = cluster(3, copysets=1)
    (copyset,) = model.state.copysets.values()
    assert not model.run(PreferLeader(copyset.copyset_id, copyset.preferred_leader)).changed
