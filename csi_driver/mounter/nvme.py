"""The mount helper's commands for the kernel's NVMe/TCP initiator. All of them block; any thread.

Only connecting uses nvme-cli. The other commands use sysfs, because nvme-cli first sends commands
to the node's other NVMe devices, which may wait for a dead gateway. Invariant: a controller is
changed only if it has the expected host NQN, since the kernel reuses controller names.
"""

from __future__ import annotations

import contextlib
import errno
import os
import shutil
from functools import partial
from pathlib import Path

from csi_driver.mounter.nvme_table import Controller
from csi_driver.mounter.programs import QUICK_SECONDS, CommandError, run
from curve_py.linux.distribution import install_remedy
from curve_py.records.nvme import RECONNECT_OPTIONS

_MODULES = Path("/sys/module")
_CONTROLLERS = Path("/sys/class/nvme")


def check_nvme_initiator(modules: Path = _MODULES) -> None:
    """Raises CommandError "refused" if this node cannot attach a volume through gateways."""
    if not (modules / "nvme_tcp").exists():
        raise CommandError(
            "refused",
            "The kernel module nvme-tcp is not loaded on this node. Run `modprobe nvme-tcp` there, "
            "and list the module in /etc/modules-load.d.",
        )
    multipath = modules / "nvme_core/parameters/multipath"
    # RHEL 10 has no such switch. Every kernel that is built with multipath has `iopolicy`.
    is_built_in = multipath.with_name("iopolicy").exists()
    if not (multipath.read_text().strip() == "Y" if multipath.exists() else is_built_in):
        raise CommandError(
            "refused",
            "Native NVMe multipath is off on this node, so a volume could not move between "
            "gateways. Boot a kernel that has CONFIG_NVME_MULTIPATH with nvme_core.multipath=Y.",
        )
    if shutil.which("nvme") is None:
        raise CommandError(
            "refused", f"The program nvme is missing where curve-csi runs. {install_remedy('nvme')}"
        )


def nvme_connect(nqn: str, ip: str, port: int, host_nqn: str, host_id: str) -> None:
    """Adds one path. The kernel then reconnects it until the gateway refuses the host."""
    target = ["--transport=tcp", f"--traddr={ip}", f"--trsvcid={port}", f"--nqn={nqn}"]
    host = [f"--hostnqn={host_nqn}", f"--hostid={host_id}"]
    options = [*RECONNECT_OPTIONS, "--hdr-digest", "--data-digest"]
    run(["nvme", "connect", *target, *host, *options], QUICK_SECONDS / 2)


def nvme_disconnect(controller: Controller) -> None:
    """Removes one path. With the last one, the kernel fails waiting I/O and removes the device."""
    _trigger(controller, "delete_controller")


def nvme_rescan(controller: Controller) -> None:
    """Makes the kernel read the namespace's size again, in the background."""
    _trigger(controller, "rescan_controller")


def _trigger(controller: Controller, attribute: str) -> None:
    try:
        with contextlib.ExitStack() as stack:
            directory = os.open(_CONTROLLERS / controller.name, os.O_DIRECTORY | os.O_CLOEXEC)
            stack.callback(os.close, directory)
            opener = partial(os.open, dir_fd=directory)
            if (
                stack.enter_context(open("hostnqn", opener=opener)).read().strip()
                == controller.host_nqn
            ):
                file = opener(attribute, os.O_WRONLY | os.O_CLOEXEC)
                stack.callback(os.close, file)
                os.write(file, b"1")
    except OSError as error:
        if error.errno not in (errno.ENOENT, errno.ENODEV):  # the controller has gone already
            path = _CONTROLLERS / controller.name / attribute
            raise CommandError("failed", f"{path} cannot be written: {error.strerror}.") from None
