"""All verbs in random order and under kills, compared with a model (docs/development.md)."""

from __future__ import annotations

import os
import random
import time

import pytest
import typer.main
from cluster.seams import registry, runner

from curve_py.cli.tree import app

SEED = os.environ.get("SEAMS_SEED")
LONG_SECONDS = 1800
LEFT_OUT = {
    "volume repair": "it needs a node that mounts the volume",
    "volume headroom": "it matters only in a full pool",
    "volume trace": "it only measures",
    **{
        f"{noun} show": "it is one item of the list"
        for noun in ("metadata", "task", "pool", "trash")
    },
}


@pytest.mark.timeout(0)  # the runner limits each step, and then names the seed
def test_a_fixed_seed():
    runner.run(int(SEED or 1), rounds=2, metaserver_count=1)


@pytest.mark.long
@pytest.mark.timeout(0)
def test_random_seeds():
    deadline = time.monotonic() + LONG_SECONDS
    while time.monotonic() < deadline:
        runner.run(int(SEED or random.randrange(10**6)), rounds=4, metaserver_count=3)
        if SEED:
            break


def test_every_command_of_the_modelled_groups_has_a_verb():
    groups = typer.main.get_command(app).commands
    modelled = {command.split()[0] for command in registry.COMMANDS}
    commands = {f"{name} {each}" for name in modelled for each in groups[name].list_commands(None)}
    assert commands - LEFT_OUT.keys() == registry.COMMANDS, "add a verb in seams/verbs"
