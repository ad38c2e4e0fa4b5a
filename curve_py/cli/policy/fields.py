"""What the verbs of `curve policy` share: options, and policies as text."""

from __future__ import annotations

import time
from typing import Annotated, Any

import typer

from curve_py.base.types import POLICY_KEEP_DEFAULT
from curve_py.cli.backup.options import EncryptOption
from curve_py.cli.completion import Completes
from curve_py.cli.idle_options import Idle
from curve_py.cli.typed_values import ReadAs
from curve_py.client import PolicyInfo
from curve_py.parsing.durations import format_duration
from curve_py.parsing.sizes import format_size
from curve_py.rules.health.policies import trouble_text


def _option(flags: str, metavar: str, text: str) -> Any:
    return typer.Option(*flags.split(), metavar=metavar, help=text, show_default=False)


def settings(
    all_volumes: Annotated[bool, typer.Option("--all", help="Select all volumes.")] = False,
    pools: Annotated[
        list[str] | None,
        _option("--pool", "NAME", "Select the volumes of this pool; repeatable."),
        Completes.POOL,
    ] = None,
    namespaces: Annotated[
        list[str] | None,
        _option("--namespace -n", "NAME", "Select the claims of this namespace; repeatable."),
    ] = None,
    labels: Annotated[
        list[str] | None,
        _option("--label -l", "KEY=VALUE", "Select by label; also KEY or KEY!=VALUE. Repeatable."),
    ] = None,
    at: Annotated[str | None, _option("--at", "HH:MM", "Run every day at this time.")] = None,
    cron: Annotated[
        str | None, _option("--cron", "LINE", "Run at the times of this cron line."), ReadAs.CRON
    ] = None,
    every: Annotated[
        str | None,
        _option("--every", "T", "Run at this interval, like 15m or 1h."),
        ReadAs.DURATION,
    ] = None,
    time_zone: Annotated[
        str | None,
        _option("--time-zone --timezone", "ZONE", "Like Europe/Berlin. A new policy uses UTC."),
        ReadAs.TIME_ZONE,
    ] = None,
    keep: Annotated[
        int | None,
        _option(
            "--keep",
            "N",
            f"Snapshots to keep of each volume. A new policy keeps {POLICY_KEEP_DEFAULT}.",
        ),
    ] = None,
    backup_to: Annotated[
        str | None,
        _option("--backup-to", "REPOSITORY", "Back each snapshot up to this name or URL."),
        Completes.REPOSITORY,
    ] = None,
    keep_backups: Annotated[
        int | None,
        _option("--keep-backups", "N", "Backups to keep of each volume. The default is --keep."),
    ] = None,
    rate: Annotated[
        str | None,
        _option("--rate", "S", "Limit of each backup, like 50MiB/s; 0: none."),
        ReadAs.RATE,
    ] = None,
    verify_every: Annotated[
        str | None,
        _option("--verify-every", "T", "Read a new backup back this often; 0: never."),
        ReadAs.LONG_DURATION,
    ] = None,
    key_file: EncryptOption = None,
) -> None:
    """Only declares the options of `create` and `update`, named as in PolicyOptions."""


ZONE_OF_INTERVAL = Idle(
    "time_zone",
    when=lambda values: values["every"],
    why="with --every, because an interval has no time zone",
)


def selector_text(policy: PolicyInfo) -> str:
    pools = " or ".join(policy.pools) or policy.key_pool
    namespaces = " or ".join(policy.namespaces)
    parts = [pools and f"pool {pools}", namespaces and f"namespace {namespaces}", *policy.labels]
    return ", ".join(filter(None, parts)) or "all volumes"


def times_text(policy: PolicyInfo) -> str:
    if not policy.cron:
        return f"every {format_duration(policy.every_seconds)}"
    return f"{f'daily at {policy.at}' if policy.at else policy.cron} {policy.time_zone}"


def moment_text(at_ms: int) -> str:
    """The time in this machine's zone, which need not be the policy's."""
    return time.strftime("%Y-%m-%d %H:%M %Z", time.localtime(at_ms / 1000)) if at_ms else "-"


def _backups_text(policy: PolicyInfo) -> str:
    if (plan := policy.backup) is None:
        return "none"
    parts = [f"keeps {plan.keep} in {plan.url}", "encrypted" if plan.recipient else "not encrypted"]
    if plan.bytes_per_second:
        parts.append(f"at most {format_size(plan.bytes_per_second)}/s")
    if policy.verify_every_seconds:
        parts.append(f"verified every {format_duration(policy.verify_every_seconds)}")
    return ", ".join(parts)


def policy_lines(policy: PolicyInfo) -> list[str]:
    facts = {
        "selects": selector_text(policy),
        "runs": times_text(policy),
        "next run": "-" if policy.paused else moment_text(policy.next_at_ms),
        "last run": moment_text(policy.ran_at_ms),
        "snapshots": f"keeps {policy.keep}",
        "backups": _backups_text(policy),
        "key": policy.owner,
        "managed by": policy.managed_by,
    }
    count = policy.volume_count
    noun = "volume" if count == 1 else "volumes"
    return [
        f"Policy '{policy.name}' covers {count:,} {noun} now.",
        *(f"  {name:<10}  {value}" for name, value in facts.items() if value),
        *(trouble_text(policy.name, each) for each in policy.troubles),
    ]
