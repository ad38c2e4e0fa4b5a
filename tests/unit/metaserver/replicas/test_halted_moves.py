"""Moves of copysets that have lost their majority for good, and nobody writes off."""

from __future__ import annotations

from harness.models.scheduler import Model, cluster

from metaserver.features.replicas.scheduler.decisions import NewLeader


def go_on(model: Model, passes: int = 200) -> list[object]:
    """As Model.settle, but without a leader nothing gets further. What was decided."""
    decisions: list[object] = []
    for _ in range(passes):
        made = model.plan()
        decisions += made.decisions
        model.apply(made)
        for move in list(model.state.moves.values()):
            if model.leader(move.copyset_id) is not None:
                model.advance(move)
    return decisions


def test_others_are_balanced_and_led_evenly_all_the_same() -> None:
    model = cluster(6, copysets=64)
    model.lose(bytes([1]) * 16)
    model.apply(model.plan())
    model.lose(bytes([2]) * 16)
    go_on(model)
    halted = [c for c in model.state.moves if model.leader(c) is None]
    assert halted
    assert set(halted) == model.state.moves.keys()
    added = model.add()
    decisions = go_on(model)
    assert model.load()[added] > 10
    assert any(isinstance(decision, NewLeader) for decision in decisions)
    assert model.wishes()[added] > 0
