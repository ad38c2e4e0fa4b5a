"""Finds the services of this host that run replaced code, and restarts one of them.

A service is *outdated* if it has mapped a program or a library that was replaced since, or another
installation of Curve than this one, or lacks a setting that `curve join` writes today. A restart
makes that false, so an upgrade keeps no state. The caller decides whether the cluster can spare the
service. Only this host has the records of its vhost-user exports, so it may refuse to restart one.
Needs root and systemd. Blocks.
"""

from __future__ import annotations

import contextlib
import os
import re
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import urllib3

from curve_py import _native
from curve_py.base import clock
from curve_py.client.agent import AgentClient
from curve_py.client.discovery.host_layout import SERVICE_PORTS, Layout
from curve_py.errors import CurveError, UnavailableError
from curve_py.host.doctor import choose
from curve_py.host.host import locked
from curve_py.host.network import listen_addresses
from curve_py.host.record import HostRecord
from curve_py.host.services import Services, kind_of, unit_name
from curve_py.linux.programs import run_program
from curve_py.local.exports.export_unit import export_services, refusal_of, restart_obstacle
from curve_py.local.processes import clean_environment, console_script
from curve_py.local.settings_files import set_key
from curve_py.parsing.user_files import read_toml
from curve_py.proto import agent_pb2
from curve_py.proto import host_pb2 as pb

# By then the metaservers have heard of the restart, so the health that they report is current.
_SETTLE_SECONDS = 10.0
_ASK_SECONDS = 2.0
_KEEPER_SECONDS = 120.0
_PROBES = {"metaserver": "/healthz", "chunkserver": "/readyz"}
_REPLACED = re.compile(r"(?m) /\S*(\.so[.\d]*|/python[.\d]*) \(deleted\)$")
_NATIVE_FOLDER = re.compile(r"(?m) (/.*/curve_py/_native)/")


class HostServices:
    def __init__(self, layout: Layout) -> None:
        self._layout = layout

    def report(self, restart: str = "") -> pb.HostReport:
        """Begins to restart the service `restart` if it is outdated. Raises CurveError, OSError.

        An export states its obstacle only when it is to restart, because that takes an RPC.
        """
        exports, refusal = export_services(self._layout), ""
        names = [*self._layout.services(), *exports]
        if restart in names:
            with locked(self._layout):
                found = self._describe(restart)
                if found.outdated and not found.obstacle:
                    self._update_units()
                    if restart in exports:
                        refusal = _restart_export(restart, exports[restart])
                    else:
                        self._restart(restart)
        services = {name: self._describe(name) for name in names}
        if refusal:
            services[restart].obstacle = refusal
        return pb.HostReport(services=services.values())

    def _describe(self, name: str) -> pb.HostService:
        unit = _properties(name)
        is_changing = unit["Job"] not in ("", "0")
        if is_changing or unit["ActiveState"] != "active":
            is_stopped = not is_changing and unit["ActiveState"] in ("inactive", "failed")
            return pb.HostService(name=name, stopped=is_stopped)
        age_seconds = time.monotonic() - int(unit["ActiveEnterTimestampMonotonic"]) / 1e6
        outdated = _is_outdated(unit["MainPID"])
        if kind_of(name) == "export":  # its unit is active once it serves or refuses
            record_file = export_services(self._layout).get(name)
            if record_file and (refusal := refusal_of(record_file)):
                return pb.HostService(name=name, stopped=True, obstacle=refusal if outdated else "")
            return pb.HostService(name=name, outdated=outdated, ready=True)
        if name != "agent":
            ready = age_seconds >= _SETTLE_SECONDS and self._answers_probe(name)
            return pb.HostService(name=name, outdated=outdated, ready=ready)
        devices = self._devices()
        outdated |= not _uses_systemd_store(unit["MainPID"]) or bool(self._agent_lacks())
        is_starting = any(each.state == agent_pb2.DEVICE_STATE_STARTING for each in devices or ())
        return pb.HostService(
            name=name,
            outdated=outdated,
            ready=devices is not None and not is_starting,
            obstacle=self._obstacle(devices) if outdated else "",
        )

    def _agent_lacks(self) -> dict[str, str]:
        """The operator's values stay, also an empty one, and so does a host set up by files."""
        try:
            record = HostRecord.load(self._layout.record_file)
            present = read_toml(self._layout.settings_file("agent"))
        except CurveError:  # a running agent needs neither file
            return {}
        wanted = listen_addresses(record.address, SERVICE_PORTS["agent"]) if record else {}
        return {key: value for key, value in wanted.items() if key not in present}

    def _answers_probe(self, name: str) -> bool:
        settings = read_toml(self._layout.settings_file(name))
        address, path = settings.get("http_listen"), _PROBES.get(kind_of(name))
        if not (address and path):
            return True
        try:
            url = f"http://{address}{path}"
            return urllib3.request("GET", url, timeout=_ASK_SECONDS, retries=False).status == 200
        except urllib3.exceptions.HTTPError:
            return False

    def _devices(self) -> list[agent_pb2.Device] | None:
        with contextlib.suppress(CurveError), AgentClient(self._agent_file("agent.sock")) as agent:
            return list(agent.list(seconds=_ASK_SECONDS).devices)
        return None

    def _obstacle(self, devices: list[agent_pb2.Device] | None) -> str:
        """Only FUSE devices depend on the agent's processes."""
        names = [
            d.volume_name for d in devices or () if d.device_type == agent_pb2.DEVICE_TYPE_FUSE
        ]
        if devices is not None and not names:
            return ""
        if choose("fuse").replaceable:
            return ""
        listed = ", ".join(names) or "them"
        return f"Linux before 6.9 cannot keep FUSE devices. Detach {listed}, or reboot."

    def _update_units(self) -> None:
        if self._layout.record_file.exists():  # otherwise the units are the operator's own
            Services(self._layout, start=True).write_units()
        run_program("systemctl", "daemon-reload")

    def _restart(self, name: str) -> None:
        if name == "agent":
            for key, value in self._agent_lacks().items():
                set_key(self._layout.settings_file(name), key, value)
        holder = _properties(name)["MainPID"]
        if name != "agent" or _uses_systemd_store(holder) or not self._devices():
            run_program("systemctl", "restart", "--no-block", unit_name(name))
            return
        with self._keeper():  # this holder would take its devices away on any other signal
            run_program("systemctl", "kill", "--signal=KILL", unit_name(name))
            for _ in clock.attempts(_KEEPER_SECONDS, 0.2):
                is_replaced = _properties(name)["MainPID"] not in (holder, "0")
                if is_replaced and self._devices() is not None:
                    break

    @contextlib.contextmanager
    def _keeper(self) -> Iterator[None]:
        """Inside the block, another process has the descriptors of all devices. If the block is
        interrupted, that process still waits for the next agent.
        """
        command = [console_script("curve-agent"), f"--keep={self._layout.agent_dir}"]
        command.append(f"--stop-seconds={10 * _KEEPER_SECONDS}")
        keeper = subprocess.Popen(
            ["timeout", str(_KEEPER_SECONDS), *command],
            env=clean_environment(),
            stderr=subprocess.PIPE,
            start_new_session=True,
        )
        try:
            if not any(b"following the agent" in line for line in keeper.stderr or ()):
                raise UnavailableError(
                    "The running agent does not hand its devices over.", "Detach them, or reboot."
                )
            yield
        finally:
            keeper.terminate()

    def _agent_file(self, name: str) -> Path:
        return self._layout.agent_dir / name


def _restart_export(name: str, record_file: Path) -> str:
    """Returns why it has left the export alone, or ""."""
    if not (obstacle := restart_obstacle(record_file)):
        run_program("systemctl", "try-restart", "--no-block", unit_name(name))
    return obstacle


def _properties(name: str) -> dict[str, str]:
    wanted = "--property=ActiveState,Job,MainPID,ActiveEnterTimestampMonotonic"
    lines = run_program("systemctl", "show", wanted, unit_name(name)).stdout.splitlines()
    return {"Job": ""} | dict(line.split("=", 1) for line in lines)


def _is_outdated(pid: str) -> bool:
    """Looks at the process and its children."""
    maps = ""
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        for each in (pid, *Path(f"/proc/{pid}/task/{pid}/children").read_text().split()):
            maps += Path(f"/proc/{each}/maps").read_text(errors="replace")
    installed = os.path.realpath(_native.__path__[0])
    return bool(_REPLACED.search(maps) or set(_NATIVE_FOLDER.findall(maps)) - {installed})


def _uses_systemd_store(pid: str) -> bool:
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        return b"\0NOTIFY_SOCKET=" in b"\0" + Path(f"/proc/{pid}/environ").read_bytes()
    return True
