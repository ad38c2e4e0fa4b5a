"""What the helper process can do: probe, make, check, mount, grow, trim, unmount. All of it blocks.

Owns: the commands and what their outcomes mean; ext4.py and xfs.py know the file systems.
staging.py decides whether a device may be formatted. Invariants: a probe that could not read is
an error and never "nothing found"; no file system is created where a probe finds anything.
"""

from __future__ import annotations

import contextlib
import ctypes
import errno
import mmap
import os
import re
import stat
import time
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

from csi_driver.mounter import ext4, mount_options, thawing, xfs
from csi_driver.mounter.programs import (
    CHECK_SECONDS,
    LONG_SECONDS,
    QUICK_SECONDS,
    CommandError,
    run,
    summary,
)
from curve_py.base.types import BLOCK_BYTES, SECTOR_BYTES
from curve_py.linux import kernel_ublk
from curve_py.linux.device_users import describe_users
from curve_py.linux.luks.mappings import is_mapping
from curve_py.linux.mount_table import lines_mentioning, parse_mount_table

_libc = ctypes.CDLL(None, use_errno=True)
_MNT_DETACH, _UMOUNT_NOFOLLOW = 2, 8
_OPEN_TREE, _OPEN_TREE_CLONE, _AT_FDCWD = 428, 1, -100
_BOUND_ATTRIBUTE = "trusted.curve.bound"
_DISCARD_ATTRIBUTE = "trusted.curve.discard"
_EDGE_BYTES = 1 << 20
_TRIM_BYTES = 4 << 30
_TRIM_SECONDS = 60.0  # of one part; the volume is held meanwhile
# What mount prints for EUCLEAN, EBADMSG, EIO and EINVAL, with which the kernel rejects damage.
_DAMAGE = re.compile(r"needs cleaning|Bad message|can't read superblock|bad superblock")
_BUSY_TRIES, _BUSY_PAUSE_SECONDS = 20, 0.05


def probe(device: str, seconds: float = QUICK_SECONDS) -> str:
    """The type of what is on it; empty for nothing. Raises when that cannot be told.

    Nothing is also what a mkfs leaves that was cut off, and nobody can mount: mkfs.ext4 writes the
    superblock last, mkfs.xfs then takes back the mark in it that it is at work.
    """
    # A stalled device stops this thread here. A blkid that was killed at its time limit would hold
    # the device's open lock, and so block `sync` and lsblk on the whole node.
    _read_edges(device)
    return _content(device, seconds)


def _content(device: str, seconds: float) -> str:
    code, output = run(["blkid", "-p", "-o", "export", device], seconds, accepted=(0, 2, 8))
    _read_edges(device)  # blkid says 2 for nothing found, and also for what it could not read
    if code == 8:
        return "several signatures"
    found = dict(line.split("=", 1) for line in output.splitlines() if "=" in line)
    kind = found.get("TYPE", "")
    if not kind and "PTTYPE" in found:
        kind = f"partition table {found['PTTYPE']}"
    if not kind and code == 0:
        kind = "an unknown signature"
    return "" if kind == "xfs" and xfs.is_half_made(device) else kind


def _read_edges(device: str) -> None:
    try:
        with open(device, "rb", buffering=0) as file:
            size = file.seek(0, os.SEEK_END)
            for offset in (0, max(0, size - _EDGE_BYTES)):
                file.seek(offset)
                if not file.read(min(size, _EDGE_BYTES)):
                    raise CommandError("failed", f"{device} cannot be read.")
    except OSError as error:
        raise CommandError("failed", f"{device} cannot be read: {error.strerror}.") from None


def make_file_system(
    device: str, kind: str, uuid: str, options: Sequence[str] = (), seconds: float = LONG_SECONDS
) -> None:
    """Formats the device, over the remains of an interrupted attempt. Raises "refused" if it has
    content that may have been used, because the metaservers can have forgotten that use
    (docs/guides/recovery.md).
    """
    if found := _content(device, seconds):
        raise CommandError("refused", f"{device} has {found} on it: no file system is made there.")
    if not is_mapping(device):  # where discarded sectors would read as random bytes
        run(["blkdiscard", device], seconds)
    try:
        (xfs.make if kind == "xfs" else ext4.make)(device, uuid, [*options], seconds)
    except CommandError as error:
        if not options or error.kind != "failed":
            raise
        raise CommandError(
            "refused",
            f"{error.message} The volume's mkfsOptions are '{' '.join(options)}'. If they are the "
            "cause, correct the StorageClass and create the claim again.",
        ) from None


def format_bytes(
    device: str, kind: str, options: Sequence[str], seconds: float = QUICK_SECONDS
) -> int:
    """At most how much `make_file_system` and `allocate_log` allocate in the pool."""
    return (xfs.format_bytes if kind == "xfs" else ext4.format_bytes)(device, [*options], seconds)


def allocate_log(device: str, kind: str, seconds: float = QUICK_SECONDS) -> None:
    """Every block of the volume that the file system's log is in, by writing a sector of each as it
    is. When others have filled the pool, a file system whose log finds no space stops, also for
    those who only overwrite.
    """
    file = _claimed(device, os.O_RDWR)
    try:
        offsets = _log_offsets(device, kind, seconds)
        # What is cached may be older: a mounted file system writes past the device's cache.
        os.posix_fadvise(file, 0, 0, os.POSIX_FADV_DONTNEED)
        for offset in offsets:  # all are read at once
            os.posix_fadvise(file, offset, SECTOR_BYTES, os.POSIX_FADV_WILLNEED)
        for offset in offsets:
            os.pwrite(file, os.pread(file, SECTOR_BYTES, offset), offset)
        os.fsync(file)
    except OSError as error:
        raise CommandError(
            "failed", f"The log of {device} cannot be written: {error.strerror}."
        ) from None
    finally:
        os.close(file)


def _log_offsets(device: str, kind: str, seconds: float) -> list[int]:
    """The byte offsets of the volume's blocks that hold the file system's log or journal."""
    size, blocks = (xfs.log_blocks if kind == "xfs" else ext4.journal_blocks)(device, seconds)
    return sorted({block * size // BLOCK_BYTES * BLOCK_BYTES for block in blocks})


def check(device: str, kind: str, seconds: float = CHECK_SECONDS) -> None:
    """Checks a file system before it is mounted for writing. XFS checks itself when the mount
    replays its log. Raises "damaged", or "refused" if the device is in use.
    """
    check_unclaimed(device)
    if kind == "ext4":
        ext4.check(device, seconds)


def check_unclaimed(device: str) -> None:
    """Raises "refused" while a file system, LVM or another exclusive user holds the device."""
    os.close(_claimed(device, os.O_RDONLY))


def thaw_unmounted(device: str, kind: str) -> bool:
    """Frees a device from a frozen file system without mounts, and returns whether it did."""
    try:
        check_unclaimed(device)
    except CommandError as error:
        return error.kind == "refused" and thawing.thaw_device(device, kind)
    return False


def _claimed(device: str, flags: int) -> int:
    """A descriptor that keeps others from mounting it. Raises "refused" where it is mounted, also
    in a mount namespace that this process does not see.
    """
    try:
        return os.open(device, flags | os.O_EXCL | os.O_CLOEXEC)
    except OSError as error:
        if error.errno == errno.EBUSY:
            users = describe_users(os.stat(device).st_rdev)
            message = f"{device} is in use on this node: unmount it there first. {users}"
            raise CommandError("refused", message.strip()) from None
        raise CommandError("failed", f"{device} cannot be opened: {error.strerror}.") from None


def grow_unmounted(device: str, seconds: float = CHECK_SECONDS / 4) -> bool:
    """Grows an ext4 where this process could not grow it mounted, and returns whether it did."""
    return not may_grow_ext4() and ext4.grow_unmounted(device, seconds)


def mount(
    source: str, target: str, kind: str, options: list[str], seconds: float = LONG_SECONDS - 5
) -> None:
    """Raises CommandError "damaged", or "refused" for options that the kernel does not take."""
    _note(target, _DISCARD_ATTRIBUTE, mount_options.discard_choice(options).encode())
    chosen = ["-o", ",".join(options)] if options else []
    try:
        run(["mount", "-t", kind, *chosen, source, target], seconds)
    except CommandError as error:
        if error.kind != "failed":
            raise
        cause = _why_not_mounted(source, kind, options, error)
        raise CommandError("damaged" if _DAMAGE.search(cause) else "refused", cause) from None


def _why_not_mounted(source: str, kind: str, flags: list[str], error: CommandError) -> str:
    options = mount_options.split_options(flags)
    said = summary(mount_options.without_values(error.output, options)) or error.message
    if re.search(r"cannot mount \S+ read-only", error.message):  # a journal that is to be replayed
        return f"{said} Its last user did not unmount it: it has to be mounted for writing once."
    if refused := mount_options.refused_option(source, kind, options):
        return (
            f"{kind} refuses the mount option '{mount_options.name_of(refused)}' on this node. "
            "Correct mountOptions in the PersistentVolume, and in the StorageClass for new volumes."
        )
    names = ", ".join(map(mount_options.name_of, options))
    return f"{said} Its options were {names}." if options else said


def bind(source: str, target: str, read_only: bool, seconds: float = QUICK_SECONDS / 2 - 1) -> None:
    """Notes `read_only` on the target first, for `bound_read_only`."""
    _note(target, _BOUND_ATTRIBUTE, b"ro" if read_only else b"rw")
    run(["mount", "--bind", source, target], seconds)
    if read_only:
        try:
            make_read_only(target, seconds)
        except CommandError:
            unmount(target, lazily=False)
            raise


def bound_read_only(target: str) -> bool | None:
    """What `bind` was asked for at `target`; None if there is no note of it.

    The mount table cannot tell. A bind mount is made read-only in a second step, which a killed
    driver may have missed, and which does not propagate to other mount namespaces.
    """
    note = _noted(target, _BOUND_ATTRIBUTE)
    return None if note is None else note == b"ro"


def keeps_free_space(target: str) -> bool:
    """Whether `mount` was given `nodiscard` at `target`. The mount table does not show that."""
    return _noted(target, _DISCARD_ATTRIBUTE) == b"nodiscard"


def _note(target: str, attribute: str, value: bytes) -> None:
    """Sets an extended attribute of `target`. Call it before anything is mounted there."""
    with contextlib.suppress(OSError):  # the node's file system may have no extended attributes
        os.setxattr(target, attribute, value, follow_symlinks=False)


def _noted(target: str, attribute: str) -> bytes | None:
    directory, name = os.path.split(target)
    # A copy of the directory's mount, without the mounts on it, shows what the target covers.
    copy = _libc.syscall(
        _OPEN_TREE, _AT_FDCWD, os.fsencode(directory), _OPEN_TREE_CLONE | os.O_CLOEXEC
    )
    if copy < 0:
        return None
    try:
        return os.getxattr(f"/proc/self/fd/{copy}/{name}", attribute, follow_symlinks=False)
    except OSError:
        return None
    finally:
        os.close(copy)


def make_read_only(target: str, seconds: float = QUICK_SECONDS / 2) -> None:
    run(["mount", "-o", "remount,bind,ro", target], seconds)


def unmount(target: str, lazily: bool) -> None:
    """The uppermost mount there. Raises CommandError "busy" or "missing"."""
    thawing.thaw_before_unmount(parse_mount_table(mount_lines()), target, is_dead=lazily)
    flags = _UMOUNT_NOFOLLOW | (_MNT_DETACH if lazily else 0)
    for _ in range(_BUSY_TRIES):  # even a statfs, ours or a monitor's, holds the mount for a moment
        if _libc.umount2(os.fsencode(target), flags) == 0:
            return
        if (number := ctypes.get_errno()) != errno.EBUSY:
            break
        time.sleep(_BUSY_PAUSE_SECONDS)
    kind = {errno.EBUSY: "busy", errno.EINVAL: "missing", errno.ENOENT: "missing"}.get(
        number, "failed"
    )
    raise CommandError(kind, f"{target} cannot be unmounted: {os.strerror(number)}.")


def grow(device: str, kind: str, target: str, seconds: float = LONG_SECONDS) -> None:
    """Grows a mounted file system to the size of its device, if it is smaller."""
    if kind == "xfs":
        xfs.grow_mounted(device, target, seconds)
    else:
        ext4.grow_mounted(device, seconds)


def growth_bytes(device: str, kind: str, target: str, seconds: float = QUICK_SECONDS) -> int:
    """At most how much `grow` or `grow_unmounted` allocates in the pool."""
    if kind == "xfs":
        return xfs.growth_bytes(device, target, seconds)
    return ext4.growth_bytes(device, seconds)


def may_grow_ext4() -> bool:
    """Whether this process can grow an ext4 that is mounted."""
    return ext4.may_grow_mounted()


def trim(target: str, offset: int, length: int | None, seconds: float = _TRIM_SECONDS) -> int:
    """Bytes that were given back, of that part of the file system; `length` None: to its end."""
    part = ["--offset", str(offset)]
    part += [] if length is None else ["--length", str(length)]
    _, output = run(["fstrim", "--verbose", *part, target], seconds)
    found = output.partition("(")[2].partition(" ")[0]
    return int(found) if found.isdigit() else 0


def sync(target: str, seconds: float) -> None:
    """Writes the mount's dirty data to its device or server. Raises CommandError."""
    run(["sync", "--file-system", target], seconds)


def trim_step(target: str, kind: str, seconds: float = QUICK_SECONDS / 2) -> int:
    """Bytes of a part that `trim` does at a time.

    xfs gives back a free extent as a whole for every part that it reaches into, but none is in two
    allocation groups: whole groups.
    """
    if kind != "xfs":
        return _TRIM_BYTES
    layout = xfs.read_layout(target, seconds)
    group_bytes = layout.group_blocks * layout.block_bytes
    return group_bytes * max(1, _TRIM_BYTES // group_bytes)


def usage(target: str) -> dict[str, int]:
    """Raises CommandError "dead" if the file system has shut down, or its device is gone."""
    try:
        _check_running(target)
        found = os.statvfs(target)
    except OSError as error:
        raise _of_os_error(target, error) from None
    return {
        "total_bytes": found.f_blocks * found.f_frsize,
        "available_bytes": found.f_bavail * found.f_frsize,
        "used_bytes": (found.f_blocks - found.f_bfree) * found.f_frsize,
        "total_inodes": found.f_files,
        "available_inodes": found.f_favail,
        "used_inodes": found.f_files - found.f_ffree,
    }


def _check_running(target: str) -> None:
    """A file system that has shut down still answers statfs. XFS then fails stat. ext4 fails
    getxattr, which is all that shows it before Linux 6.15. Neither call waits for a freeze.
    """
    number = os.stat(target).st_dev
    name = Path(f"/sys/dev/block/{os.major(number)}:{os.minor(number)}").resolve().name
    if Path("/sys/fs/ext4", name).exists():  # on XFS, getxattr can wait for the log
        try:
            os.getxattr(target, _BOUND_ATTRIBUTE)
        except OSError as error:
            if error.errno == errno.EIO:
                raise


def look(path: str, follow: bool = True) -> tuple[str, tuple[int, int], int]:
    """The kind, device number and size of what is at a path; `follow`: where a link leads. The kind
    is "missing", "directory", "file", "device", "link" or "other".

    Raises CommandError "dead" for the remains of a mount whose device is gone.
    """
    try:
        found = os.stat(path, follow_symlinks=follow)
        device = os.major(found.st_rdev), os.minor(found.st_rdev)
        size = found.st_size
        if stat.S_ISBLK(found.st_mode):
            with open(path, "rb", buffering=0) as file:
                size = file.seek(0, os.SEEK_END)
    except (FileNotFoundError, NotADirectoryError):
        return "missing", (0, 0), 0
    except OSError as error:
        raise _of_os_error(path, error) from None
    kind = next((name for is_kind, name in _KINDS if is_kind(found.st_mode)), "other")
    return kind, device, size


def try_reading(device: str) -> None:
    """Raises CommandError "dead" if the device fails. It bypasses the cache, so it may wait."""
    try:
        with contextlib.ExitStack() as stack:
            descriptor = os.open(device, os.O_RDONLY | os.O_DIRECT | os.O_CLOEXEC)
            stack.callback(os.close, descriptor)
            os.readv(descriptor, [stack.enter_context(mmap.mmap(-1, SECTOR_BYTES))])
    except OSError as error:
        raise _of_os_error(device, error) from None


_KINDS: tuple[tuple[Callable[[int], bool], str], ...] = (
    (stat.S_ISBLK, "device"),
    (stat.S_ISDIR, "directory"),
    (stat.S_ISREG, "file"),
    (stat.S_ISLNK, "link"),
)
_DEAD = (
    errno.ENOTCONN,
    errno.ESTALE,
    errno.EIO,
    errno.ENODEV,
    errno.ENXIO,
    errno.ESHUTDOWN,
)


def _of_os_error(path: str, error: OSError) -> CommandError:
    kind = "dead" if error.errno in _DEAD else "failed"
    return CommandError(kind, f"{path}: {error.strerror}.")


def canonical(path: str) -> str:
    """The path as the mount table writes it. Its last part is not resolved, because a dead mount
    may be there.
    """
    directory, name = os.path.split(os.path.normpath(path))
    return os.path.join(os.path.realpath(directory), name)


def make_directory(path: str) -> None:
    """Creates an empty directory to mount on, with its parents. Raises "occupied" if something else
    is at that path.
    """
    with _of_making(path):
        Path(path).parent.mkdir(mode=0o750, parents=True, exist_ok=True)
        try:
            os.mkdir(path, 0o750)
        except FileExistsError:
            if not stat.S_ISDIR(os.lstat(path).st_mode):
                raise CommandError("occupied", f"{path} is not a directory.") from None
            if os.listdir(path):
                raise CommandError("occupied", f"{path} is not empty.") from None


def renew_directory(path: str) -> None:
    """Removes an unused mount point and creates it again. Otherwise a Pod that has copied this
    node's mounts through a host path would keep the earlier mount, and the device would stay in
    use.
    """
    with contextlib.suppress(OSError):  # it is not there, not empty, or something is mounted
        found = os.lstat(path)
        os.rmdir(path)
        os.mkdir(path)
        os.chmod(path, stat.S_IMODE(found.st_mode))
        os.chown(path, found.st_uid, found.st_gid)


def make_file(path: str) -> None:
    """Creates an empty file to mount a device on, with its parent directories."""
    with _of_making(path):
        Path(path).parent.mkdir(mode=0o750, parents=True, exist_ok=True)
        try:
            os.close(os.open(path, os.O_CREAT | os.O_EXCL | os.O_WRONLY | os.O_CLOEXEC, 0o640))
        except FileExistsError:
            found = os.lstat(path)
            if not stat.S_ISREG(found.st_mode) or found.st_size:
                raise CommandError("occupied", f"{path} is not an empty file.") from None


@contextlib.contextmanager
def _of_making(path: str) -> Iterator[None]:
    try:
        yield
    except (FileExistsError, NotADirectoryError):
        raise CommandError("occupied", f"{path} is below something that is a file.") from None
    except OSError as error:
        raise CommandError("failed", f"{path} cannot be made: {error.strerror}.") from None


def remove(path: str) -> None:
    """What make_directory or make_file made. Nothing there is no error; what is not empty, or is
    neither, stays and is "occupied".
    """
    try:
        found = os.lstat(path)
        if stat.S_ISDIR(found.st_mode):
            os.rmdir(path)
        elif stat.S_ISREG(found.st_mode) and not found.st_size:
            os.unlink(path)
        else:
            raise CommandError("occupied", f"{path} is not what a volume was mounted on; it stays.")
    except FileNotFoundError:
        pass
    except OSError as error:
        occupied = error.errno in (errno.ENOTEMPTY, errno.EEXIST, errno.EBUSY)
        raise CommandError(
            "occupied" if occupied else "failed", f"{path} cannot be removed: {error.strerror}."
        ) from None


def mount_lines(mentioning: str = "") -> str:
    table = Path("/proc/self/mountinfo").read_bytes().decode(errors="surrogateescape")
    return lines_mentioning(table, mentioning)


def backing_file(number: tuple[int, int]) -> str:
    """What a loop, nbd, ublk, NVMe or dm-crypt device says it is a device of; empty for others."""
    entry = os.path.realpath(f"/sys/dev/block/{number[0]}:{number[1]}")
    if ublk := re.search(r"/ublkb(\d+)$", entry):
        try:
            info = kernel_ublk.info(int(ublk[1]))
        except OSError as error:
            text = (
                f"/dev{ublk[0]} cannot be identified: {error}. The driver needs io_uring and /dev."
            )
            raise CommandError("failed", text) from None
        return info.mark if info else ""
    for name in ("loop/backing_file", "backend", "wwid", "dm/name"):
        with contextlib.suppress(OSError):
            return Path(entry, name).read_text().strip()
    return ""
