"""Collects what only this machine has: its versions, and the settings and logs of its services.

Invariant: it opens no file that holds a credential or a store. Blocks.
"""

from __future__ import annotations

import contextlib
import os
import platform
import socket
from functools import partial
from importlib import metadata
from pathlib import Path

from curve_py.base.version import VERSION
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.client.discovery.host_layout import Layout
from curve_py.errors import CurveError
from curve_py.host.diagnostics.archive import Archive
from curve_py.host.diagnostics.of_cluster import reachable
from curve_py.host.services import unit_name
from curve_py.linux.programs import SECONDS_MAX, run_program
from curve_py.parsing.addresses import parse_address
from curve_py.parsing.user_files import read_toml

LOG_BYTES_MAX = 16 << 20  # of each log, the end is kept
_LOG_LINES_MAX = 50_000
_SYSTEM_SECONDS = 10.0  # lsblk waits while a setting of a stalled device is being changed
_SYSTEM = {
    "disks.txt": ("lsblk", "-o", "NAME,SIZE,TYPE,ROTA,PARTLABEL,MOUNTPOINT,MODEL"),
    "network.txt": ("ip", "-s", "address"),
}


def add_host(archive: Archive, directory: ClusterDirectory, since_ms: int) -> set[str]:
    """Returns the HTTP addresses of this machine's services."""
    archive.add("host/versions.json", _versions)
    archive.add("host/memory.txt", Path("/proc/meminfo").read_text)
    for name, command in _SYSTEM.items():
        archive.add(f"host/{name}", partial(_output, *command, seconds=_SYSTEM_SECONDS))
    layout = Layout()
    is_joined = directory.load().elsewhere
    settings = sorted((layout.settings_dir if is_joined else directory.path / "etc").glob("*.toml"))
    for file in (*settings, layout.record_file if is_joined else directory.description_file):
        if file.exists():
            archive.add(f"host/settings/{file.name}", partial(_tail, file))
    for file in sorted((directory.path / "log").glob("*.log")):
        archive.add(f"host/logs/{file.name}", partial(_tail, file))
    if is_joined and layout.is_system and os.path.isdir("/run/systemd/system"):
        _add_journal(archive, layout, since_ms)
    return set(filter(None, map(_http_address, settings)))


def _add_journal(archive: Archive, layout: Layout, since_ms: int) -> None:
    archive.add("host/units.txt", partial(_output, "systemctl", "list-units", "--all", "curve-*"))
    read = ["journalctl", "--no-pager", "--utc", "-o", "short-iso-precise", "--reverse"]
    read += ["--since", f"@{since_ms // 1000}", "--lines", str(_LOG_LINES_MAX)]
    sources = {service: f"--unit={unit_name(service)}" for service in layout.services()}
    for name, source in {**sources, "kernel": "--dmesg"}.items():
        archive.add(f"host/logs/{name}.log", partial(_oldest_first, *read, source))


def _versions() -> dict[str, object]:
    system = ""
    with contextlib.suppress(OSError):
        system = platform.freedesktop_os_release().get("PRETTY_NAME", "")
    return {
        "curve": VERSION,
        "hostname": socket.gethostname(),
        "system": system,
        "kernel": platform.release(),
        "machine": platform.machine(),
        "cores": os.cpu_count(),
        "python": platform.python_version(),
        "packages": {each.name: each.version for each in metadata.distributions()},
    }


def _output(*command: str, seconds: float = SECONDS_MAX) -> str:
    return run_program(*command, seconds=seconds).stdout


def _oldest_first(*command: str) -> str:
    return "".join(reversed(_output(*command)[:LOG_BYTES_MAX].splitlines(keepends=True)))


def _tail(path: Path) -> str:
    with path.open("rb") as file:
        if (skipped := path.stat().st_size - LOG_BYTES_MAX) > 0:
            file.seek(skipped)
            file.readline(LOG_BYTES_MAX)  # half a line might be half a secret, which is not found
        return file.read(LOG_BYTES_MAX).decode(errors="replace")


def _http_address(settings: Path) -> str:
    with contextlib.suppress(CurveError):
        if listen := read_toml(settings).get("http_listen"):
            return reachable(parse_address(str(listen)), "127.0.0.1:0")
    return ""
