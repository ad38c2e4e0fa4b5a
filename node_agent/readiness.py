"""`curve-agent --wait`: waits for the persistent volumes, and for the units that mount them.

It only asks the agent and systemd, and changes nothing. Invariant: it succeeds only once no other
job holds curve-volumes.target back, so the time limit of its unit is that of the target. Blocks.
"""

from __future__ import annotations

import os
import shlex
import sys
import time
from dataclasses import dataclass, field

from curve_py.client.agent import AgentClient
from curve_py.errors import CurveError
from curve_py.linux.programs import run_program
from curve_py.proto import agent_pb2 as pb
from curve_py.service.config import load_settings
from curve_py.service.lifecycle import fail
from node_agent.device_links import may_collide
from node_agent.settings import AgentSettings

_PROGRAM = "curve-agent"
_TARGET, _OWN_UNIT = "curve-volumes.target", "curve-volumes-wait.service"
_PAUSE_SECONDS = 1.0
_ASK_SECONDS = 5.0


@dataclass(frozen=True, slots=True)
class Unready:
    """Reasons, by link or unit. Waiting does not help those that have `failed`."""

    awaited: dict[str, str] = field(default_factory=dict)
    failed: dict[str, str] = field(default_factory=dict)

    def add_devices(self, listed: pb.ListDevicesResponse) -> None:
        for missing in listed.missing:
            (self.failed if missing.given_up else self.awaited)[missing.link] = missing.reason
        for device in listed.devices:
            if not (link := device.persistent_link):
                continue
            if device.state == pb.DEVICE_STATE_LOST:
                self.failed[link] = "Its device is lost."
            elif device.state != pb.DEVICE_STATE_SERVING or not os.path.exists(link):
                self.awaited[link] = "It is being attached."

    def add_units(self, units: list[dict[str, str]]) -> None:
        """Takes systemd's properties of each unit, after the devices were added."""
        for unit in units:
            name = unit["Id"]
            if unit.get("Job", "") in ("", "0"):
                if unit["ActiveState"] == "failed":
                    self.failed[name] = "It has failed; see its log."
            elif any(may_collide(link, unit.get("What", "")) for link in self.failed):
                self.failed[name] = "Its volume is not attached."
            else:
                self.awaited[name] = "It has not started yet."


def main() -> int:
    """Returns 0 if everything is ready, and 1 if the rest will not become so."""
    try:
        settings = load_settings(AgentSettings, _PROGRAM, "Waits for the volumes.", None)
        said: dict[str, str] = {}
        while (unready := _look(settings)).awaited:
            for name, reason in sorted(unready.awaited.items() - said.items()):
                print(f"Waiting for {name}: {reason}", file=sys.stderr)
            said = unready.awaited
            time.sleep(_PAUSE_SECONDS)
    except (CurveError, OSError) as error:
        return fail(_PROGRAM, error)
    for name, reason in unready.failed.items():
        print(f"{name} is not ready: {reason}", file=sys.stderr)
    return 1 if unready.failed else 0


def _look(settings: AgentSettings) -> Unready:
    unready = Unready()
    try:
        if _has_persistent_volumes(settings):  # otherwise a broken agent must delay nothing
            with AgentClient(settings.control_socket) as agent:
                unready.add_devices(agent.list(seconds=_ASK_SECONDS))
        if not unready.awaited and os.path.isdir("/run/systemd/system"):
            unready.add_units(_units_before_target())
    except CurveError as error:
        unready.awaited["an answer"] = error.message
    return unready


def _has_persistent_volumes(settings: AgentSettings) -> bool:
    try:
        return any(name.endswith(".json") for name in os.listdir(settings.persistent_folder))
    except FileNotFoundError:
        return False


def _units_before_target() -> list[dict[str, str]]:
    after = run_program("systemctl", "show", "--value", "--property=After", _TARGET).stdout
    if not (names := set(shlex.split(after)) - {_OWN_UNIT}):
        return []
    shown = run_program("systemctl", "show", "--property=Id,Job,ActiveState,What", "--", *names)
    return [
        dict(line.split("=", 1) for line in unit.splitlines())
        for unit in shown.stdout.split("\n\n")
    ]


if __name__ == "__main__":
    sys.exit(main())
