"""The expected content of volumes and snapshots, kept beside the real ones."""

from __future__ import annotations

import random

from curve_py.client import AttachMode

KIB, MIB = 1 << 10, 1 << 20


class Model:
    def __init__(self, client, seed=0):
        self.volumes, self.snapshots = client.volumes(), client.snapshots()
        self.content: dict[str, bytearray] = {}
        self._random = random.Random(seed)

    def create(self, name, size=4 * MIB):
        """The volume is striped, so that it reaches several copysets."""
        self.volumes.create(name, size, stripe_unit_bytes=64 * KIB, stripe_count=4)
        self.content[name] = bytearray(size)

    def write(self, name, offset, size):
        with self.volumes.open(name) as volume:
            self._write(volume, offset, size)

    def _write(self, volume, offset, size):
        data = self._random.randbytes(size)
        volume.write(offset, data)
        self.content[volume.name][offset : offset + size] = data

    def scribble(self, name):
        """Writes and discards parts of sectors, parts of blocks, and whole blocks."""
        content = self.content[name]
        with self.volumes.open(name) as volume:
            for size in (256 * KIB, 64 * KIB, 12 * KIB, 4 * KIB, 512) * 3:
                unit = min(size & -size, 64 * KIB)
                offset = self._random.randrange(0, len(content) - size + 1, unit)
                if self._random.random() < 0.7:
                    self._write(volume, offset, size)
                else:
                    volume.discard(offset, size)
                    content[offset : offset + size] = bytes(size)

    def copy(self, source, name, size=0):
        """Notes a snapshot, clone or rollback that the test has made by itself."""
        self.content[name] = self.content[source].ljust(size, b"\0")

    def snapshot(self, name):
        self.snapshots.create(name)
        self.copy(name.partition("@")[0], name)

    def clone(self, source, name):
        self.volumes.clone(source, name)
        self.copy(source, name)

    def delete(self, name):
        (self.snapshots if "@" in name else self.volumes).delete(name)
        del self.content[name]

    def clear(self):
        for name in list(self.content):
            (self.snapshots if "@" in name else self.volumes).delete(name, force=True)
        self.content.clear()

    def verify(self, *names):
        """By default everything that exists."""
        for name in names or self.content:
            with self.volumes.open(name, AttachMode.READ_ONLY) as volume:
                is_equal = volume.read(0, volume.size) == self.content[name]
            assert is_equal, f"{name} has the wrong content"
