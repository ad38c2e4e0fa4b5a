"""The console script `curve-share-server`."""

from curve_py.base.launch import launch


def main() -> int:
    return launch("csi_driver.share_server.main")
