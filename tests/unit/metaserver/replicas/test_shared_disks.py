"""Several stores on a disk. The model checks after each step that no disk has a copyset twice."""

import pytest
from harness.models.scheduler import GIB, Model

from metaserver.domain import machine
from metaserver.domain.codec import encode_command
from metaserver.domain.placement import ImpossiblePlacementError
from metaserver.features.chunkservers.commands.lives import DrainChunkserver
from metaserver.features.status.shared_disks import shared_disks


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
    need = "on a disk that has a replica already" if servers == "aaa" else "other than b and c"
    assert all(need in note for note in model.settle().notes)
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


def with_found_disks(*disks):
    """Each of `disks` is the letter of a server and the digit of its disk, and gets one store."""
    model = Model()
    stores = [model.add(server=disk[0]) for disk in disks]
    model.pool(32)
    model.found_disks = {store: disk[1] for store, disk in zip(stores, disks, strict=True)}
    return model, stores


def doubled(model):
    return sum(each.copyset_count for each in shared_disks(model.state, model.found_disks))


def test_a_replica_is_not_rebuilt_beside_another_on_a_found_disk():
    model, stores = with_found_disks("a1", "a1", "b1", "c1")
    model.lose(stores[3])
    model.settle()
    assert (model.load()[stores[3]], doubled(model)) == (32, 0)


def test_replicas_that_were_placed_on_one_disk_are_named_and_move_apart():
    model, _ = with_found_disks("a1", "a1", "a2", "a3")
    assert doubled(model)
    model.settle()
    assert not doubled(model)


@pytest.mark.parametrize(("last", "is_named"), [("a1", False), ("a2", True)])
def test_a_cluster_with_too_few_disks_still_rebuilds(last, is_named):
    model, stores = with_found_disks("a1", "a1", "a1", last)
    model.lose(stores[0])
    model.settle()
    assert (model.load()[stores[0]], bool(doubled(model))) == (0, is_named)
