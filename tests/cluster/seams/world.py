"""The cluster beside its model, and the actions that the verbs of several features need.

A verb draws its choices from `random` and from the model, and not from the cluster's answers, so
that a seed repeats its steps. The `some_` methods create what they cannot find, so every verb can
run at any time.
"""

from __future__ import annotations

import contextlib
import itertools
import random

import pytest
from cluster.seams.content import BLOCK, SIZES, Content, areas
from cluster.seams.model import Pool, Snapshot, Volume
from cluster.seams.registry import RELEASES, STEP_SECONDS_MAX, WAIT_SECONDS
from harness.models.volume import KIB
from harness.wait import eventually

from curve_py.backup.catalog import BackupCatalog
from curve_py.backup.keys import create_key_file
from curve_py.backup.repository import Repository
from curve_py.base.types import name_prefix
from curve_py.client import AttachMode
from curve_py.errors import ConflictError, FencedError, NotFoundError
from curve_py.proto import meta_pb2 as pb


class World:
    def __init__(self, servers, client, directory, web, note):
        self.servers, self.client, self.directory, self.web = servers, client, directory, web
        self.note = note  # adds a line to the steps that a failure prints
        self.random = random.Random(0)  # the runner seeds it for each step
        self.next_fault = None  # the runner calls it on another thread during the next step
        self.fault = None  # the future of that call in the present step
        self.pools = [Pool(p.pool_id, p.name, p.copyset_count) for p in client.pools()]
        self.volumes: list[Volume] = []
        self.trash: list[Volume] = []
        self.snapshots: list[Snapshot] = []
        self.ever: dict[int, Volume | Snapshot] = {}  # by id, with the deleted ones
        (directory / "repository").mkdir()
        self.url = Repository(f"file://{directory}/repository", create=True).url
        self.catalog = BackupCatalog(self.url, client)
        self.key_file = directory / "backup.key"
        create_key_file(self.key_file)
        self.resources = contextlib.ExitStack()  # the runner closes it
        self.reported = set()  # the commands that the present claim has run
        self._focus = None
        self._parts = {}
        self._numbers = itertools.count(1)

    def part(self, kind):
        """The one instance of a class in which a feature keeps its own part of the model."""
        return self._parts.setdefault(kind, kind())

    def heal(self):
        """For a verb that needs all servers. No kill follows in this step."""
        self.fault.result()
        self.servers.heal()

    def await_all_replicas(self):
        def is_whole():
            counts = {pool.id: pool.replica_count for pool in self.pools}
            copysets = self.client.copysets()
            return not self.client.tasks().running and all(
                len(each.replicas) == counts.get(each.copyset_id >> 32) for each in copysets
            )

        eventually(is_whole, "all replicas", seconds=WAIT_SECONDS, pause_seconds=0.2)

    # --- Choosing -------------------------------------------------------------------------------

    def chance(self, probability):
        return self.random.random() < probability

    def pick(self, records):
        """Prefers the newest records, on which the cluster may still be working. None if empty."""
        if not records:
            return None
        return self.random.choice(records[-2:] if self.chance(0.5) else records)

    def unique_name(self, prefix):
        return f"{prefix}{next(self._numbers)}"

    def free_name(self):
        """Reuses the name of a deleted volume, which snapshots, backups and the trash may have."""
        taken = {volume.name for volume in self.volumes}
        return next(name for n in itertools.count() if (name := f"v{n}") not in taken)

    def name_for(self, volume, name):
        """Keeps its project, because a volume with a mirror or backups cannot change its owner."""
        project = name_prefix(volume.name)
        return self.unique_name(f"{project}.v") if project else name

    def some_size(self, at_least=0):
        return max(at_least, self.random.choice(SIZES))

    @contextlib.contextmanager
    def focused_on(self, volume):
        """Makes the verbs choose this volume and its snapshots."""
        self._focus = volume
        try:
            yield
        finally:
            self._focus = None

    def some_volume(self):
        return self._focus or self.pick(self.volumes) or self.create_volume()

    def some_snapshot(self, fits=lambda snapshot: True):
        """A new snapshot must fit."""
        snapshots = (each for each in self.snapshots if self._focus in (None, each.volume))
        return self.pick([*filter(fits, snapshots)]) or self.snapshot(self.some_volume())

    # --- Volumes and snapshots ------------------------------------------------------------------

    def create_volume(self):
        name, size, pool = self.free_name(), self.some_size(), self.pick(self.pools)
        stripes = {"stripe_unit_bytes": BLOCK, "stripe_count": 3} if self.chance(0.4) else {}
        info = self.client.volumes().create(name, size, pool=pool.name, **stripes)
        volume = self.add_volume(info, pool, size, Content())
        self.scribble(volume)
        return volume

    def add_volume(self, info, pool, size, content):
        volume = Volume(info.volume_id, info.name, pool, size, info.stripe_count, content)
        self.note(
            f"{info.name} is id {volume.id} in {pool.name}: {size} B, {info.stripe_count} wide"
        )
        if content.blocks:
            volume.inherited_bytes = sum(end - start for start, end in areas(size))
        if "tier" in info.labels:  # a restore brings the label that its backup has
            volume.tier, volume.was_scheduled = info.labels["tier"], True
            self.note(f"{info.name} is {volume.tier}")
        self.add(self.volumes, volume)
        return volume

    def snapshot(self, *volumes):
        """Takes a group of snapshots, and returns the last of them."""
        names = [self.unique_name(f"{volume.name}@s") for volume in volumes]
        for volume, info in zip(volumes, self.client.snapshots().create(names), strict=True):
            self.note(f"{info.name} is id {info.snapshot_id}")
            snapshot = Snapshot(info.snapshot_id, info.name, volume, volume.size, volume.content)
            self.add(self.snapshots, snapshot)
        return snapshot

    def add(self, records, record):
        assert record.id not in self.ever, "an id was given out twice"
        self.ever[record.id] = record
        records.append(record)

    def renamed(self, volume, name):
        volume.name = name
        for snapshot in self.snapshots:
            if snapshot.volume is volume:
                snapshot.name = f"{name}@{snapshot.name.partition('@')[2]}"

    def delete(self, record, *, skip_trash=True):
        """Deletes a snapshot or a volume, or purges a volume that is in the trash."""
        self.note(f"delete {record.name} (id {record.id})")
        if record in self.snapshots:
            self.after_transfers(self.client.snapshots().delete, record.name)
            self.snapshots.remove(record)
        elif record in self.trash:
            self.client.trash().purge(record.id)
            self.trash.remove(record)
        else:
            self.client.volumes().delete(record.name, force=True, skip_trash=skip_trash)
            self.volumes.remove(record)
            if record.pool.trash_seconds and not skip_trash:
                self.note("it is in the trash")
                self.trash.append(record)
            self.detach(record)

    def unlisted_snapshots(self):
        """The snapshots that the cluster has taken by itself."""
        return [s for s in self.client.snapshots().list() if s.snapshot_id not in self.ever]

    def empty(self, pools):
        """Deletes all that the pools hold, in random order."""
        for release in RELEASES:
            release(self)
        records = [v for v in self.volumes + self.trash if v.pool in pools]
        records += [s for s in self.snapshots if s.volume.pool in pools]
        for record in self.random.sample(records, len(records)):
            self.delete(record)
        self.delete_orphans()

    def delete_orphans(self):
        """Deletes the scheduled snapshots of deleted volumes."""
        for info in self.unlisted_snapshots():
            is_orphan = self.ever[info.volume_id] not in self.volumes + self.trash
            if is_orphan and not info.schedule.startswith("mirror:"):
                self.after_transfers(self.client.snapshots().delete, info.name)

    # --- Data -----------------------------------------------------------------------------------

    @contextlib.contextmanager
    def opened(self, name, mode=AttachMode.READ_ONLY):
        kept = next((v.handle for v in self.volumes if v.name == name), None)
        if kept is not None:
            kept.refresh()
            yield kept
            return
        with self.client.volumes().open(name, mode) as handle:
            yield handle
        self.end_attachment(handle)

    def end_attachment(self, handle):
        """Closing alone leaves the attachment behind if the metaservers are down for long."""
        attached = handle.attachment
        request = pb.DetachVolumeRequest(
            volume_id=attached.volume_id, attachment_id=attached.attachment_id, wait_fenced=True
        )
        with contextlib.suppress(NotFoundError):
            self.client.client.call("DetachVolume", request, 120)

    def detach(self, volume, *, is_fenced=False):
        if volume.handle is not None:
            if is_fenced:
                with pytest.raises(FencedError):
                    volume.handle.write(0, b"late" * KIB)
            volume.handle.close()
            self.end_attachment(volume.handle)
            volume.handle = None

    def scribble(self, volume, elsewhere=None):
        """`elsewhere` is the volume's open copy in another cluster."""
        self.note(f"write to {volume.name}")
        # A scheduled snapshot could show a part of a request that spans blocks.
        longest = BLOCK if volume.was_scheduled else 3 * BLOCK
        with (
            self.opened(volume.name, AttachMode.EXCLUSIVE)
            if elsewhere is None
            else elsewhere as handle
        ):
            for size in (longest, BLOCK, 16 * KIB, 4 * KIB, 512) * 2:
                start, end = self.random.choice(areas(volume.size))
                size = min(size, end - start)
                offset = self.random.randrange(start, end - size + 1, min(size, BLOCK))
                if self.chance(0.7):
                    handle.write(offset, data := self.random.randbytes(size))
                else:
                    self.random.choice((handle.discard, handle.write_zeroes))(offset, size)
                    data = bytes(size)
                volume.change(volume.content.written(offset, data))
                volume.written_bytes += max(size, BLOCK)

    def read(self, name):
        with self.opened(name) as handle:
            return Content.read(handle.read, handle.size)

    def verify(self, record):
        self.read(record.name).assert_is(record.content, f"{record.name} (id {record.id})")

    # --- Transfers ------------------------------------------------------------------------------

    def open_transfers(self):
        found = [t for t in self.client.tasks().transfers if t.state not in ("done", "cancelled")]
        failed = [each for each in found if each.state == "failed"]
        assert not failed, f"tasks have failed: {failed}"
        return found

    def after_transfers(self, call, *arguments, **options):
        """Repeats a call that the cluster may refuse while a backup or a load runs."""

        def attempt():
            before = self.client.tasks().transfers
            try:
                return [call(*arguments, **options)]
            except ConflictError as error:
                # A worker may attach once more before it learns that its task was cancelled.
                is_busy = self.open_transfers() or "attached by task" in error.message
                if not is_busy and self.client.tasks().transfers == before:
                    raise
            return []

        return eventually(attempt, seconds=STEP_SECONDS_MAX, pause_seconds=0.2)[0]
