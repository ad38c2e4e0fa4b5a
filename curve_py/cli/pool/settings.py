"""The options that `pool create` and `pool update` share, and the text of their values."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.cli.tenant_limits import limit_texts
from curve_py.cli.typed_values import ReadAs
from curve_py.client import PoolInfo
from curve_py.parsing.durations import format_duration
from curve_py.parsing.sizes import format_size

DiskClassOption = Annotated[
    str | None,
    typer.Option(
        "--disk-class",
        "--class",
        metavar="CLASS",
        help="Use only disks of this class, like nvme, ssd or hdd.",
    ),
]
OvercommitOption = Annotated[
    str | None,
    typer.Option(
        metavar="FACTOR",
        help="Limit the volumes' sizes to a multiple of the capacity, like 1.5 or 150%.",
    ),
]
TrashTimeOption = Annotated[
    str | None,
    typer.Option(metavar="T", help="Keep deleted volumes for this time, like 7d."),
    ReadAs.LONG_DURATION,
]
LocalityOption = Annotated[
    str | None,
    typer.Option(
        metavar="off|zone|host",
        help="Serve clients from replicas in their zone, or on their host. A new pool on several "
        "hosts has it on.",
    ),
]


def settings_text(pool: PoolInfo) -> str:
    """Like "disk class ssd, quota 1 TiB"; empty if the pool has no setting."""
    parts = (
        (pool.disk_class, f"disk class {pool.disk_class}"),
        *((True, text) for text in limit_texts(pool)),
        (pool.overcommit_percent, f"overcommit {pool.overcommit_percent} %"),
        (pool.trash_seconds, f"trash time {format_duration(pool.trash_seconds)}"),
        (pool.locality != "off", f"locality {pool.locality}"),
    )
    return ", ".join(text for value, text in parts if value)


def settings_sentences(pool: PoolInfo) -> list[str]:
    """The settings and their present effect; none for a pool that uses no setting."""
    sentences = [f"Settings: {text}."] if (text := settings_text(pool)) else []
    if pool.provisionable_bytes is not None:
        sentences.append(
            f"Its volumes have {format_size(pool.provisioned_bytes)}, and its limits admit "
            f"{format_size(pool.provisionable_bytes)} more."
        )
    if pool.trash_count:
        sentences.append(f"Its trash holds {format_size(pool.trash_bytes)} of volumes.")
    if not pool.replicas_fewest == pool.replicas_most == pool.replica_count:
        counts = " to ".join(map(str, sorted({pool.replicas_fewest, pool.replicas_most})))
        sentences.append(
            f"Its replica count changes to {pool.replica_count}, and its copysets have {counts} "
            "so far. See: curve task list --follow"
        )
    if pool.replicas_misplaced:
        sentences.append(f"{pool.replicas_misplaced} replicas have yet to move to its disk class.")
    return sentences
