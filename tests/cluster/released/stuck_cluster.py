"""The cluster that write_stuck_cluster.py has recorded, and the checks that it works again."""

from __future__ import annotations

import subprocess
from pathlib import Path

from cluster.released.write_stuck_cluster import SLOT_BYTES, SLOTS, slot_of
from harness.cluster import RunningCluster
from harness.wait import eventually

_WAL_BYTES = 64 << 20


class StuckCluster(RunningCluster):
    def __init__(self, top: Path) -> None:
        archive = Path(__file__).with_name("stuck-0.3.0.tar.xz")
        subprocess.run(["tar", "--no-same-owner", "-xf", archive, "-C", top], check=True)
        super().__init__(top / "cluster")
        self._acknowledged = int((top / "acknowledged").read_text())

    def check_content(self) -> None:
        """Leaves out the slot of the write that hung, which may or may not have taken effect."""
        with self.connect() as cluster, cluster.volumes().open("db", steal=True) as db:
            for number in range(self._acknowledged - SLOTS + 2, self._acknowledged + 1):
                offset, data = slot_of(number)
                is_right = db.read(offset, SLOT_BYTES) == data
                assert is_right, f"write {number} is lost"

    def write_more_than_a_wal(self) -> None:
        with self.connect() as cluster, cluster.volumes().open("db") as db:
            for _ in range(_WAL_BYTES // SLOT_BYTES + 1):
                self._acknowledged += 1
                db.write(*slot_of(self._acknowledged))

    def check_verbs(self) -> None:
        with self.connect() as cluster:
            eventually(lambda: not cluster.status().deletions_pending, "the last deletions")
            cluster.volumes().open("v3").close()
            cluster.snapshots().create("v3@upgraded")
