"""A leader that takes snapshots and clones, over chunkservers that fail as the test says."""

from __future__ import annotations

import asyncio
from types import SimpleNamespace

from harness.models.duties import Chunkservers, Leader
from harness.wait import eventually_async
from metaserver.domain.layer_ports import NO_HOLD, LayerStep
from metaserver.domain.ports import CopysetOutcome
from metaserver.features.clones.commands.clones import CloneVolume
from metaserver.features.clones.duties import Clones
from metaserver.features.clones.flattening import Flattenings
from metaserver.features.pool_moves.commands import AbandonPoolMove
from metaserver.features.snapshots import copying as image_copies
from metaserver.features.snapshots import scheduling as schedules
from metaserver.features.snapshots.commands.snapshots import (
    BeginSnapshots,
    NewSnapshot,
)
from metaserver.features.snapshots.layer_orders import LayerOrders
from metaserver.features.snapshots.taking import VolumeSnapshots
from metaserver.features.transfers.admission import Admission
from metaserver.features.transfers.needs import Needs
from metaserver.features.transfers.returning import ReturningSpace
from metaserver.features.transfers.workers import Workers
from metaserver.service.metaserver import Metaserver


class Layers:
    """layer_ports.LayerGateway. Every store claims the copysets that it is asked for."""

    def __init__(self, chunkservers: Chunkservers):
        self._chunkservers = chunkservers
        self.orders = []  # step, items, hold
        self.failures = []  # steps whose next order fails in one copyset
        self.is_slow = False  # no flattening ends
        self.covered = {}  # by snapshot, the bytes that its child covers in each copyset

    async def change_layers(self, store, step, items, hold=NO_HOLD):
        self.orders.append((step, items, hold))
        ids = tuple({item.copyset_id for item in items})
        if self.is_slow and step is LayerStep.FLATTEN:
            return CopysetOutcome((), (), working=ids)
        if self.failures[:1] == [step]:
            del self.failures[0]
            return CopysetOutcome(ids[1:], (), refused=ids[:1])
        return CopysetOutcome(ids, ())

    async def freed_bytes(self, store, items):
        led = {
            item.copyset_id for item in items if item.copyset_id >> 32 not in self._chunkservers.ill
        }
        return CopysetOutcome(tuple(led), ()), [self.covered.get(i.snapshot_id, 0) for i in items]

    def steps(self):
        return [step for step, _, _ in self.orders]


class Copier:
    def __init__(self):
        self.calls = []
        self.may_finish = asyncio.Event()

    async def copy(self, snapshot_name, volume_name):
        self.calls.append((snapshot_name, volume_name))
        await self.may_finish.wait()


class SnapshotLeader(Leader):
    def __init__(self, group):
        super().__init__(group)
        self.layers, self.copier = Layers(self.chunkservers), Copier()
        agreed = SimpleNamespace(require_stores=lambda: asyncio.sleep(0))
        self.meta = Metaserver(self.replicator, self.health, self.chunkservers, agreed, b"", "")
        orders = LayerOrders(self.replicator, self.layers, self.health)
        self.taker = VolumeSnapshots(self.meta, orders)
        self.clones = Clones(self.meta, orders, self.taker)
        self.tasks = Workers(self.replicator, self.health, None)
        self.needs = Needs(self.meta, orders)
        self.asked_for_heartbeat = []
        returning = ReturningSpace(self.replicator, self.health, self._ask_for_heartbeat)
        self.admission = Admission(self.meta, self.needs, self.tasks, returning, AbandonPoolMove)
        self.replicator.duties += [
            *self.admission.all(),
            *Flattenings(self.meta, orders, self.admission).all(),
            self.taker.abort_abandoned,
            self.taker.chains.survey,
            self.taker.chains.shorten,
            *self.clones.all(),
            schedules.Schedules(self.replicator, self.taker, self.health.attention).run,
            image_copies.ImageCopies(self.meta, self.taker, self.copier).run,
        ]

    @property
    def state(self):
        return self.replicator.state

    async def _ask_for_heartbeat(self, store):
        self.asked_for_heartbeat.append(store.store_id)

    def take(self, *names, request_id=b"", seconds=20):
        new = tuple(NewSnapshot(n.split("@")[0], 0, n.split("@")[1]) for n in names)
        wanted = BeginSnapshots(0, 0, new)
        return self.taker.take(request_id or self.request(), wanted, seconds)

    def clone(self, source, name):
        return self.clones.clone(CloneVolume(self.request(), 1, source, 0, name), 20)

    async def lead_anew(self):
        self.group.elect(None)
        await eventually_async(lambda: not self.replicator.is_serving)
        self.group.elect(self.node)
        await eventually_async(lambda: self.replicator.is_serving)
