"""A live migration admits one second writer, and only a detach or a steal ends it (R12)."""

from __future__ import annotations

import itertools
from dataclasses import replace

import pytest
from harness.commands.core import STORES, attach, create, pool_command, register, run

from curve_py.base import clock
from curve_py.records.qos import QosLimits
from metaserver.domain.results import Refusal
from metaserver.domain.state import MetaState
from metaserver.features.attachments.commands.attaching import DetachVolume
from metaserver.features.attachments.commands.publications import PublishVolume, RegisterNode
from metaserver.features.attachments.maps import Maps
from metaserver.features.attachments.records import AttachMode
from metaserver.features.status import rpc as status
from metaserver.features.volumes.commands.lifecycle import SetVolumeQos

numbers = itertools.count(100)


def request_id():
    return next(numbers).to_bytes(16, "big")


class Disk:
    def __init__(self):
        self.state = MetaState()
        for port, store in enumerate(STORES):
            run(self.state, register(store, 7000 + port))
        run(self.state, pool_command())
        self.volume_id = run(self.state, create("disk", 1)).volume_id

    def attach(self, mode=AttachMode.EXCLUSIVE, **fields):
        result = run(self.state, replace(attach("disk", next(numbers), mode), **fields))
        return result if isinstance(result, Refusal) else result.attachment

    def detach(self, attachment):
        run(self.state, DetachVolume(request_id(), self.volume_id, attachment.attachment_id))

    def admits(self, *attachments):
        return [self.state.volumes[self.volume_id].fence.admits(each.epoch) for each in attachments]

    def map_of(self, attachment):
        volume = self.state.volumes[self.volume_id]
        return Maps().encode(self.state, volume, volume.attachment(attachment.attachment_id))


@pytest.fixture
def disk():
    return Disk()


@pytest.mark.parametrize("leaving", [0, 1])
def test_either_writer_may_stay_and_is_exclusive_again(disk, leaving):
    pair = [disk.attach(), disk.attach(migrate=True)]
    assert disk.admits(*pair) == [True, True]
    assert "migrating already" in disk.attach(migrate=True).message
    disk.detach(pair[leaving])
    assert disk.admits(*pair) == [leaving == 1, leaving == 0]
    assert "--migrate" in disk.attach(AttachMode.SHARED, refuse_when_attached=True).remedy
    assert not disk.state.migrating


def test_a_steal_fences_both(disk):
    pair = [disk.attach(), disk.attach(migrate=True)]
    assert disk.admits(*pair, disk.attach()) == [False, False, True]


def test_a_restarted_agent_keeps_the_other_writer(disk):
    old, new = disk.attach(node_id="a"), disk.attach(node_id="b", migrate=True)
    again = disk.attach(node_id="a", continues=old.attachment_id)
    repeated = disk.attach(node_id="b", migrate=True)
    assert disk.admits(old, new, again, repeated) == [False, False, True, True]


def test_a_migration_takes_nothing_from_shared_writers_or_from_kubernetes(disk):
    shared = disk.attach(AttachMode.SHARED)
    assert "--shared" in disk.attach(migrate=True).remedy
    disk.detach(shared)
    run(disk.state, RegisterNode(request_id(), 1, "a", "zone"))
    run(disk.state, PublishVolume(request_id(), 1, disk.volume_id, "a", AttachMode.EXCLUSIVE, True))
    assert "published to node a" in disk.attach(node_id="b", migrate=True).message


def test_the_pair_keeps_the_whole_limit(disk):
    run(disk.state, SetVolumeQos(request_id(), "disk", 0, QosLimits(iops=100), ("iops",)))
    disk.attach()
    qos = disk.map_of(disk.attach(migrate=True)).qos
    assert (qos.attachment_count, qos.writer_count) == (1, 1)


def test_the_earlier_writer_never_trusts_a_lease_again(disk):
    """R9: a deposed leader may have neither the other writer's fence nor its writes."""
    old = disk.attach()
    assert disk.map_of(old).exclusive
    disk.detach(disk.attach(migrate=True))
    assert not disk.map_of(old).exclusive


@pytest.mark.parametrize(("age_ms", "names"), [(60_000, []), (3_700_000, ["disk"])])
def test_a_forgotten_migration_is_reported(disk, age_ms, names):
    disk.attach()
    disk.attach(migrate=True, at_ms=clock.now_ms() - age_ms)
    assert list(status._long_migrations(disk.state)) == names
