"""A client that writes all the time, and knows what each of its volumes and snapshots must hold.

`Witness` starts this module as a program inside the bed, and asks it questions through a pipe.
"""

from __future__ import annotations

import json
import os
import random
import select
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict
from pathlib import Path

from curve_py.client import Cluster
from curve_py.errors import CurveError
from harness.kubernetes.bed.commands import BedError
from harness.paths import module_command
from harness.wait import SECONDS

_VOLUME_BYTES = 16 << 20
_BLOCK_BYTES = 4096
_STEP_BYTES = 1 << 20


class Witness:
    """Has one volume in each of the pools."""

    def __init__(self, bed, pools=("default",)):
        self._bed = bed
        command = [*bed.prefix(), *module_command(__name__), *pools]
        with (bed.sandbox.logs / "witness.log").open("a") as log:
            pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
            self._process = subprocess.Popen(command, stderr=log, bufsize=1, text=True, **pipes)

    def look(self):
        """The cluster's `findings`, `members` and `stores`. Raises BedError without a leader."""
        return self._ask("look")

    def verify(self):
        """Compares all volumes and snapshots with the acknowledged writes, and counts those."""
        return self._ask("verify")

    def close(self):
        self._process.kill()  # this is nsenter; the program exits at the end of its input
        self._process.wait()
        self._process.stdout.close()
        self._process.stdin.close()

    def _ask(self, question):
        print(question, file=self._process.stdin)
        has_answered = select.select([self._process.stdout], [], [], SECONDS)[0]
        assert has_answered, f"the client hangs\n{self._bed.describe()}"
        line = self._process.stdout.readline()
        assert line, self._bed.log("witness")[-3000:]
        if "error" in (answer := json.loads(line)):
            raise BedError(answer["error"])
        return answer


class _Writer:
    def __init__(self, cluster, pool):
        self._cluster, self._name = cluster, f"witness-{pool}"
        self._random = random.Random(pool)
        self._content = bytearray(_VOLUME_BYTES)
        self._snapshots = {}
        self._writes = 0
        self._lock = threading.Lock()
        cluster.volumes().create(self._name, _VOLUME_BYTES, pool=pool)
        self._volume = cluster.volumes().open(self._name)
        for offset in range(0, _VOLUME_BYTES, _STEP_BYTES):
            self._write(offset, _STEP_BYTES)
        self._writing = ThreadPoolExecutor(1).submit(self._keep_writing)

    def _write(self, offset, size):
        data = self._random.randbytes(size)
        self._volume.write(offset, data)
        self._content[offset : offset + size] = data
        self._writes += 1

    def _keep_writing(self):
        while True:
            with self._lock:
                offset = self._random.randrange(0, _VOLUME_BYTES, _BLOCK_BYTES)
                self._compare(self._volume, self._content, offset, _BLOCK_BYTES)  # the last chance
                self._write(offset, _BLOCK_BYTES)
            time.sleep(0.1)

    def _compare(self, volume, content, offset, size):
        is_same = bytes(volume.read(offset, size)) == content[offset : offset + size]
        assert is_same, f"{volume} has wrong data in the {size} bytes at {offset}"

    def _compare_all(self, volume, content):
        for offset in range(0, _VOLUME_BYTES, _STEP_BYTES):
            self._compare(volume, content, offset, _STEP_BYTES)

    def verify(self):
        with self._lock:
            if self._writing.done():
                self._writing.result()
            if len(self._snapshots) < 2:  # more would fill the small stores
                name = f"{self._name}@s{len(self._snapshots)}"
                self._cluster.snapshots().create(name)
                self._snapshots[name] = bytes(self._content)
            self._compare_all(self._volume, self._content)
            for name, content in self._snapshots.items():
                with self._cluster.volumes().open(name) as snapshot:
                    self._compare_all(snapshot, content)
            return self._writes


def _look(cluster):
    try:
        return {
            "findings": {each.code: each.message for each in cluster.health().findings},
            "members": [asdict(each) for each in cluster.membership().list().members],
            "stores": [asdict(each) for each in cluster.chunkservers() if each.life != "removed"],
        }
    except CurveError as error:
        return {"error": str(error)}


def _serve(pools):
    addresses, keyring = os.environ["CURVE_METASERVERS"], Path(os.environ["CURVE_SECRET_FILE"])
    cluster = Cluster.connect(metaservers=addresses.split(","), secret=keyring)
    writers = {pool: _Writer(cluster, pool) for pool in pools}
    for question in sys.stdin:
        if question == "look\n":
            answer = _look(cluster)
        else:
            answer = {pool: writer.verify() for pool, writer in writers.items()}
        print(json.dumps(answer), flush=True)


if __name__ == "__main__":
    try:
        _serve(sys.argv[1:])
    except Exception:
        sys.excepthook(*sys.exc_info())
    finally:
        os._exit(0)  # a writer may be waiting for the cluster
