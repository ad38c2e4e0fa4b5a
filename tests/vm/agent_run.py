"""One run of the node agent in a guest with little memory: cluster, agent and user share it.

Owns: the guest and its disk; both are gone at the end, however it ends. Started by tools/vm-test
--agent with the Python in which the package is installed: the guest has the host's file system
(read-only, by 9p) and runs one of the programs *_guest.py with that Python. It is emulated in
software, so nothing here is about speed. Every wait has a limit.
"""

from __future__ import annotations

import argparse
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path

MEMORY_MIB = 640
DISK_BYTES = 6 << 30
GUEST_SECONDS = 2400
# By test, whose program is TEST_guest.py. A guest that ends earlier without a word has failed.
STEPS_MIN = {
    "agent": 13,
    "nbd": 13,
    "limits": 10,
    "ext4_growth": 1,
    "lvm": 12,
    "passthrough": 12,
    "ublk": 25,
    "ublk_csi": 9,
    "ublk_figures": 9,
}
PASSTHROUGH_MEMORY_MIB = 1536  # for three chunkservers
UBLK_MEMORY_MIB = 1280  # for two agents with two threads each
NAMESPACE_BYTES = 256 << 20
# QEMU 7.2 can corrupt EFLAGS in this instruction, and the kernel then panics in its slab allocator.
WITHOUT_CMPXCHG16B = ("-global", "x86_64-cpu.cx16=off")
# With random addresses, QEMU would translate the libraries anew for each process. The defences
# against speculation and a fifth level of page tables are costly to emulate too.
QUICK_KERNEL = "norandmaps mitigations=off no5lvl init_on_alloc=0"
PROCESSORS = ("-accel", "tcg,thread=multi", "-smp", "2")
# The guest's clock counts instructions, so that the host's load does not change its CPU times.
COUNTING_PROCESSOR = ("-accel", "tcg", "-smp", "1", "-icount", "shift=2")


def command(
    kernel: Path,
    initramfs: Path,
    script: Path,
    disk: Path,
    memory_mib: int = MEMORY_MIB,
    processors: tuple[str, ...] = PROCESSORS,
) -> list[str]:
    # The kernel's check of the timer fails on a busy host.
    parameters = (
        f"no_timer_check {QUICK_KERNEL} curve.python={sys.executable} curve.script={script}"
        f" CURVE_VM={kernel.resolve().parent}"
    )
    # fmt: off
    return [
        "qemu-system-x86_64", *processors, "-cpu", "max", "-machine", "pc",
        "-m", str(memory_mib), "-nodefaults", "-no-user-config", "-no-reboot",
        "-display", "none", "-serial", "stdio", *WITHOUT_CMPXCHG16B,
        "-kernel", str(kernel), "-initrd", str(initramfs),
        "-append", f"console=ttyS0 quiet loglevel=1 panic=-1 rdinit=/init {parameters}",
        "-fsdev", "local,id=host,path=/,security_model=none,readonly=on,multidevs=remap",
        "-device", "virtio-9p-pci,fsdev=host,mount_tag=host",
        "-drive", f"file={disk},format=raw,if=none,id=disk,cache=unsafe",
        "-device", "virtio-blk-pci,drive=disk,romfile=",
    ]
    # fmt: on


def nvme_devices(directory: Path) -> list[str]:
    """Creates the disks of passthrough_guest.py, which finds them by serial number and NSID."""
    blocks_4k = "logical_block_size=4096,physical_block_size=4096"
    controllers = {
        "small": ("mdts=3", "logical_block_size=512"),  # 32 KiB
        # Only the kernel limits its transfers. The subsystem makes the kernel use multipath.
        "large": ("mdts=0,subsys=subsystem", blocks_4k),
        "metadata": ("mdts=7", f"{blocks_4k},ms=8"),
    }
    # One write into the first WAL fails, 512 KiB from its start.
    fault = "event=none iotype=write sector=1024 once=on"
    arguments = ["-device", "nvme-subsys,id=subsystem"]
    for serial, (controller, blocks) in controllers.items():
        arguments += ["-device", f"nvme,id={serial},serial={serial},{controller}"]
        for nsid in (1, 2):
            name = f"{serial}{nsid}"
            with open(directory / name, "wb") as file:
                file.truncate(NAMESPACE_BYTES)
            source = f"file={directory / name}"
            if name == "small2":
                source = f"file.driver=blkdebug,file.image.filename={directory / name}"
                source += "".join(f",file.inject-error.0.{each}" for each in fault.split())
            arguments += ["-drive", f"{source},format=raw,if=none,id={name},cache=unsafe"]
            arguments += ["-device", f"nvme-ns,bus={serial},drive={name},nsid={nsid},{blocks}"]
    return arguments


def watch(guest: subprocess.Popen[bytes], log: Path, steps_min: int) -> tuple[int, int]:
    """Prints the guest's steps; returns how many passed and failed."""
    passed = failed = 0
    ended = False
    assert guest.stdout is not None
    with open(log, "wb") as console:
        for raw in guest.stdout:
            console.write(raw)
            console.flush()
            _, mark, text = raw.decode(errors="replace").strip().partition("VMTEST ")
            kind, _, rest = text.partition(" ")
            if not mark:
                continue
            passed += kind == "PASS"
            failed += kind == "FAIL"
            if kind == "END":  # what it does then may wait for a device whose agent is gone
                ended = True
                break
            lead = {"PASS": "ok      guest: ", "FAIL": "FAILED  guest: "}.get(kind, " " * 8)
            print(f"{lead}{rest}", flush=True)
    if not ended or (passed + failed < steps_min and not failed):
        print(f"FAILED  the guest did not come to its end: see {log}")
        failed += 1
    return passed, failed


def main() -> int:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--kernel", type=Path, required=True)
    parser.add_argument("--initramfs", type=Path, required=True)
    parser.add_argument("--test", choices=STEPS_MIN, default="agent")
    parser.add_argument("--logs", type=Path, required=True, help="gets the guest's console")
    options = parser.parse_args()
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda *_: sys.exit(1))
    began = time.monotonic()
    options.logs.mkdir(parents=True, exist_ok=True)
    base = Path(tempfile.mkdtemp(prefix="curve-vm-"))
    try:
        disk = base / "disk.raw"
        with open(disk, "wb") as file:
            os.truncate(file.fileno(), DISK_BYTES)
        script = Path(__file__).resolve().with_name(f"{options.test}_guest.py")
        memory_mib, devices = MEMORY_MIB, []
        if options.test == "passthrough":
            memory_mib, devices = PASSTHROUGH_MEMORY_MIB, nvme_devices(base)
        elif options.test.startswith(("ublk", "lvm")):
            memory_mib = UBLK_MEMORY_MIB
        processors = COUNTING_PROCESSOR if options.test == "ublk_figures" else PROCESSORS
        qemu = command(options.kernel, options.initramfs, script, disk, memory_mib, processors)
        guest = subprocess.Popen(
            qemu + devices,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
        )
        timer = threading.Timer(GUEST_SECONDS, guest.kill)
        timer.start()
        try:
            log = options.logs / f"{options.test}-console.log"
            passed, failed = watch(guest, log, STEPS_MIN[options.test])
        finally:
            timer.cancel()
            guest.kill()
            guest.wait()
    finally:
        shutil.rmtree(base, ignore_errors=True)
    print(f"total time: {time.monotonic() - began:.0f} s")
    print(f"{passed} passed, {failed} failed")
    return 0 if failed == 0 else 1


if __name__ == "__main__":
    sys.exit(main())
