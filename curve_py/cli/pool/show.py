"""curve pool show NAME."""

import contextlib
from dataclasses import asdict
from typing import Annotated

import typer

from curve_py.cli.completion import Completes
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.selection import find_pool
from curve_py.cli.showing import show_record
from curve_py.cli.volume.fields import qos_text
from curve_py.client import Cluster, PoolSpace
from curve_py.errors import ForbiddenError, UnsupportedError
from curve_py.parsing.sizes import format_size


def run(
    name: Annotated[str, typer.Argument(), Completes.POOL] = "default",
    parts: Annotated[
        int, typer.Option(min=0, metavar="COUNT", help="How many parts of its used space to list.")
    ] = 10,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Show one pool: its layout, limits and trash, and what takes its space."""
    space = None
    with Cluster.connect(dir) as cluster:
        pool = find_pool(cluster, name)
        # The leader may be of an older release, and the key of a service may only list pools.
        with contextlib.suppress(UnsupportedError, ForbiddenError):
            space = cluster.pool_space(pool.name, limit=parts) if parts else None
    output = Output(json)
    if json:
        output.result({"pool": asdict(pool), "space": space and asdict(space)})
        return
    texts = {
        "failure_domain": "none" if pool.replica_count == 1 else pool.failure_domain,
        "volume_quota": pool.volume_quota or "none",
        "default_qos": qos_text(pool.default_qos) or "none",
        "max_qos": qos_text(pool.max_qos) or "none",
    }
    show_record(output, "pool", asdict(pool) | texts)
    if space:
        _show_space(output, space)


def _show_space(output: Output, space: PoolSpace) -> None:
    rows = [
        (
            part.kind,
            part.name or "-",
            format_size(part.used_bytes),
            "-" if part.freed_bytes is None else format_size(part.freed_bytes),
        )
        for part in space.parts
    ]
    lines = [
        f"{each.name} ({each.kind}): {each.note}" if each.name else f"{each.kind}: {each.note}"
        for each in space.parts
        if each.note
    ]
    if rows:
        output.table({}, ("part", "name", "#used", "#deleting frees"), rows)
    if rest_count := space.part_count - len(rows):
        rest_bytes = sum(space.bytes_by_kind.values()) - sum(
            each.used_bytes for each in space.parts
        )
        lines.insert(
            0, f"{rest_count} more take {format_size(rest_bytes)}; add --parts {space.part_count}."
        )
    if space.is_estimate:
        lines.append("This is an estimate: some copysets were not counted. See: curve health")
    output.result({}, *lines)
