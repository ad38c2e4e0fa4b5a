"""The faults of the stories. Random stories draw from all subclasses of `Fault`.

A fault records what it has done in the `defects` of its victims. It never undoes a lasting defect,
because only a step of a remedy may do that (remedies.py).
"""

from __future__ import annotations

import contextlib
import errno
import signal
import time
from collections.abc import Iterator

import zstandard
from cluster.seams.content import Content
from cluster.seams.model import Volume
from cluster.seams.stories.machines import CHUNKSERVER, Defect, Machine
from cluster.seams.world import World
from harness.disks import BadDisk, SmallDisk
from harness.faults import MIB
from harness.wait import eventually

from curve_py.base.types import uuid_text
from curve_py.errors import NoSpaceError
from curve_py.proto import transfer_pb2
from metaserver.domain.state_file import restore

KINDS: list[type[Fault]] = []


class Fillers(list[Volume]):
    """The volumes that fill stores, and that the operator may delete when told to."""

    existed = False


class Fault:
    disk: type | None = None  # what must be mounted below its victims
    victim_counts: tuple[int, ...] = (1,)  # a random story draws one of these

    def __init_subclass__(cls) -> None:
        KINDS.append(cls)

    def __init__(self, *names: str) -> None:
        self.names = names

    def __repr__(self) -> str:
        return f"{type(self).__name__}({', '.join(self.names)})"

    def victims(self, world: World) -> list[Machine]:
        return [world.servers[name] for name in self.names]

    def prepare(self, world: World) -> None:
        """Runs on the healthy cluster, in the middle of the verbs."""

    def arm(self, world: World) -> None:
        """Runs after the verbs, while all servers still work."""

    def strike(self, world: World) -> None:
        """Runs while users have volumes open. Another fault may have struck before."""

    def servers_to_start(self) -> tuple[str, ...]:
        """The story starts these after its last fault, in any order."""
        return ()


class Killed(Fault):
    victim_counts = (1, 1, 2)

    def strike(self, world: World) -> None:
        world.servers.switch_off(*self.victims(world))


class CutOff(Fault):
    def strike(self, world: World) -> None:
        for machine in self.victims(world):
            world.servers.cut_off(machine, from_clients=True)


class CutOffFromServers(Fault):
    def strike(self, world: World) -> None:
        for machine in self.victims(world):
            world.servers.cut_off(machine, from_clients=False)


class DiskHangs(Fault):
    disk = BadDisk

    def strike(self, world: World) -> None:
        for machine in self.victims(world):
            machine.suffer(Defect.DISK_HANGS)
            machine.disk.order(hang=True)


class DiskFails(Fault):
    """It fails until it is repaired, as with a loose cable or a thin volume without space."""

    disk = BadDisk

    def strike(self, world: World) -> None:
        operations, error = world.random.choice(
            (
                (["read", "write", "sync"], errno.EIO),
                (["write", "sync"], errno.EIO),
                (["write"], errno.ENOSPC),
            )
        )
        world.note(f"{errno.errorcode[error]} for {operations}")
        for machine in self.victims(world):
            machine.suffer(Defect.DISK_FAILS)
            if error == errno.ENOSPC:
                machine.suffer(Defect.DISK_FULL)
            machine.disk.order(fail=operations, errno=error)


class DiskFailsBriefly(DiskFails):
    victim_counts = (1, 2, 3)

    def strike(self, world: World) -> None:
        super().strike(world)
        time.sleep(3)
        for machine in self.victims(world):
            world.note(f"{machine.name}: {machine.disk.order()['refused']} operations have failed")
            world.servers.repair_disk(machine)


class DiskDies(DiskFails):
    victim_counts = (1, 1, 2)

    def strike(self, world: World) -> None:
        super().strike(world)
        for machine in self.victims(world):
            machine.suffer(Defect.DATA_GONE)


class FileSystemFills(Fault):
    disk = SmallDisk

    def strike(self, world: World) -> None:
        for machine in self.victims(world):
            machine.suffer(Defect.DISK_FULL)
            machine.disk.fill()


class StoresFill(Fault):
    """One volume in one copyset takes all space, so no move of a replica helps."""

    victim_counts = (0,)

    def arm(self, world: World) -> None:
        pool, size = world.random.choice(world.pools), 256 * MIB
        info = world.client.volumes().create(world.unique_name("filler"), size, pool=pool.name)
        world.part(Fillers).append(world.add_volume(info, pool, size, Content()))
        world.part(Fillers).existed = True
        with world.client.volumes().open(info.name) as handle, contextlib.suppress(NoSpaceError):
            for offset in range(32 * MIB, size, MIB):  # beyond the areas of the model
                handle.write(offset, b"f" * MIB)


class Reverted(Fault):
    """The servers return from an old snapshot of their disks. The current disks are kept."""

    victim_counts = (1, 2, 2, 3)

    def prepare(self, world: World) -> None:
        servers, victims = world.servers, self.victims(world)
        if is_paused := world.chance(0.5):
            for name in self.names:
                servers.signal(name, signal.SIGSTOP)
            time.sleep(0.5)  # the kernel completes the writes that were in flight
        else:
            servers.switch_off(*victims)
        world.note(f"copy the disks while the servers are {'paused' if is_paused else 'off'}")
        for machine in victims:
            servers.copy_disk(machine, "old")
        servers.launch(*self.names)
        for name in self.names:
            servers.signal(name, signal.SIGCONT)

    def arm(self, world: World) -> None:
        """Curve promises to notice a revert only once the witnesses have recorded later progress.

        The first change of a record may have been on its way before the snapshot, so two count.
        """
        seen: dict[str, set[bytes]] = {}

        def count_records() -> dict[str, int]:
            with world.client.volumes().open(probe.name) as handle:
                handle.write(0, b"p" * MIB)
            for name, record in self._records(world):
                seen.setdefault(name, set()).add(record)
            return {name: len(records) for name, records in seen.items()}

        probe = world.client.volumes().create(
            "probe", MIB, stripe_unit_bytes=65536, stripe_count=16
        )
        eventually(count_records, "witnesses", holds=lambda n: min(n.values()) > 2, pause_seconds=1)
        world.client.volumes().delete(probe.name, force=True, skip_trash=True)

    def _records(self, world: World) -> Iterator[tuple[str, bytes]]:
        if self.names[0].startswith(CHUNKSERVER):
            piece = world.client.client.call("ReadMetadata", transfer_pb2.ReadMetadataRequest())
            state = restore([zstandard.ZstdDecompressor().decompressobj().decompress(piece.data)])
            marks = {uuid_text(store_id): each.mark for store_id, each in state.marks.items()}
            yield from ((each.name, marks.get(each.id, b"")) for each in self.victims(world))
        else:
            for each in world.servers.members(CHUNKSERVER):
                yield each.name, (each.data / "metadata-progress").read_bytes()

    def strike(self, world: World) -> None:
        world.servers.switch_off(*self.victims(world))
        for machine in self.victims(world):
            machine.data.rename(machine.shelf("current"))
            machine.shelf("old").rename(machine.data)
            machine.suffer(Defect.REVERTED)

    def servers_to_start(self) -> tuple[str, ...]:
        return self.names


class RevertedForGood(Reverted):
    """The current disks are gone."""

    def strike(self, world: World) -> None:
        super().strike(world)
        for machine in self.victims(world):
            machine.suffer(Defect.DATA_GONE)
