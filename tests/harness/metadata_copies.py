"""A cluster in whose stores a test can see the copy of the metadata."""

from __future__ import annotations

import os

from harness.cluster import RunningCluster
from harness.models.volume import KIB, MIB
from harness.wait import eventually

MAGIC = b"CVMCOPY1"
ROOTS_BYTES = 3 * MIB  # of a store of 128 MiB


class CopyingCluster(RunningCluster):
    store_size = "128MiB"

    def data_files(self):
        names = (each.name for each in self.description.chunkservers)
        return [self.local.directory.data_dir(name) / "data" for name in names]

    def roots(self):
        def read(path):
            with path.open("rb") as file:
                return file.read(ROOTS_BYTES)

        return list(map(read, self.data_files()))

    def records(self):
        """The first sector of each record of the copy, by store."""
        return [
            {at: data[at : at + 4 * KIB] for at in sectors if data.startswith(MAGIC, at)}
            for data in self.roots()
            for sectors in [range(0, ROOTS_BYTES, 4 * KIB)]
        ]

    def await_copy(self, client, **where):
        """A pass that begins after a change has all earlier ones, so it takes two changes."""
        for _ in range(2):
            before = self.records()
            client.volumes().create(f"mark-{os.urandom(4).hex()}", MIB, **where)
            eventually(lambda: all(a != b for a, b in zip(before, self.records(), strict=True)))  # noqa: B023
