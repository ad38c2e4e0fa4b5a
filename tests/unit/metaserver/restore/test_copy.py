"""The copy of the metadata on the stores: its deltas, its keeper, and the choice of a restore."""

from __future__ import annotations

import random
from dataclasses import replace
from types import SimpleNamespace

import pytest
from harness.commands.core import create, pool_command, register, run, snapshot
from harness.models.annex import SECTOR, MemoryAnnex

from chunkserver.metadata_copy import MetadataCopy
from curve_py.access.key import Role
from curve_py.access.keyring import Keyring
from curve_py.base import clock
from curve_py.errors import ConflictError, CurveError, NotLeaderError, UnavailableError
from curve_py.proto.common_pb2 import StoreReport
from metaserver.domain.cluster import InitCluster
from metaserver.domain.health_view import StoreState
from metaserver.domain.ports import UnreachableError
from metaserver.domain.results import RefusedError
from metaserver.domain.state import MetaState
from metaserver.domain.state_deltas import delta, replay
from metaserver.domain.state_file import Capture, restore
from metaserver.domain.survey import HeldCopy, SeenStore
from metaserver.features.access.commands import CreateKey, RevokeKey
from metaserver.features.access.records import KeyRecord
from metaserver.features.chunkservers.records import StoreMark
from metaserver.features.restore.copy_keeper import CopyKeeper
from metaserver.features.restore.records import Restoration
from metaserver.features.restore.sources import StoreCopies
from metaserver.features.restore.surveyor import Surveyor

CLUSTER, SECRET = b"c" * 16, b"s" * 32
OLD, NEW = b"o" * 56, b"n" * 56


def records(state):
    return [line for line in snapshot(state).splitlines()[:-1] if b'"request"' not in line[:12]]


class World:
    """Stores with the chunkserver's own code on an annex in memory, and their gateway."""

    def __init__(self, store_count, slot_bytes=1 << 20):
        self.ids = [bytes([number]) * 16 for number in range(1, store_count + 1)]
        self.annexes = {i: MemoryAnnex(slot_bytes) for i in self.ids}
        self.slot_bytes = dict.fromkeys(self.ids, slot_bytes)
        self.down, self.keyring, self.calls = set(), Keyring((SECRET,)), 0
        self.restart()
        self.state = self.new_state()
        self.keeper, self.replicator = self.lead(self.state)

    def new_state(self):
        state = MetaState()
        run(state, InitCluster(CLUSTER, "test", 1, b"i" * 16))
        for number, store_id in enumerate(self.ids):
            run(state, replace(register(store_id, 7000 + number), server=f"host-{number // 2}"))
        run(state, pool_command())
        return state

    def restart(self):
        self.copies = {i: MetadataCopy(self.annexes[i], i, self.slot_bytes[i]) for i in self.ids}

    def lead(self, state):
        async def read_barrier():
            if replicator.is_deposed:
                raise NotLeaderError("Another leads.")

        replicator = SimpleNamespace(
            state=state, applied_index=0, is_reverted=False, is_deposed=False
        )
        replicator.read_barrier = read_barrier
        health = SimpleNamespace(
            state_of=lambda i: StoreState.DOWN if i in self.down else StoreState.UP,
            heartbeat=lambda i: SimpleNamespace(report=StoreReport(annex_bytes=self.slot_bytes[i])),
            process_of=lambda i: (1, 0),
        )
        return CopyKeeper(replicator, health, self, lambda: self.keyring.secret), replicator

    async def change(self, name=""):
        """Returns the bytes that the stores have written for it."""
        before = sum(each.written_bytes for each in self.annexes.values())
        if name:
            run(self.state, create(name, random.getrandbits(64)))
        self.replicator.applied_index += 1
        await self.keeper.keep()
        return sum(each.written_bytes for each in self.annexes.values()) - before

    async def holders(self):
        return [i for i in self.ids if await self.copies[i].stamp()]

    async def restored(self, may_be_empty=False):
        self.restart()
        surveyor = Surveyor(self)
        for store_id in set(self.ids) - self.down:
            surveyor.hear(CLUSTER, self.state.chunkservers[store_id])
        surveyor._first_at -= 10
        copies = StoreCopies(surveyor, self, lambda: self.keyring, b"", "test")
        state, lines, _ = await copies.newest(5, may_be_empty=may_be_empty)
        return state, [each.kind for each in lines]

    async def describe_store(self, store):
        return SeenStore(store, {})

    async def read_copy(self, store, *, with_content):
        self.calls += 1
        copy = self.copies[store.store_id]
        return HeldCopy(*await copy.read()) if with_content else HeldCopy(await copy.stamp())

    async def write_copy(self, store, expected_stamp, copy, *, appends):
        try:
            held = self.copies[store.store_id]
            await held.write(expected_stamp, copy.stamp, copy.content, appends=appends)
        except CurveError as error:
            raise UnreachableError(str(error)) from None


@pytest.fixture
def later(monkeypatch):
    def advance(seconds):
        monkeypatch.setattr(clock, "monotonic", lambda real=clock.monotonic: real() + seconds)

    return advance


@pytest.mark.parametrize("seed", range(5))
def test_the_deltas_replay_to_the_state(seed):
    chance, state, before, deltas = random.Random(seed), World(3).state, None, []
    for step in range(25):
        for number in range(chance.choice([0, 1, 400])):
            run(state, create(f"v{step}-{number}", step << 32 | number + 1))
        count = min(len(state.volumes), chance.choice([0, 1, 200]))
        for volume in chance.sample(list(state.volumes.values()), count):
            if chance.random() < 0.6:
                state.drop_volume(volume)
            if chance.random() < 0.6:
                state.put_volume(replace(volume, size_bytes=chance.choice([1 << 30, 1 << 31])))
        deltas.append(b"".join(delta(before, before := Capture(state))))
        assert replay(deltas).splitlines()[:-1] == records(state)


@pytest.mark.parametrize("appends", [False, True])
@pytest.mark.parametrize("sectors", range(4))
async def test_a_crash_leaves_the_old_copy_or_the_new_one(appends, sectors):
    annex = MemoryAnnex(16 * SECTOR)
    copy = MetadataCopy(annex, CLUSTER, 16 * SECTOR)
    await copy.write(b"", NEW, b"x" * 5 * SECTOR, appends=False)
    await copy.write(NEW, OLD, b"a", appends=False)
    annex.sectors_left = sectors
    with pytest.raises(UnavailableError):
        await copy.write(OLD, NEW, b"b" * 3 * SECTOR, appends=appends)
    annex.sectors_left = None
    for each in (MetadataCopy(annex, CLUSTER, 16 * SECTOR), copy):
        assert await each.read() == (OLD, b"a")
    await copy.write(OLD, NEW, b"c", appends=appends)
    assert await copy.read() == (NEW, b"ac" if appends else b"c")
    with pytest.raises(ConflictError):
        await copy.write(OLD, OLD, b"late", appends=False)
    assert await MetadataCopy(annex, b"another store id", 16 * SECTOR).read() == (b"", b"")


async def test_the_cost_follows_the_changes():
    world = World(3)
    for number in range(10_000):
        run(world.state, create(f"volume-{number}", number + 1))
    assert await world.change() < 3 * 256 * 1024
    calls = world.calls
    await world.keeper.keep()
    assert world.calls == calls
    world.state.marks[world.ids[0]] = StoreMark(world.ids[0], b"m" * 24)
    assert await world.change() == 0
    assert await world.change("one-more") == 3 * SECTOR
    assert records((await world.restored())[0]) == records(world.state)


async def test_a_small_annex_is_reused_for_ever():
    world = World(3, slot_bytes=4 * SECTOR)
    for number in range(12):
        await world.change(f"v{number}")
        assert records((await world.restored())[0]) == records(world.state)


async def test_five_stores_on_different_hosts_hold_it_and_a_former_one_does_not():
    world = World(12)
    await world.change("first")
    holders = await world.holders()
    assert len({world.state.chunkservers[i].server for i in holders}) == len(holders) == 5
    world.down.add(holders[0])
    await world.change("second")
    world.down.clear()
    assert (await world.restored())[0].find_volume("second", 0)  # the stale store does not win
    await world.change("third")
    assert await world.holders() == holders
    world.down = set(holders[1:])
    assert (await world.restored())[0].find_volume("third", 0)


async def test_neither_a_deposed_leader_nor_lost_or_reverted_metaservers_replace_a_copy():
    world = World(3)
    await world.change("kept")
    for flaw in ("is_deposed", "is_reverted"):
        keeper, replicator = world.lead(world.new_state())
        setattr(replicator, flaw, True)
        try:
            await keeper.keep()
        except NotLeaderError:
            assert flaw == "is_deposed"
        assert (await world.restored())[0].find_volume("kept", 0)
    lost, _ = world.lead(world.new_state())
    world.state.restoration = Restoration(b"", 99, 1, ())
    await world.change("restored")
    await lost.keep()
    assert (await world.restored())[0].find_volume("restored", 0)


async def test_a_new_secret_encrypts_the_copy_again_and_a_retired_one_opens_it():
    world = World(3)
    await world.change("kept")
    world.keyring = Keyring((b"n" * 32,), retired=(SECRET,))
    assert (await world.restored())[0].find_volume("kept", 0)
    world.keyring = Keyring((b"n" * 32,))
    with pytest.raises(RefusedError):
        await world.restored()
    state, kinds = await world.restored(may_be_empty=True)
    assert (state.cluster.cluster_id, state.volumes) == (CLUSTER, {})
    assert kinds == ["no_copy", "keys_lost", *["copy_unreadable"] * 3]
    await world.keeper.keep()
    assert (await world.restored())[0].find_volume("kept", 0)


@pytest.mark.parametrize("copy", ["older", "newer", "unreadable", "missing"])
async def test_a_backup_keeps_a_key_only_if_the_copy_shows_no_later_revocation(copy):
    world = World(3)
    if copy == "older":
        await world.change()
    for name in ("kept", "late", "early"):
        run(world.state, CreateKey(b"", KeyRecord(name, Role.VIEWER, (bytes(32),), 1)))
    run(world.state, RevokeKey(b"", 2, "early"))
    backup = restore([snapshot(world.state)])
    if copy in ("newer", "unreadable"):
        run(world.state, RevokeKey(b"", 3, "late"))
        await world.change()
    if copy == "unreadable":
        world.keyring = Keyring((b"n" * 32,))
    stores = {i: SimpleNamespace(chunkserver=each) for i, each in backup.chunkservers.items()}
    copies = StoreCopies(Surveyor(world), world, lambda: world.keyring, b"", "test")
    lines, _ = await copies.revise_keys(backup, SimpleNamespace(stores=stores), 5)
    valid = {"older": ["kept", "late"], "newer": ["kept"]}.get(copy, [])
    assert [key.name for key in backup.keys.values() if key.public_keys] == valid
    assert [each.kind for each in lines] == ([] if valid else ["keys_lost"])
    assert backup.keys["early"].revoked_at_ms == 2


async def test_a_corrupt_copy_is_written_again(later):
    world = World(3)
    await world.change("kept")
    for annex in world.annexes.values():
        for slot in annex.slots:
            slot[200] ^= 1
    later(4000)
    await world.keeper.keep()
    assert (await world.restored())[0].find_volume("kept", 0)


async def test_health_is_told_of_stores_that_cannot_keep_it_once_they_have_reported_an_annex(later):
    world = World(3)
    world.slot_bytes = dict.fromkeys(world.ids, 0)
    later(100)
    await world.change("first")
    assert (world.keeper.trouble(), world.calls) == ("", 0)
    world.slot_bytes = dict.fromkeys(world.ids, 1 << 20)
    world.annexes[world.ids[1]].is_needed = True
    await world.change()
    assert world.keeper.trouble() == ""
    later(100)
    await world.change()
    assert "7001: The store's checkpoints leave no space" in world.keeper.trouble()
    world.annexes[world.ids[1]].is_needed = False
    later(30)
    await world.change()
    assert world.keeper.trouble() == ""
