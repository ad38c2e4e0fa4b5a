"""The options that `pool create` and `pool update` share, and the text of their values."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.cli.typed_values import ReadAs
from curve_py.client import PoolInfo, ProjectInfo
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
MinReplicasOption = Annotated[
    int | None,
    typer.Option(
        metavar="N",
        help="With two replicas: 1 lets either go on alone, and 2 waits for both, as a new pool "
        "does.",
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


def limit_texts(tenant: PoolInfo | ProjectInfo) -> list[str]:
    """Like "quota 1 TiB", for each limit that is set."""
    from curve_py.cli.volume.fields import qos_text  # too slow for a --help

    default, most = qos_text(tenant.default_qos), qos_text(tenant.max_qos)
    parts = (
        (tenant.quota_bytes, f"quota {format_size(tenant.quota_bytes)}"),
        (tenant.used_quota_bytes, f"used quota {format_size(tenant.used_quota_bytes)}"),
        (tenant.volume_quota, f"volume quota {tenant.volume_quota}"),
        (default, f"default I/O limit ({default})"),
        (most, f"maximum I/O limit ({most})"),
    )
    return [text for value, text in parts if value]


def goes_on_alone(pool: PoolInfo) -> bool:
    return pool.min_replicas == 1 < pool.replica_count


def settings_text(pool: PoolInfo) -> str:
    """Like "disk class ssd, quota 1 TiB"; empty if the pool has no setting."""
    parts = (
        (goes_on_alone(pool), "min replicas 1"),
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
