"""The console script `curve-operator`."""

from curve_py.launch import launch


def main() -> int:
    return launch("csi_driver.operator.main")
