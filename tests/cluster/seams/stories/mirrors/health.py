"""An operator of both clusters, who runs the commands of health's remedies as they stand.

The operator knows only which cluster's data is wanted, and uses that to answer a decision.
"""

from __future__ import annotations

import itertools
import time

from cluster.seams.stories.mirrors.pair import MIRROR, STEP_SECONDS_MAX, Pair
from harness.mirror_sites import Site
from harness.wait import eventually

from curve_py.client import Finding
from curve_py.rules.health.remedies import Remedy

_LOOKS_PER_INTERVAL = 15


def findings(site: Site) -> list[Finding]:
    """The clusters have no share server."""
    return [each for each in site.client.health().findings if each.code != "share_not_served"]


def _commands(pair: Pair, site: Site, remedy: Remedy) -> list[tuple[str, ...]]:
    commands = [step.argv[1:] for step in remedy.steps if step.action == "run"]
    unwanted = {("mirror", "disable"), ("mirror", "resync" if site is pair.primary else "promote")}
    if any(each[:2] in unwanted for each in commands):
        assert remedy.condition != "none", f"a harmful remedy has no condition: {remedy.text}"
        return []
    return commands if remedy.condition in ("none", "decision") else []


def obey(pair: Pair, site: Site) -> list[Finding]:
    """Follows the first remedy that applies. Returns the findings from before."""
    found = findings(site)
    if any("`curve repository create`" in each.remedy for each in found):
        pair.note("  obey: curve repository create")  # only a person knows its address
        pair.create_vault(site)
    offered = (_commands(pair, site, remedy) for each in found for remedy in each.remedies)
    for command in next(filter(None, offered), ()):
        done = site.run(*command)  # a refusal may pass once the other side has acted
        pair.note(f"  obey: curve {' '.join(command)} {done.stderr.strip()}")
    return found


def settle(pair: Pair) -> None:
    """Obeys until the standby has a round from after this call, and both clusters say OK."""
    since_ms, looks = time.time_ns() // 1_000_000 + 1, itertools.count(1)

    def obstacles() -> list[object]:
        sent, applied = (site.mirrors.get(MIRROR) for site in (pair.primary, pair.standby))
        found = obey(pair, pair.primary) + obey(pair, pair.standby)
        is_current = applied.role == "standby" and applied.round_at_ms >= since_ms
        if not found and is_current and applied.round == sent.round and not sent.is_busy:
            return []
        is_due = next(looks) % _LOOKS_PER_INTERVAL == 0
        if not sent.is_busy and (sent.round_at_ms < since_ms or (is_due and not applied.is_busy)):
            pair.nudge(pair.primary)
        if is_due or (applied.round != sent.round and not applied.is_busy):
            pair.nudge(pair.standby)
        return [*found, sent, applied]

    eventually(
        obstacles,
        "the remedies to lead to OK",
        holds=lambda found: not found,
        seconds=STEP_SECONDS_MAX,
        pause_seconds=0.3,
    )


def check_error_shows(pair: Pair, site: Site) -> None:
    """For an error that lasts."""
    pair.nudge(site)
    eventually(lambda: site.mirrors.get(MIRROR).problem, "an error", seconds=STEP_SECONDS_MAX)
    mirror = site.mirrors.get(MIRROR)
    assert mirror.state != "ok", f"the mirror is ok despite: {mirror.problem}"
    assert any(each.subject == MIRROR for each in findings(site)), f"OK despite: {mirror.problem}"
