"""curve policy run NAME."""

from __future__ import annotations

from dataclasses import asdict
from typing import Annotated

from curve_py.base.command_text import command_text
from curve_py.cli.completion import Completes
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.client import Cluster


def run(
    name: Annotated[str, Completes.POLICY],
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Begin a run of a policy now. It counts towards the retention like any other."""
    with Cluster.connect(dir) as cluster:
        policy = cluster.policies().run(name)
    Output(json).result(
        {"policy": asdict(policy)},
        (f"Policy '{name}' runs now. " + command_text("See: curve protection --policy {}", name))
        if all(each.kind != "empty" for each in policy.troubles)
        else (
            f"Policy '{name}' selects no volume. " + command_text("See: curve policy show {}", name)
        ),
    )
