"""The console script `curve-gateway`."""

from curve_py.launch import launch


def main() -> int:
    return launch("curve_py.gateway.main")
