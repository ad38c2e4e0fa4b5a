"""The console script `curve-agent`."""

from curve_py.base.launch import launch


def main() -> int:
    return launch("node_agent.holder")
