"""Stories that a seed makes up. NODES_SEEDS lists other seeds, separated by spaces."""

import os

import pytest
from nodes.plots import play, random_plot

pytestmark = pytest.mark.timeout(3600)


@pytest.mark.long
@pytest.mark.parametrize("seed", [1, 3])
def test_the_cluster_comes_through_two_events(seed, tmp_path):
    play(random_plot(seed, length=2), tmp_path, seed)


@pytest.mark.long
@pytest.mark.parametrize("seed", os.environ.get("NODES_SEEDS", "1 2 3").split())
def test_the_cluster_comes_through(seed, tmp_path):
    play(random_plot(int(seed)), tmp_path, int(seed))
