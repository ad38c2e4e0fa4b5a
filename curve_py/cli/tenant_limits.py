"""The options for quotas and I/O limits that pools and projects share.

A verb gets them with `@verb(shared_options=limit_options)`, and passes `ctx.obj` to the library.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Annotated, Any

import typer

from curve_py.cli.repeat import Traits
from curve_py.cli.traits import sizes
from curve_py.cli.typed_values import ReadAs
from curve_py.rules.tenant_limits import limit_fields

if TYPE_CHECKING:
    from curve_py.records.pools import PoolInfo
    from curve_py.records.projects import ProjectInfo


def _option(metavar: str, meaning: str) -> Any:
    return typer.Option(metavar=metavar, help=meaning, show_default=False)


def limit_options(
    quota: Annotated[
        str | None, _option("S", "Limit the sum of the volumes' sizes, like 10TiB."), ReadAs.SIZE
    ] = None,
    used_quota: Annotated[
        str | None, _option("S", "Limit the used space, with snapshots and trash."), ReadAs.SIZE
    ] = None,
    volume_quota: Annotated[str | None, _option("N", "Limit the number of volumes.")] = None,
    default_iops: Annotated[str | None, _option("N", "A volume's default IOPS limit.")] = None,
    max_iops: Annotated[str | None, _option("N", "A volume's highest IOPS limit.")] = None,
    default_bandwidth: Annotated[
        str | None, _option("S", "A volume's default limit of data per second."), ReadAs.RATE
    ] = None,
    max_bandwidth: Annotated[
        str | None, _option("S", "A volume's highest limit of data per second."), ReadAs.RATE
    ] = None,
) -> None:
    """Only declares the options."""


def limit_traits(found: PoolInfo | ProjectInfo, options: Mapping[str, Any]) -> Traits:
    """What --if-needed compares. Raises InvalidError."""
    wanted = limit_fields(**options)
    traits = {
        "quota": sizes(found.quota_bytes, wanted.get("quota_bytes")),
        "used quota": sizes(found.used_quota_bytes, wanted.get("used_quota_bytes")),
        "volume quota": _counts(found.volume_quota, wanted.get("volume_quota")),
    }
    for word, present, given in (
        ("default", found.default_qos, wanted.get("default_qos", {})),
        ("maximum", found.max_qos, wanted.get("max_qos", {})),
    ):
        traits[f"{word} IOPS"] = _counts(present.iops, given.get("iops"))
        traits[f"{word} bandwidth"] = sizes(present.bandwidth, given.get("bandwidth"))
    return traits


def _counts(present: int, wanted: int | None) -> tuple[object, object]:
    return present or "none", "none" if wanted == 0 else wanted
