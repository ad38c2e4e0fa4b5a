"""The only way in which a story's data may come to differ from the model: by `--accept-loss`."""

from __future__ import annotations

import contextlib
from typing import Any

import pytest
from cluster.seams.model import Snapshot, Volume
from cluster.seams.stories.faults import Fillers
from cluster.seams.stories.machines import CHUNKSERVER, Defect
from cluster.seams.stories.users import User, Users
from cluster.seams.world import World

from curve_py.errors import ConflictError, CurveIoError, FencedError


class Losses:
    def __init__(self) -> None:
        self.accepted: set[Volume | Snapshot] = set()
        self.is_metadata_restored = False  # which ends all attachments, but loses no data
        self.unwitnessed_count = 0  # of reverted stores that may have reached no metaserver

    def accept(self, world: World, answer: dict[str, Any]) -> None:
        """Takes the output of a command with `--accept-loss`."""
        gone = [m for m in world.servers.ever.values() if Defect.DATA_GONE in m.past_defects]
        assert gone, "a remedy has accepted a loss, although all disks can come back"
        store_count = sum(each.role == CHUNKSERVER for each in gone)
        records = {each.name: each for each in world.volumes + world.snapshots}
        for name in answer.get("volumes", []) + answer.get("snapshots", []):
            pool = getattr(records[name], "volume", records[name]).pool
            assert 2 * store_count >= pool.replica_count, f"{name} is given up, but has a majority"
            self.accepted.add(records[name])

    def check_damaged(self, world: World, snapshot: Snapshot) -> None:
        """A snapshot that was given up may refuse reads, but must not return other bytes."""
        assert snapshot in self.accepted, f"{snapshot.name} is lost without consent"
        with contextlib.suppress(CurveIoError, ConflictError):
            world.verify(snapshot)

    def settle(self, world: World) -> None:
        """Ends the users, and takes the content of the volumes that were given up as it is now."""
        users = world.part(Users)
        while users:
            self._end(world, users.pop())
        for volume in world.volumes:
            if volume in self.accepted or self.is_metadata_restored:
                world.detach(volume, is_fenced=True)
            elif self.is_exposed(volume):
                world.detach(volume)
            if volume in self.accepted:
                before = volume.content
                volume.change(world.read(volume.name))
                world.note(f"{volume.name} {'is whole' if before == volume.content else 'differs'}")
        self.accepted.clear()
        self.is_metadata_restored = False

    def is_exposed(self, record: Volume | Snapshot) -> bool:
        """A reverted majority may have gone on without a witness, which fences its users (R21)."""
        return 2 * self.unwitnessed_count > getattr(record, "volume", record).pool.replica_count

    def _end(self, world: World, user: User) -> None:
        record = user.record
        user.start()  # an idle one
        user.stop()
        assert not user.lacked_space or world.part(Fillers).existed, f"{record.name} lacked space"
        if record in self.accepted or self.is_metadata_restored:
            assert user.error, f"the old attachment of {record.name} is not fenced"
            with pytest.raises(FencedError):
                user.handle.read(0, 4096)
        elif isinstance(user.error, FencedError) and self.is_exposed(record):
            world.note(f"a reverted majority without a witness has fenced {record.name}")
        else:
            assert not user.error, f"the I/O of {record.name} has failed: {user.error!r}"
        user.close(world)
