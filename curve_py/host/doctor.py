"""What this machine has for Curve, and which block devices it would get: `curve node doctor`.

Owns: the probes and their sentences. Looks, and changes nothing. May block for a moment: it makes
an event loop and opens devices.
"""

from __future__ import annotations

import os
import platform
import re
from collections.abc import Callable
from dataclasses import dataclass

from curve_py._native import processor
from curve_py.base.version import VERSION
from curve_py.client.core.native import start_node
from curve_py.errors import CurveError, UnsupportedError
from curve_py.linux import io_uring, kernel_nbd, kernel_ublk
from curve_py.linux.read_ahead import SYSFS_REMEDY, is_sysfs_writable
from curve_py.service import memory

_KERNEL_MIN = (6, 1)
_KERNEL_RESEND = (6, 9)  # FUSE_NOTIFY_RESEND
_KERNEL_UBLK = (6, 12)


@dataclass(frozen=True, slots=True)
class Finding:
    """One thing that was looked for."""

    name: str
    ok: bool
    detail: str
    remedy: str = ""


@dataclass(frozen=True, slots=True)
class Choice:
    """The type of device that is made where none is asked for."""

    chosen: str  # fuse, nbd, ublk; "" when none is possible
    reason: str
    replaceable: bool
    replaceable_detail: str


@dataclass(frozen=True, slots=True)
class Examination:
    """Everything, and what follows from it."""

    findings: tuple[Finding, ...]
    chosen: str
    reason: str
    replaceable: bool
    replaceable_detail: str
    version: str


def examine(wanted: str = "auto") -> Examination:
    """Examines this machine, with the privileges of this process."""
    needed, fuse, nbd = [probe_kernel(), _privilege(), probe_io_uring()], _fuse(), _nbd()
    ublk, is_preferred = probe_ublk()
    choice = _choose_ublk(needed, ublk, is_preferred, wanted) or _choose(needed, fuse, nbd, wanted)
    return Examination(
        (*needed, *fuse, nbd, ublk, _memory_lock(), _sysfs(), _processor()),
        choice.chosen,
        choice.reason,
        choice.replaceable,
        choice.replaceable_detail,
        VERSION,
    )


def check_machine(note: Callable[[str], None]) -> None:
    """Raises UnsupportedError if no service could run here with the privileges of this process."""
    if refusal := _io_uring_refusal():
        raise UnsupportedError(refusal.detail, refusal.remedy)
    if cause := processor.shortcoming():  # the native core has been loaded all the same
        note(f"Warning: {cause} {processor.REMEDY}")


def choose(wanted: str = "auto") -> Choice:
    """What an agent makes. `wanted`: auto, or what its settings say."""
    needed = [probe_kernel(), _privilege()]
    return _choose_ublk(needed, *probe_ublk(), wanted) or _choose(needed, _fuse(), _nbd(), wanted)


def _choose_ublk(
    needed: list[Finding], ublk: Finding, is_preferred: bool, wanted: str
) -> Choice | None:
    """None: the choice is between the other types."""
    if wanted != "ublk" and not (wanted == "auto" and is_preferred):
        return None
    for finding in (*needed, ublk):
        if not finding.ok:
            return _no_device(finding)
    why = "the settings say so" if wanted == "ublk" else "it can resize and recover devices"
    detail = "The kernel reissues to a new agent what the old one had not answered."
    return Choice("ublk", f"The kernel's ublk: {why}.", True, detail)


def _choose(needed: list[Finding], fuse: list[Finding], nbd: Finding, wanted: str) -> Choice:
    """FUSE where an agent can be replaced under it, then nbd, then FUSE all the same."""
    resends = kernel_version() >= _KERNEL_RESEND
    cannot = (
        f"Linux {platform.release()} cannot ask again for what a killed agent had not answered on "
        "a FUSE device (6.9 can)"
    )
    missing = [finding for finding in (*needed, *fuse) if not finding.ok]
    makes_fuse = not missing and wanted in ("auto", "fuse")
    makes_nbd = nbd.ok and all(f.ok for f in needed) and wanted in ("auto", "nbd")
    if makes_fuse and (resends or not makes_nbd):
        reason = "A loop device over FUSE: it is there, and needs no module that is not."
        if resends:
            detail = "The kernel asks a new agent again for what the old one had not answered."
        else:
            detail = f"{cannot}: detach all devices before the agent is replaced, or load nbd."
        return Choice("fuse", reason, resends, detail)
    if makes_nbd:
        reason = "The kernel's nbd: the settings say so."
        if wanted == "auto":
            reason = f"The kernel's nbd: {missing[0].detail if missing else cannot + '.'}"
        detail = "The kernel sends a new agent again what the old one had not answered."
        return Choice("nbd", reason, True, detail)
    problem = nbd if wanted == "nbd" and all(f.ok for f in needed) else missing[0]
    return _no_device(problem)


def _no_device(problem: Finding) -> Choice:
    reason = f"No device can be made: {problem.detail}"
    return Choice("", reason, False, "There are no devices to replace an agent under.")


def kernel_version(release: str = "") -> tuple[int, int]:
    found = re.match(r"(\d+)\.(\d+)", release or platform.release())
    return (int(found[1]), int(found[2])) if found else (0, 0)


def probe_kernel(release: str = "") -> Finding:
    """Checks this machine's kernel, unless the `release` of another kernel is given."""
    name = release or platform.release()
    if kernel_version(release) >= _KERNEL_MIN:
        return Finding("kernel", True, f"Linux {name}.")
    ok = ".el9" in name  # its backports have to be tried
    if not release and (error := io_uring.setup_error()) in (0, *io_uring.TOO_OLD):
        ok = not error
    remedy = "Linux 6.1 or later is needed." if release else io_uring.kernel_remedy()
    return Finding("kernel", ok, f"Linux {name}.", "" if ok else remedy)


def _processor() -> Finding:
    if cause := processor.shortcoming():
        return Finding("processor", False, cause, processor.REMEDY)
    return Finding("processor", True, "It has the instructions that Curve uses.")


def _privilege() -> Finding:
    ok = memory.may_make_devices()
    detail = "CAP_SYS_ADMIN is there." if ok else "CAP_SYS_ADMIN is missing."
    remedy = "" if ok else "Run the agent as root, or in a privileged container."
    return Finding("privilege", ok, detail, remedy)


def _device(name: str, path: str, remedy: str) -> Finding:
    try:
        os.close(os.open(path, os.O_RDWR | os.O_CLOEXEC))
    except PermissionError as error:
        return Finding(name, False, f"{path}: {error.strerror}.", "Run this as root.")
    except OSError as error:
        return Finding(name, False, f"{path}: {error.strerror}.", f"Try: {remedy}")
    return Finding(name, True, f"{path} can be opened.")


def _io_uring_refusal() -> Finding | None:
    if (error := io_uring.setup_error()) not in (*io_uring.TOO_OLD, *io_uring.FORBIDDEN):
        return None
    # A kernel that is too old must be replaced, whatever else denies io_uring.
    if error in io_uring.FORBIDDEN and not (kernel := probe_kernel()).ok:
        return Finding("io_uring", False, f"{kernel.detail[:-1]} is too old.", kernel.remedy)
    return Finding("io_uring", False, *io_uring.explain_refusal(error))


def probe_io_uring() -> Finding:
    if refusal := _io_uring_refusal():
        return refusal
    try:
        start_node(b"").close()
    except CurveError as error:
        return Finding("io_uring", False, error.message, error.remedy)
    return Finding("io_uring", True, "An event loop can be made.")


def _memory_lock() -> Finding:
    if memory.may_lock():
        return Finding("memory lock", True, "The agent can lock its memory.")
    return Finding(
        "memory lock",
        False,
        "Memory cannot be locked: short of it, the agent may wait for what waits for it.",
        "Give it CAP_IPC_LOCK, or set its RLIMIT_MEMLOCK to unlimited.",
    )


def _sysfs() -> Finding:
    if is_sysfs_writable():
        return Finding("sysfs", True, "/sys is mounted writable.")
    detail = "/sys is not writable, so devices keep the kernel's read-ahead and cache mode."
    return Finding("sysfs", False, detail, SYSFS_REMEDY)


def _fuse() -> list[Finding]:
    return [
        _device("fuse", "/dev/fuse", "modprobe fuse"),
        _device("loop", "/dev/loop-control", "modprobe loop"),
    ]


def probe_ublk() -> tuple[Finding, bool]:
    """Whether ublk can be used, and whether it is preferred because it can do all that FUSE can."""
    if kernel_version() < _KERNEL_UBLK:
        detail = "ublk devices need Linux 6.12 or later."
        return Finding("ublk", False, detail, "Use another device type."), False
    try:
        features = kernel_ublk.features()
    except OSError as error:
        is_denied = isinstance(error, PermissionError)
        remedy = "Run this as root." if is_denied else "If it is wanted, try: modprobe ublk_drv"
        return Finding("ublk", False, f"{kernel_ublk.CONTROL}: {error.strerror}.", remedy), False
    drawback = ""
    if kernel_ublk.Feature.UPDATE_SIZE not in features:
        drawback = "It is used only on request, because it cannot resize devices (Linux 6.16 can)."
    elif kernel_ublk.Feature.SAFE_STOP_DEV not in features:
        drawback = "It is used only on request, because it cannot tell whether a device is open."
    return Finding("ublk", True, "The kernel's ublk answers.", drawback), not drawback


def _nbd() -> Finding:
    if missing := kernel_nbd.missing():
        return Finding("nbd", False, missing, "If it is wanted, try: modprobe nbd max_part=0")
    remedy = ""
    if kernel_nbd.shows_partitions():
        remedy = "It shows partitions, which this machine may use: load it with max_part=0."
    return Finding("nbd", True, "The kernel's nbd answers.", remedy)
