"""The record that a restore of the metadata leaves in the state. Plain values, any thread."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Difference:
    """One line of the report: how the chunkservers differed from the backup."""

    kind: str  # docs/guides/recovery.md explains those that need attention
    subject: str
    text: str
    remedy: str = ""  # not empty: the operator has to act or to check something


@dataclass(frozen=True, slots=True)
class Restoration:
    backup_digest: bytes
    at_ms: int
    # A lower id that the state does not know may belong to a live volume, so its data must stay.
    first_volume_id: int
    differences: tuple[Difference, ...]
    omitted_count: int = 0  # of differences, which only the leader's log has
