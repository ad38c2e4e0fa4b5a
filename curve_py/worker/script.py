"""The console script `curve-worker`."""

from curve_py.launch import launch


def main() -> int:
    return launch("curve_py.worker.main")
