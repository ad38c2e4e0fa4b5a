"""The decorators with which a file in verbs/ joins the test. Each function takes the `World`."""

from __future__ import annotations

import functools

STEP_SECONDS_MAX = 240
WAIT_SECONDS = 200  # a wait that ends before its step does can say what it has seen


DECK = []  # the steps of one round
COMMANDS = set()
TIE_STEPS = set()
CLAIMS = {}  # by command: the step that checks what it reports
SET_UPS, CHECKS, REPAIRS, RELEASES, CLEAN_UPS = [], [], [], [], []


def verb(*commands, weight=1):
    """A step that runs `weight` times in each round, and does what these `curve` commands do."""

    def register(function):
        COMMANDS.update(commands)
        DECK.extend([function] * weight)
        return function

    return register


def claim(*commands):
    """A step that runs these commands with `report`, and compares what they say with the model.

    It runs once, on all servers, between the last round's verbs and its checks.
    """

    def register(function):
        @functools.wraps(function)
        def step(world):
            world.heal()
            world.reported.clear()
            function(world)
            assert world.reported >= set(commands), "the step has not run all of its commands"

        CLAIMS.update(dict.fromkeys(commands, step))
        return step

    return register


def set_up(function):
    """Runs once, before the first round."""
    SET_UPS.append(function)
    return function


def with_tie_breakers(function):
    """Leaves a step out of a run with fewer than three metaservers, which break no ties."""
    TIE_STEPS.add(function)
    return function


def check(function):
    """Compares the cluster with the model, after each round and each restore of the metadata."""
    CHECKS.append(function)
    return function


def after_restore(function):
    """Repeats the changes that a restore of the metadata may undo, as the operator would."""
    REPAIRS.append(function)
    return function


def before_emptying(function):
    """Ends whatever would keep the volumes or the snapshots of a pool from being deleted."""
    RELEASES.append(function)
    return function


def clean_up(function):
    """Removes a feature's objects at the end, when all volumes and snapshots are deleted."""
    CLEAN_UPS.append(function)
    return function
