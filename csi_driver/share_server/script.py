"""The console script `curve-share-server`."""

from curve_py.launch import launch


def main() -> int:
    return launch("csi_driver.share_server.main")
