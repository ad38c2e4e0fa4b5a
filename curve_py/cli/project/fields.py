"""The option and the texts that the verbs of `curve project` share."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Annotated

import typer

from curve_py.cli.completion import Completes
from curve_py.cli.pool.settings import limit_texts
from curve_py.parsing.sizes import format_size
from curve_py.records.pools import PoolInfo
from curve_py.records.projects import ProjectInfo, ProjectUse

PoolsOption = Annotated[
    list[str] | None,
    typer.Option(
        "--pool",
        metavar="P",
        help="A pool that it may use; repeatable. New volumes go to the first.",
        show_default=False,
    ),
    Completes.POOL,
]

USE_COLUMNS = ("#volumes", "#provisioned", "#used", "#reads/s", "#writes/s", "#r MiB/s", "#w MiB/s")


def use_cells(use: ProjectUse) -> tuple[str, ...]:
    return (
        str(use.volume_count),
        format_size(use.provisioned_bytes),
        "?" if use.used_bytes is None else format_size(use.used_bytes),
        f"{use.read_iops:,.0f}",
        f"{use.write_iops:,.0f}",
        f"{use.read_bytes_per_second / 2**20:,.1f}",
        f"{use.write_bytes_per_second / 2**20:,.1f}",
    )


def totals(project: ProjectInfo) -> tuple[str, str, str]:
    """Its volumes, provisioned size and used space in all pools, each with its quota."""
    volumes = str(sum(each.volume_count for each in project.use))
    provisioned = format_size(sum(each.provisioned_bytes for each in project.use))
    counted = [each.used_bytes for each in project.use if each.used_bytes is not None]
    used = format_size(sum(counted)) if len(counted) == len(project.use) else "?"
    if project.volume_quota:
        volumes += f" of {project.volume_quota}"
    if project.quota_bytes:
        provisioned += f" of {format_size(project.quota_bytes)}"
    if project.used_quota_bytes:
        used += f" of {format_size(project.used_quota_bytes)}"
    return volumes, provisioned, used


def free_bytes(project: ProjectInfo, pools: Sequence[PoolInfo]) -> dict[str, int | None]:
    """For each of its pools, the free space that its used quota leaves it. None: not known yet."""
    used_bytes = sum(each.used_bytes or 0 for each in project.use)
    free: dict[str, int | None] = {}
    for pool in pools:
        if project.pools and pool.name not in project.pools:
            continue
        free[pool.name] = pool.free_bytes
        if pool.free_bytes is not None and project.used_quota_bytes:
            free[pool.name] = min(pool.free_bytes, max(0, project.used_quota_bytes - used_bytes))
    return free


def pools_text(project: ProjectInfo) -> str:
    return ", ".join(project.pools) or "all"


def settings_sentence(project: ProjectInfo) -> str:
    limits = ", ".join(limit_texts(project)) or "none"
    return f"Pools: {pools_text(project)}. Limits: {limits}."
