"""The promotions that put an OK to the test. Each ends with the roles exchanged."""

from __future__ import annotations

import contextlib
import shutil
from collections.abc import Iterator

from cluster.seams.stories.mirrors import health, verbs
from cluster.seams.stories.mirrors.pair import MIRROR, Member, Pair


def take_over(pair: Pair, *allowed: dict[str, Member]) -> None:
    """The promoted standby must equal one of these states as a whole."""
    pair.primary, pair.standby = pair.standby, pair.primary
    differences = [pair.differences(pair.primary, each) for each in allowed]
    assert [] in differences, f"after the promotion, {differences}"
    pair.members = dict(allowed[differences.index([])])
    pair.check_bystanders()


@contextlib.contextmanager
def without_repository(pair: Pair) -> Iterator[None]:
    away = pair.repository.rename(pair.directory / "away")
    yield
    shutil.copytree(away, pair.repository, dirs_exist_ok=True)  # a late write leaves directories
    shutil.rmtree(away)


def planned(pair: Pair) -> None:
    """Only the final round has the last changes."""
    health.settle(pair)
    verbs.swap_names(pair)
    verbs.write(pair)
    pair.primary.mirrors.demote(MIRROR)
    pair.standby.mirrors.promote(MIRROR)
    take_over(pair, pair.members)


def forced(pair: Pair) -> None:
    """The repository has a round that the standby has had no reason to look for."""
    health.settle(pair)
    verbs.swap_names(pair)
    verbs.write(pair)
    sent = pair.send()
    taken = pair.standby.mirrors.promote(MIRROR, force=True).round
    assert taken >= sent, f"the promotion names round {taken}, but {sent} was within reach"
    take_over(pair, pair.members)
    health.settle(pair)


def forced_blindly(pair: Pair) -> None:
    """The repository is out of reach, and the old primary goes on by itself."""
    health.settle(pair)
    applied = dict(pair.members)
    with without_repository(pair):
        pair.standby.mirrors.promote(MIRROR, force=True)
        for diverge in (verbs.swap_names, verbs.write, verbs.toggle_limit, verbs.toggle_snapshots):
            diverge(pair)
        take_over(pair, applied)
    health.settle(pair)


SWITCHES = [planned, forced, forced_blindly]
