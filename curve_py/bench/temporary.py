"""A cluster that a benchmark makes for itself and removes, as `curve up` makes one. May block."""

from __future__ import annotations

import contextlib
import os
import re
import shutil
import tempfile
from collections.abc import Callable, Iterator, Sequence
from dataclasses import asdict
from pathlib import Path

from curve_py.access.files import write_file
from curve_py.access.keyring import Keyring
from curve_py.bench.ending import output_of
from curve_py.bench.observer import Observer
from curve_py.client.discovery.directory import ClusterDirectory, LocalChunkserver, LocalMetaserver
from curve_py.errors import CurveError, NoSpaceError, UnsupportedError
from curve_py.local.agent import LocalAgent
from curve_py.local.cluster import COPYSETS, LocalCluster
from curve_py.parsing.addresses import split_address
from curve_py.parsing.sizes import format_size

MEMORY_DIRECTORY = Path("/dev/shm")
_STEP_SECONDS = 600.0  # stores may be written once from end to end
_COMMAND_SECONDS = 60.0
_LARGER_DISK = "Name a directory on a larger disk in TMPDIR"


def check_space(wanted_bytes: int, what: str) -> None:
    """Raises NoSpaceError."""
    where = tempfile.gettempdir()
    have = shutil.disk_usage(where).free
    if wanted_bytes > have:
        raise NoSpaceError(
            f"{what} needs {format_size(wanted_bytes)} for stores, their logs and the files of the "
            f"floor; {where} has {format_size(have)} free.",
            f"{_LARGER_DISK}, or give a smaller --volume-size.",
        )


def check_memory(wanted_bytes: int, what: str) -> None:
    """A tmpfs may offer more space than the machine has memory. Raises NoSpaceError."""
    have = shutil.disk_usage(MEMORY_DIRECTORY).free
    if available := re.search(r"MemAvailable: *(\d+) kB", Path("/proc/meminfo").read_text()):
        have = min(have, int(available[1]) * 1024)
    if wanted_bytes > have:
        raise NoSpaceError(
            f"{what} needs {format_size(wanted_bytes)} of memory in {MEMORY_DIRECTORY}, where "
            f"{format_size(have)} are available.",
            "Give a smaller --volume-size.",
        )


@contextlib.contextmanager
def sparse_device(size_bytes: int, parent: Path | None = None) -> Iterator[Path]:
    """A loop device on a sparse file in `parent` or $TMPDIR. Raises CurveError."""
    if os.geteuid() != 0:
        raise UnsupportedError("This benchmark needs a loop device.", "Run it as root.")
    with tempfile.NamedTemporaryFile(prefix="curve-bench-disk-", dir=parent) as file:
        file.truncate(size_bytes)
        direct = "off" if parent == MEMORY_DIRECTORY else "on"  # tmpfs has no page cache to avoid
        attach = ["losetup", "--find", "--show", f"--direct-io={direct}", file.name]
        device = output_of(attach, _COMMAND_SECONDS).strip()
        try:
            yield Path(device)
        finally:
            output_of(["losetup", "--detach", device], _COMMAND_SECONDS)


def configure(file: Path, keys: dict[str, str | int]) -> None:
    """Sets keys to TOML values. They go first, because the file may end in a table."""
    kept = [line for line in file.read_text().splitlines() if line.partition(" =")[0] not in keys]
    file.write_text("\n".join([*(f"{key} = {value}" for key, value in keys.items()), *kept, ""]))


def readdress(local: LocalCluster, host_of: Callable[[str], str]) -> None:
    """Moves each server of a cluster that has not started to the host for its name."""
    description = local.directory.load()
    servers: list[LocalMetaserver | LocalChunkserver] = [
        *description.metaservers,
        *description.chunkservers,
    ]
    files = [local.directory.config_file(server.name) for server in servers]
    for file in (*files, local.directory.description_file):
        text = file.read_text()
        for server in servers:
            for old in (v for key, v in asdict(server).items() if key.endswith("_address")):
                text = text.replace(f'"{old}"', f'"{host_of(server.name)}:{split_address(old)[1]}"')
        file.write_text(text)


@contextlib.contextmanager
def temporary_cluster(
    observer: Observer,
    chunkservers: int,
    store_bytes: int,
    *,
    metaservers: int | None = None,
    wal_bytes: int = 0,
    copysets: int = COPYSETS,
    preallocation: str = "falloc",
    options: str = "",
    keyring: Keyring | None = None,
    parent: Path | None = None,
    data_devices: Sequence[Path] = (),
    wal_devices: Sequence[Path] = (),
    place: Callable[[LocalCluster], None] | None = None,
    disk_timeout_seconds: int = 0,
    keep: Path | None = None,
) -> Iterator[LocalCluster]:
    """A cluster in a new directory in `parent` or $TMPDIR, by default with three metaservers.

    `options`: of each store, a TOML table (docs/reference/settings.md).
    `data_devices`, `wal_devices`: one for each chunkserver, which takes it instead of a file.
    `place`: may change the addresses in the cluster's files before anything starts.
    `keep`: the directory to use instead. It stays, and a cluster in it is started as it is.
    """
    keys: dict[str, str | int] = {"preallocation": f'"{preallocation}"'}
    if wal_bytes:
        keys["wal_bytes"] = wal_bytes
    if disk_timeout_seconds:
        keys["disk_timeout_seconds"] = disk_timeout_seconds
    if options:
        keys["options"] = options
    made = keep or tempfile.mkdtemp(prefix="curve-bench-", dir=parent)
    local = LocalCluster(ClusterDirectory(made), copysets, _STEP_SECONDS)
    description = None
    try:
        local.directory.make()
        with local.locked():
            if local.directory.exists:
                description = local.directory.load()
            else:
                if keyring:
                    write_file(local.directory.secret_file, keyring)
                try:
                    description = local.describe(metaservers, chunkservers, store_bytes)
                except NoSpaceError as error:  # Its remedy fits only `curve up`.
                    raise NoSpaceError(error.message, f"{_LARGER_DISK}.") from None
                for number, chunkserver in enumerate(description.chunkservers):
                    if data_devices:
                        keys |= {"data_device": f'"{data_devices[number]}"', "data_bytes": 0}
                    if wal_devices:
                        keys["wal_device"] = f'"{wal_devices[number]}"'
                    configure(local.directory.config_file(chunkserver.name), keys)
                if place:
                    place(local)
                    description = local.directory.load()
            local.start_missing(description)
            with observer.progress() as progress:
                local.wait_ready(description, progress)
        yield local
    finally:
        if description is not None:
            with contextlib.suppress(CurveError):
                LocalAgent(local.directory, own=True).stop()
            local.stop(local.directory.load())  # The caller may have added chunkservers.
        if keep is None:
            shutil.rmtree(made, ignore_errors=True)
        os.sync()  # ext4 gives the space to others only once the removal is on the disk
