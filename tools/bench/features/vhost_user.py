"""vhost-user beside NBD, with QEMU's client on both, and beside Curve's fio engine. May block.

Each path has a volume of its own in one cluster, and their runs alternate.
docs/reference/benchmarks.md defines the figures.
"""

from __future__ import annotations

import contextlib
import re
from collections.abc import Callable, Iterator
from pathlib import Path

from curve_py.bench import fio
from curve_py.bench.ending import output_of, run_program
from curve_py.bench.failover import wait_caught_up
from curve_py.bench.observer import Observer
from curve_py.bench.paths import choose_path, find_program
from curve_py.bench.suites import IoPath, Job
from curve_py.bench.systems import CurveSystem
from curve_py.bench.temporary import temporary_cluster
from curve_py.client import AttachMode, Cluster
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.errors import ConfigError, InternalError, UnsupportedError
from curve_py.local.exports.vhost_user_exports import VhostUserExports
from curve_py.local.exports.vhost_user_record import VhostUserRecord

from bench.features.targets import Figure, Target

_MIB = 1024**2
_VOLUME_BYTES = 128 * _MIB
_STORE_BYTES = 2048 * _MIB
_DEPTH = 32
# qemu-img has no random offsets. This prime number of blocks scatters them over the whole volume.
_STEP_BYTES = 20249 * 4096
_WARM_REQUESTS = 5000
_DRIVER = "virtio-blk-vhost-user"
_OWN, _NBD, _ENGINE = "vhost-user", "nbd", "engine"
# The lowest sound ratio, by load and baseline.
_LIMITS: dict[str, dict[str, float | None]] = {
    "reads": {_NBD: 0.5, _ENGINE: 0.3},
    "writes": {_NBD: None, _ENGINE: 0.3},
}


def measure(observer: Observer, runs: int, seconds: float) -> list[Figure]:
    """Raises CurveError."""
    program, paths = _qemu_img(), [_OWN, _NBD]
    try:
        paths.append(str(choose_path(IoPath.ENGINE)))
    except ConfigError:
        observer.note("Curve's fio engine is not built here, so NBD is the only baseline.")
    figures = []
    with (
        temporary_cluster(observer, 3, _STORE_BYTES) as local,
        _volumes(local.directory, paths) as images,
    ):
        system = CurveSystem(local, IoPath.ENGINE)
        for load, limits in _LIMITS.items():
            observer.note(title := f"4k {load}, depth {_DEPTH}")
            system.wait_drained()
            sides = {
                path: _qemu_side(program, images[path], load == "writes")
                if path in images
                else _engine_side(system, load == "writes")
                for path in paths
            }
            # The WAL absorbs the first writes of a run, so all paths get the same number.
            count = max(_WARM_REQUESTS, int(sides[_OWN](_WARM_REQUESTS) * seconds))
            rates: dict[str, list[float]] = {path: [] for path in paths}
            for path in paths * runs:
                system.wait_drained()
                rates[path].append(sides[path](count))
            for base in paths[1:]:
                name = f"{load}_to_{base}"
                target = Target(name, f"{title}, beside {base}", "x", limits[base], at_most=False)
                figures.append(target.compare("IOPS", rates[_OWN], rates[base]))
    return figures


def _qemu_img() -> Path:
    remedy = "Install qemu-utils and qemu-block-extra of Debian 13, run tools/fetch-qemu"
    program = find_program(
        "CURVE_QEMU_IMG", ("build/qemu/qemu-img", "qemu-img"), "qemu-img", remedy
    )
    # Its help also lists the drivers whose modules are not installed.
    probe = run_program([str(program), "info", "--image-opts", f"driver={_DRIVER}"], 60)
    if "Unknown driver" in probe.stderr:
        raise UnsupportedError(f"{program} has no libblkio.", f"{remedy}, or set CURVE_QEMU_IMG.")
    return program


@contextlib.contextmanager
def _volumes(directory: ClusterDirectory, paths: list[str]) -> Iterator[dict[str, str]]:
    """Fills a volume for each path, and yields QEMU's options for the two that it exports."""
    with Cluster.connect(directory.path) as cluster:
        wait_caught_up(cluster.client)
        for name in paths:
            cluster.volumes().create(name, _VOLUME_BYTES)
            with cluster.volumes().open(name) as volume:
                for offset in range(0, _VOLUME_BYTES, 8 * _MIB):
                    volume.write(offset, b"\1" * 8 * _MIB)
    exports, mode = VhostUserExports(directory), str(AttachMode.EXCLUSIVE)
    own, nbd = (str(directory.run_dir / name) for name in (_OWN, _NBD))
    try:
        exports.start(VhostUserRecord(_OWN, own, mode))
        exports.add(_NBD, f"unix:{nbd}", mode, "")
        yield {
            _OWN: f"driver={_DRIVER},cache.direct=on,path={own.replace(',', ',,')}",
            _NBD: f"driver=nbd,server.type=unix,server.path={nbd.replace(',', ',,')}",
        }
    finally:
        exports.stop_all()


def _qemu_side(program: Path, image: str, writes: bool) -> Callable[[int], float]:
    command = [str(program), "bench", "-t", "none", "-s", "4096", "-S", str(_STEP_BYTES)]
    command += ["-d", str(_DEPTH), *(["-w", "--pattern=165"] if writes else [])]

    def rate(count: int) -> float:
        said = output_of([*command, "-c", str(count), "--image-opts", image], 300 + count / 500)
        if (found := re.search(r"completed in ([0-9.]+) seconds", said)) is None:
            raise InternalError(f"The output of qemu-img cannot be read: {said!r}.")
        return count / float(found[1])

    return rate


def _engine_side(system: CurveSystem, writes: bool) -> Callable[[int], float]:
    pattern = "randwrite" if writes else "randread"
    options = {"rw": pattern, "bs": "4k", "iodepth": str(_DEPTH)}

    def rate(count: int) -> float:
        job = Job(pattern, options=options | {"io_size": str(count * 4096)})
        with system.reach([_ENGINE], "") as reached:
            return fio.run(reached, job, _VOLUME_BYTES, 0, system.directory).measures["iops"]

    return rate
