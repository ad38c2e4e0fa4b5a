"""What happens in a story: the fixed plots of CI, and the plot of a seed."""

from __future__ import annotations

import random
from dataclasses import dataclass

from cluster.seams.stories import faults
from cluster.seams.stories.machines import CHUNKSERVER, METASERVER


@dataclass(frozen=True)
class Plot:
    faults: list[faults.Fault]
    metaserver_count: int = 1
    chunkserver_count: int = 3
    replica_counts: tuple[int, ...] = (3, 2, 1)  # of the pools; the first is always 3
    restarts_all: bool = False  # after the faults, in any order
    is_idle: bool = False  # no I/O draws attention to the faults
    gone_after_seconds: int = 10
    breaks_ties: bool = False  # in the pool of two, which takes three metaservers


FIXED = {
    "hung-disk": Plot(
        [faults.DiskHangs("chunkserver-2"), faults.CutOff("metaserver-3")],
        3,
        is_idle=True,
        breaks_ties=True,
    ),
    "dead-disk": Plot([faults.DiskDies("chunkserver-1")]),
    "reverted-majority": Plot(
        [faults.RevertedForGood("chunkserver-1", "chunkserver-2")], restarts_all=True
    ),
}


def plot_of(seed: str) -> Plot:
    if seed in FIXED:
        return FIXED[seed]
    choice = random.Random(seed)
    while not _is_promised(plot := _draw(choice)):
        pass
    return plot


def _draw(choice: random.Random) -> Plot:
    counts = {METASERVER: choice.choice((1, 3, 3)), CHUNKSERVER: choice.choice((3, 3, 4))}
    drawn = []
    for kind in choice.choices(faults.KINDS, k=choice.choice((1, 2, 2))):
        role = choice.choice((CHUNKSERVER, CHUNKSERVER, METASERVER))
        names = [f"{role}-{number + 1}" for number in range(counts[role])]
        count = min(choice.choice(kind.victim_counts), len(names))
        drawn.append(kind(*sorted(choice.sample(names, count))))
    return Plot(
        sorted(drawn, key=lambda each: isinstance(each, faults.StoresFill)),  # others need space
        counts[METASERVER],
        counts[CHUNKSERVER],
        # A pool of one would turn every fault of a chunkserver into an outage.
        replica_counts=choice.choice(((3, 2, 1), (3, 2, 1), (3, 2), (3,))),
        restarts_all=choice.random() < 0.35,
        is_idle=choice.random() < 0.3,
        gone_after_seconds=choice.choice((10, 600)),
        breaks_ties=choice.random() < 0.6 and counts[METASERVER] == 3,
    )


def _is_promised(plot: Plot) -> bool:
    """Leaves out two faults of one server, and a revert whose witnesses lose their records too."""
    names = [name for fault in plot.faults for name in fault.names]
    reverts = [each for each in plot.faults if isinstance(each, faults.Reverted)]
    deaths = [each for each in plot.faults if isinstance(each, faults.DiskDies)]
    dead_count = sum(name.startswith(METASERVER) for each in deaths for name in each.names)
    forgetful_count = len(reverts) + (2 * dead_count > plot.metaserver_count)
    return len(set(names)) == len(names) and forgetful_count <= 1
