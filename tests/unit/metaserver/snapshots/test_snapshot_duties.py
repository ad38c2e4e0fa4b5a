"""The order in which the leader holds, cuts and branches (R15), over chunkservers that fail as the
test says. tests/cluster/test_snapshot_control.py runs the same code on real servers.
"""

from __future__ import annotations

import asyncio

import pytest
from harness.models.snapshot_leader import SnapshotLeader
from harness.wait import eventually_async

from curve_py.errors import CurveTimeoutError
from curve_py.rules.health.snapshots import snapshot_findings
from metaserver.domain.layer_ports import NO_HOLD, LayerStep
from metaserver.features.attachments.attaching import Attachments
from metaserver.features.attachments.commands.attaching import AttachVolume, DetachVolume
from metaserver.features.attachments.records import AttachMode
from metaserver.features.clones.commands.clones import RollbackVolume
from metaserver.features.replicas.records import WriteOff
from metaserver.features.snapshots.commands import image_copies as copy_policy
from metaserver.features.snapshots.commands.schedules import UpdateSchedules
from metaserver.features.snapshots.commands.snapshots import (
    BeginSnapshots,
    DeleteSnapshot,
    NewSnapshot,
)
from metaserver.features.snapshots.records import Schedule
from metaserver.features.status.rpc import snapshot_summary
from metaserver.features.volumes.commands.lifecycle import ResizeVolume

HOLD, CUT, BRANCH = LayerStep.HOLD, LayerStep.CUT, LayerStep.BRANCH


@pytest.fixture
async def leader(group):
    """Volumes "a" and "b" lie in different copysets."""
    made = SnapshotLeader(group)
    await made.start()
    for name in "ab":
        await made.pool(name)
        await made.volume(name, name)
    await eventually_async(lambda: not any(pool.unformed for pool in made.state.pools.values()))
    yield made
    await made.close()


async def test_one_copyset_needs_no_hold(leader):
    await leader.take("a@s")
    assert [(step, hold) for step, _, hold in leader.layers.orders] == [(CUT, NO_HOLD)]


async def test_nothing_is_cut_before_all_hold_and_a_retry_has_new_ids(leader):
    leader.layers.failures = [HOLD, CUT]
    ids = await leader.take("a@s", "b@s")
    orders = leader.layers.orders
    assert leader.layers.steps() == [HOLD, HOLD, CUT, HOLD, CUT]
    assert [hold.duration_ms for _, _, hold in orders] == [60, 120, 120, 240, 240]
    assert len({hold.hold_id for _, _, hold in orders}) == 3
    failed, last = orders[2][1], orders[4][1]
    assert [item.snapshot_id for item in last] == list(ids)
    assert min(item.serial for item in last) > max(item.serial for item in failed)
    deleted = {(item.snapshot_id, item.copyset_id) for item in failed}
    await eventually_async(lambda: deleted <= set(leader.chunkservers.deletions))


async def test_copies_of_one_request_take_one_snapshot(leader):
    copies = [leader.take("a@s", "b@s", request_id=b"r" * 16) for _ in range(3)]
    first, *others = await asyncio.gather(*copies)
    assert others == [first, first]
    assert await leader.take("a@s", "b@s", request_id=b"r" * 16) == first
    assert leader.layers.steps() == [HOLD, CUT]


async def test_a_copyset_without_a_leader_holds_no_other_and_uses_no_id(leader):
    leader.chunkservers.ill = {2}
    next_id = leader.state.counters.next_volume_id
    with pytest.raises(CurveTimeoutError, match="no leader"):
        await leader.take("a@s", "b@s", seconds=0.2)
    assert (leader.layers.orders, leader.state.counters.next_volume_id) == ([], next_id)


async def test_nothing_is_cut_during_a_forced_reconfiguration(leader):
    leader.state.write_offs[1 << 32] = WriteOff(1 << 32)
    with pytest.raises(CurveTimeoutError, match="no leader"):
        await leader.take("a@s", seconds=0.2)
    assert leader.layers.orders == []


async def test_a_new_leader_deletes_a_pending_snapshot_and_a_resize_waits(leader):
    begin = BeginSnapshots(7, 1, (NewSnapshot("a", 0, "s"),))
    leader.taker._attempts.add(7)  # as if a call were taking it
    (snapshot_id,) = (await leader.meta.change(begin)).snapshot_ids
    resize = ResizeVolume(leader.request(), "a", 0, 2 << 30)
    with pytest.raises(CurveTimeoutError, match="has not finished"):
        await leader.meta.change(resize)
    leader.taker._attempts.clear()
    await leader.lead_anew()
    await eventually_async(lambda: (snapshot_id, 1 << 32) in leader.chunkservers.deletions)
    assert (await leader.meta.change(resize)).size_bytes == 2 << 30


async def test_a_rollback_waits_for_the_fence_and_a_new_leader_finishes_it(leader):
    await leader.take("a@s")
    attach = AttachVolume(leader.request(), 1, "a", 0, AttachMode.EXCLUSIVE, "h", False)
    attachment = (await Attachments(leader.meta).attach(attach, 20)).attachment
    leader.chunkservers.ill = {1}  # the fence does not arrive
    await leader.meta.change(DetachVolume(b"", attachment.volume_id, attachment.attachment_id))
    rollback = RollbackVolume(leader.request(), "a@s", 0)
    with pytest.raises(CurveTimeoutError, match="cannot be attached"):
        await leader.clones.roll_back(rollback, 0.2)
    assert BRANCH not in leader.layers.steps()
    await leader.lead_anew()
    leader.chunkservers.ill = set()
    assert (await leader.clones.roll_back(rollback, 20)).branch.confirmed


async def test_a_hidden_snapshot_stays_only_while_it_can_serve_more_clones(leader):
    clones = await asyncio.gather(*(leader.clone("a", f"c{number}") for number in range(5)))
    assert leader.state.snapshots.hidden == {clone.branch.snapshot_id for clone in clones}
    assert leader.layers.steps().count(CUT) == 1
    attach = AttachVolume(leader.request(), 1, "a", 0, AttachMode.EXCLUSIVE, "h", False)
    await Attachments(leader.meta).attach(attach, 20)
    await leader.clone("a", "in-use")
    assert leader.layers.steps().count(CUT) == 2
    await eventually_async(lambda: not leader.state.snapshots.hidden)


async def test_a_failing_schedule_is_reported_and_recovers(leader):
    leader.chunkservers.ill = {1}
    long_ago = UpdateSchedules(b"", 1, "a", 0, (Schedule("yearly", 365 * 86400, 2),))
    await leader.meta.change(long_ago)
    await eventually_async(lambda: leader.state.snapshots.failing)
    (found,) = snapshot_findings(snapshot_summary(leader.state))
    assert (found.code, found.subject) == ("schedule_failing", "a")
    assert "no leader" in found.message
    leader.chunkservers.ill = set()
    await eventually_async(lambda: not leader.state.snapshots.failing, seconds=120)
    (snapshot_id,) = leader.state.snapshots.listed_ids
    assert leader.state.volumes[snapshot_id].name.startswith("a@yearly-20")


async def test_a_new_leader_begins_an_image_copy_again(leader, monkeypatch):
    monkeypatch.setattr(copy_policy, "copies_max", lambda state, snapshot: 1)
    await leader.take("a@image")
    for number in range(copy_policy.CLONES_PER_PLACEMENT):
        await leader.clone("a@image", f"c{number}")
    await eventually_async(lambda: leader.copier.calls)
    original = (await leader.clone("a@image", "meanwhile")).placement_id
    await leader.lead_anew()
    await eventually_async(lambda: len(leader.copier.calls) == 2)
    assert leader.state.find_volume(leader.copier.calls[0][1], 0) is None
    leader.copier.may_finish.set()
    await eventually_async(lambda: leader.state.find_volume(leader.copier.calls[1][1], 0) is None)
    assert (await leader.clone("a@image", "later")).placement_id != original
    await leader.meta.change(DeleteSnapshot(b"", "a@image", 0, False))
    await eventually_async(lambda: not leader.state.snapshots.hidden)
