"""The kernel's own NVMe/TCP target (nvmet) in the guest, to compare Curve's with."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator

from vm.nvme.initiator import Initiator, Target

_TARGET = Target("127.0.0.1", 4420, "nqn.2014-08.org.example:nvmet")
_SUBSYSTEM = f"/sys/kernel/config/nvmet/subsystems/{_TARGET.nqn}"
_PORT = "/sys/kernel/config/nvmet/ports/1"


@contextlib.contextmanager
def kernel_target(host: Initiator, size_bytes: int) -> Iterator[Target]:
    """Serves a loop device with blocks of 4096 bytes, with nvmet's default settings."""
    loop = host.shell(
        f"""
        truncate -s {size_bytes} /var/tmp/nvmet
        losetup --find --show --sector-size 4096 /var/tmp/nvmet
        rm /var/tmp/nvmet
        """
    ).strip()
    host.shell(
        f"""
        mountpoint -q /sys/kernel/config || mount -t configfs config /sys/kernel/config
        mkdir {_SUBSYSTEM} {_SUBSYSTEM}/namespaces/1 {_PORT}
        cd {_SUBSYSTEM}
        echo 1 >attr_allow_any_host
        echo {loop} >namespaces/1/device_path
        echo 1 >namespaces/1/enable
        cd {_PORT}
        echo tcp >addr_trtype
        echo ipv4 >addr_adrfam
        echo {_TARGET.address} >addr_traddr
        echo {_TARGET.port} >addr_trsvcid
        ln -s {_SUBSYSTEM} subsystems/
        """
    )
    try:
        yield _TARGET
    finally:
        host.shell(
            f"""
            nvme disconnect -n {_TARGET.nqn}
            rm {_PORT}/subsystems/*
            rmdir {_PORT} {_SUBSYSTEM}/namespaces/1 {_SUBSYSTEM}
            losetup --detach {loop}
            """
        )
