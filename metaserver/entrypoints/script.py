"""The console script `curve-metaserver`."""

from curve_py.service.launch import launch


def main() -> int:
    return launch("metaserver.entrypoints.main")
