"""The Helm release in which a process runs, so that a remedy can name its objects.

The chart tells each Pod of the release through a variable. A metaserver repeats it in its status.
"""

from __future__ import annotations

import os
from dataclasses import dataclass

from curve_py.base.command_text import command_text

# `curve-operator move-in` provisions the new volume for a claim whose name has this suffix.
MOVE_IN_SUFFIX = "-curve-move-in"

ENV_RELEASE = "POD_RELEASE"  # NAMESPACE/RELEASE
RECOVERING = "docs/guides/kubernetes-recovering.md"


@dataclass(frozen=True, slots=True)
class Chart:
    namespace: str
    release: str

    @property
    def name(self) -> str:
        """The beginning of its objects' names: `curve.name` in the chart's templates."""
        return self.release[:40].removesuffix("-")


def own_release() -> str:
    """Empty outside the chart's Pods."""
    return os.environ.get(ENV_RELEASE, "")


def chart_of(release: str) -> Chart | None:
    namespace, _, name = release.partition("/")
    return Chart(namespace, name) if name else None


def by_place(on_hosts: str, on_kubernetes: str) -> str:
    """The remedy of an error, for the place where this process runs."""
    return on_kubernetes if own_release() else on_hosts


def curve_command(template: str, *values: object) -> str:
    """As `command_text`, after the word curve. In a Pod of the chart, the user has only kubectl."""
    return _inside("service/{}-metaserver") + command_text("curve " + template, *values)


def operator_command(template: str, *values: object) -> str:
    """Like `curve_command`, for the program `curve-operator`."""
    return in_operator_pod(command_text("curve-operator " + template, *values))


def in_operator_pod(command: str) -> str:
    """That Pod runs even if no metaserver's does."""
    return _inside("deployment/{}-operator") + command


def _inside(workload: str) -> str:
    if chart := chart_of(own_release()):
        return command_text(
            "kubectl -n {} exec {} -- ", chart.namespace, workload.format(chart.name)
        )
    return ""
