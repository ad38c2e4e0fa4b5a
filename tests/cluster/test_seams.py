"""All verbs in random order and under kills, compared with a model (docs/development.md)."""

from __future__ import annotations

import ast
import os
import random
import time
from pathlib import Path

import pytest
import typer.main
from cluster.seams import registry, runner
from cluster.seams.claims import elsewhere

from curve_py.cli.tree import app

SEED = os.environ.get("SEAMS_SEED")
LONG_SECONDS = 600
LEFT_OUT = {
    "volume repair": "it needs a node that mounts the volume",
    "volume headroom": "it matters only in a full pool",
    "volume acknowledge-loss": "no step here loses data; the stories do",
    **{f"snapshot {v}": "test_offers.py runs it" for v in ("offer", "offers", "withdraw")},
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
def test_a_seed_with_two_replicas():
    runner.run(int(SEED or 1), rounds=1, metaserver_count=3)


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


def titles(group, nouns=()):
    for name in group.list_commands(None):
        command = group.get_command(None, name)
        if hasattr(command, "list_commands"):
            yield from titles(command, (*nouns, name))
        else:
            yield " ".join((*nouns, name))


def test_every_command_that_changes_something_has_its_claim_checked():
    changing = {each for each in titles(typer.main.get_command(app)) if elsewhere.changes(each)}
    listed = [command for commands in elsewhere.TESTS.values() for command in commands]
    assert sorted(changing) == sorted([*registry.CLAIMS, *listed]), "add a step in seams/claims"
    for test, commands in elsewhere.TESTS.items():
        file, name = test.split("::")
        source = (Path(__file__).parents[1] / file).read_text()
        assert name in [getattr(node, "name", "") for node in ast.parse(source).body], test
        for command in commands:
            assert command in source.replace('", "', " "), (test, command)
