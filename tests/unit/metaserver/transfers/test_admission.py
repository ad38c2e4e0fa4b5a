"""Background copies fit, take turns in scarce room, and give way to users' writes."""

from __future__ import annotations

import asyncio

import pytest
from harness.models.duties import STORES
from harness.models.snapshot_leader import SnapshotLeader
from harness.wait import eventually_async

from curve_py.base import clock
from curve_py.errors import NoSpaceError
from curve_py.proto import common_pb2 as pb
from curve_py.rules.space import kept_bytes
from metaserver.domain.layer_ports import LayerStep
from metaserver.domain.log_version import LOG_0_6, LOG_0_7
from metaserver.features.clones.commands.clones import CloneVolume
from metaserver.features.clones.commands.loads import LoadVolume
from metaserver.features.mirrors.records import Mirror, MirrorRole, Round
from metaserver.features.pool_moves.commands import MoveVolume
from metaserver.features.snapshots.commands.flattening import flattening_of
from metaserver.features.snapshots.commands.snapshots import (
    BeginSnapshots,
    DeleteSnapshot,
    NewSnapshot,
)
from metaserver.features.snapshots.records import Schedule
from metaserver.features.transfers.admission import PATIENCE_SECONDS
from metaserver.features.transfers.commands import AbandonTransfer, CancelTransfer
from metaserver.features.transfers.records import Content, Progress, Remote, Transfer, TransferKind
from metaserver.features.transfers.room import LOAD_FILL_PERCENT_MAX
from metaserver.features.volumes.commands.lifecycle import CreateVolume, DeleteVolume
from metaserver.features.volumes.commands.renaming import RenameVolume

MIB = 1 << 20


class Site(SnapshotLeader):
    """Pools 'p' and 'q' share three stores. All sizes are MiB."""

    free_mib = 300  # below the mark

    async def send_heartbeats(self):
        while True:
            self.set_free(self.free_mib)
            await asyncio.sleep(1)

    def set_free(self, mib):
        self.free_mib, heard = mib, pb.StoreReport()
        usage = heard.usage
        usage.capacity_bytes = 4096 * MIB
        mark_bytes = (usage.capacity_bytes - kept_bytes(usage)) * LOAD_FILL_PERCENT_MAX // 100
        usage.used_bytes = mark_bytes - (mib + 1) * MIB
        for store in STORES:
            self.health.record(store, 1, 0, heard, 1, "host")

    def get(self, name):
        return self.state.find_volume(name, 0)

    def hold(self, name, mib):
        self.chunkservers.held[self.get(name).data_id] = mib * MIB

    def wrote(self, task_id, mib):
        task = self.state.transfers.open[task_id]
        self.chunkservers.held[task.move.target_id if task.move else task.base_id] = mib * MIB

    def view(self, task_id):
        state, _, progress = self.tasks.view(self.state.transfers.get(task_id))
        return state, progress

    def may_write(self, task_id):
        return self.tasks.rooms([task_id]).get(task_id) != 0

    async def filled(self, name, mib):
        await self.volume(name, "p")
        self.hold(name, mib)

    async def template(self, mib, *clones):
        await self.filled("template", mib)
        await self.take("template@gold")
        self.hold("template@gold", mib)
        for name in clones:
            await self.clone("template@gold", name)

    async def move(self, name):
        with await self.admission.admit_move(self.get(name), self.state.pool_of_name("q")):
            volume = await self.meta.change(MoveVolume(self.request(), 1, name, 0, "q"))
        return self.state.transfers.moves[volume.volume_id].transfer_id

    async def restore(self, name, mib, labels=()):
        wanted = CreateVolume(b"", 1, name, "q", 1 << 30, 1 << 24, 1, labels=labels)
        source = Remote("file:///backups"), Content("backup", "db@1", 1 << 30)
        data_bytes = mib * MIB if self.state.log_version >= LOG_0_7 else 0
        command = LoadVolume(self.request(), wanted, *source, data_bytes=data_bytes)
        with await self.admission.admit_load(name, self.state.pool_of_name("q"), mib * MIB):
            volume = await self.clones.load(command, 20)
        return self.state.load_of(volume.volume_id).transfer_id

    async def flatten(self, name):
        clone = self.get(name)
        with await self.admission.admit_flattening(clone):
            await self.meta.change(flattening_of(self.state, clone.volume_id, clock.now_ms()))
        task = self.state.transfers.flattenings.get(clone.volume_id)
        return task and task.transfer_id

    async def flatten_orders(self, seconds):
        """How long each order of the next seconds lets a copyset work; 0 is the usual time."""
        self.layers.orders.clear()
        await asyncio.sleep(seconds)
        return [h.duration_ms for step, _, h in self.layers.orders if step is LayerStep.FLATTEN]


@pytest.fixture
async def site(group):
    made = Site(group)
    await made.start()
    await made.pool("p"), await made.pool("q")
    await eventually_async(lambda: not any(pool.unformed for pool in made.state.pools.values()))
    made.state.raise_log_version(LOG_0_7)
    made.set_free(300)
    made.layers.is_slow = True
    beating = asyncio.create_task(made.send_heartbeats())
    yield made
    beating.cancel()
    await made.close()


# --- Requests -----------------------------------------------------------------------------------


async def test_a_move_counts_what_a_clone_shares(site):
    await site.template(200, "vm")
    site.hold("vm", 150)
    with pytest.raises(NoSpaceError, match="350 MiB to write, which do not fit into the 300 MiB"):
        await site.move("vm")
    site.hold("vm", 50)
    assert await site.move("vm")


async def test_a_copy_counts_neither_overwritten_nor_later_data(site):
    await site.volume("db", "p")
    for name in ("db@1", "db@2", "db@3"):
        await site.take(name)
        site.hold(name, 100)
        site.layers.covered[site.get(name).data_id] = 90 * MIB
    site.hold("db", 400)
    assert await site.needs.of_copy(site.get("db@2")) == 110 * MIB
    assert await site.needs.of_copy(site.get("db")) == 130 * MIB
    assert await site.needs.of_move(site.get("db")) == 400 * MIB


async def test_a_move_does_not_count_the_overwrites_behind_its_own_snapshot(site):
    await site.filled("db", 200)
    task_id, volume_id = await site.move("db"), site.get("db").volume_id
    wanted = BeginSnapshots(0, 0, (NewSnapshot("", volume_id, ""),), hidden=True)
    await site.taker.take(b"", wanted, 20)
    hidden = site.state.volumes[site.state.transfers.open[task_id].snapshot_id]
    site.chunkservers.held[hidden.data_id] = 200 * MIB
    site.layers.covered[hidden.data_id] = 150 * MIB
    site.hold("db", 360)  # the writer has overwritten 150 MiB, and added 10
    await asyncio.sleep(2 * PATIENCE_SECONDS)
    assert task_id in site.state.transfers.open
    assert site.may_write(task_id)
    assert await site.needs.of_move(site.get("db")) == 210 * MIB


async def test_a_deleted_snapshot_still_counts_for_its_clones(site):
    await site.template(200, "a", "b")
    await site.meta.change(DeleteSnapshot(site.request(), "template@gold", 0, False))
    assert await site.needs.of_flattening(site.get("a")) == 200 * MIB
    site.hold("a", 1000)
    assert await site.needs.of_flattening(site.get("a")) == 24 * MIB


async def test_accepted_work_counts_with_what_it_has_yet_to_write_also_in_another_pool(site):
    await site.template(200, "vm")
    load_id = await site.restore("new", 200)
    with pytest.raises(NoSpaceError, match=r"100 MiB .* earlier tasks"):
        await site.flatten("vm")
    site.wrote(load_id, 150)
    await asyncio.sleep(2)
    assert await site.flatten("vm")


async def test_of_requests_that_race_only_those_that_fit_are_accepted(site):
    await site.template(140, "a", "b")
    requests = site.move("a"), site.restore("new", 140), site.flatten("b")
    results = await asyncio.gather(*requests, return_exceptions=True)
    assert sorted(type(each).__name__ for each in results) == ["NoSpaceError", "int", "int"]


async def test_a_new_leader_knows_the_accepted_work(site):
    await site.filled("db", 120)
    await site.move("db"), await site.restore("new", 120)
    await site.lead_anew()
    await asyncio.sleep(3)
    with pytest.raises(NoSpaceError, match="60 MiB"):
        await site.restore("more", 120)


async def test_a_request_waits_for_the_space_of_a_deletion(site):
    await site.filled("old", 300)
    site.set_free(50)
    with pytest.raises(NoSpaceError) as refused:
        await site.restore("new", 200)
    assert "Deleted data" not in refused.value.remedy
    await site.meta.change(DeleteVolume(site.request(), "old", 0, False))
    with pytest.raises(NoSpaceError) as refused:
        await site.restore("new", 200)
    assert "Deleted data" in refused.value.remedy
    asyncio.get_running_loop().call_later(2, site.set_free, 350)
    assert await site.restore("new", 200)


# --- Space that returns -------------------------------------------------------------------------


async def test_stores_expect_space_only_while_a_copy_can_give_it_back(site):
    await site.template(50, "vm")
    await site.flatten("vm")
    await site.restore("claimed", 50, (("kubernetes.claim", "ns/db"),))
    await asyncio.sleep(2)
    assert not site.health.expecting_space
    await site.restore("new", 50)
    await asyncio.sleep(2)
    assert site.health.expecting_space == set(STORES)
    assert sorted(site.asked_for_heartbeat) == sorted(STORES)
    await site.lead_anew()
    await eventually_async(lambda: site.health.expecting_space == set(STORES))
    await site.attach(site.get("new").volume_id)
    await eventually_async(lambda: not site.health.expecting_space)


async def test_stores_expect_space_until_they_have_applied_a_deletion(site):
    await site.filled("old", 100)
    site.chunkservers.ill.add(site.get("old").pool_id)
    await site.meta.change(DeleteVolume(site.request(), "old", 0, False))
    await eventually_async(lambda: site.health.expecting_space == set(STORES))
    site.chunkservers.ill.clear()
    await eventually_async(lambda: not site.health.expecting_space)


# --- Scarce room --------------------------------------------------------------------------------


async def test_the_oldest_work_that_can_finish_goes_on_and_the_rest_says_why_it_waits(site):
    large, first, second = [
        await site.restore(*each) for each in (("a", 150), ("b", 70), ("c", 70))
    ]
    site.set_free(100)
    await asyncio.sleep(2)
    assert [site.may_write(each) for each in (large, first, second)] == [False, True, False]
    assert site.view(large)[0] == site.view(second)[0] == "waiting"
    assert "earlier tasks" in site.view(second)[1].error
    await asyncio.sleep(2 * PATIENCE_SECONDS)
    assert [bool(site.get(name)) for name in "abc"] == [False, True, True]


async def test_nothing_ends_while_it_fits_or_for_a_short_lack(site):
    await site.filled("db", 200)
    task_id = await site.move("db")
    site.wrote(task_id, 100)
    site.set_free(100)
    await asyncio.sleep(2 * PATIENCE_SECONDS)
    for _ in range(3):
        site.set_free(50)
        await asyncio.sleep(PATIENCE_SECONDS / 2)
        assert not site.may_write(task_id)
        site.set_free(100)
        await asyncio.sleep(2)
        assert site.may_write(task_id)
    assert site.state.transfers.open[task_id].is_active


@pytest.mark.parametrize("version", [LOG_0_6, LOG_0_7])
async def test_a_move_gives_its_space_back_as_soon_as_the_pool_is_nearly_full(site, version):
    site.state.log_version = version
    await site.filled("db", 200)
    task_id = await site.move("db")
    target_id = site.state.transfers.open[task_id].move.target_id
    site.wrote(task_id, 100)
    await asyncio.sleep(2)
    site.set_free(0)
    await asyncio.sleep(1)
    state, progress = site.view(task_id)
    assert (state, target_id in site.state.volumes) == ("cancelled", False)
    assert "nearly full" in progress.error


async def test_the_younger_of_two_stuck_copies_gives_its_space_to_the_older(site):
    await site.filled("a", 150), await site.filled("b", 150)
    older, younger = await site.move("a"), await site.move("b")
    site.wrote(older, 100), site.wrote(younger, 100)
    await asyncio.sleep(2)
    site.set_free(0)
    await asyncio.sleep(5)
    assert [site.view(each)[0] for each in (older, younger)] == ["waiting", "cancelled"]
    site.set_free(100)
    await asyncio.sleep(2 * PATIENCE_SECONDS)
    assert site.may_write(older)
    assert site.state.transfers.open[older].is_active


@pytest.mark.parametrize("use", ["none", "attached", "snapshot", "claim", "old version"])
async def test_only_a_load_that_nobody_has_used_is_given_up(site, use):
    if use == "old version":
        site.state.log_version = LOG_0_6
    labels = (("kubernetes.claim", "ns/db"),) if use == "claim" else ()
    task_id = await site.restore("new", 200, labels)
    if use == "attached":
        await site.attach(site.get("new").volume_id)
    elif use == "snapshot":
        await site.take("new@s")
    site.wrote(task_id, 100)
    site.set_free(0)
    await asyncio.sleep(2 * PATIENCE_SECONDS)
    if use in ("attached", "snapshot", "claim"):  # the use may follow the leader's decision
        assert not (await site.meta.change(AbandonTransfer(1, task_id, "", ""))).changed
    expected = ("failed", False) if use == "none" else ("waiting", True)
    assert (site.view(task_id)[0], bool(site.get("new"))) == expected


async def test_the_only_copy_of_a_volumes_earlier_content_is_not_given_up(site):
    await site.filled("db", 100)
    command = CloneVolume(site.request(), 1, "db", 0, "copy", pool_name="q")
    task_id = site.state.load_of((await site.clones.clone(command, 20)).volume_id).transfer_id
    site.wrote(task_id, 50)
    site.set_free(0)
    await asyncio.sleep(2 * PATIENCE_SECONDS)
    assert site.view(task_id)[0] == "waiting"


@pytest.mark.parametrize("has_round", [False, True])
async def test_a_standby_waits_before_a_first_round_that_cannot_fit_and_never_ends(site, has_round):
    number, first, progress = site.state.next_version(), Round("000001-0", 1), Progress(400 * MIB)
    role, rounds = MirrorRole.STANDBY, (first,) if has_round else ()
    site.state.mirrors["m"] = Mirror(
        "m", "id", "b", number, role, Schedule("m", 60, 1), "q", 1, 1, rounds=rounds, current=first
    )
    site.state.put_transfer(
        Transfer(number, TransferKind.MIRROR, "m", Remote(""), 1, progress=progress)
    )
    await asyncio.sleep(2 * PATIENCE_SECONDS)
    assert site.may_write(number) == has_round
    assert site.state.transfers.open[number].is_active
    site.set_free(400)
    await asyncio.sleep(2)
    assert site.may_write(number)


# --- Flattening ---------------------------------------------------------------------------------


async def test_a_flattening_is_a_task_with_a_total(site):
    await site.template(200, "vm")
    site.hold("vm", 30)
    task_id = await site.flatten("vm")
    await asyncio.sleep(2)
    site.hold("vm", 110)
    await site.meta.change(RenameVolume(site.request(), "vm", 0, "web"))
    await asyncio.sleep(2)
    state, progress = site.view(task_id)
    assert (state, progress.done_bytes, progress.size_bytes) == ("running", 80 * MIB, 200 * MIB)
    site.layers.is_slow = False
    await eventually_async(lambda: site.view(task_id)[0] == "done")
    assert site.view(task_id)[1].done_bytes == 200 * MIB
    assert (site.state.transfers.get(task_id).name, site.get("web").source_id) == ("web", 0)


async def test_a_cancelled_flattening_stops_at_once_and_a_later_one_needs_only_the_rest(site):
    await site.template(200, "vm")
    task_id = await site.flatten("vm")
    assert set(await site.flatten_orders(5)) == {0}
    site.hold("vm", 150)
    await site.meta.change(CancelTransfer(site.request(), 1, task_id))
    assert (await site.flatten_orders(0.2))[-1] == 1
    assert not await site.flatten_orders(30)
    assert (bool(site.get("vm").source_id), site.get("vm").flattening) == (True, False)
    site.set_free(60)
    assert await site.flatten("vm") > task_id


@pytest.mark.parametrize("version", [LOG_0_6, LOG_0_7])
async def test_a_flattening_that_cannot_finish_takes_no_more_space(site, version):
    site.state.log_version = version
    await site.template(200, "vm")
    task_id, clone_id = await site.flatten("vm"), site.get("vm").volume_id
    await asyncio.sleep(2)
    site.set_free(100)
    assert (await site.flatten_orders(1))[-1] == 1
    site.admission.check_flattening(clone_id)
    assert not await site.flatten_orders(2 * PATIENCE_SECONDS)
    if version == LOG_0_7:
        state, progress = site.view(task_id)
        assert (state, progress.error_kind) == ("cancelled", "no_space")
        return
    with pytest.raises(NoSpaceError, match="do not fit"):
        site.admission.check_flattening(clone_id)
    site.set_free(300)
    assert await site.flatten_orders(2)
    site.state.raise_log_version(LOG_0_7)
    await site.volume("other", "p")
    await eventually_async(lambda: clone_id in site.state.transfers.flattenings)


async def test_the_task_of_a_deleted_clone_ends(site):
    await site.template(200, "vm")
    task_id = await site.flatten("vm")
    await site.meta.change(DeleteVolume(site.request(), "vm", 0, False))
    await eventually_async(lambda: site.view(task_id)[0] == "cancelled")
