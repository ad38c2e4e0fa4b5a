"""The console script `curve-gateway`."""

from curve_py.base.launch import launch


def main() -> int:
    return launch("curve_py.programs.gateway.main")
