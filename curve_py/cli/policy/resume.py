"""curve policy resume NAME."""

from __future__ import annotations

from dataclasses import asdict
from typing import Annotated

from curve_py.cli.completion import Completes
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.policy import fields
from curve_py.client import Cluster


def run(
    name: Annotated[str, Completes.POLICY],
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Resume a paused policy. If it has missed runs, it runs once now."""
    with Cluster.connect(dir) as cluster:
        policy = cluster.policies().resume(name)
    Output(json).result({"policy": asdict(policy)}, *fields.policy_lines(policy))
