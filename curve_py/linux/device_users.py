"""Finds what holds a block device: descriptors, mounts in any namespace, swap and stacked devices.

/proc shows the processes of this PID namespace, and the mount namespaces that have one of them. A
memory mapping whose descriptor is closed is not found. This file runs as a program of its own,
because an agent that waited for its own device could not be killed. It therefore uses only the
standard library. Every function blocks.
"""

from __future__ import annotations

import contextlib
import ctypes
import errno
import fcntl
import glob
import os
import re
import select
import stat
import struct
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple, NoReturn

from curve_py.base.command_text import command_text

NAMED_MAX = 6
_COMMAND = (sys.executable, "-IS", __file__)
_SEARCH_SECONDS = 5.0
_OPEN_SECONDS = 1.0
_PATH_CHARACTERS_MAX = 250
_SENTENCE_BYTES_MAX = 2000  # it travels in gRPC's metadata
_AT_FDCWD, _AT_STATX_DONT_SYNC, _STATX_TYPE = -100, 0x4000, 1
_STATX = struct.Struct("=28xH98x4I112x")  # the mode, a node's device, and the file system's device
_LOOP_GET_STATUS64 = 0x4C05
_LOOP_INFO = struct.Struct("=16xQ208x")  # lo_rdevice
_ID = "([0-9a-f]{12})[0-9a-f]{52}"
# What the path of a cgroup says about its processes. The first match counts.
_CGROUPS = (
    (rf"pod([0-9a-f_-]{{32,36}})\b.*?{_ID}", "container {1} of the Pod with the UID {0}"),
    (rf"docker[-/]{_ID}", "Docker container {}"),
    (rf"libpod-(?:conmon-)?{_ID}", "Podman container {}"),
    (_ID, "container {}"),
    (r"/lxc(?:\.payload)?[./]([^/\n]+)", "LXC container {}"),
    (r"/machine-(?:qemu-\d+-)?([^/\n]+)\.scope", "machine {}"),
    (r"/([^/\n]+\.service)$", "{}"),
)


def describe_users(device: int) -> str:
    """A sentence that names the users of the device with this number; empty if none is found."""
    with contextlib.suppress(OSError):
        search = subprocess.Popen([*_COMMAND, "users", str(device)], stdout=subprocess.PIPE)
        try:
            return search.communicate(timeout=_SEARCH_SECONDS)[0].decode(errors="ignore")
        except subprocess.TimeoutExpired:
            search.kill()  # without waiting for it, since it may hang in the kernel
    return ""


def unused_command(path: str) -> tuple[str, ...]:
    """A command that succeeds if the device is unused and synced. Older ublk drivers remove a
    device even while it is open, and do not say whether it is.
    """
    return *_COMMAND, "unused", path


# --- Devices --------------------------------------------------------------------------------------


def _family(device: int) -> tuple[dict[int, str], list[str]]:
    """The paths of the device, its partitions and all that is stacked on them, by number; and a
    clause for each stacked device.
    """
    loops, paths, stacked = list(_loops()), {}, []
    entries = [Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}")]
    while entries:
        with contextlib.suppress(FileNotFoundError):  # it has just gone
            entry = entries.pop(0).resolve()
            number = _number((entry / "dev").read_text())
            paths[number] = _path(entry)
            above = [*entry.glob("holders/*"), *(loop for loop, below in loops if below == number)]
            stacked += [stacked_clause(each, paths[number]) for each in above]
            entries += [*above, *(each.parent for each in entry.glob("*/partition"))]
    return paths, stacked


def stacked_clause(entry: Path, below: str) -> str:
    """A host activates the LVM volumes of a guest unasked. The remedy needs none of LVM's programs,
    because a node such as Talos has no shell, and Curve's image has only dmsetup.
    """
    clause = f"{_path(entry)}, which is stacked on {below}"
    if not _read(entry / "dm/uuid").startswith("LVM-"):
        return clause
    command = command_text("dmsetup remove --noudevsync {}", _read(entry / "dm/name"))
    return f"{clause} (LVM has activated it on this host; `{command}` ends that)"


def _number(text: str) -> int:
    return os.makedev(*map(int, text.split(":")))


def _path(entry: Path) -> str:
    mapped = _read(entry / "dm/name")
    return f"/dev/mapper/{mapped}" if mapped else f"/dev/{entry.name}"


def _read(path: Path | str) -> str:
    """Empty if the file's process or device has gone, or is hidden."""
    try:
        return Path(path).read_bytes().decode(errors="replace").rstrip("\n")
    except OSError:
        return ""


def _loops() -> Iterator[tuple[Path, int]]:
    """With the number below each, because its path may be of another mount namespace."""
    for backing_file in Path("/sys/block").glob("loop*/loop/backing_file"):
        with contextlib.suppress(OSError):  # it has gone, or its backing file is dead
            if not backing_file.read_bytes().startswith(b"/curve:"):  # asking a volume may hang
                yield backing_file.parents[1], _backing_device(backing_file.parents[1])


def _backing_device(loop: Path) -> int:
    """Uses a temporary node, because a container's own /dev may have none. A child opens it, and is
    left behind if that waits for the loop device's I/O. Raises OSError.
    """
    node = f"/dev/.curve-{os.urandom(8).hex()}"
    os.mknod(node, stat.S_IFBLK | 0o600, _number((loop / "dev").read_text()))
    ours, theirs = os.pipe()
    try:
        if not os.fork():
            _send_status(node, theirs)
        os.close(theirs)
        while not select.select([ours], [], [], _OPEN_SECONDS)[0]:
            if (loop / "inflight").read_text().split() != ["0", "0"]:
                raise TimeoutError
        if not (status := os.read(ours, _LOOP_INFO.size)):
            raise FileNotFoundError
    finally:
        os.close(ours)
        os.unlink(node)
    return int(_LOOP_INFO.unpack(status)[0])


def _send_status(node: str, pipe: int) -> NoReturn:
    try:
        os.close(1)  # the caller of this program reads until it is closed
        with open(node, "rb", buffering=0) as file:
            status = fcntl.ioctl(file, _LOOP_GET_STATUS64, bytes(_LOOP_INFO.size))
        os.write(pipe, status)
    finally:
        os._exit(0)


# --- Processes ------------------------------------------------------------------------------------


def owner_of(cgroups: str) -> str:
    """The container, guest or service that /proc/PID/cgroup names; empty if it names none."""
    for pattern, words in _CGROUPS:
        if found := re.search(pattern, cgroups.replace(r"\x2d", "-"), re.MULTILINE):
            owner = words.format(*found.groups())
            return owner.replace("_", "-") if "UID" in words else owner  # systemd's spelling
    return ""


def _process(pid: int) -> str:
    owner = owner_of(_read(f"/proc/{pid}/cgroup"))
    process = f"process {pid} ({_read(f'/proc/{pid}/comm')})"
    return f"{process} in {owner}" if owner else process


def _pids() -> list[int]:
    return sorted({int(name) for name in os.listdir("/proc") if name.isdigit()} - {os.getpid()})


def _openers(paths: dict[int, str]) -> Iterator[str]:
    """Uses statx, because stat would hang on a file whose NFS or FUSE server does not answer.

    Files count too, since they keep a file system alive after a lazy unmount.
    """
    statx, found = ctypes.CDLL(None).statx, ctypes.create_string_buffer(_STATX.size)
    for pid in _pids():
        others = (b"/proc/%d/%s" % (pid, each) for each in (b"cwd", b"root", b"exe"))
        for link in (*glob.glob(b"/proc/%d/fd/*" % pid), *others):
            if statx(_AT_FDCWD, link, _AT_STATX_DONT_SYNC, _STATX_TYPE, found):
                continue
            mode, *numbers = _STATX.unpack(found.raw)
            if stat.S_ISBLK(mode) and (path := paths.get(os.makedev(*numbers[:2]))):
                yield f"{_process(pid)}, which has {path} open"
                break
            if path := paths.get(os.makedev(*numbers[2:])):
                yield f"{_process(pid)}, which uses files on {path}"
                break


# --- Mounts ---------------------------------------------------------------------------------------


class _Mount(NamedTuple):
    device: str
    point: str
    peer_groups: set[str]  # those from which an unmount reaches it


def _mounts_of(pid: int, paths: dict[int, str]) -> Iterator[_Mount]:
    for line in filter(None, _read(f"/proc/{pid}/mountinfo").split("\n")):
        fields, rest = (part.split(" ") for part in line.split(" - ", 1))
        # Btrfs states a number of its own, so only its source names the device.
        device = paths.get(_number(fields[2]), rest[1] if rest[0] == "btrfs" else "")
        if device in paths.values():
            point = re.sub(r"\\([0-7]{3})", lambda code: chr(int(code[1], 8)), fields[4])
            groups = {tag.partition(":")[2] for tag in fields[6:] if ":" in tag}
            yield _Mount(device, point[:_PATH_CHARACTERS_MAX], groups)


def _mounts(paths: dict[int, str]) -> Iterator[str]:
    """Leaves out the copies that end with a mount of the host, as sandboxed services have them."""
    of_host = list(_mounts_of(1, paths))
    yield from (f"a mount of {each.device} at {each.point}" for each in of_host)
    following = {(each.point, group) for each in of_host for group in each.peer_groups}
    first_pids: dict[str, int] = {}
    for pid in _pids():
        with contextlib.suppress(OSError):
            first_pids.setdefault(os.readlink(f"/proc/{pid}/ns/mnt"), pid)
    for pid in sorted(set(first_pids.values()) - {1}):
        for device, point, groups in _mounts_of(pid, paths):
            if following.isdisjoint((point, group) for group in groups):
                yield f"{_process(pid)}, whose mount namespace has {device} at {point}"
                break


def _swaps(paths: dict[int, str]) -> Iterator[str]:
    for name in re.findall(r"^/dev/(\S+)", _read("/proc/swaps"), re.MULTILINE):
        if (path := _path(Path("/sys/class/block", name))) in paths.values():
            yield f"the swap space on {path}"


# --- The program ----------------------------------------------------------------------------------


def _print_users(device: int) -> None:
    paths, stacked = _family(device)
    users = list(dict.fromkeys([*stacked, *_swaps(paths), *_mounts(paths), *_openers(paths)]))
    if len(users) > NAMED_MAX:
        users[NAMED_MAX:] = [f"{len(users) - NAMED_MAX} more"]
    if users:
        # A container chooses its own names, which must not steer the operator's terminal.
        text = "".join(each if each.isprintable() else "?" for each in "; by ".join(users))
        sys.stdout.buffer.write(f"It is held by {text}.".encode()[:_SENTENCE_BYTES_MAX])


def _check_unused(path: str) -> int:
    paths, stacked = _family(os.stat(path).st_rdev)
    if stacked or any(_openers(paths)):
        return 1
    try:
        descriptor = os.open(path, os.O_RDONLY | os.O_EXCL)
    except OSError as error:
        if error.errno == errno.EBUSY:
            return 1
        raise
    # A process that has just closed the device may still be writing its pages back.
    with contextlib.suppress(OSError):  # a lost device takes no writes
        os.fsync(descriptor)
    return 0


if __name__ == "__main__":
    if sys.argv[1] == "unused":
        sys.exit(_check_unused(sys.argv[2]))
    _print_users(int(sys.argv[2]))
