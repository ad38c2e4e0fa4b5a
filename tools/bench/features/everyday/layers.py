"""Large reads of a volume with many snapshots, against a volume without any. May block."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial

from curve_py.client import Cluster

from bench.features.everyday.devices import (
    LARGE_READS,
    STORE_BYTES,
    Device,
    new_device,
    new_system,
    random_job,
)
from bench.features.everyday.rounds import Options, alternate, at_least
from bench.features.targets import Figure

_SNAPSHOTS = 30
_PAGE_BYTES = 8192
_CHANGED_SHARE = 0.01  # of the pages, after each snapshot
_TARGET = at_least("snapshots", f"1M reads below {_SNAPSHOTS} snapshots", 0.75, 0.9)


def measure(options: Options) -> Iterator[Figure]:
    size_bytes = options.small_volume_bytes
    changed_bytes = round(_CHANGED_SHARE * size_bytes / _PAGE_BYTES) * _PAGE_BYTES
    change = random_job("randwrite", 32, bs=str(_PAGE_BYTES), io_size=str(changed_bytes))
    # Each changed page takes a whole block, so the layers together need 2.4 times the volume.
    with (
        new_system(options, max(8 * size_bytes, STORE_BYTES)) as system,
        new_device(system, size_bytes) as layered,
        new_device(system, size_bytes) as plain,
        Cluster.connect(system.directory) as cluster,
    ):
        for number in range(_SNAPSHOTS):
            cluster.snapshots().create(f"{layered.volume}@{number}")
            layered.run(change)
        system.wait_drained()
        run = partial(Device.measure, job=LARGE_READS, seconds=options.seconds)
        rounds = alternate(options, _TARGET.title, (layered, plain), run)
        yield rounds.ratio(_TARGET, "mib_per_second", "MiB/s")
