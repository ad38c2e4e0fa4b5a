"""Several stores on a disk. The model checks after each step that no disk has a copyset twice."""

import pytest
from harness.models.scheduler import GIB, Model

from metaserver.domain import machine
from metaserver.domain.codec import encode_command
from metaserver.domain.placement import ImpossiblePlacementError
from metaserver.features.chunkservers.commands.lives import DrainChunkserver


def with_disks(servers, count=3):
    """A disk on each of `servers`, which may repeat. Returns the model, and the stores by disk."""
    model = Model()
    disks = [
        [model.add(server=server, disk=f"d{number}") for _ in range(count)]
        for number, server in enumerate(servers)
    ]
    return model, disks


def test_a_pool_needs_a_disk_for_each_replica():
    model, _ = with_disks("aa")
    with pytest.raises(ImpossiblePlacementError, match="as many different disks and there are 2"):
        model.pool()


@pytest.mark.parametrize("servers", ["aaa", "abc"])
def test_replicas_of_a_lost_disk_wait_for_another_disk(servers):
    model, disks = with_disks(servers)
    model.pool(32)
    model.check()
    for store in disks[0]:
        model.lose(store)
    assert all("on a disk that has a replica already" in note for note in model.settle().notes)
    assert sum(model.load()[store] for store in disks[0]) == 32
    new = [model.add(server="a", disk="new") for _ in range(2)]
    assert model.settle().notes == ()
    assert [model.load()[store] for store in new] == [16, 16]


def test_a_lost_store_is_rebuilt_on_the_others_of_its_disk():
    model, disks = with_disks("aaa")
    model.pool(32)
    model.lose(disks[0][0])
    assert model.settle().notes == ()
    assert [model.load()[store] for store in disks[0]] == [0, 16, 16]


def test_a_large_empty_disk_gets_one_replica_of_each_copyset():
    model, _ = with_disks("aaa", 1)
    model.pool(32, size=3 * GIB)  # so that moves for space join those for balance
    large = [model.add(server="a", disk="large", capacity=1000 * GIB) for _ in range(4)]
    model.settle()
    assert sum(model.load()[store] for store in large) == 32


def test_the_last_store_of_a_needed_disk_is_not_drained():
    model, disks = with_disks("aaa", 2)
    model.pool()
    model.run(DrainChunkserver(b"1" * 16, disks[0][0], True))
    last = encode_command(DrainChunkserver(b"2" * 16, disks[0][1], True))
    assert "only 2 are in service" in machine.apply(model.state, last).message
