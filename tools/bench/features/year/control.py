"""Times everyday commands and REST lists, and measures the servers' idle work. May block.

Each round removes what it has created, so all rounds and later runs find the same cluster.
"""

from __future__ import annotations

import json
import ssl
import time
import urllib.request
from dataclasses import dataclass

from curve_py.base.types import new_uuid
from curve_py.bench.ending import output_of, run_program
from curve_py.bench.host import process_cpu_seconds, thread_cpu_seconds
from curve_py.bench.observer import Observer
from curve_py.errors import UnavailableError
from curve_py.local.processes import console_script

from bench.features.targets import Figure, Target
from bench.features.year.clusters import Subject
from bench.features.year.csi_calls import time_csi_calls
from bench.features.year.stopwatch import Stopwatch
from bench.features.year.volumes import volume_name

_CALL_SECONDS = 120.0
_HEALTH_CODES = (0, 1, 2)  # `curve health` reports its verdict in this way.
# OLD is a busy volume with its snapshots, and NEW lives for one round.
_COMMANDS = (
    "status",
    "health",
    "volume list",
    "volume show OLD",
    "volume attachments",
    "snapshot list",
    "snapshot list OLD",
    "pool list",
    "pool show",
    "chunkserver list",
    "task list",
    "events",
    "protection",
    "volume create NEW 1GiB",
    "volume attach NEW",
    "volume resize NEW 2GiB",
    "snapshot create NEW@one",
    "volume clone NEW@one NEW-clone",
    "volume detach NEW",
    "snapshot delete NEW@one --yes",
    "volume delete NEW NEW-clone --yes --skip-trash",
)
_LISTS = (
    "status",
    "health",
    "activity",
    "volumes",
    "volumes?search=volume-0",
    "volumes?health=not%20healthy",
    "volumes/OLD/family",
    "snapshots",
    "snapshots?volume=OLD",
    "pools",
    "pools/default/space",
    "chunkservers",
    "hosts",
    "metaservers",
    "tasks",
    "events",
    "protection",
    "policies",
    "backups",
    "mirrors",
    "shares",
    "trash",
)


@dataclass(frozen=True, slots=True)
class Costs:
    """What the control plane of one cluster has cost."""

    idle: dict[str, float]  # CPU ms per second, by the part of the cluster
    calls: Stopwatch


def measure(observer: Observer, subject: Subject, runs: int, idle_seconds: float) -> Costs:
    observer.note("idle work")
    idle = _idle_work(subject, idle_seconds)
    observer.note("commands, REST lists and CSI calls")
    processes = subject.system.processes()
    watch = Stopwatch([*processes["metaserver"], *processes["chunkserver"], *subject.agent_pids])
    _time_commands(subject, watch, runs)
    _time_lists(subject, watch, runs)
    time_csi_calls(subject, watch, runs)
    return Costs(idle, watch)


def figures(aged: Costs, fresh: Costs) -> list[Figure]:
    idle = [
        Target(f"idle {part}", f"idle {part}").compare("CPU ms/s", [cost], [fresh.idle[part]])
        for part, cost in aged.idle.items()
    ]
    return [*idle, *aged.calls.beside(fresh.calls)]


def _idle_work(subject: Subject, seconds: float) -> dict[str, float]:
    """A server's Python runs on its main thread. The others are the native loop and gRPC's."""
    servers = subject.system.processes()

    def spent_seconds() -> dict[str, float]:
        found = {"agent": sum(map(process_cpu_seconds, subject.agent_pids))}
        for role, pids in servers.items():
            by_thread = thread_cpu_seconds(pids)
            python = sum(by_thread[pid] for pid in pids)
            found[f"{role}s, Python"] = python
            found[f"{role}s, other threads"] = sum(map(process_cpu_seconds, pids)) - python
        return found

    before, began = spent_seconds(), time.monotonic()
    time.sleep(seconds)
    after, elapsed = spent_seconds(), time.monotonic() - began
    return {part: 1000 * (after[part] - before[part]) / elapsed for part in after}


def _curve(subject: Subject, words: str) -> list[str]:
    return [console_script("curve"), *words.split(), "--dir", str(subject.system.directory)]


def _time_commands(subject: Subject, watch: Stopwatch, runs: int) -> None:
    for _ in range(runs):
        new = f"new-{new_uuid().hex()}"
        for words in _COMMANDS:
            command = _curve(subject, words.replace("OLD", volume_name(0)).replace("NEW", new))
            with watch.timing(f"curve {words.partition(' --')[0]}"):
                done = run_program(command, _CALL_SECONDS)
            has_verdict = words == "health" and done.returncode in _HEALTH_CODES and done.stdout
            if done.returncode and not has_verdict:
                raise UnavailableError(f"`curve {words}` failed. {done.stderr.strip()}")


def _time_lists(subject: Subject, watch: Stopwatch, runs: int) -> None:
    """Each request opens a connection, and gets the first page."""
    dashboard = json.loads(output_of(_curve(subject, "dashboard --json")))
    trust = ssl.create_default_context(cadata=output_of(_curve(subject, "security ca")))
    direct = urllib.request.ProxyHandler({})
    opener = urllib.request.build_opener(direct, urllib.request.HTTPSHandler(context=trust))
    opener.addheaders = [("Authorization", f"Bearer {dashboard['token']}")]
    for _ in range(runs):
        for path in _LISTS:
            url = f"{dashboard['addresses'][0]}/api/v1/{path.replace('OLD', volume_name(0))}"
            try:
                with watch.timing(f"GET /{path}"), opener.open(url, None, _CALL_SECONDS) as answer:
                    answer.read()
            except OSError as error:
                raise UnavailableError(f"GET /{path} failed: {error}.") from None
