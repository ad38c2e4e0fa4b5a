"""What the cluster should hold. Ids identify the records, because names change and are reused."""

from __future__ import annotations

import time
from dataclasses import dataclass, field

from cluster.seams.content import Content

from curve_py import client


@dataclass(eq=False)
class Pool:
    id: int
    name: str
    copyset_count: int
    trash_seconds: int = 0
    replica_count: int = 3
    breaks_ties: bool = False  # one of its two replicas goes on alone
    locality: str = "zone"  # the default, because each chunkserver has a zone of its own


@dataclass(eq=False)
class Volume:
    id: int
    name: str
    pool: Pool
    size: int
    stripe_count: int
    content: Content
    origin: Volume | None = None  # the start of its chain of clones, whose placement it has
    iops: int = 0
    tier: str = ""  # the label by which the policy selects
    was_scheduled: bool = False  # the cluster may take a snapshot of it at any moment
    handle: client.Volume | None = None  # an attachment that lasts for several steps
    # Each earlier content, with a time in milliseconds by which it had been replaced.
    history: list[tuple[Content, float]] = field(default_factory=list, repr=False)
    inherited_bytes: int = 0  # at most so much of its data lies in the layers of its source
    written_bytes: int = 0  # at most so much space was taken by all of its scribbles
    # The snapshots that it was rolled back to. None stands for one that the model does not know.
    branch_points: list[Snapshot | None] = field(default_factory=list, repr=False)

    def change(self, content):
        self.history.append((self.content, 1000 * time.time()))
        self.content = content

    def roll_back(self, snapshot):
        self.change(snapshot.content)
        self.branch_points.append(snapshot)

    def move_to(self, pool):
        """Its snapshots follow it. Its clones keep their pool, and the placement that they had."""
        self.pool, self.origin, self.inherited_bytes = pool, None, 0

    def assert_had(self, content, since_ms, name):
        """Checks a snapshot that the cluster began to take by itself at the given time."""
        if not any(old == content and end_ms >= since_ms for old, end_ms in self.history):
            content.assert_is(self.content, f"{name}, which matches no earlier moment either,")


@dataclass(eq=False)
class Snapshot:
    id: int
    name: str
    volume: Volume
    size: int
    content: Content
    was_backed_up: bool = False
