"""A Pod's verified writes, as the host sees them (workloads.start_load)."""

from __future__ import annotations

import os
from collections.abc import Sequence

from vm.common.remote import eventually_in_guest
from vm.share import workloads
from vm.share.share_bed import Pod


class Load:
    def __init__(self, pod: Pod, pause_seconds: float = 0.5) -> None:
        self.pod = pod
        self.path = workloads.DATA / pod.node.name
        pod.call(workloads.start_load, self.path, pause_seconds)
        self.advance()

    def ends(self) -> list[list[float]]:
        return self.pod.call(workloads.load_ends, self.path)

    def counts(self) -> list[int]:
        """The steps that each loop has completed. Their data is synced."""
        return [len(ends) for ends in self.ends()]

    def advance(self) -> None:
        """Waits until both loops have gone on. Raises the error of a loop."""
        before = self.counts()
        eventually_in_guest(
            lambda: all(now >= then + 3 for now, then in zip(self.counts(), before, strict=True)),
            f"the writes of {self.pod.node.name}",
        )


def finish(loads: Sequence[Load]) -> None:
    """Checks that each load goes on and has kept its lock. Then the next Pod reads all its data."""
    for load in loads:
        load.advance()
    for load, other in zip(loads, [*loads[1:], loads[0]], strict=True):
        assert other.pod.call(workloads.lock, load.path) is None, f"{load.path} lost its lock"
        counts = load.pod.call(workloads.stop_load, load.path)
        other.pod.call(workloads.verify_load, load.path, *counts)
        other.pod.call(os.close, other.pod.call(workloads.lock, load.path))
