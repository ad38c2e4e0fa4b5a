"""Where the processor time of an I/O goes, as `perf` samples the whole machine. May block.

Each sample has a call chain; the first of CLASSES that fits one of its functions takes it, so that
what the kernel does for a send counts as sending, up to the receiver's socket on the same machine.
"""

from __future__ import annotations

import contextlib
import re
import shutil
import signal
import subprocess
import time
from collections import Counter
from collections.abc import Iterable, Iterator
from pathlib import Path

from curve_py.bench.ending import child_process
from curve_py.errors import ConfigError, CurveError
from curve_py.linux.distribution import install_remedy

SAMPLES_PER_SECOND = 997  # Each processor is sampled at this rate.
_IDLE = re.compile(r"default_idle|cpuidle_enter|safe_halt|mwait_idle|acpi_idle|intel_idle")
CLASSES = (
    (
        "the disk: writes, reads, flushes, their ends",
        r"blk_|blkdev|submit_bio|iomap_|ext4_|xfs_|virtblk|nvme_",
    ),
    ("sending, to the receiver's socket", r"tcp_sendmsg|sock_sendmsg|tcp_push|net_rx_action"),
    ("receiving", r"tcp_recvmsg|sock_recvmsg|tcp_cleanup_rbuf"),
    ("sleeping and waking", r"schedule|try_to_wake_up|io_cqring_wait|futex|epoll|ttwu|newidle"),
    ("io_uring beside these", r"io_uring|io_submit_sqes|io_issue_sqe|task_work"),
    ("checksums", r"crc32"),
    ("copying in user space", r"^__?(memmove|memcpy|memset)_|^(memmove|memcpy|memset)$"),
)
KERNEL, OWN = "other work of the kernel", "code of"


class Recorder:
    """perf on the whole machine, while `recording()` lasts. Main thread."""

    def __init__(self, file: Path) -> None:
        program = shutil.which("perf")
        if program is None:
            raise ConfigError("There is no perf here.", install_remedy("perf"))
        self._program, self._file = program, file

    @contextlib.contextmanager
    def recording(self) -> Iterator[None]:
        command = [self._program, "record", "--quiet", "--all-cpus", "--call-graph=fp"]
        command += ["--event=cpu-clock", f"--freq={SAMPLES_PER_SECOND}", "--clockid=mono"]
        with child_process([*command, f"--output={self._file}"]) as child:
            yield
            child.send_signal(signal.SIGINT)
            errors = child.communicate()[1]
        if not self._file.exists():
            raise CurveError(f"perf recorded nothing: {errors.strip()}", "It wants to be root.")

    def between(self, begin_ns: int, end_ns: int, ios: int) -> dict[str, float]:
        """Microseconds per I/O by class. Times are nanoseconds since 1970; after `recording()`."""
        offset_ns = time.time_ns() - time.monotonic_ns()
        span = (begin_ns - offset_ns) / 1e9, (end_ns - offset_ns) / 1e9
        command = [self._program, "script", f"--input={self._file}", "--fields=comm,time,ip,sym"]
        with subprocess.Popen(
            command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True, errors="replace"
        ) as child:
            assert child.stdout is not None
            counts = count(samples(child.stdout), *span)
        with contextlib.suppress(OSError):
            self._file.unlink()
        each_us = 1e6 / SAMPLES_PER_SECOND / max(ios, 1)
        return {name: number * each_us for name, number in counts.most_common()}


def samples(lines: Iterable[str]) -> Iterator[tuple[str, float, list[tuple[int, str]]]]:
    """Program, seconds, call chain from the innermost function on: address and name."""
    chain: list[tuple[int, str]] = []
    program, at = "", 0.0
    for line in lines:
        if not line.strip():
            if program:
                yield program, at, chain
            program, chain = "", []
        elif line[0].isspace() and program:
            address, _, name = line.strip().partition(" ")
            chain.append((int(address, 16), name))
        else:
            program, _, rest = line.rstrip().rstrip(":").rpartition(" ")
            program, at = program.strip(), float(rest)
    if program:
        yield program, at, chain


def count(
    found: Iterable[tuple[str, float, list[tuple[int, str]]]], begin: float, end: float
) -> Counter[str]:
    """Samples by class, those of idle processors left out."""
    counts: Counter[str] = Counter()
    for program, at, chain in found:
        if begin <= at < end and (name := classify(program, chain)):
            counts[name] += 1
    return counts


def classify(program: str, chain: list[tuple[int, str]]) -> str:
    """Returns the class of a sample, or "" for an idle processor."""
    names = [name for _, name in chain]
    if names and _IDLE.search(names[0]):
        return ""
    for title, pattern in CLASSES:
        if any(re.search(pattern, name) for name in names):
            return title
    if chain and chain[0][0] >> 63:
        return KERNEL
    return f"{OWN} {program}"
