"""Boots the arm64 guest, whose disk has Debian's arm64 packages and the cross-built wheel.

Owns: the guest, its disk and the tap device. It runs as root in the network namespace that
tools/aarch64 has created. The guest is emulated in software, so nothing here is about speed.
"""

from __future__ import annotations

import contextlib
import os
import shutil
import signal
import tempfile
from collections.abc import Iterator
from pathlib import Path

import harness
from aarch64 import user_actions
from harness import wait
from harness.paths import ROOT
from vm.common import programs, remote
from vm.common.guest_bed import GUEST, HOST, Host, is_up


@contextlib.contextmanager
def running_guest(build: Path, shared: Path) -> Iterator[remote.Remote]:
    if programs.shell("ip link show up"):
        raise RuntimeError("This is not an empty network namespace; use tools/aarch64.")
    programs.shell(
        f"""
        ip link set lo up
        ip tuntap add guest mode tap
        ip address add {HOST}/24 dev guest
        ip link set guest up
        """
    )
    logs = build / "log"
    shutil.rmtree(logs, ignore_errors=True)
    logs.mkdir()
    guest = remote.Remote(GUEST)
    with tempfile.TemporaryDirectory(dir=build) as scratch:
        disk = _create_disk(build, Path(scratch))
        programs.start("guest", _qemu_command(build, disk, shared), str(logs / "console.log"))
        try:
            remote.eventually_in_guest(lambda: is_up(Host(), "guest", guest), "the guest")
            yield guest
            for name, text in guest.call(user_actions.logs).items():
                (logs / name).write_text(text)
        finally:
            programs.send_signal("guest", signal.SIGKILL)
            programs.wait("guest")


def _create_disk(build: Path, scratch: Path) -> Path:
    """The virtual environment keeps its path, because its scripts name their interpreter."""
    root, disk, venv = scratch / "root", scratch / "disk.raw", build / "guest-venv"
    for source, target in ((build / "root", root), (venv, root / venv.relative_to("/"))):
        shutil.copytree(source, target, symlinks=True, copy_function=os.link)
    for module in (harness, wait, programs, remote, user_actions):
        copy = root / Path(str(module.__file__)).resolve().relative_to(ROOT)
        copy.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(str(module.__file__), copy)
    programs.shell(f"mkfs.ext4 -q -d {root} {disk} 6G")
    return disk


def _qemu_command(build: Path, disk: Path, shared: Path) -> list[str]:
    (kernel,) = build.glob("kernel/boot/vmlinuz-*")
    parameters = (
        "console=ttyAMA0 quiet panic=-1 norandmaps mitigations=off init_on_alloc=0 "
        f"ADDRESS={GUEST} PORT={remote.PORT} SHARED={shared} VENV={build}/guest-venv"
    )
    # fmt: off
    return [
        "qemu-system-aarch64", "-machine", "virt", "-cpu", os.environ["QEMU_CPU"], "-m", "3072",
        "-nodefaults", "-no-user-config", "-no-reboot", "-display", "none", "-serial", "stdio",
        "-kernel", str(kernel), "-initrd", str(build / "initramfs.cpio"), "-append", parameters,
        "-drive", f"file={disk},format=raw,if=none,id=disk,cache=unsafe",
        "-device", "virtio-blk-pci,drive=disk",
        "-netdev", "tap,id=net,ifname=guest,script=no,downscript=no",
        "-device", "virtio-net-pci,netdev=net,romfile=",
        "-fsdev", f"local,id=shared,path={shared},security_model=none",
        "-device", "virtio-9p-pci,fsdev=shared,mount_tag=shared",
    ]
    # fmt: on
