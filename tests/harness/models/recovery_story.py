"""Random stories of failures, elections and attachments, over the chunkservers of recovery.py."""

from __future__ import annotations

import asyncio
import itertools
import random
from typing import Any

from curve_py.base import clock
from harness.models.native import made_group
from harness.models.recovery import VOTERS, Setup
from metaserver.features.attachments.commands.attaching import AttachVolume, DetachVolume
from metaserver.features.attachments.records import AttachMode
from metaserver.features.pools.commands import UpdatePool
from metaserver.features.pools.records import PoolSettings
from metaserver.features.replicas.commands import StartMove
from metaserver.features.replicas.records import MoveReason
from metaserver.features.volumes.commands.lifecycle import CreateVolume, DeleteVolume

STORES, COPYSETS, METASERVERS = 6, 8, 3


class Story:
    """What happens to a cluster. `number` says to which store, volume or metaserver."""

    def __init__(self, setup: Setup) -> None:
        self.setup, self.world = setup, setup.world
        self.drained: set[bytes] = set()
        self.replica_count = VOTERS
        self._ids = itertools.count(1000)

    def _id(self) -> bytes:
        return next(self._ids).to_bytes(16, "big")

    async def dies(self, number: int) -> None:
        if len(self.world.dead) < 2:
            self.world.dead.add(self.world.stores[number])

    async def returns(self, number: int) -> None:
        self.world.dead.discard(self.world.stores[number])

    async def forgets(self, number: int) -> None:
        """A replica that it does not lead: what says that it has it is damaged."""
        store = self.world.stores[number]
        for copyset, group in self.world.groups.items():
            if store in group.voters and store != group.leader:
                self.world.replicas[store].discard(copyset)
                return

    async def drained_or_not(self, number: int) -> None:
        store = self.world.stores[number]
        if store in self.drained or len(self.drained) < 2:  # one more may die for good
            self.drained ^= {store}
            await self.setup.drain(store, store in self.drained)

    async def recounted(self, number: int) -> None:
        self.replica_count = (1, 2, 3, 3, 4, 5)[number]
        update = UpdatePool(self._id(), "default", PoolSettings(), (), self.replica_count)
        await self.setup.leader.submit(update)

    async def is_down_for_long(self, number: int) -> None:
        await self.dies(number)
        await asyncio.sleep(25)
        await self.returns(number)

    async def host_is_down_for_long(self, number: int) -> None:
        hosts, world = self.setup.hosts, self.world
        world.dead = {s for s, at in zip(world.stores, hosts, strict=True) if at == hosts[number]}
        await asyncio.sleep(25)

    async def changes_its_host(self, number: int) -> None:
        await self.setup.register(self.world.stores[number], random.choice(self.setup.hosts))

    async def is_a_careless_target(self, number: int) -> None:
        """As release 0.5.0 planned moves. The state machine refuses some."""
        target = self.world.stores[number]
        for copyset in list(self.setup.state.copysets.values()):
            if copyset.copyset_id not in self.world.replicas[target]:
                ends = random.choice(copyset.replicas), target
                move = StartMove(copyset.copyset_id, *ends, MoveReason.BALANCE, "", 0, 0)
                await self.setup.leader.submit(move)

    async def is_awaited(self, number: int) -> None:
        store = self.world.stores[number]
        for group in self.world.groups.values():
            if store in (group.voters | group.learners) - {group.leader}:
                group.awaited.setdefault(store, clock.monotonic())

    async def elected(self, number: int) -> None:
        self.setup.lead((self.setup.number + 1 + number % 2) % METASERVERS)  # another one
        await self.setup.run_until(lambda: self.setup.leader.is_serving)

    async def attached(self, number: int) -> None:
        mode = AttachMode.EXCLUSIVE if number % 3 == 0 else AttachMode.SHARED
        volume_id = await self._volume(number)
        attach = AttachVolume(self._id(), 1, "", volume_id, mode, "somebody", False)
        await self.setup.leader.submit(attach)

    async def _volume(self, number: int) -> int:
        """One of two; made if it is not there."""
        name = f"v{number % 2}"
        for volume in self.setup.state.volumes.values():
            if volume.name == name:
                return int(volume.volume_id)
        create = CreateVolume(self._id(), 1, name, "default", 1 << 30, 65536, 1)
        made: Any = await self.setup.leader.submit(create)
        return int(made.volume_id)

    async def detached(self, number: int) -> None:
        found = [a for v in self.setup.state.volumes.values() for a in v.attachments]
        if found:
            one = found[number % len(found)]
            detach = DetachVolume(self._id(), one.volume_id, one.attachment_id)
            await self.setup.leader.submit(detach)

    async def deleted(self, number: int) -> None:
        volume_id = await self._volume(number)
        await self.setup.leader.submit(DeleteVolume(self._id(), "", volume_id, True))

    async def end(self) -> None:
        """One stays dead; everything else is well from now on."""
        self.world.loss = self.world.again = 0.0
        self.world.dead = set(sorted(self.world.dead)[:1])
        for group in self.world.groups.values():
            group.awaited.clear()
        if self.setup.hosts:  # there are enough for every copyset again
            self.world.dead, self.drained = set(), set()
            for store, host in zip(self.world.stores, self.setup.hosts, strict=True):
                await self.setup.register(store, host)
                await self.setup.drain(store, False)
        await self.setup.run_until(self.is_over, self.describe)

    def describe(self):
        state, world = self.setup.state, self.world
        parts = (
            world.dead,
            self.drained,
            state.moves,
            state.copysets,
            world.groups,
            world.replicas,
        )
        parts += (state.unfenced_volumes(), state.deletions, self.setup.journal.waits)
        return "\n".join(map(repr, parts))

    def is_over(self) -> bool:
        state, out = self.setup.state, self.world.dead | self.drained
        return (
            self.setup.is_whole()
            and all(
                len(copyset.replicas) == self.replica_count
                and not out.intersection(copyset.replicas)
                and len(set(map(self.world.domain, copyset.replicas))) == self.replica_count
                for copyset in state.copysets.values()
            )
            and not state.unfenced_volumes()
            and not state.deletions
        )


EVENTS = [
    Story.dies,
    Story.returns,
    Story.forgets,
    Story.drained_or_not,
    Story.elected,
    Story.attached,
    Story.attached,
    Story.detached,
    Story.deleted,
]


async def tell(
    kinds: list[Any], count: int, pause_seconds_max: int, hosts: str = ""
) -> list[tuple[int, bytes]]:
    """Runs `count` events of these kinds until all is whole, and returns the metaservers' log."""
    with made_group() as group:
        setup = Setup(group, STORES, COPYSETS, METASERVERS, hosts)
        try:
            await setup.start()
            setup.world.loss = setup.world.again = 0.15
            story = Story(setup)
            for event in random.choices(kinds, k=count):
                await event(story, random.randrange(STORES))
                # Short pauses are likelier, so that events meet the work of earlier ones.
                await asyncio.sleep(pause_seconds_max * random.random() ** 2)
            await story.end()
        finally:
            await setup.close()
        return group.log
