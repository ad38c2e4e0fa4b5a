"""Known faults, and an operator who obeys `curve health` (docs/development.md)."""

from __future__ import annotations

import os
import random
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
from cluster.seams.stories import launch, plots
from cluster.seams.stories.mirrors import story as mirror_story

pytestmark = pytest.mark.timeout(0)  # each story has its own limit, and then names its seed


@pytest.mark.parametrize("name", plots.FIXED)
def test_a_fixed_story(name: str) -> None:
    launch.skip_without_privileges()
    if failure := launch.run(name):
        pytest.fail(failure, pytrace=False)


@pytest.mark.long
def test_random_stories() -> None:
    launch.skip_without_privileges()
    seeds = os.environ.get("STORY_SEEDS", "").split() or random_seeds()
    results = [launch.run(seed) for seed in seeds]
    failures = [each for each in results if each]
    print(summary := f"{len(failures)} of {len(results)} stories have failed.")
    if failures:
        pytest.fail("\n\n".join([summary, *failures]), pytrace=False)


def random_seeds() -> Iterator[str]:
    deadline = time.monotonic() + float(os.environ.get("STORY_SECONDS", "600"))
    while time.monotonic() < deadline:
        yield str(random.randrange(10**6))


@pytest.mark.timeout(launch.STORY_SECONDS_MAX)
@pytest.mark.parametrize(
    "name", ["names-and-settings", pytest.param("space-and-resync", marks=pytest.mark.long)]
)
def test_a_fixed_story_of_a_mirror(name: str, tmp_path: Path) -> None:
    mirror_story.tell(name, tmp_path)


@pytest.mark.long
@pytest.mark.timeout(launch.STORY_SECONDS_MAX)
@pytest.mark.parametrize("seed", os.environ.get("MIRROR_SEEDS", "1 2 3 4").split())
def test_a_seeded_story_of_a_mirror(seed: str, tmp_path: Path) -> None:
    mirror_story.tell(seed, tmp_path)
