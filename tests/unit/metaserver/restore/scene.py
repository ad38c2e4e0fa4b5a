"""A backup, and what the chunkservers report about it."""

from __future__ import annotations

from dataclasses import replace

from curve_py.base.types import CHUNK_BYTES, REGION_CHUNKS
from curve_py.rules.placement import copyset_index
from metaserver.domain import machine
from metaserver.domain.cluster import InitCluster
from metaserver.domain.codec import encode_command
from metaserver.domain.results import Refusal
from metaserver.domain.state import MetaState
from metaserver.domain.state_file import Capture, restore
from metaserver.domain.survey import (
    NEW_LAYER_BIT,
    Contents,
    SeenLayer,
    SeenReplica,
    SeenStore,
    Survey,
)
from metaserver.features.attachments.commands.attaching import AttachVolume
from metaserver.features.attachments.records import AttachMode, Fence
from metaserver.features.chunkservers.commands.lives import RegisterChunkserver
from metaserver.features.pools.commands import CreatePool
from metaserver.features.pools.records import FailureDomain
from metaserver.features.restore.commands import commands_of
from metaserver.features.restore.reconciling.layouts import Stated
from metaserver.features.restore.reconciling.numbers import Numbers
from metaserver.features.restore.reconciling.reconcile import reconcile
from metaserver.features.volumes.commands.lifecycle import CreateVolume
from metaserver.features.volumes.records import VolumeContent

NOW_MS = 1_800_000_000_000
A, B, C, D, STRANGER = (bytes([number]) * 16 for number in range(1, 6))
FIRST, COUNT = 1 << 32, 64
PLACE = 5  # the placement of "a"
TWO_REGIONS = 2 * REGION_CHUNKS * CHUNK_BYTES


def home(placement_id, region=0):
    return FIRST + copyset_index(placement_id, region, COUNT)


def new_volume(name, size=CHUNK_BYTES):
    return CreateVolume(
        b"", 1, name, "default", size, CHUNK_BYTES, 1, (), VolumeContent.NEW, REGION_CHUNKS
    )


def attach(state, name):
    command = AttachVolume(b"", 1, name, 0, AttachMode.SHARED, "test", False)
    return machine.execute(state, command).attachment


def dump(state):
    return b"".join(Capture(state).slices())


class Scene:
    """A backup with the volume "a" of id 1 in two copysets, and what the chunkservers report."""

    def __init__(self):
        self.backup = MetaState()
        self.do(InitCluster(b"c" * 16, "test", 1))
        for store in (A, B, C, D):
            address = f"127.0.0.1:{store[0]}"
            self.do(RegisterChunkserver(store, address, address, "", "z", address, 1, 1))
        rows = ((0, 1, 2),) * COUNT
        self.do(CreatePool(b"", 1, "default", 3, FailureDomain.SERVER, (A, B, C), rows))
        self.backup.put_volume(replace(self.do(new_volume("a", TWO_REGIONS)), placement_id=PLACE))
        self.voters = dict.fromkeys(self.backup.copysets, (A, B, C))
        self.contents = {copyset_id: Contents() for copyset_id in self.voters}
        self.up, self.features = [A, B, C, D], 0

    def do(self, command):
        result = machine.execute(self.backup, command)
        assert not isinstance(result, Refusal), result
        return result

    def write(self, copyset_id, volume_id, chunk=0):
        self.contents[copyset_id].fences[volume_id] = Fence(7, 7, ())
        self.contents[copyset_id].chunks[volume_id] = chunk, chunk

    def cut(self, copyset_id, snapshot_id, serial):
        self.contents[copyset_id].layers[1] = SeenLayer(1, 0, 1, snapshot_id, serial)
        self.branch(copyset_id, 1, 1, serial)

    def branch(self, copyset_id, volume_id, parent_id, serial):
        table = self.contents[copyset_id].layers
        for old in [x.layer_id for x in table.values() if x.name_id == volume_id]:
            del table[old]
        head = SeenLayer(NEW_LAYER_BIT | serial, parent_id, volume_id, volume_id, serial)
        table[head.layer_id] = head

    def flat_clone(self, volume_id, placement_id, regions, written):
        """Its source has left no layer, and it has data in the `written` regions."""
        for region in range(regions):
            copyset_id, chunk = home(placement_id, region), region * REGION_CHUNKS
            self.branch(copyset_id, volume_id, 0, 100)
            if region in written:
                chunks, head = self.contents[copyset_id].chunks, NEW_LAYER_BIT | 100
                chunks[head] = chunks.get(head, [chunk])[0], chunk

    def delete(self, copyset_id, volume_id):
        ids = (*self.contents[copyset_id].deleted, (volume_id, volume_id))
        self.contents[copyset_id] = replace(self.contents[copyset_id], deleted=ids)

    def survey(self):
        stores = {}
        for store in self.up:
            replicas = {
                i: SeenReplica(voters=voters if store == voters[0] and i in self.contents else ())
                for i, voters in self.voters.items()
                if store in voters
            }
            stores[store] = SeenStore(self.backup.chunkservers[store], replicas, 0, self.features)
        return Survey(stores, {i: replace(each) for i, each in self.contents.items()})

    def restored(self, at_ms=NOW_MS, lacks_copy=False, **stated):
        """The state as the log delivers it, and the kinds of the differences."""
        state, seeded = restore([dump(self.backup)]), MetaState()
        differences = reconcile(
            state,
            self.survey(),
            Numbers(at_ms),
            Stated(**stated),
            state.log_version,
            None,
            lacks_copy,
        )
        for command in commands_of(state):
            machine.apply(seeded, encode_command(command))
        assert dump(seeded) == dump(state)
        return seeded, [each.kind for each in differences]
