"""Runs one seed: rounds of all verbs in random order, and then the deletion of everything.

A shuffled deck takes the place of Hypothesis' state machines. It runs every verb in each round,
and shrinking would need hundreds of clusters and failures that do not depend on timing.
"""

from __future__ import annotations

import contextlib
import importlib
import os
import pkgutil
import random
import shutil
import signal
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from cluster.seams import claims, registry, verbs
from cluster.seams.footprint import space_faults
from cluster.seams.registry import STEP_SECONDS_MAX, WAIT_SECONDS
from cluster.seams.servers import CrashingCluster
from cluster.seams.world import World
from harness.image_server import ImageServer
from harness.wait import eventually

for _package in (verbs, claims):
    for _module in pkgutil.iter_modules(_package.__path__):
        importlib.import_module(f"{_package.__name__}.{_module.name}")


def run(seed, rounds, metaserver_count):
    lines, began = [], time.monotonic()

    def note(text, indent="      "):
        lines.append(f"{time.monotonic() - began:6.1f} s {indent}{text}")
        print(lines[-1], flush=True)

    with contextlib.ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="curve-seams-")))
        (directory / "images").mkdir()
        web = stack.enter_context(ImageServer(directory / "images"))
        servers = CrashingCluster(directory / "cluster", metaserver_count)
        stack.callback(servers.stop)
        servers.heal()
        world = World(servers, stack.enter_context(servers.connect()), directory, web, note)
        stack.callback(world.resources.close)
        print(f"seed {seed}")
        try:
            number = 0
            for step in _steps(seed, rounds, metaserver_count):
                if step not in _WAITS:  # they choose nothing, so a seed's plot ignores them
                    number += 1
                note(f"{number:3} {step.__name__}", indent="")
                world.random.seed(f"{seed} {number}")
                take(step, world)
        except BaseException as error:
            logs = Path(os.environ.get("CURVE_BUILD", "build"), "results", f"seams-{seed}")
            shutil.copytree(servers.directory / "log", logs, dirs_exist_ok=True)
            (logs / "steps.txt").write_text("\n".join(lines) + "\n")
            error.add_note(f"Repeat with SEAMS_SEED={seed}. The steps and logs are in {logs}.")
            raise


def _steps(seed, rounds, metaserver_count):
    order, left_out = random.Random(seed), registry.TIE_STEPS if metaserver_count < 3 else ()
    set_ups, deck, checks = (
        [each for each in steps if each not in left_out]
        for steps in (registry.SET_UPS, registry.DECK, registry.CHECKS)
    )
    yield from (wait_for_features, *set_ups)
    for number in range(1, rounds + 1):
        yield from order.sample(deck, len(deck))
        if number == rounds:
            yield from dict.fromkeys(registry.CLAIMS.values())
        yield from (*checks, *_WAITS)
    yield from (delete_everything, *registry.CLEAN_UPS, space_comes_back)


def take(step, world, seconds=STEP_SECONDS_MAX):
    before = signal.signal(signal.SIGALRM, lambda *_: pytest.fail(f"{step.__name__} hangs"))
    signal.alarm(seconds)
    try:
        fault, world.next_fault = world.next_fault, None
        with ThreadPoolExecutor(1) as thread:
            world.fault = thread.submit(fault or (lambda: None))
            step(world)
            world.fault.result()
    finally:
        signal.alarm(0)
        signal.signal(signal.SIGALRM, before)


def wait_for_features(world):
    eventually(lambda: "guards" in world.client.status().features_enabled, seconds=STEP_SECONDS_MAX)


def every_task_ends(world):
    """Schedules keep adding tasks, so this waits only for those that are open now."""

    def open_tasks():
        transfers = {("transfer", each.task_id): each for each in world.open_transfers()}
        return transfers | {("replica", t.task_id): t for t in world.client.tasks().running}

    world.heal()
    awaited = open_tasks().keys()
    eventually(
        lambda: [task for key, task in open_tasks().items() if key in awaited],
        "the end of all tasks",
        holds=lambda left: not left,
        seconds=WAIT_SECONDS,
    )


def space_adds_up(world):
    for pool in world.pools:
        eventually(
            lambda pool=pool: space_faults(world, pool),
            f"the parts of pool {pool.name}",
            holds=lambda faults: not faults,
            seconds=WAIT_SECONDS,
        )


_WAITS = every_task_ends, space_adds_up


def delete_everything(world):
    world.empty(world.pools)
    eventually(lambda: not world.open_transfers(), seconds=STEP_SECONDS_MAX)


def space_comes_back(world):
    world.heal()
    eventually(lambda: not world.client.status().deletions_pending, seconds=STEP_SECONDS_MAX)
    eventually(
        lambda: not any(c.used_bytes or c.reserved_bytes for c in world.client.chunkservers()),
        seconds=STEP_SECONDS_MAX,
    )
    assert not [*world.client.volumes().list(), *world.client.snapshots().list()]
    assert not any(pool.provisioned_bytes for pool in world.client.pools())
