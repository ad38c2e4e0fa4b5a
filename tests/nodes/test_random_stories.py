"""Stories that a seed makes up. NODES_SEEDS lists other seeds, separated by spaces."""

import os

import pytest
from nodes.plots import play, random_plot

pytestmark = pytest.mark.timeout(3600)


@pytest.mark.long
def test_the_cluster_comes_through_two_events(tmp_path):
    play(random_plot(seed=3, length=2), tmp_path, seed=3)


@pytest.mark.long
@pytest.mark.parametrize("seed", os.environ.get("NODES_SEEDS", "1 2 3").split())
def test_the_cluster_comes_through(seed, tmp_path):
    play(random_plot(int(seed)), tmp_path, int(seed))
