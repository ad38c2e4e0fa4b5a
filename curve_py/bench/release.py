"""A cluster of another version of Curve, whose runs alternate with those of this version.

The other version is a built checkout. Its own `curve` command creates the cluster, the volumes and
the devices, and its own fio engine does the I/O, so no code of this version is on its data path.
May block. Main thread.
"""

from __future__ import annotations

import contextlib
import json
import os
import shutil
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from curve_py.bench.ending import output_of
from curve_py.bench.fio import Fio
from curve_py.bench.paths import BUILT_ENGINE, fio_on_devices, fio_on_engine
from curve_py.bench.suites import EXT4, IoPath, Suite
from curve_py.bench.systems import CurveSystem
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.errors import ConfigError, InvalidError
from curve_py.local.cluster import LocalCluster
from curve_py.local.processes import Processes, clean_environment

_COMMAND = ".venv/bin/curve"


def check_release(checkout: Path, suite: Suite, path: IoPath) -> None:
    """Raises ConfigError if the checkout is not built, InvalidError if it cannot run the suite."""
    if suite.wal_bytes or suite.on_devices or suite.preallocation != "falloc":
        raise InvalidError(
            f"Suite {suite.name} changes the stores' settings, but --against uses the defaults.",
            "Choose a suite with default settings, such as device or engine.",
        )
    paths = {path, *(job.export for job in suite.jobs if job.export)}
    if others := paths - {IoPath.ENGINE, IoPath.DEVICE, EXT4}:
        raise InvalidError(
            f"--against cannot measure suite {suite.name} through {min(others)}.",
            "Choose a suite and a path that use the fio engine or a device.",
        )
    check_built(checkout, path)


def check_built(checkout: Path, path: IoPath) -> None:
    """Raises ConfigError if the checkout lacks a program that the path needs."""
    for name in (_COMMAND, BUILT_ENGINE) if path == IoPath.ENGINE else (_COMMAND,):
        if not (checkout / name).exists():
            raise ConfigError(
                f"{checkout} is not a built checkout of Curve: it lacks {name}.",
                "Build release 0.1.0 with `tools/build-release --engine`, or another checkout with "
                "its `tools/bench/run --list`.",
            )


class _Release(CurveSystem):
    """Inherits the pids and metrics, which all versions publish alike."""

    def __init__(self, checkout: Path, directory: ClusterDirectory, path: IoPath) -> None:
        super().__init__(LocalCluster(directory), path)
        self._checkout = checkout.absolute()

    def curve(self, *words: str) -> Any:
        command = [str(self._checkout / _COMMAND), *words, "--dir", str(self.directory), "--json"]
        return json.loads(output_of(command, env={**clean_environment(), "PYTHONPATH": ""}))

    @contextlib.contextmanager
    def volumes(self, count: int, size_bytes: int) -> Iterator[list[str]]:
        """Creates the volumes, which are removed with the cluster."""
        names = [f"bench-{next(self._numbers)}" for _ in range(count)]
        for name in names:
            self.curve("volume", "create", name, str(size_bytes))
        yield names

    @contextlib.contextmanager
    def reach(self, volumes: Sequence[str], export: str, *, shared: bool = False) -> Iterator[Fio]:
        directory = self.local.directory
        if (export or self.path) == IoPath.ENGINE:
            engine, command = self._checkout / BUILT_ENGINE, self._checkout / _COMMAND
            yield fio_on_engine(directory, volumes, shared, engine, str(command))
            return
        with contextlib.ExitStack() as stack:
            devices = []
            for name in volumes:
                attached = self.curve("volume", "attach", name, *(["--shared"] if shared else []))
                stack.callback(self.curve, "volume", "detach", name)
                devices.append(attached["device"])
            nodes = [device["device"] for device in devices]
            yield fio_on_devices(directory, nodes, devices[0]["device_type"])


class _ReleaseProcesses(Processes):
    """Starts each service with that version's program of the same name."""

    def __init__(self, local: LocalCluster, checkout: Path) -> None:
        super().__init__(local.directory)
        self._programs = (checkout.absolute() / _COMMAND).parent
        self._starter = local.processes

    def start(self, name: str, command: Sequence[str]) -> int:
        program = self._programs / Path(command[0]).name
        return self._starter.start(name, [str(program), *command[1:]])


def use_release(checkout: Path, local: LocalCluster, path: IoPath) -> CurveSystem:
    """Lets that version serve a temporary cluster that has not started.

    This is for a layout that `curve up` cannot create. That version must accept this version's
    configuration files.
    """
    local.processes = _ReleaseProcesses(local, checkout)
    release = _Release(checkout, local.directory, path)
    release.local = local
    return release


@contextlib.contextmanager
def release_cluster(
    checkout: Path, store_bytes: int, path: IoPath, parent: Path
) -> Iterator[CurveSystem]:
    """Runs that version's `curve up` in a new directory in `parent`. Raises CurveError."""
    directory = ClusterDirectory(tempfile.mkdtemp(prefix="curve-bench-", dir=parent))
    release = _Release(checkout, directory, path)
    try:
        release.curve("up", "--store-size", str(store_bytes))
        yield release
    finally:
        if directory.exists:
            release.curve("down")
        shutil.rmtree(directory.path, ignore_errors=True)
        os.sync()
