"""The console script `curve-csi`."""

from curve_py.base.launch import launch


def main() -> int:
    return launch("csi_driver.main")
