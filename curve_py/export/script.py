"""The console script `curve-exporter`."""

from curve_py.launch import launch


def main() -> int:
    return launch("curve_py.export.main")
