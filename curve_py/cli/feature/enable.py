"""curve feature enable [NAME]."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.access.keyring import Step
from curve_py.base.features import NEWEST_LOG
from curve_py.cli.completion import Completes
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.client import Cluster


def run(
    name: Annotated[
        str | None, typer.Argument(help="Only wait until this feature is on."), Completes.FEATURE
    ] = None,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Complete an upgrade. This rules out a downgrade."""
    output = Output(json)
    with Cluster.connect(dir) as cluster:
        cluster.enable_feature(name)
        enabled = cluster.status().features_enabled
        security = cluster.security().status()
    if Step.RAISE_DATA_TLS in security.steps:  # a leader of version 0.6.0 begins that
        output.note("TLS for data is being turned on. Follow it with: curve security status")
    elif security.strict and not security.data_tls:
        output.note("TLS for data is off. Turn it on with: curve security data-tls on")
    if name in (None, NEWEST_LOG) and NEWEST_LOG in enabled:
        said = "The upgrade is complete. There is no way back now to the previous release."
    else:
        said = f"These features are on: {', '.join(enabled)}."
    output.result({"enabled": enabled}, said)
