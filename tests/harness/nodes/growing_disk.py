"""A file system on a loop device over a sparse file, handled by the driver's own commands.

The tests of growth share it: tests/csi, tests/long and the guest of tests/vm. It needs root, and
imports nothing but the mount helper's code, so that it starts quickly in an emulated guest.
"""

from __future__ import annotations

import contextlib
import hashlib
import os
import random
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

from csi_driver.mounter import commands, ext4
from csi_driver.mounter.programs import CommandError, run

MIB, GIB, TIB = 1 << 20, 1 << 30, 1 << 40
UUID = "6a1c0f7e-1111-5000-8000-00000000c511"
SECONDS = 900.0


def must(*command):
    done = subprocess.run(command, check=False, capture_output=True, text=True, timeout=SECONDS)
    assert done.returncode == 0, f"{command}: {done.stdout[-2000:]}{done.stderr[-2000:]}"
    return done.stdout


class Disk:
    def __init__(self, directory: Path, kind: str, size_bytes: int) -> None:
        self.kind = kind
        self.backing = directory / "backing"
        self.target = directory / "mounted"
        self.target.mkdir()
        self.backing.touch()
        os.truncate(self.backing, size_bytes)
        self.device = must("losetup", "--find", "--show", str(self.backing)).strip()
        self.digests: dict[str, bytes] = {}

    def format(self, options=()) -> None:
        commands.make_file_system(self.device, self.kind, UUID, list(options), SECONDS)
        commands.allocate_log(self.device, self.kind, SECONDS)

    def format_classic(self, *options: str) -> None:
        """With the defaults of mkfs, as the driver's first release did."""
        if self.kind == "xfs":
            must("mkfs.xfs", "-q", "-f", "-K", *options, self.device)
            return
        journal = ["-J", "size=128"] if self.backing.stat().st_size > 16 * GIB else []
        thin = ["-m", "0", "-E", "nodiscard,assume_storage_prezeroed=1"]
        must("mkfs.ext4", "-q", "-F", *thin, *journal, *options, self.device)

    def enlarge(self, size_bytes: int) -> None:
        os.truncate(self.backing, size_bytes)
        must("losetup", "--set-capacity", self.device)

    @contextlib.contextmanager
    def mounted(self) -> Iterator[None]:
        commands.check(self.device, self.kind, SECONDS)
        options = ["nouuid"] if self.kind == "xfs" else []
        commands.mount(self.device, str(self.target), self.kind, options, SECONDS)
        try:
            yield
        finally:
            commands.unmount(str(self.target), lazily=False)
            # A mount namespace that was created meanwhile would keep the file system mounted.
            commands.renew_directory(str(self.target))

    def write(self, directory: str, files: int = 12) -> None:
        """Files of up to 256 KiB in a new directory, synced."""
        (self.target / directory).mkdir()
        chance = random.Random(directory)
        for number in range(files):
            name, data = f"{directory}/{number}", chance.randbytes(chance.randrange(256 << 10))
            with open(self.target / name, "wb") as file:
                file.write(data)
                file.flush()
                os.fsync(file.fileno())
            self.digests[name] = hashlib.md5(data).digest()

    def verify(self) -> None:
        assert self.digests
        for name, digest in self.digests.items():
            assert hashlib.md5((self.target / name).read_bytes()).digest() == digest, name

    def total_bytes(self) -> int:
        return commands.usage(str(self.target))["total_bytes"]

    def grow(self) -> None:
        """Of the mounted file system."""
        commands.grow(self.device, self.kind, str(self.target), SECONDS)

    def fsck(self) -> None:
        """Fails at any finding, and repairs nothing."""
        if self.kind == "xfs":
            must("xfs_repair", "-n", self.device)
        else:
            assert "? no" not in must("e2fsck", "-f", "-n", self.device)

    def stage_and_verify(self, size_bytes: int) -> None:
        """Grows the file system as a node without CAP_SYS_RESOURCE does, and checks the result."""
        if self.kind == "ext4":
            ext4.check(self.device, SECONDS)
            ext4.grow_unmounted(self.device, SECONDS)
            assert not ext4.grow_unmounted(self.device, SECONDS)
        with self.mounted():
            self.grow()
            assert self.total_bytes() > 0.85 * size_bytes - 70 * MIB  # less inode tables and log
            self.write(f"after-{len(self.digests)}", files=3)
            self.verify()
        self.fsck()


@contextlib.contextmanager
def disk_of(kind: str, size_bytes: int, parent: str | None = None) -> Iterator[Disk]:
    """`parent` is the directory for the sparse file; only tmpfs holds one of 16 TiB and more."""
    with tempfile.TemporaryDirectory(prefix="curve-growth-", dir=parent) as directory:
        disk = Disk(Path(directory), kind, size_bytes)
        try:
            yield disk
        finally:
            must("losetup", "--detach", disk.device)


def grow_through(kind: str, sizes, *, classic: bool, options=(), parent=None) -> None:
    """Formats at the first size, writes files, and grows to each of the other sizes."""
    with disk_of(kind, sizes[0], parent) as disk:
        if classic:
            disk.format_classic(*options)
        else:
            disk.format(options)
        with disk.mounted():
            disk.write("before")
        for size_bytes in sizes[1:]:
            disk.enlarge(size_bytes)
            disk.stage_and_verify(size_bytes)


def kill_growth_at_each_write(start_bytes, end_bytes, *, classic, stride=1, options=()) -> int:
    """Grows an ext4 offline again and again, and each time kills one of the programs at another
    write. The next staging must then succeed with all files. Returns the number of kills.
    """
    with disk_of("ext4", start_bytes) as disk:
        if classic:
            disk.format_classic(*options)
        else:
            disk.format(options)
        with disk.mounted():
            disk.write("before")
        saved, digests = disk.backing.with_name("saved"), dict(disk.digests)
        must("cp", "--sparse=always", str(disk.backing), str(saved))

        def restore() -> None:
            must("cp", "--sparse=always", str(saved), str(disk.backing))
            disk.enlarge(end_bytes)
            must("blockdev", "--flushbufs", disk.device)
            disk.digests = dict(digests)

        restore()
        kills = 0
        for program, writes in enumerate(_traced_growth(disk, None, 0)):
            # The last writes, of bitmaps, descriptors and the superblock, are never left out.
            for write in sorted({*range(1, writes + 1, stride), *range(1, writes + 1)[-8:]}):
                restore()
                with contextlib.suppress(CommandError):
                    _traced_growth(disk, program, write)
                    raise AssertionError(f"program {program} outlived its write {write}")
                try:
                    disk.stage_and_verify(end_bytes)
                except (AssertionError, CommandError) as error:
                    raise AssertionError(f"program {program}, write {write}: {error}") from error
                kills += 1
        return kills


def _traced_growth(disk: Disk, victim: int | None, fatal_write: int) -> list[int]:
    """Runs the growth's programs under strace, which kills program number `victim` as it enters
    its `fatal_write`. Returns how often each program wrote to the device.
    """
    trace, writes = disk.backing.with_name("trace"), []

    def traced(arguments, *more):
        strace = ["strace", "-o", str(trace), "-P", disk.device, "-e", "trace=write,pwrite64"]
        if len(writes) == victim:
            strace += ["-e", f"inject=write,pwrite64:signal=KILL:when={fatal_write}"]
        result = run([*strace, *arguments], *more)
        calls = [line.partition("(")[0] for line in trace.read_text().splitlines()]
        writes.append(max(calls.count("write"), calls.count("pwrite64")))  # counted apart
        return result

    ext4.run = traced
    try:
        ext4.grow_unmounted(disk.device, SECONDS)
    finally:
        ext4.run = run
    return writes
