"""The settings with which QEMU and libvirt use a vhost-user export. May block."""

from __future__ import annotations

import contextlib
import hashlib
import platform
import re
import shlex
from html import escape

from curve_py.errors import CurveError
from curve_py.linux.programs import run_program


def qemu_options(socket: str) -> list[str]:
    """Words of a shell, one option to a line. The id lets a guest have several disks."""
    name = "curve-" + hashlib.sha256(socket.encode()).hexdigest()[:6]
    chardev = f"socket,id={name},path={socket.replace(',', ',,')},{_reconnect_option()}"
    return [
        "-m 2G -object memory-backend-memfd,id=ram,size=2G,share=on -machine memory-backend=ram",
        f"-chardev {shlex.quote(chardev)}",
        f"-device vhost-user-blk-pci,chardev={name}",
    ]


def _reconnect_option() -> str:
    """QEMU 9.2 has renamed it."""
    with contextlib.suppress(CurveError):
        said = run_program(f"qemu-system-{platform.machine()}", "--version").stdout
        if (found := re.search(r"(\d+)\.(\d+)", said)) and (int(found[1]), int(found[2])) < (9, 2):
            return "reconnect=1"
    return "reconnect-ms=500"


def libvirt_elements(socket: str) -> list[str]:
    return [
        "<memoryBacking><source type='memfd'/><access mode='shared'/></memoryBacking>",
        "<disk type='vhostuser' device='disk'>",
        "  <driver name='qemu' type='raw'/>",
        f"  <source type='unix' path='{escape(socket)}'>",
        "    <reconnect enabled='yes' timeout='1'/>",
        "  </source>",
        "  <target dev='vda' bus='virtio'/>",
        "</disk>",
    ]
