"""A client that writes a volume and verifies its reads. It runs under the previous release too.

    python -P verifying_client.py DIRECTORY VOLUME

It answers each line of standard input with the number of acknowledged writes. At the end of the
input it stops, verifies every slot and prints that number once more. A write depends only on its
number, so `content_after` gives the volume's content at any moment.
"""

import itertools
import os
import random
import sys
import threading
import traceback

from curve_py.client import Cluster

SLOTS = 96
STRIDE_BYTES = 5 * 65536  # neighbouring slots are in different stripes
SIZES = (1024, 12288, 65536)  # a part of a sector, a write through the WAL, and a large write


def slot_of(number):
    return random.Random(number).randrange(SLOTS)


def data_of(slot, number):
    """Write 0 stands for a slot that was never written."""
    size = SIZES[slot % len(SIZES)]
    if not number:
        return bytes(size)
    return number.to_bytes(8, "little") + random.Random(number).randbytes(size - 8)


def content_after(writes):
    newest = {slot_of(number): number for number in range(1, writes + 1)}
    return [data_of(slot, newest.get(slot, 0)) for slot in range(SLOTS)]


def read_slot(volume, slot):
    return bytes(volume.read(slot * STRIDE_BYTES, SIZES[slot % len(SIZES)]))


def verified_writes(volume):
    """Checks that the volume holds exactly the writes 1 to N, and returns N."""
    content = [read_slot(volume, slot) for slot in range(SLOTS)]
    writes = max(int.from_bytes(data[:8], "little") for data in content)
    wrong = [slot for slot, data in enumerate(content_after(writes)) if data != content[slot]]
    assert not wrong, f"the slots {wrong} are not as after write {writes}"
    return writes


class Writer(threading.Thread):
    def __init__(self, volume):
        super().__init__()
        self.volume, self.writes, self.stopping = volume, 0, threading.Event()

    def run(self):
        try:
            self.write_and_read()
        except BaseException:
            traceback.print_exc()
            os._exit(1)

    def write_and_read(self):
        newest = [0] * SLOTS
        for number in itertools.count(1):
            slot = slot_of(number)
            self.volume.write(slot * STRIDE_BYTES, data_of(slot, number))
            newest[slot] = self.writes = number
            slot = random.randrange(SLOTS)
            assert read_slot(self.volume, slot) == data_of(slot, newest[slot]), f"slot {slot}"
            if self.stopping.wait(0.005):
                return


def main(directory, name):
    with Cluster.connect(directory) as cluster, cluster.volumes().open(name) as volume:
        writer = Writer(volume)
        writer.start()
        for _ in sys.stdin:
            print(writer.writes, flush=True)
        writer.stopping.set()
        writer.join()
        assert verified_writes(volume) == writer.writes
        print(writer.writes, flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
