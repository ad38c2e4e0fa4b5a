"""The helper's program. It runs the mount helper's loop (mounter/process.py) with more commands.

The share server starts it before gRPC, and it starts every other process. Invariant: when the
server's socket closes, however the server has ended, every Ganesha is killed.
"""

from __future__ import annotations

import socket
import sys

from csi_driver.mounter.commands import COMMANDS
from csi_driver.mounter.process import serve
from csi_driver.share_server.helper import directories, ganesha, home, volume
from curve_py.service.structured_log import set_up_logging

_SHARE_COMMANDS = (
    home.create_home,
    home.remove_home,
    volume.has_quotas,
    volume.prepare_volume,
    volume.read_clients,
    volume.read_device,
    volume.check_volume,
    ganesha.ganesha_version,
    ganesha.start_ganesha,
    ganesha.reload_ganesha,
    ganesha.wait_for_ganesha,
    ganesha.kill_ganesha,
    directories.create_directories,
    directories.set_limits,
    directories.read_projects,
    directories.remove_directory,
)


def main() -> int:
    descriptor, log_level = sys.argv[1:]
    set_up_logging("share-server", log_level)
    COMMANDS.update({command.__name__: command for command in _SHARE_COMMANDS})
    try:
        serve(socket.socket(fileno=int(descriptor)))
    except ConnectionError:  # the server was killed, with answers still unread
        pass
    finally:
        ganesha.kill_all()
    return 0


if __name__ == "__main__":
    sys.exit(main())
