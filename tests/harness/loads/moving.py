"""A verified load for volumes that move, and a way to stop a move while its volume is frozen."""

from __future__ import annotations

import itertools
import random
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from curve_py.base.types import SECTOR_BYTES
from harness.loads import verifying_client
from harness.wait import eventually

GIB = 1 << 30


class Writing:
    """Writes and reads on a thread. Each method raises what that thread has failed with."""

    verified_in = staticmethod(verifying_client.verified_writes)

    def __init__(self, volume):
        self.writes, self.longest_seconds = 0, 0.0
        self._stopping, self._thread = threading.Event(), ThreadPoolExecutor(1)
        self._future = self._thread.submit(self._run, volume)

    def _run(self, volume):
        newest = [0] * verifying_client.SLOTS
        for number in itertools.count(1):
            slot, began = verifying_client.slot_of(number), time.monotonic()
            volume.write(
                slot * verifying_client.STRIDE_BYTES, verifying_client.data_of(slot, number)
            )
            newest[slot] = self.writes = number
            slot = random.randrange(verifying_client.SLOTS)
            expected = verifying_client.data_of(slot, newest[slot])
            assert verifying_client.read_slot(volume, slot) == expected, f"slot {slot}"
            self.longest_seconds = max(self.longest_seconds, time.monotonic() - began)
            if self._stopping.wait(0.005):
                return

    def goes_on(self):
        before = self.writes
        eventually(lambda: self._future.done() or self.writes > before + 2, "further writes")
        if self._future.done():
            self._future.result()

    def stop(self):
        """Returns the number of writes."""
        self._stopping.set()
        self._future.result()
        return self.writes

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self._stopping.set()
        self._thread.shutdown(wait=False)


class Sectors:
    """Lets `Writing` use a file or a device that takes only whole sectors, from `start` on."""

    def __init__(self, read, write, start=0):
        self._read, self._write, self._start = read, write, start

    def read(self, offset, size):
        data = bytes(self._read(self._start + offset, size + -size % SECTOR_BYTES))
        return data.ljust(size, b"\0")[:size]  # a file may end earlier

    def write(self, offset, data):
        self._write(self._start + offset, data + bytes(-len(data) % SECTOR_BYTES))


def move_under(writing, client, name, pools):
    """Moves the volume to each pool in turn, with a snapshot during each move. Returns those."""
    snapshots = []
    writing.goes_on()
    for pool in pools:
        task_id = client.volumes().move(name, pool, wait=False, accept_risk=True).move_id
        writing.goes_on()
        snapshots += (each.name for each in client.snapshots().create(f"{name}@to-{pool}"))
        assert client.transfers().wait(task_id).state == "done"
        assert client.volumes().get(name).pool == pool
        writing.goes_on()
    return snapshots


def is_allocated_alike(one, other):
    windows = ((at, min(16 * GIB, one.size - at)) for at in range(0, one.size, 16 * GIB))
    return all(one.block_status(*each) == other.block_status(*each) for each in windows)
