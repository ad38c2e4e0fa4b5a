"""Which epochs of a volume are valid, as attachments come and go (R12). Pure functions, any thread.

Invariant: a fence only rises: an epoch that was refused once, or that was put out, is never
admitted again.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace

from metaserver.features.attachments.records import Attachment, AttachMode, Fence
from metaserver.features.volumes.records import Volume

# Each takes 8 bytes in each copyset of the volume until the oldest attachment ends. So many go into
# one entry of a copyset's log, whose head has 16 KiB (native/copyset/state/commands.h).
REVOKED_MAX = 1000
# In logs from before the leader said how many an attach may leave.
REVOKED_MAX_FORMERLY = 64


def conflicting(attachments: Iterable[Attachment], mode: AttachMode) -> tuple[Attachment, ...]:
    """Those that cannot stay beside a new attachment of `mode`."""
    if mode is AttachMode.EXCLUSIVE:
        return tuple(attachments)
    if mode is AttachMode.SHARED:
        return tuple(a for a in attachments if a.mode is AttachMode.EXCLUSIVE)
    return ()


def raised(fence: Fence, valid_epochs: Iterable[int], ceiling: int) -> Fence:
    """The least fence above `fence` that admits exactly `valid_epochs`, all at most `ceiling`.

    The floor never passes the ceiling: a fence that admits nothing revokes its only epoch.
    """
    valid = frozenset(valid_epochs)
    ceiling = max(ceiling, fence.ceiling)
    floor = max(min(valid, default=ceiling), fence.floor)
    revoked = tuple(epoch for epoch in range(floor, ceiling + 1) if epoch not in valid)
    return Fence(floor, ceiling, revoked)


def revoked_max(volume: Volume, continues: int) -> int:
    """What an attach may leave; 0: any number, for who has the volume already and only goes on.

    Metaservers of an earlier version stop at another number than theirs, so it is said only where
    they might refuse.
    """
    if volume.fence.ceiling - volume.fence.floor < REVOKED_MAX_FORMERLY:
        return REVOKED_MAX_FORMERLY
    return 0 if continues else REVOKED_MAX


def in_parts(fence: Fence) -> Iterator[Fence]:
    """Fences that make `fence` together, in this order, each small enough for a copyset's log.

    Copysets merge them. The ceiling rises only as far as what is revoked below it is said.
    """
    rest = fence.revoked
    while len(rest) > REVOKED_MAX:
        part, rest = rest[:REVOKED_MAX], rest[REVOKED_MAX:]
        yield Fence(fence.floor, part[-1], part)
    yield Fence(fence.floor, fence.ceiling, rest)


def oldest(volume: Volume) -> Attachment:
    """The attachment that holds the floor down; the volume has one."""
    return min(volume.attachments, key=lambda attachment: attachment.epoch)


def without_attachments(volume: Volume, remaining: tuple[Attachment, ...]) -> Volume:
    """Keeps only the `remaining` attachments, and raises the fence to shut out the others (R12).

    A node that leaves a live migration loses its publication too, so that it cannot come back.
    """
    if remaining == volume.attachments:
        return volume
    if volume.is_changing_nodes:
        left = {a.node_id for a in volume.attachments if a not in remaining}
        kept = tuple(p for p in volume.publications if p.node_id not in left)
        volume = replace(volume, publications=kept)
    return replace(
        volume,
        fence=raised(volume.fence, (a.epoch for a in remaining), volume.fence.ceiling),
        fence_seq=volume.fence_seq + 1,
        attachments=remaining,
    )
