"""The share server's side of its helper process: the commands of this package, typed.

Every call raises MountError. Thread: the asyncio loop.
"""

from __future__ import annotations

import math

from csi_driver.mounter.client import Mounter, remote
from csi_driver.mounter.programs import QUICK_SECONDS
from csi_driver.share_server.helper import directories, ganesha, home, volume

PROGRAM_MODULE = "csi_driver.share_server.helper.process"
# Commands on the volume wait as long as its device does, which the caller watches.
_UNLIMITED = math.inf


class Helper(Mounter):
    create_home = remote(home.create_home)
    remove_home = remote(home.remove_home)
    has_quotas = remote(volume.has_quotas)
    prepare_volume = remote(volume.prepare_volume, _UNLIMITED)
    read_clients = remote(volume.read_clients, _UNLIMITED)
    read_device = remote(volume.read_device, _UNLIMITED)
    check_volume = remote(volume.check_volume, _UNLIMITED)
    create_directories = remote(directories.create_directories, _UNLIMITED)
    set_limits = remote(directories.set_limits, _UNLIMITED)
    read_projects = remote(directories.read_projects, _UNLIMITED)
    remove_directory = remote(directories.remove_directory, _UNLIMITED)
    ganesha_version = remote(ganesha.ganesha_version, _UNLIMITED)
    start_ganesha = remote(ganesha.start_ganesha, _UNLIMITED)
    reload_ganesha = remote(ganesha.reload_ganesha, _UNLIMITED)
    wait_for_ganesha = remote(ganesha.wait_for_ganesha, _UNLIMITED)
    kill_ganesha = remote(ganesha.kill_ganesha, QUICK_SECONDS)
