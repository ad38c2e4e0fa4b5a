"""The console script `curve-metaserver`."""

from curve_py.base.launch import launch


def main() -> int:
    return launch("metaserver.entrypoints.main")
