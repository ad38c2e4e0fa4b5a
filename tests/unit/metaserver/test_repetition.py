"""A seed repeats exactly. If it does not, look for a loop over a set, or for another clock."""

import json
import os
import subprocess

import pytest
from harness.paths import module_command
from harness.virtual.simulation import SEED
from unit.metaserver.repeated_stories import traces


@pytest.fixture(scope="module")
def first():
    return traces(SEED)


def test_a_seed_repeats(first):
    assert traces(SEED) == first


@pytest.mark.long
def test_a_seed_repeats_in_a_process_with_other_hashes(first):
    hash_seed = "2" if os.environ.get("PYTHONHASHSEED") == "1" else "1"
    command = [*module_command("unit.metaserver.repeated_stories"), str(SEED)]
    printed = subprocess.check_output(command, env=os.environ | {"PYTHONHASHSEED": hash_seed})
    for theirs, ours in zip(json.loads(printed), first, strict=True):
        assert theirs == ours


@pytest.mark.long
def test_another_seed_tells_other_stories(first):
    for theirs, ours in zip(traces(SEED + 1), first, strict=True):
        assert theirs != ours
