"""Inside a guest with Linux 6.11 or later: nbd's limits in docs/reference/agent.md hold.

Agents die with requests in flight and during a resize, a new agent takes both types of device from
a running one, and the pool fills up. The last step leaves nbd unusable until the guest is gone.
Reports on the console like agent_guest.py, whose cluster it uses.
"""

from __future__ import annotations

import errno
import json
import mmap
import os
import signal
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness.programs.pauses import pause
from harness.wait import eventually
from vm.agent_guest import HOME, PROGRAMS, STEP_SECONDS, say, start_agent, start_cluster, step
from vm.nbd_guest import MIB, holder_pid, load_module, serves, worker_pid

from curve_py.client import Cluster
from curve_py.client.agent import AgentClient
from curve_py.linux import kernel_nbd
from curve_py.proto import agent_pb2 as pb

DEAD_SECONDS = 2  # in place of ten minutes
NBD_REQUEST_MAGIC = bytes.fromhex("25609513")


def number_of(device: pb.Device) -> int:
    return int(device.device.removeprefix("/dev/nbd"))


def start_read(device: pb.Device) -> subprocess.Popen[bytes]:
    command = ["dd", f"if={device.device}", "of=/dev/null", "bs=4k", "count=1", "iflag=direct"]
    return subprocess.Popen(command, stderr=subprocess.DEVNULL)


def start_unanswered_read(device: pb.Device) -> subprocess.Popen[bytes]:
    """Returns when the kernel has sent the request. The caller has stopped its server."""
    reader = start_read(device)
    in_flight = Path("/sys/block", Path(device.device).name, "inflight")
    eventually(
        lambda: in_flight.read_text().split() != ["0", "0"],
        "the read is not sent",
        seconds=STEP_SECONDS,
        pause_seconds=0.5,
    )
    return reader


def connect_under_an_eager_reader() -> None:
    """udev reads a device as soon as it has a size, which may be before the agent serves it."""
    number = kernel_nbd.free_numbers()[0]
    script = """echo
        until read sectors </sys/block/$0/size && ((sectors)); do read -t 0.005; done
        read -n 1 </dev/$0"""
    command = ["chrt", "--fifo", "1", "bash", "-c", script, f"nbd{number}"]
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.DEVNULL}
    with subprocess.Popen(command, **pipes) as reader, ThreadPoolExecutor() as pool:
        reader.stdout.readline()
        try:
            connecting = pool.submit(kernel_nbd.connect, number, "eager", MIB, 1, 4096)
            eventually(connecting.done, "the connect waits for the read", seconds=60)
            with open(connecting.result(), "rb", buffering=0) as connection:
                assert connection.read(4) == NBD_REQUEST_MAGIC
        finally:
            kernel_nbd.disconnect(number)
            reader.kill()


def waits_for_requests(pid: int) -> bool:
    stacks = (path.read_text() for path in Path(f"/proc/{pid}/task").glob("*/stack"))
    return any("blk_mq_freeze_queue" in stack for stack in stacks)


def children(pid: int) -> list[int]:
    lists = Path(f"/proc/{pid}/task").glob("*/children")
    return [int(word) for path in lists for word in path.read_text().split()]


def set_dead_seconds(device: pb.Device, seconds: int) -> None:
    named = kernel_nbd._named(number_of(device), device.volume_uuid)
    kernel_nbd._ask(kernel_nbd._RECONFIGURE, named | {"NBD_ATTR_DEAD_CONN_TIMEOUT": seconds})


def die_during_growth(cluster: Cluster, device: pb.Device, holder: int) -> None:
    chunkserver = json.loads(next((HOME / "c" / "run").glob("chunkserver*.pid")).read_text())["pid"]
    worker = worker_pid(holder)
    pause(chunkserver)
    try:
        reader = start_unanswered_read(device)
        cluster.volumes().resize("nbd", 2 * device.size_bytes)
        eventually(
            lambda: any(map(waits_for_requests, [worker, *children(worker)])),
            "the growth does not wait for the read",
            seconds=STEP_SECONDS,
            pause_seconds=0.5,
        )
        assert not waits_for_requests(worker), "the worker itself waits in the kernel"
        os.kill(worker, signal.SIGKILL)
    finally:
        os.kill(chunkserver, signal.SIGCONT)
    assert reader.wait(STEP_SECONDS) == 0
    eventually(
        lambda: kernel_nbd.size_bytes(number_of(device)) > device.size_bytes,
        "it does not grow",
        seconds=STEP_SECONDS,
        pause_seconds=0.5,
    )


def start_successor(name: str) -> int:
    """Returns its holder when it serves all devices."""
    ready = HOME / f"{name}.ready"
    flags = ["--config", HOME / "agent.toml", "--take-over-as", name, "--ready-file", ready]
    with open(HOME / "c" / "log" / "agent.log", "ab") as log:
        process = subprocess.Popen([PROGRAMS / "curve-agent", *flags], stderr=log)
    eventually(
        lambda: ready.exists() or process.poll() is not None,
        "it does not take over",
        seconds=STEP_SECONDS,
        pause_seconds=0.5,
    )
    assert ready.exists(), "it has exited"
    return process.pid


def adopt(agent: AgentClient, devices: list[pb.Device], holder: int) -> int:
    """A worker without a holder is taken over."""
    worker = worker_pid(holder)
    os.kill(holder, signal.SIGKILL)
    successor = start_successor("first")
    assert not Path(f"/proc/{worker}/fd/0").exists()
    eventually(lambda: serves(agent), "a device is lost", seconds=STEP_SECONDS, pause_seconds=0.5)
    assert [start_read(device).wait(STEP_SECONDS) for device in devices] == [0, 0]
    return successor


def fill_pool(devices: list[pb.Device]) -> None:
    data = mmap.mmap(-1, MIB)
    data[:] = os.urandom(MIB)
    errors = []
    for device in devices:
        with open(os.open(device.device, os.O_WRONLY | os.O_DIRECT), "wb", buffering=0) as file:
            try:
                while True:
                    file.write(data)
            except OSError as error:
                assert file.tell() < device.size_bytes, "the pool is larger than the volume"
                errors.append(errno.errorcode[error.errno])
                say(f"NOTE {device.device}: {errors[-1]} after {file.tell() // MIB} MiB")
    assert errors == ["EIO", "ENOSPC"], errors


def outlast_the_dead_time(device: pb.Device, holder: int) -> int:
    set_dead_seconds(device, DEAD_SECONDS)
    worker = worker_pid(holder)
    pause(worker)
    sent = start_unanswered_read(device)
    os.kill(holder, signal.SIGKILL)
    os.kill(worker, signal.SIGKILL)
    eventually(
        lambda: not Path(f"/proc/{worker}/fd/0").exists(),
        "the worker does not exit",
        seconds=STEP_SECONDS,
        pause_seconds=0.5,
    )
    time.sleep(DEAD_SECONDS)  # for the kernel to see that the connection has ended
    assert start_read(device).wait(STEP_SECONDS) != 0
    time.sleep(5 * DEAD_SECONDS)
    assert sent.poll() is None, "the request that was sent has a time limit"
    set_dead_seconds(device, kernel_nbd.DEAD_CONNECTION_SECONDS)
    successor = start_successor("second")
    assert sent.wait(STEP_SECONDS) == 0
    assert start_read(device).wait(STEP_SECONDS) == 0
    return successor


def die_within_the_resize_call(device: pb.Device, holder: int) -> None:
    """Shows the kernel's behaviour that the agent has to avoid. When this fails, a kernel has
    mended it, and the page can say so.
    """

    def call(text: str) -> subprocess.Popen[bytes]:
        program = f"from curve_py.linux.kernel_nbd import *; print(flush=True); {text}"
        process = subprocess.Popen([sys.executable, "-c", program], stdout=subprocess.PIPE)
        process.stdout.readline()
        return process

    worker, named = worker_pid(holder), f"{number_of(device)}, {device.volume_uuid!r}"
    pause(worker)
    reader = start_unanswered_read(device)
    resize = call(f"resize({named}, {4 * device.size_bytes})")
    eventually(
        lambda: waits_for_requests(resize.pid),
        "the resize does not wait for the read",
        seconds=STEP_SECONDS,
        pause_seconds=0.5,
    )
    os.kill(holder, signal.SIGKILL)
    os.kill(worker, signal.SIGKILL)
    reconnect = call(f"reconnect({named})")
    stack = Path(f"/proc/{reconnect.pid}/stack")
    eventually(
        lambda: reconnect.poll() is not None or "genl" in stack.read_text(),
        "no reconnect",
        seconds=STEP_SECONDS,
        pause_seconds=0.5,
    )
    time.sleep(10)
    assert [each.poll() for each in (reader, resize, reconnect)] == [None, None, None]
    say(f"NOTE the reconnect waits in {stack.read_text().split()[1]}")


def main() -> None:
    os.chdir("/")
    say(f"NOTE kernel {os.uname().release}")
    step("the module is loaded", load_module)
    step("a device that is read at once is still made", connect_under_an_eager_reader)
    step("cluster", lambda: start_cluster("128MiB"))
    agent = step("agent", start_agent)
    holder = holder_pid()
    with Cluster.connect(HOME / "c") as cluster:

        def attach(name: str, device_type: pb.DeviceType) -> pb.Device:
            cluster.volumes().create(name, "1GiB")
            return agent.attach(volume_name=name, device_type=device_type, seconds=STEP_SECONDS)

        nbd = step("nbd device", lambda: attach("nbd", pb.DEVICE_TYPE_NBD))
        fuse = step("FUSE device", lambda: attach("fuse", pb.DEVICE_TYPE_FUSE))
        step(
            "the worker dies while a growth waits for the cluster: no request fails",
            lambda: die_during_growth(cluster, nbd, holder),
        )
    first = step("a new agent adopts both devices", lambda: adopt(agent, [nbd, fuse], holder))
    step("a full pool is EIO with nbd and ENOSPC with FUSE", lambda: fill_pool([nbd, fuse]))
    second = step(
        "without an agent a new request fails in time, and one that was sent waits",
        lambda: outlast_the_dead_time(nbd, first),
    )
    step(
        "the kernel cannot reconnect a device whose server died within the resize call",
        lambda: die_within_the_resize_call(nbd, second),
    )


if __name__ == "__main__":
    main()
