"""The guest's program: connects the guest to the host's bridge, and answers the host's calls."""

from __future__ import annotations

import re
from pathlib import Path

from vm.common import programs, remote


def parameter(name: str) -> str:
    return re.findall(rf"curve\.{name}=(\S+)", Path("/proc/cmdline").read_text())[0]


if __name__ == "__main__":
    programs.shell(
        f"""
        mount -t 9p -o trans=virtio,version=9p2000.L logs {parameter("logs")}
        ip link add bridge type bridge
        ip link set eth0 master bridge up
        ip address add {parameter("address")}/24 dev bridge
        ip link set bridge up
        """
    )
    remote.serve(parameter("address"))
