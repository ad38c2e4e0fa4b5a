"""Copies a file system with rsync, and verifies the copy.

Every file is compared byte by byte, mostly while the application runs. A comparison yields a
receipt: a digest of the path and of both files' inode numbers and change times, which no program
can set. The last pass compares only the files without a valid receipt. Between the passes, the
receipts are in a file on the new volume. Losing them costs only time.
"""

from __future__ import annotations

import errno
import hashlib
import os
import re
import stat
import subprocess
import time
from pathlib import Path
from typing import NamedTuple

from curve_py.errors import ConflictError, CorruptError, CurveIoError, NoSpaceError
from curve_py.linux.programs import signal_remark
from curve_py.parsing.sizes import format_size

RECEIPTS = ".curve-move-in"
CLOCK_TICK_SECONDS = 1.1  # The coarsest change times, those of old ext4 inodes, count seconds.
# File systems on which every write moves the change time, as `stat -f` names them.
TRACKS_CHANGES = ("ext2/ext3", "xfs", "btrfs", "nfs")
_RECEIPT_BYTES = 16
_RSYNC = (
    *("rsync", "--archive", "--hard-links", "--acls", "--xattrs", "--sparse", "--numeric-ids"),
    *("--delete-before", "--modify-window=-1", f"--exclude=/{RECEIPTS}"),
    # The node sets SELinux labels, and system.* is private to each kind of file system.
    *("--filter=-x security.selinux", "--filter=-x system.*"),
)
# Errors that a running application causes by deleting, replacing or truncating a file.
_RACES = {errno.ENOENT, errno.ENOTDIR, errno.EISDIR, errno.ELOOP, errno.ESTALE, errno.ENODATA}


class _Stamp(NamedTuple):
    inode: int
    changed_ns: int
    modified_ns: int
    size_bytes: int
    link_count: int
    mode: int

    @classmethod
    def of(cls, s: os.stat_result) -> _Stamp:
        return cls(s.st_ino, s.st_ctime_ns, s.st_mtime_ns, s.st_size, s.st_nlink, s.st_mode)


class TreeCopy:
    def __init__(self, old: str, new: str) -> None:
        self._old, self._new, self._file = old, new, Path(new, RECEIPTS)
        if os.path.lexists(Path(old, RECEIPTS)):
            raise ConflictError(f"The copier needs the name /{RECEIPTS}.", "Rename that file.")
        kept = self._file.read_bytes() if self._file.exists() else b""
        self._receipts = {kept[n : n + _RECEIPT_BYTES] for n in range(0, len(kept), _RECEIPT_BYTES)}

    def first(self) -> None:
        """Copies a tree that is in use. The second round catches up with the long first one."""
        for _ in range(2):
            files = self._scan_old(is_live=True)
            # A write after the comparison must change the stamp. So the clock has to move on, and
            # mapped pages have to be clean, because only the first write to one is noticed.
            time.sleep(CLOCK_TICK_SECONDS)
            _run("sync", "--file-system", self._old)
            self._round(files, is_live=True)
            self._file.write_bytes(b"".join(self._receipts))

    def last(self) -> None:
        """Returns only if the new tree is durable, and equals the old one."""
        self._file.unlink(missing_ok=True)
        if _run("stat", "--file-system", "--format=%T", self._old) not in TRACKS_CHANGES:
            self._receipts.clear()
        files = self._scan_old(is_live=False)
        # rsync skips a changed file that kept its size and time, until a round deletes its copy.
        differing = self._round(files, is_live=False) and self._round(files, is_live=False)
        # A share ignores the times of symbolic links.
        differing += self._rsync("--dry-run", "--itemize-changes", "--omit-link-times").splitlines()
        if self._scan_old(is_live=False) != files:
            raise ConflictError(
                "The old volume has changed although the claim's Pods are stopped.",
                "Stop the other program that writes to it, and repeat the command.",
            )
        if differing:
            raise CorruptError(
                f"The copy differs from the old volume: {differing[:5]}.",
                "Check `curve health`, and that the class's file system can store these files.",
            )

    def _scan_old(self, is_live: bool) -> dict[str, _Stamp]:
        files, used = _scan(self._old, revalidate=not is_live)
        found = os.statvfs(self._new)
        if used > (space := found.f_blocks * found.f_frsize):
            raise NoSpaceError(
                f"The files take {format_size(used)}, but the new volume has {format_size(space)}."
            )
        return files

    def _round(self, files: dict[str, _Stamp], is_live: bool) -> list[str]:
        """Copies and compares. Returns the files that differ, whose copies it has deleted."""
        self._delete_outdated(files)
        print(f"Copying what is new among {len(files)} files.", flush=True)
        self._rsync(is_live=is_live)
        _run("sync", "--file-system", self._new)
        receipts, differing, compared = set(), [], 0
        for path, copy in _scan(self._new)[0].items():
            if path not in files or not stat.S_ISREG(copy.mode):
                continue
            receipt = _receipt(path, files[path], copy)
            compared += receipt not in self._receipts
            if receipt in self._receipts or self._is_equal(path, files[path]):
                receipts.add(receipt)
            else:
                differing.append(path)
                os.unlink(self._new + path)
        self._receipts = receipts
        print(f"Compared {compared} files, of which {len(differing)} have changed.", flush=True)
        return differing

    def _delete_outdated(self, files: dict[str, _Stamp]) -> None:
        """rsync would need space for two versions of a file, and never separates hard links."""
        for path, copy in _scan(self._new)[0].items():
            if not (old := files.get(path)) or _receipt(path, old, copy) in self._receipts:
                continue
            looks_equal = (old.size_bytes, old.modified_ns) == (copy.size_bytes, copy.modified_ns)
            if copy.link_count > 1 or not looks_equal:
                os.unlink(self._new + path)

    def _is_equal(self, path: str, stamp: _Stamp) -> bool:
        try:
            with (
                open(self._old + path, "rb", opener=_open) as old,
                open(self._new + path, "rb") as new,
            ):
                if _Stamp.of(os.fstat(old.fileno())) != stamp:
                    return False
                os.posix_fadvise(new.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
                while piece := old.read(1 << 20):
                    if new.read(len(piece)) != piece:
                        return False
                return not new.read(1)
        except OSError as error:
            if error.errno not in _RACES:
                raise
            return False

    def _rsync(self, *flags: str, is_live: bool = False) -> str:
        return _run(*_RSYNC, *flags, f"{self._old}/", f"{self._new}/", may_race=is_live)


def _scan(root: str, revalidate: bool = False) -> tuple[dict[str, _Stamp], int]:
    """The stamps of everything but directories, and the bytes that these files occupy."""
    files, used_bytes, pending = {}, 0, [""]
    while pending:
        path = pending.pop()
        try:
            found = os.lstat(root + path)
            if stat.S_ISDIR(found.st_mode):
                pending += (f"{path}/{name}" for name in os.listdir(root + path))
                continue
            if revalidate and stat.S_ISREG(found.st_mode):
                # NFS may answer from its cache until the file is opened.
                os.close(_open(root + path, os.O_RDONLY))
                found = os.lstat(root + path)
            files[path] = _Stamp.of(found)
            used_bytes += min(found.st_size, found.st_blocks * 512) // max(found.st_nlink, 1)
        except OSError as error:
            if revalidate or error.errno not in _RACES:
                raise
    return files, used_bytes


def _open(path: str, flags: int) -> int:
    return os.open(path, flags | os.O_NOFOLLOW | os.O_NONBLOCK)


def _receipt(path: str, old: _Stamp, new: _Stamp) -> bytes:
    return hashlib.blake2b(ascii((path, *old, *new)).encode(), digest_size=_RECEIPT_BYTES).digest()


def _run(*command: str, may_race: bool = False) -> str:
    done = subprocess.run(command, capture_output=True, text=True, errors="replace")
    codes = {int(code) for code in re.findall(r"\((\d+)\)$", done.stderr, re.MULTILINE)}
    # rsync reports a partial transfer, or trips at its very end if hard links have vanished.
    is_partial = done.returncode in (23, 24) or "Invalid packet at end of run" in done.stderr
    if done.returncode and not (may_race and is_partial and codes <= _RACES):
        errors = re.sub(r"file has vanished: .*\n", "", done.stderr)
        errors += signal_remark(command[0], done.returncode)
        raise CurveIoError(f"{command[0]} failed: {errors[-1200:].strip()}")
    return done.stdout.strip()
