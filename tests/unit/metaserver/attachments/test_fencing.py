"""Which epochs are valid as attachments come and go (R12): pure functions."""

from __future__ import annotations

from harness.models.fences import merged
from hypothesis import given, settings
from hypothesis import strategies as st

from metaserver.domain.fencing import REVOKED_MAX, in_parts, raised
from metaserver.features.attachments.records import NO_EPOCHS


@given(st.data())
@settings(max_examples=200, deadline=None)
def test_fences_only_rise(data: st.DataObject) -> None:
    fence, valid, next_epoch, dead = NO_EPOCHS, set[int](), 1, set[int]()
    for _ in range(data.draw(st.integers(1, 25))):
        keep = {epoch for epoch in valid if data.draw(st.booleans())}
        dead |= valid - keep
        if data.draw(st.booleans()):
            keep.add(next_epoch)
            next_epoch += 1
        newer = raised(fence, keep, next_epoch - 1)
        if next_epoch > 1:
            assert newer.floor >= fence.floor
            assert newer.ceiling >= fence.ceiling
            assert newer.floor <= newer.ceiling
            assert all(newer.admits(epoch) for epoch in keep)
            assert not any(newer.admits(epoch) for epoch in dead)
        fence, valid = newer, keep


@given(st.data())
@settings(max_examples=50, deadline=None)
def test_a_fence_in_parts_is_the_same_fence(data: st.DataObject) -> None:
    """And no part admits what the whole refuses, whatever a copyset had before."""
    epochs = st.integers(1, 3 * REVOKED_MAX)
    before = raised(NO_EPOCHS, data.draw(st.sets(epochs, min_size=1)), 0)
    ceiling = data.draw(st.integers(before.ceiling, 4 * REVOKED_MAX))
    kept = {epoch for epoch in data.draw(st.sets(epochs)) if before.admits(epoch)}
    whole = raised(before, {*kept, ceiling}, ceiling)
    held = before
    for part in in_parts(whole):
        assert len(part.revoked) <= REVOKED_MAX
        held = merged(held, part)
        admitted = filter(held.admits, range(held.floor, held.ceiling + 1))
        assert all(whole.admits(epoch) or before.admits(epoch) for epoch in admitted)
    assert held == whole
