"""The console script `curve-chunkserver`."""

from curve_py.launch import launch


def main() -> int:
    return launch("chunkserver.main")
