"""Which records are marked with a loss of data, who inherits the mark, and what ends it (R21)."""

from __future__ import annotations

from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest
from harness.models.metaserver_cluster import WIDE_BYTES

from csi_driver.node.service import Node
from csi_driver.request.handle import Handle
from curve_py.client.core.calls import run_async
from curve_py.client.volumes import operations
from curve_py.client.volumes.conditions import get_conditions
from curve_py.errors import ConflictError
from curve_py.proto import meta_pb2 as pb
from curve_py.proto import snapshot_pb2
from metaserver.domain.log_version import FLOOR
from metaserver.domain.state_file import Capture, restore
from metaserver.features.replicas.consent import mark_losses
from metaserver.service.replicator import Replicator


class Team:
    """It has used the volume "db", and never attached the volume "unused"."""

    def __init__(self, cluster, replicators):
        self.cluster, self.replicators = cluster, replicators

    async def begin(self):
        await self.cluster.ready()
        await self.cluster.create("unused", WIDE_BYTES)
        self.db = await self.cluster.create("db", WIDE_BYTES)
        attachment = (await self.cluster.attach("db")).attachment
        request = pb.DetachVolumeRequest(volume_id=self.db.id, attachment_id=attachment.id)
        await self.cluster.call("DetachVolume", request)

    @property
    def state(self):
        return self.replicators[0].state

    async def lose(self, *, keeps_snapshots=True):
        copyset_ids = list(self.state.copysets)[:1]
        whole = copyset_ids if keeps_snapshots else []
        await mark_losses(self.replicators[0], copyset_ids, with_whole_snapshots=whole)

    def marks(self):
        records = restore(Capture(self.state).slices()).volumes.values()
        return {each.name: each.loss_mark for each in records if each.loss_mark and not each.hidden}

    async def snapshot(self, name):
        request = snapshot_pb2.CreateSnapshotsRequest()
        request.snapshots.add(volume_name="db", name=name)
        await self.cluster.call("CreateSnapshots", request)

    async def clone(self, source, name):
        request = snapshot_pb2.CloneVolumeRequest(source_name=source, name=name)
        await self.cluster.call("CloneVolume", request)

    async def roll_back(self, name):
        await self.cluster.call("RollbackVolume", snapshot_pb2.RollbackVolumeRequest(name=name))

    async def acknowledge(self, name, mark):
        await run_async(self.cluster.client, operations.acknowledge_loss(name, mark))

    async def health(self):
        (condition,) = await run_async(self.cluster.client, get_conditions([self.db.id]))
        return condition.health


@pytest.fixture
def make_store(make_store):
    class Store(make_store):
        def change_layers(self, step, items, *_):
            return self._answer("LayersDone", [copyset for copyset, *_ in items], [])

        def freed_bytes(self, snapshots):
            return [0] * len(snapshots)

    return Store


@pytest.fixture
def replicators(monkeypatch):
    """Those of the metaservers, of which the first leads."""
    found, initialize = [], Replicator.__init__

    def noting(self, *arguments, **options):
        initialize(self, *arguments, **options)
        found.append(self)

    monkeypatch.setattr(Replicator, "__init__", noting)
    return found


@pytest.fixture
async def team(replicators, cluster):
    made = Team(cluster, replicators)
    await made.begin()
    return made


async def test_later_copies_inherit_the_mark_and_only_a_whole_snapshot_ends_it(team):
    await team.snapshot("before")
    await team.lose()
    await team.snapshot("after")
    for source, name in (("db@before", "whole"), ("db@after", "of-snapshot"), ("db", "of-volume")):
        await team.clone(source, name)
    assert team.marks().keys() == {"db", "db@after", "of-snapshot", "of-volume"}
    await team.roll_back("db@before")
    assert "db" not in team.marks()
    await team.roll_back("db@after")
    assert await team.health() == "data lost"


async def test_snapshots_are_marked_if_no_replica_vouches_for_them(team):
    await team.snapshot("before")
    await team.lose(keeps_snapshots=False)
    await team.roll_back("db@before")
    assert team.marks().keys() == {"db", "db@before"}


async def check_acknowledgement(team):
    await team.lose()
    seen = team.marks()["db"]
    await team.lose()
    with pytest.raises(ConflictError, match="latest loss"):
        await team.acknowledge("db", seen)
    assert await team.health() == "data lost"
    for _ in range(2):
        await team.acknowledge("db", team.marks().get("db", seen))
    assert (team.marks(), await team.health()) == ({}, "healthy")


async def test_an_acknowledgement_covers_no_later_loss(team):
    await check_acknowledgement(team)


async def test_an_unfinished_upgrade_keeps_the_mark_in_a_label(as_released, team):
    await check_acknowledgement(team)
    await team.lose()
    await team.snapshot("after")
    await team.roll_back("db@after")
    assert team.marks().keys() == {"db"}
    assert team.state.log_version == FLOOR
    assert not any(each.lost_at_ms for each in team.state.volumes.values())


async def test_the_condition_of_a_claim_names_the_loss(team):
    handle = Handle(team.db.id, team.db.uuid)
    node = Node(SimpleNamespace(), team.cluster.client, *(AsyncMock() for _ in range(5)))
    assert await node._loss_of(handle) == ""
    await team.lose()
    assert f"acknowledge-loss db {team.marks()['db']}" in await node._loss_of(handle)
