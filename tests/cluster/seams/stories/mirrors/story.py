"""The fixed plots, the plot of a seed, and how one is told."""

from __future__ import annotations

import random
from pathlib import Path

from cluster.seams.stories.mirrors import faults, health, switches, verbs
from cluster.seams.stories.mirrors.pair import MIRROR, Pair
from harness.mirror_sites import Site

_CHAPTERS = 4
_STORE_SIZE = "128MiB"
_SETTINGS = [verbs.toggle_limit, verbs.toggle_backups, verbs.change_networks]

FIXED: dict[str, list[verbs.Verb]] = {
    "names-and-settings": [
        faults.promotion_undoes_a_deletion,
        *(verbs.replace_by_renames, *_SETTINGS, switches.planned),
        *(verbs.reuse_name, verbs.take_out, verbs.take_name_first, switches.forced),
        *(verbs.return_from_trash, *_SETTINGS, faults.repository_moves, switches.forced_blindly),
        faults.old_primary_misses_the_promotion,
    ],
    "space-and-resync": [
        faults.standby_stays_away,
        faults.objects_are_lost,
        faults.disaster_during_a_resync,
        switches.planned,
    ],
}


def plot_of(seed: str) -> list[verbs.Verb]:
    if seed in FIXED:
        return FIXED[seed]
    choice, plot = random.Random(seed), []
    for _ in range(_CHAPTERS):
        steps = [*choice.choices(verbs.VERBS, k=6), health.settle, choice.choice(faults.FAULTS)]
        plot += [*choice.sample(steps, len(steps)), choice.choice(switches.SWITCHES)]
    return plot


def tell(seed: str, directory: Path) -> None:
    with Site(directory / "a", 1, _STORE_SIZE) as a, Site(directory / "b", 1, _STORE_SIZE) as b:
        pair = Pair(seed, [a, b], directory)
        pair.note(f"Repeat with MIRROR_SEEDS={seed}")
        for site in pair.sites:
            site.client.update_pool(trash_time="1d")
        for _ in range(2):
            verbs.add(pair)
        b.mirrors.follow(MIRROR, pair.url)
        for step in [health.settle, *plot_of(seed)]:
            pair.note(f"{step.__name__} (primary: {pair.primary.directory.name})")
            step(pair)
