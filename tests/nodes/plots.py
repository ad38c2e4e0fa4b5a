"""A plot is a story in one line, such as `managed single: surge+all reregister+kill`.

The words before the colon are fields of `Setting`, and the others are events. With `+all`, an event
happens to every node in turn. With `+kill`, the operator is killed at random moments meanwhile.
"""

from __future__ import annotations

import random

from nodes.events import EVENTS
from nodes.story import Setting, Story


def _setting(words):
    return Setting(**dict.fromkeys(words, True))


def random_plot(seed, length=4):
    chance = random.Random(seed)
    words = [word for word in ("managed", "auto", "single") if chance.random() < 0.5]
    names = [name for name, event in EVENTS.items() if event.fits(_setting(words))]
    steps = []
    for name in chance.sample(names, length):
        everywhere = "+all" if EVENTS[name].drains and chance.random() < 0.2 else ""
        steps.append(name + everywhere + ("+kill" if chance.random() < 0.4 else ""))
    return f"{' '.join(words)}: {' '.join(steps)}"


def play(plot, directory, seed=0):
    print(f"To repeat: NODES_PLOT='{plot}' NODES_SEED={seed}")
    words, steps = (part.split() for part in plot.split(":"))
    with Story.begin(directory, _setting(words), seed) as story:
        for name, *twists in (step.split("+") for step in steps):
            assert {*twists} <= {"all", "kill"}, f"{twists}: only +all and +kill exist"
            story.tell(EVENTS[name], kills_operator="kill" in twists, everywhere="all" in twists)
