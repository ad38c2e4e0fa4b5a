"""The console script `curve-worker`."""

from curve_py.base.launch import launch


def main() -> int:
    return launch("curve_py.programs.worker.main")
