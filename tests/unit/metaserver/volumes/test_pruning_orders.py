"""What the leader tells the copysets about live and deleted ids (R12)."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from curve_py.base.types import CHUNK_BYTES
from curve_py.proto import chunkserver_pb2 as pb
from metaserver.adapters.layer_gateway import GrpcLayerGateway
from metaserver.domain import machine
from metaserver.domain.cluster import InitCluster
from metaserver.domain.layer_ports import LayerItem, LayerStep
from metaserver.domain.state import MetaState
from metaserver.features.chunkservers.commands.lives import RegisterChunkserver
from metaserver.features.members.records import Agreement
from metaserver.features.pools.commands import CreatePool
from metaserver.features.pools.records import FailureDomain
from metaserver.features.volumes import pruning
from metaserver.features.volumes.commands.lifecycle import (
    ConfirmDeleted,
    CreateVolume,
    DeleteVolume,
)

STORE, COPYSET = b"s" * 16, 1 << 32


class Leader(GrpcLayerGateway):
    """Has the volumes 1 to 6 in one copyset, and records its orders instead of sending them."""

    def __init__(self):
        self.state, self.sent, self.after_order = MetaState(), [], lambda: None
        super().__init__(None, lambda: self.state)
        self.do(InitCluster(b"c" * 16, "test", 1))
        self.do(RegisterChunkserver(STORE, "127.0.0.1:1", "127.0.0.1:2", "", "z", "s", 1, 1))
        self.do(CreatePool(b"", 1, "default", 1, FailureDomain.SERVER, (STORE,), ((0,),)))
        self.state.agreement = Agreement(15, 15)
        for number in range(1, 7):
            self.do(CreateVolume(b"", 1, f"v{number}", "default", CHUNK_BYTES, CHUNK_BYTES, 1))
        self.duty = pruning.Pruning(self, self, SimpleNamespace(leader_of=lambda _: (1, STORE)))

    def do(self, command):
        machine.execute(self.state, command)

    def delete(self, volume_id):
        self.do(DeleteVolume(b"", "", volume_id, False))

    def finish_deletion(self, volume_id):
        self.delete(volume_id)
        self.duty.deletion_ended(self.state.deletions[volume_id])
        self.do(ConfirmDeleted(volume_id))

    async def prune(self, *order):
        outcome = await super().prune(*order)
        self.after_order()
        return outcome

    async def one_pass(self):
        self.sent.clear()
        await self.duty._prune_due(self.state)
        return [(x.live_ids, sorted(x.dead_ids), x.listed_through_id) for x in self.sent]

    async def _call(self, address, method, request, seconds):
        self.sent.append(request)
        return pb.CopysetOutcome(applied_copyset_ids=[COPYSET])


@pytest.fixture
def leader():
    return Leader()


async def test_only_orders_for_live_ids_carry_the_version(leader):
    leader.delete(2)
    store = leader.state.chunkservers[STORE]
    for volume_id, version in [(1, leader.state.counters.version), (2, 0)]:
        leader.sent.clear()
        await leader.fence_volume("", STORE, volume_id, (1, 1, ()), [COPYSET])
        await leader.change_layers(store, LayerStep.BRANCH, [LayerItem(COPYSET, volume_id, 0)])
        for step in (LayerStep.CUT, LayerStep.LOAD):
            await leader.change_layers(store, step, [LayerItem(COPYSET, 3, volume_id)])
        assert [each.state_version for each in leader.sent] == [version] * 4


async def test_each_part_of_a_long_list_keeps_the_deletions_that_are_unfinished_by_then(
    leader, monkeypatch
):
    monkeypatch.setattr(pruning, "_LISTED_IDS_MAX", 2)
    leader.finish_deletion(6)
    leader.delete(2)
    leader.after_order = lambda: leader.delete(4)
    assert await leader.one_pass() == [([1, 3], [2], 3), ([5], [2, 4], 6)]
    assert await leader.one_pass() == []


async def test_a_copyset_is_not_pruned_during_its_forced_reconfiguration(leader):
    leader.finish_deletion(6)
    leader.state.write_offs[COPYSET] = object()
    assert await leader.one_pass() == []
    leader.state.write_offs.clear()
    assert await leader.one_pass() == [([1, 2, 3, 4, 5], [], 6)]
