"""What the verbs of `curve pool` say about a pool that grows or should grow."""

from __future__ import annotations

from curve_py.base.command_text import command_text
from curve_py.records.pools import PoolInfo


def growth_sentence(pool: PoolInfo) -> str:
    """Empty if there is nothing to say."""
    if pool.copysets_forming:
        return (
            f"{pool.copysets_forming} of its copysets are still being formed; new volumes use them "
            "afterwards."
        )
    if pool.advised_copyset_count > pool.copyset_count:
        return f"Its disks call for {pool.advised_copyset_count} copysets; " + command_text(
            "`curve pool grow {}` adds them now.", pool.name
        )
    return ""
