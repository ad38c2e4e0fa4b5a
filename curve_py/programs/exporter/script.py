"""The console script `curve-exporter`."""

from curve_py.base.launch import launch


def main() -> int:
    return launch("curve_py.programs.exporter.main")
