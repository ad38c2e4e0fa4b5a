"""curve key list."""

from __future__ import annotations

from dataclasses import asdict

from curve_py.cli.options import AnyDirOption, JsonOption, WideOption
from curve_py.cli.output import Output
from curve_py.cli.selection import PoolFilter, ProjectFilter, find_pool
from curve_py.cli.snapshot.fields import time_text
from curve_py.client import Cluster


def run(
    pool: PoolFilter = "",
    project: ProjectFilter = "",
    wide: WideOption = False,
    dir: AnyDirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """List the keys with their roles, and the join tokens."""
    with Cluster.connect(dir) as cluster:
        keys = cluster.keys().list()
        if pool:
            keys = [each for each in keys if each.pool == pool]
            find_pool(cluster, pool)
        if project:
            keys = [each for each in keys if each.project == project]
            cluster.projects().get(project)
    has_projects = any(each.project for each in keys)
    scope_columns = ("pool", "project") if has_projects else ("pool",)
    Output(json, wide).table(
        {"keys": [asdict(each) for each in keys]},
        ("name", "role", *scope_columns, "acts as", "+created", "+made by", "+expires", "revoked"),
        [
            (
                each.name,
                each.role,
                each.pool or "-",
                *([each.project or "-"] if has_projects else []),
                each.subject or "-",
                time_text(each.created_at_ms),
                each.made_by or "-",
                time_text(each.expires_at_ms) if each.expires_at_ms else "-",
                time_text(each.revoked_at_ms) if each.revoked_at_ms else "-",
            )
            for each in keys
        ],
        empty="There are no keys. `curve key create` creates one.",
    )
