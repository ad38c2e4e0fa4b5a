"""The console script `curve-chunkserver`."""

from curve_py.base.launch import launch


def main() -> int:
    return launch("chunkserver.main")
