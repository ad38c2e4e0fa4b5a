"""Finds and detaches the loop devices of the test bed. They belong to no namespace and outlive it.

Other programs on the machine have loop devices too, some of them Curve's. A device counts as the
bed's only if a node's own files name its backing file.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
from collections.abc import Mapping, Sequence
from pathlib import Path

from harness.kubernetes.bed.commands import eventually_on_bed, run
from harness.kubernetes.bed.machine import Machine

_LOOP_CLR_FD = 0x4C01
_LOOP_CTL_REMOVE = 0x4C81
_CURVE_PREFIX = "/curve:"  # native/export/loop_device.h


def _attached() -> dict[str, str]:
    """Maps each attached device, such as "loop3", to its backing file."""
    found = {}
    for path in Path("/sys/block").glob("loop*/loop/backing_file"):
        with contextlib.suppress(OSError):  # detached meanwhile
            found[path.parts[3]] = path.read_text().strip().removesuffix(" (deleted)")
    return found


def _belongs_to(node: Machine, backing_file: str) -> bool:
    if backing_file.startswith(_CURVE_PREFIX):
        uuid = backing_file.removeprefix(_CURVE_PREFIX)
        records = node.directory / "lib/curve-agent"
        return bool(run("grep", "-rlF", "--", uuid, records, check=False))
    # The kubelet holds each raw block volume open with a loop device of its own.
    is_kubelets = backing_file.startswith("/var/lib/kubelet/")
    return is_kubelets and (node.directory / backing_file.removeprefix("/var/")).exists()


def of_nodes(nodes: Sequence[Machine]) -> dict[str, str]:
    """Returns the nodes' devices with their backing files. Call it before the nodes stop."""
    attached = _attached()
    own = {
        device: file
        for device, file in attached.items()
        if any(_belongs_to(node, file) for node in nodes)
    }
    stacked = {name: file for name, file in attached.items() if file.removeprefix("/dev/") in own}
    return own | stacked


def detach(devices: Mapping[str, str]) -> None:
    """Detaches the devices. One that another device is stacked on goes when that one has gone."""
    for device in devices.keys() & _attached().keys():
        with contextlib.suppress(OSError):
            _ioctl(f"/dev/{device}", _LOOP_CLR_FD, 0)
    # Curve adds a device with a new, random number for each volume; the others are reused.
    for device in (name for name, file in devices.items() if file.startswith(_CURVE_PREFIX)):
        eventually_on_bed(
            lambda name=device: _remove(name),
            f"/dev/{device} to be released",
            seconds=60,
            pause_seconds=0.2,
        )


def _remove(device: str) -> bool:
    with contextlib.suppress(OSError):  # still busy
        _ioctl("/dev/loop-control", _LOOP_CTL_REMOVE, int(device.removeprefix("loop")))
    return not Path("/sys/block", device).exists()


def _ioctl(path: str, request: int, argument: int) -> None:
    descriptor = os.open(path, os.O_RDONLY)
    try:
        fcntl.ioctl(descriptor, request, argument)
    finally:
        os.close(descriptor)
