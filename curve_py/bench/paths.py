"""The paths from fio to a volume, which of them this machine has, and how each is opened.

Curve's fio engine needs a fio that was built in the checkout. An installed package has neither, so
it measures with the distribution's fio through NBD or a block device. Both add a process and its
cost to every I/O, so each report names its path. The NVMe/TCP path uses SPDK's initiator, which is
also built in the checkout, and is never the default. May block.
"""

from __future__ import annotations

import contextlib
import os
import shutil
from collections.abc import Iterator, Sequence
from pathlib import Path

from curve_py.bench.ending import run_program
from curve_py.bench.fio import Fio
from curve_py.bench.suites import IoPath
from curve_py.client import AttachMode
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.errors import ConfigError, CurveError, UnsupportedError
from curve_py.linux.distribution import install_remedy
from curve_py.local.agent import LocalAgent
from curve_py.local.exports.exports import Export, Exports
from curve_py.local.processes import console_script
from curve_py.proto import agent_pb2
from curve_py.records.nvme import NvmeAccess
from curve_py.service.memory import may_make_devices

_BUILT_FIO, BUILT_ENGINE = "build/fio/fio", "build/native/fio/fio-curve.so"
_BUILT_SPDK = "build/spdk/fio-spdk.so"
_ANSWER_SECONDS = 60.0


def find_program(variable: str, candidates: Sequence[Path | str], what: str, remedy: str) -> Path:
    """Returns the program that `variable` names, or else the first candidate that exists. Raises
    ConfigError.
    """
    given = os.environ.get(variable)
    for candidate in [given] if given else candidates:
        found = shutil.which(str(candidate)) or (
            str(candidate) if Path(candidate).exists() else None
        )
        if found:
            return Path(found).absolute()
    raise ConfigError(
        f"There is no {what}{f' at {given}' if given else ''}.", f"{remedy}, or set {variable}."
    )


def choose_path(wanted: IoPath | None, *, parallel_jobs: bool = False) -> IoPath:
    """Returns `wanted`, or else the cheapest path that this machine has.

    `parallel_jobs` says that several fio jobs share a volume, which NBD cannot serve. Raises
    ConfigError or UnsupportedError if the path cannot be used, before anything has started.
    """
    is_built = Path(_BUILT_FIO).exists() and Path(BUILT_ENGINE).exists()
    if wanted is None and (is_built or os.environ.get("CURVE_FIO_ENGINE")):
        wanted = IoPath.ENGINE
    if wanted is IoPath.ENGINE:
        _fio_with_engine()
        return wanted
    if wanted is IoPath.NVME:
        _fio_with_spdk()
        return wanted
    program = plain_fio()
    has_nbd = "nbd" in run_program([str(program), "--enghelp"], _ANSWER_SECONDS).stdout.split()
    if wanted is None:
        prefers_device = parallel_jobs and may_make_devices()
        wanted = IoPath.NBD if has_nbd and not prefers_device else IoPath.DEVICE
    if wanted is IoPath.NBD and not has_nbd:
        raise UnsupportedError(
            f"{program} was built without NBD.",
            "Name another fio in CURVE_FIO_NBD, or run as root with --through device.",
        )
    if wanted is IoPath.DEVICE and not may_make_devices():
        other = "use --through nbd" if has_nbd else "name a fio with NBD in CURVE_FIO_NBD"
        raise UnsupportedError(
            "A block device needs root: CAP_SYS_ADMIN is missing.", f"Run as root, or {other}."
        )
    return wanted


def _fio_with_engine() -> tuple[Path, Path]:
    remedy = "Measure --through nbd or device, start with tools/bench/run, which builds it"
    return (
        find_program("CURVE_FIO", (_BUILT_FIO,), "fio of the pinned version", remedy),
        find_program("CURVE_FIO_ENGINE", (BUILT_ENGINE,), "fio engine of curve", remedy),
    )


def _fio_with_spdk() -> tuple[Path, Path]:
    """Raises UnsupportedError, so that a run continues with the jobs that need no initiator."""
    remedy = "Build it with tools/fetch-spdk in a checkout of Curve and run there"
    try:
        engine = find_program("CURVE_FIO_SPDK", (_BUILT_SPDK,), "NVMe/TCP initiator", remedy)
        program = find_program("CURVE_FIO", (_BUILT_FIO,), "fio of the pinned version", remedy)
    except ConfigError as error:
        raise UnsupportedError(str(error)) from None
    return program, engine


def plain_fio() -> Path:
    # CURVE_FIO comes last, because the fio that the checkout builds has no NBD.
    candidates = ("/usr/bin/fio", os.environ.get("CURVE_FIO") or "fio")
    return find_program("CURVE_FIO_NBD", candidates, "fio", install_remedy("fio"))


@contextlib.contextmanager
def open_path(
    path: IoPath, directory: ClusterDirectory, volumes: Sequence[str], shared: bool
) -> Iterator[Fio]:
    """Lets fio reach the volumes, and removes the exports or devices afterwards.

    With `shared`, other shared attachments may use the volumes meanwhile. Raises CurveError.
    """
    opens = {
        IoPath.ENGINE: _engine,
        IoPath.NBD: _nbd_exports,
        IoPath.DEVICE: _devices,
        IoPath.NVME: _nvme_exports,
    }[path]
    with contextlib.ExitStack() as stack:
        yield opens(stack, directory, volumes, shared)


def _engine(
    _: contextlib.ExitStack, directory: ClusterDirectory, volumes: Sequence[str], shared: bool
) -> Fio:
    command = os.environ.get("CURVE") or console_script("curve")
    return fio_on_engine(directory, volumes, shared, _fio_with_engine()[1], command)


def fio_on_engine(
    directory: ClusterDirectory, volumes: Sequence[str], shared: bool, engine: Path, command: str
) -> Fio:
    """`command` is the `curve` program through which the engine attaches the volumes."""
    program = _fio_with_engine()[0]
    options = [f"ioengine=external:{engine}", f"cluster={directory.path}"]
    options += ["shared=1"] if shared else []
    return Fio(program, [[*options, f"volume={name}"] for name in volumes], {"CURVE": command})


def _nbd_exports(
    stack: contextlib.ExitStack, directory: ClusterDirectory, volumes: Sequence[str], shared: bool
) -> Fio:
    program = plain_fio()
    added = _export(stack, directory, volumes, shared, f"unix:{directory.run_dir / 'bench.sock'}")
    options = [["ioengine=nbd", f"uri={export.uri}"] for export in added]
    return Fio(program, options, servers=sorted({export.pid for export in added}))


def _nvme_exports(
    stack: contextlib.ExitStack, directory: ClusterDirectory, volumes: Sequence[str], shared: bool
) -> Fio:
    program, engine = _fio_with_spdk()
    added = _export(stack, directory, volumes, shared, "127.0.0.1:0", NvmeAccess(any_host=True))
    options = [
        [f"ioengine=external:{engine}", f"address={export.address}", f"nqn={export.nqn}"]
        for export in added
    ]
    return Fio(program, options, servers=sorted({export.pid for export in added}))


def _export(
    stack: contextlib.ExitStack,
    directory: ClusterDirectory,
    volumes: Sequence[str],
    shared: bool,
    address: str,
    nvme: NvmeAccess | None = None,
) -> list[Export]:
    exports = Exports(directory)
    mode = str(AttachMode.SHARED if shared else AttachMode.EXCLUSIVE)

    def remove(name: str) -> None:
        with contextlib.suppress(CurveError):
            exports.remove(name, force=True)

    added = []
    for name in volumes:
        stack.callback(remove, name)
        added.append(exports.add(name, address, mode, "", nvme=nvme is not None, access=nvme)[0])
    return added


def _devices(
    stack: contextlib.ExitStack, directory: ClusterDirectory, volumes: Sequence[str], shared: bool
) -> Fio:
    # The host's agent, which CURVE_AGENT may name, belongs to another cluster.
    agent = stack.enter_context(LocalAgent(directory, own=True).ensure("bench", "run"))

    def remove(name: str) -> None:
        with contextlib.suppress(CurveError):
            agent.detach(volume_name=name, force=True)

    devices = []
    for name in volumes:
        stack.callback(remove, name)
        devices.append(agent.attach(volume_name=name, shared=shared))
    kind = agent_pb2.DeviceType.Name(devices[0].device_type).removeprefix("DEVICE_TYPE_").lower()
    return fio_on_devices(directory, [device.device for device in devices], kind)


def fio_on_devices(directory: ClusterDirectory, devices: Sequence[str], device_type: str) -> Fio:
    """Direct I/O to block devices that the directory's agent serves."""
    # Without allow_file_create=0, fio would replace a missing device with a file in /dev.
    options = ["ioengine=io_uring", "direct=1", "allow_file_create=0"]
    return Fio(
        plain_fio(),
        [[*options, f"filename={device}"] for device in devices],
        servers=_with_children(LocalAgent(directory, own=True).pid),
        devices=devices,
        device_type=device_type,
    )


def _with_children(pid: int | None) -> list[int]:
    """The agent's I/O is done by its worker, which is a child of the holder."""
    if pid is None:
        return []
    try:
        return [pid, *map(int, Path(f"/proc/{pid}/task/{pid}/children").read_text().split())]
    except OSError:
        return [pid]
