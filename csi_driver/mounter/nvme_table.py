"""What the kernel's NVMe/TCP initiator has connected, as sysfs shows it.

Reading sysfs sends no command to a target, so it does not wait for a gateway. Controllers and disks
can disappear at any moment, and one that does is left out. Any thread.
"""

from __future__ import annotations

import contextlib
from dataclasses import dataclass
from pathlib import Path

SUBSYSTEMS = Path("/sys/class/nvme-subsystem")
_SYSFS_SECTOR_BYTES = 512


@dataclass(frozen=True, slots=True)
class Controller:
    """One path to a subsystem."""

    name: str  # such as nvme3; the kernel reuses names
    host_nqn: str
    ip: str
    port: int
    state: str  # live, connecting, resetting, deleting, ...
    ana_state: str = ""  # empty until the kernel has found the namespace on this path
    size_bytes: int = 0

    @property
    def is_live(self) -> bool:
        return self.state == "live"

    @property
    def carries_io(self) -> bool:
        return self.is_live and self.ana_state in ("optimized", "non-optimized")


@dataclass(frozen=True, slots=True)
class Disk:
    """The multipath device of a namespace."""

    name: str  # such as nvme3n1
    uuid: str
    major: int
    minor: int
    size_bytes: int
    read_only: bool


@dataclass(frozen=True, slots=True)
class Subsystem:
    nqn: str
    controllers: tuple[Controller, ...]
    disks: tuple[Disk, ...]


def read_subsystems(nqn: str = "", root: Path = SUBSYSTEMS) -> list[Subsystem]:
    """The subsystems that have a TCP controller: all of them, or the one named `nqn`."""
    found = []
    for directory in sorted(root.glob("nvme-subsys*")):
        with contextlib.suppress(OSError):
            name = _text(directory / "subsysnqn")
            if nqn in ("", name):
                found.append(_subsystem(name, directory))
    return [each for each in found if each.controllers]


def _subsystem(nqn: str, directory: Path) -> Subsystem:
    controllers, disks = [], []
    for entry in sorted(directory.glob("nvme[0-9]*")):
        with contextlib.suppress(OSError):
            if not entry.name.removeprefix("nvme").isdigit():
                disks.append(_disk(entry))
            elif _text(entry / "transport") == "tcp":
                controllers.append(_controller(entry))
    return Subsystem(nqn, tuple(controllers), tuple(disks))


def _controller(directory: Path) -> Controller:
    address = dict(part.partition("=")[::2] for part in _text(directory / "address").split(","))
    ana_state, size_bytes = "", 0
    with contextlib.suppress(OSError):
        for path in directory.glob("nvme*c*n*"):
            ana_state, size_bytes = _text(path / "ana_state"), _size_bytes(path)
    port = address.get("trsvcid", "")
    return Controller(
        directory.name,
        _text(directory / "hostnqn"),
        address.get("traddr", ""),
        int(port) if port.isdecimal() else 0,
        _text(directory / "state"),
        ana_state,
        size_bytes,
    )


def _disk(directory: Path) -> Disk:
    major, minor = map(int, _text(directory / "dev").split(":"))
    # Reading `uuid` instead would make the kernel log a warning for a disk that has none.
    uuid = _text(directory / "wwid").removeprefix("uuid.")
    read_only = _text(directory / "ro") == "1"
    return Disk(directory.name, uuid, major, minor, _size_bytes(directory), read_only)


def _size_bytes(directory: Path) -> int:
    return int(_text(directory / "size")) * _SYSFS_SECTOR_BYTES


def _text(path: Path) -> str:
    return path.read_text(errors="replace").strip()
