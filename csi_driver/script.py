"""The console script `curve-csi`."""

from curve_py.launch import launch


def main() -> int:
    return launch("csi_driver.main")
