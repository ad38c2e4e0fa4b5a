"""The lines of `curve feature list` and `show`. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from curve_py.cli.chunkserver.names import Names
from curve_py.rules.health.features import AwaitedServer, FeatureState

_SHOWN_MAX = 10  # for people; JSON has all
_INDENT = " " * len("feature    ")


def feature_lines(features: Sequence[FeatureState], names: Names) -> Iterator[str]:
    for feature in features:
        line = f"feature    {feature.name} ({feature.purpose}): {feature.state}"
        if feature.state == "off" and not feature.waits_for:
            line += " until `curve feature enable`, which rules out a downgrade"
        yield line
        for server in feature.waits_for[:_SHOWN_MAX]:
            yield f"{_INDENT}waits for {names.told(_awaited(server))}"
        if (more := len(feature.waits_for) - _SHOWN_MAX) > 0:
            yield f"{_INDENT}waits for {more} more; --json lists all"


def _awaited(server: AwaitedServer) -> str:
    called = f"{server.role} {server.address}"
    if server.needs == "upgrade":
        return f"an upgrade of {called}, which runs {server.version}"
    return f"{called}, which is down" if server.needs == "start" else f"{called} to enable it"
