"""The scheduler where stores differ in size, or get full (models/scheduler.py)."""

from __future__ import annotations

import pytest
from harness.models.scheduler import GIB, Model, cluster, starts

from metaserver.features.replicas.records import MoveReason
from metaserver.features.replicas.scheduler.decisions import Limits


def test_a_larger_store_gets_more() -> None:
    model = cluster(3, copysets=64)
    big = model.add(capacity=200 * GIB)
    model.settle()
    load = model.load()
    assert load[big] in (64, 63)
    model = Model()
    for _ in range(5):
        model.add()
    model.pool(copysets=64)
    big = model.add(capacity=200 * GIB)
    model.settle()
    assert abs(model.load()[big] - 2 * 192 / 7) <= 2


def test_what_is_rebuilt_fills_nobody_while_another_has_room() -> None:
    model = Model()
    full, roomy, lost, _, _ = (
        model.add(capacity=capacity * GIB) for capacity in (100, 100, 150, 400, 400)
    )
    model.pool(copysets=64)
    members = {c.copyset_id: c.replicas for c in model.state.copysets.values()}
    large = [c for c in members if full in members[c] and roomy not in members[c]]
    moved = [c for c in members if lost in members[c] and not {full, roomy} & {*members[c]}]
    for copyset_id in members:
        model.sizes[copyset_id] = 80 * GIB // len(large) if copyset_id in large else GIB // 8
    for copyset_id in moved[:3]:
        model.sizes[copyset_id] = 8 * GIB
    model.lose(lost)
    moves = []
    for _ in range(30):
        made = model.plan()
        moves += starts(made)
        model.apply(made)
    assert {move.target for move in moves if move.copyset_id in moved[:3]} == {roomy}
    assert all(move.reason is not MoveReason.SPACE for move in moves)


def test_full_stores_give_their_largest_copysets_away() -> None:
    model = Model()
    for _ in range(3):
        model.add(capacity=100 * GIB)
    model.pool(copysets=8, size=10 * GIB)  # 80 GiB on each
    roomy = model.add(capacity=100 * GIB)
    model.settle()
    assert model.view().stores[roomy].used_bytes == 60 * GIB
    held = [c for c in model.state.copysets.values() if bytes([1]) * 16 in c.replicas]
    largest = held[0].copyset_id
    model.sizes[largest] = 50 * GIB
    made = model.plan()
    space = [move for move in starts(made) if move.reason is MoveReason.SPACE]
    assert space
    assert "% full" in space[0].why
    model.settle()


def test_no_room_anywhere_is_said() -> None:
    model = Model()
    for _ in range(3):
        model.add(capacity=10 * GIB)
    model.pool(copysets=8, size=GIB + GIB // 8)
    made = model.plan()
    assert made.decisions == ()
    assert all("no other has room" in note for note in made.notes)
    assert len(made.notes) == 3


def test_rebalancing_does_not_fill_a_store_above_its_limit() -> None:
    model = Model()
    for _ in range(3):
        model.add(capacity=100 * GIB)
    model.pool(copysets=16, size=5 * GIB)
    small = model.add(capacity=100 * GIB)
    model.limits = Limits(fill_percent=20, full_percent=90)
    model.settle()
    assert model.view().stores[small].used_bytes <= 20 * GIB


def test_a_store_that_is_too_small_for_a_replica_keeps_no_other_empty() -> None:
    model = Model()
    for capacity in (1000, 1000, 1000, 10):
        model.add(capacity=capacity * GIB)
    model.pool(copysets=64, size=0)
    model.settle()
    new = model.add(capacity=1000 * GIB)
    model.settle()
    assert model.load()[new] >= 47
    assert model.wishes()[new] >= 15


def test_replicas_leave_a_store_that_is_too_full_to_keep_up(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    model = Model()
    full = model.add(capacity=100 * GIB)
    for _ in range(2):
        model.add(capacity=1000 * GIB)
    model.pool(copysets=4, size=24 * GIB)
    model.add(capacity=1000 * GIB)
    healthy = model.healthy
    monkeypatch.setattr(model, "healthy", lambda copyset_id: healthy(copyset_id) - {full})
    model.settle()
    assert model.load()[full] < 4
