"""Snapshots in memory and their backups in a real repository, which a test can interrupt."""

import itertools
import random
import shutil
import threading
from functools import partial

from curve_py.backup import chains, writer
from curve_py.backup.catalog import BackupCatalog
from curve_py.backup.documents import SEGMENT_BYTES, Description
from curve_py.backup.parallel import Throttle
from curve_py.backup.reader import BackupReader, data_key_of
from curve_py.backup.repository import Repository

BLOCK, MIB = 64 << 10, 1 << 20
FAR = SEGMENT_BYTES // BLOCK  # the first block of the second segment
ZEROS = bytes(BLOCK)
SIZE = SEGMENT_BYTES + 8 * MIB


class Frozen:
    def __init__(self, history, blocks):
        self.history, self.blocks, self.read_bytes = history, dict(blocks), 0
        number = len(history.snapshots) + 1
        self.description = Description(
            name=f"{history.volume}@s{number}",
            uuid=f"uuid-{number}",
            volume_uuid="uuid",
            volume_created_at_ms=history.born,
            size_bytes=SIZE,
            taken_at_ms=history.born + number,
            stripe_unit_bytes=BLOCK,
            stripe_count=1,
        )
        self.name = self.description.name

    def block_status(self, offset, size, *, changed_since=0):
        other = self.history.snapshots[changed_since - 1].blocks if changed_since else {}
        bitmap = bytearray(size // BLOCK * 2)
        for block in self.blocks.keys() | other.keys():
            if (
                self.blocks.get(block) is not other.get(block)
                and 0 <= block * BLOCK - offset < size
            ):
                bitmap[2 * (block - offset // BLOCK)] = 1
        return bytes(bitmap)

    def readinto(self, offset, buffer):
        self.read_bytes += len(buffer)
        for at in range(0, len(buffer), BLOCK):
            buffer[at : at + BLOCK] = self.blocks.get((offset + at) // BLOCK, ZEROS)


class History:
    def __init__(self, path, born=1000):
        """`path` may also be the URL of a bucket."""
        self.path, self.url, self.born = path, str(path), born
        self.volume, self.pack_bytes = "disk", MIB
        self.repository = Repository(self.url, create=True)
        self.catalog = BackupCatalog(self.url)
        self.snapshots, self.random = [], random.Random(born)

    def snapshot(self, written=(), discarded=()):
        blocks = dict(self.snapshots[-1].blocks) if self.snapshots else {}
        blocks |= {block: self.random.randbytes(BLOCK) for block in written}
        self.snapshots.append(Frozen(self, {b: d for b, d in blocks.items() if b not in discarded}))
        return self.snapshots[-1]

    def rename(self, volume):
        self.volume = volume
        for each in self.snapshots:
            each.name = each.description.name = f"{volume}@{each.name.partition('@')[2]}"

    def back_up(self, snapshot, repository=None, family=None, **options):
        """`family` has the snapshots that still exist, by default all."""
        repository = repository or self.repository
        bases = {each.name: each.description.identity for each in family or self.snapshots}
        order = chains.Order(snapshot.description, bases, b"secret", **options)
        directory = chains.directory_of(repository, snapshot.description, bases)
        backup, manifest = chains.begin(repository, order, directory)
        if not backup.is_complete:
            throttle, base_id = Throttle(), int(manifest.base.partition("@s")[2] or 0)
            throttle.step_bytes = self.pack_bytes
            base = base_id, SIZE
            writer.BackupWriter(repository, backup, manifest, snapshot, base, throttle).run(int)
        return manifest

    def check(self, snapshot, key=None):
        backup = self.repository.find(snapshot.name)
        assert backup.is_complete
        manifest = self.repository.manifest(backup)
        reader = BackupReader(self.repository, backup, manifest, data_key_of(manifest, key))
        found = {}
        for offset, size in reader.data_ranges(0):
            data = reader.read(offset, size)
            for at in range(0, size, BLOCK):
                if not data.startswith(ZEROS, at):
                    found[(offset + at) // BLOCK] = data[at : at + BLOCK]
        is_equal = found == snapshot.blocks
        assert is_equal, snapshot.name

    def files(self, pattern="*"):
        return sorted(path for path in self.path.rglob(pattern) if path.is_file())

    def names(self):
        return sorted(self.repository.objects.keys(""))

    def hooked(self, step, action):
        """Another user of the repository, which runs `action` before its request number `step`.

        Meanwhile the user's other threads make no request, so the action sees only its own changes.
        """
        repository, counter = Repository(self.url), itertools.count()
        objects, turn = repository.objects, threading.Lock()

        def in_turn(request, *arguments, **options):
            with turn:
                return request(*arguments, **options)

        class Hooked:
            def __getattr__(self, name):
                with turn:
                    if next(counter) == step:
                        repository.has_acted = True
                        action()
                found = getattr(objects, name)
                return partial(in_turn, found) if callable(found) else found

        repository.objects, repository.has_acted = Hooked(), False
        return repository


def at_each_step(tmp_path):
    """Yields a new history with one backup and a second snapshot, for step after step."""
    for step in itertools.count():
        history = History(tmp_path / str(step))
        history.back_up(history.snapshot([0, 1, 17, FAR, FAR + 1]))
        yield step, history, history.snapshots[0], history.snapshot([1, 40], [17])
        shutil.rmtree(history.path)
