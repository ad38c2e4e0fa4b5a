"""The records of attachments, fences, nodes and publications."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum

from curve_py.rules.holders import is_exporter

# In logs from before the leader said how long a node's id may be.
NODE_CHARACTERS_MAX_FORMERLY = 192


class AttachMode(StrEnum):
    EXCLUSIVE = "exclusive"
    SHARED = "shared"
    READ_ONLY = "read_only"


@dataclass(frozen=True, slots=True)
class Fence:
    """Epochs in [floor, ceiling] that are not revoked are valid.

    Only rises (R12): what was invalid stays so.
    """

    floor: int
    ceiling: int
    revoked: tuple[int, ...]  # sorted, within [floor, ceiling]

    def admits(self, epoch: int) -> bool:
        return self.floor <= epoch <= self.ceiling and epoch not in self.revoked


NO_EPOCHS = Fence(floor=1, ceiling=0, revoked=())


@dataclass(frozen=True, slots=True)
class Attachment:
    attachment_id: int
    volume_id: int
    epoch: int
    mode: AttachMode
    holder: str
    attached_at_ms: int
    fence_seq: int  # active once the volume's fenced_seq has reached it
    # The node whose agent or key has attached it. A node has at most one attachment of a volume.
    node_id: str = ""
    key: str = ""  # the key that has attached it; empty for the cluster's secret
    was_joined: bool = False  # a live migration has added a second writer beside it
    knows_exact_size: bool = False  # its client has version 0.4.0 or later
    host: str = ""  # where its client runs; empty if that is unknown
    zone: str = ""
    pid: int = 0  # of its client on that host, if the holder does not state it

    @property
    def is_of_exporter(self) -> bool:
        return is_exporter(self.holder)

    @property
    def agent(self) -> tuple[str, str]:
        """The node, and the agent's id if the holder names it (node_agent/identity.py)."""
        words = self.holder.split(" ", 3)
        return self.node_id, words[1] if words[:3:2] == ["agent", "pid"] else ""


@dataclass(frozen=True, slots=True)
class Node:
    """A machine that volumes can be published to."""

    node_id: str
    zone: str
    registered_at_ms: int
    volumes_max: int = 0  # published to it at once; 0: no limit


@dataclass(frozen=True, slots=True)
class Publication:
    """The permission of a node to attach the volume."""

    node_id: str
    mode: AttachMode  # the most that it may attach
    single_node: bool  # no other node has a publication, except in a live migration
    published_at_ms: int


@dataclass(frozen=True, slots=True)
class Attached:
    attachment: Attachment
    fenced: tuple[Attachment, ...]  # the attachments that the new one has ended


@dataclass(frozen=True, slots=True)
class Detached:
    volume_id: int
    was_attached: bool


@dataclass(frozen=True, slots=True)
class Published:
    volume_id: int
    publication: Publication


@dataclass(frozen=True, slots=True)
class Unpublished:
    volume_id: int
    was_published: bool
    fence_seq: int  # once this one is everywhere the node can do nothing more
