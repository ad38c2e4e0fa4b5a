"""The record of a policy."""

from __future__ import annotations

from dataclasses import dataclass

from curve_py.base.types import POLICY_MARK
from metaserver.domain.log_version import LOG_0_5, since
from metaserver.features.transfers.records import Owner, Remote


@dataclass(frozen=True, slots=True)
class Selector:
    """As in the message PolicySelector."""

    pools: tuple[str, ...] = ()
    namespaces: tuple[str, ...] = ()
    labels: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class Runs:
    """Only the leader reads cron lines and time zones. It commits the times that they give."""

    next_at_ms: int = 0  # 0: the leader has yet to plan it
    serial: int = 0  # of the last run, planned or requested; it only rises
    began_at_ms: int = 0  # of that run
    timed_at_ms: int = 0  # the last planned run
    earlier_at_ms: int = 0  # the planned run before that, whose backups should be finished


@since(LOG_0_5, "paused", "ended_backup")
@dataclass(frozen=True, slots=True)
class Policy:
    name: str
    selector: Selector
    every_seconds: int  # with `cron`: the longest time between two runs
    keep: int
    owner: Owner  # the owner of the policy and of its `backup`
    runs: Runs
    key_pool: str = ""  # the pool of the key that created the policy; it never changes
    cron: str = ""
    time_zone: str = "UTC"
    backup: Remote | None = None
    verify_every_seconds: int = 0
    managed_by: str = ""
    revision: int = 0  # rises with each change of anything but `runs`
    paused: bool = False  # by a user; the revocation of its owner stops it too
    # While `backup` is None, this keeps the settings that apply when backups are turned on again.
    ended_backup: Remote | None = None

    @property
    def schedule_name(self) -> str:
        return POLICY_MARK + self.name
