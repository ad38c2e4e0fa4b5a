"""The helper's program. It runs the mount helper's loop (mounter/process.py) with more commands.

The share server starts it before gRPC, and it starts every other process. Invariant: when the
server's socket closes, however the server has ended, every Ganesha is killed.
"""

from __future__ import annotations

import socket
import sys

from csi_driver.mounter.process import serve
from csi_driver.share_server.helper import directories, ganesha, home, volume  # noqa: F401
from curve_py.service.structured_log import set_up_logging


def main() -> int:
    descriptor, log_level = sys.argv[1:]
    set_up_logging("share-server", log_level)
    try:
        serve(socket.socket(fileno=int(descriptor)))
    except ConnectionError:  # the server was killed, with answers still unread
        pass
    finally:
        ganesha.kill_all()
    return 0


if __name__ == "__main__":
    sys.exit(main())
