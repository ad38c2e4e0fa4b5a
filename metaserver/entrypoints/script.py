"""The console script `curve-metaserver`."""

from curve_py.launch import launch


def main() -> int:
    return launch("metaserver.entrypoints.main")
