"""The console script `curve-chunkserver`."""

from curve_py.service.launch import launch


def main() -> int:
    return launch("chunkserver.main")
