"""The scheduler keeps the replicas of a pool on its class of disks."""

import pytest
from harness.models.scheduler import Model

from metaserver.features.chunkservers.commands.lives import DrainChunkserver, SetDiskClass
from metaserver.features.pools.commands import UpdatePool
from metaserver.features.pools.records import FailureDomain, PoolSettings


def add(model, server, disk_class):
    store_id = model.add(server=server)
    model.run(SetDiskClass((store_id,), disk_class))
    return store_id


def limit(model, disk_class):
    model.run(UpdatePool(b"", "default", PoolSettings(disk_class), ("disk_class",)))


def classes_in_use(model):
    return {model.state.chunkservers[store_id].disk_class for store_id in +model.load()}


@pytest.fixture
def model():
    """Three servers with an SSD and an HDD each."""
    model = Model()
    for server in "abc":
        add(model, server, "ssd")
        add(model, server, "hdd")
    model.pool(copysets=8)
    limit(model, "ssd")
    return model


def test_replicas_follow_the_class_of_their_pool(model):
    model.apply(model.plan())
    limit(model, "hdd")
    assert not model.settle().queued_moves
    assert classes_in_use(model) == {"hdd"}
    assert any("disk class" in move.cancelled for move in model.state.finished_moves.values())
    limit(model, "")
    model.settle()
    assert classes_in_use(model) == {"ssd", "hdd"}


def test_replacement_balance_and_drain_stay_in_the_class(model):
    model.settle()
    model.lose(min(+model.load()))
    assert "needs a chunkserver of class 'ssd'" in model.settle().notes[0]
    first, second = add(model, "d", "ssd"), add(model, "e", "ssd")
    model.settle()
    assert (model.load()[first], model.load()[second]) == (6, 6)
    model.run(DrainChunkserver(b"", first, True))
    model.settle()
    assert (model.load()[first], classes_in_use(model)) == (0, {"ssd"})


def test_an_intact_replica_waits_rather_than_share_a_server(model):
    add(model, "b", "ssd")
    model.run(SetDiskClass((min(model.state.chunkservers),), "hdd"))  # the SSD of "a"
    assert "no chunkserver of it can take" in model.settle().notes[0]
    board = model.board()
    assert not any(board.shares_domain(i, FailureDomain.SERVER) for i in board.members)
