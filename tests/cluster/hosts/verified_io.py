"""Run on a host: writes numbered sectors to the volume `data`, and reads each back later.

It ends with its standard input, and then checks all sectors and prints their digest. With `digest`,
it only prints that.
"""

import hashlib
import random
import select
import sys

from curve_py.client import Cluster

SLOTS, SECTOR_BYTES = 1024, 4096

with Cluster.connect() as cluster, cluster.volumes().open("data") as volume:
    step = cluster.volumes().get("data").size_bytes // SLOTS
    written = {}

    def read(slot):
        found = volume.read(slot * step, SECTOR_BYTES)
        assert found == written.get(slot, found), f"slot {slot} has lost a write"
        return found

    if sys.argv[1:] != ["digest"]:
        print("attached", flush=True)
        while not select.select([0], [], [], 0.05)[0]:
            slot = random.randrange(SLOTS)
            written[slot] = random.randbytes(SECTOR_BYTES)
            volume.write(slot * step, written[slot])
            read(random.randrange(SLOTS))
    print(hashlib.sha256(b"".join(map(read, range(SLOTS)))).hexdigest())
