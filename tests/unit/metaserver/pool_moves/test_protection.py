"""What the leader counts as lowered protection, and what it does not."""

from __future__ import annotations

from dataclasses import replace

import pytest
from harness.commands.core import pool_command
from harness.commands.snapshots import World

from curve_py.errors import ConflictError
from metaserver.domain.log_version import LOG_0_7
from metaserver.domain.results import Refusal
from metaserver.features.policies.records import Policy, Runs, Selector
from metaserver.features.pool_moves.commands import MoveVolume
from metaserver.features.pool_moves.protection import Comparison
from metaserver.features.pools.records import FailureDomain, PoolSettings
from metaserver.features.repositories.records import NamedRepository
from metaserver.features.snapshots.records import Schedule
from metaserver.features.transfers.records import Owner, Remote

HOUR = 3600
PLAIN = Remote("file:///plain", keep=24)
SEALED = Remote("file:///sealed", recipient="age1key", keep=24)


@pytest.fixture
def world():
    made = World()
    made.state.raise_log_version(LOG_0_7)
    made.run(replace(pool_command(made.request()), name="fast"))
    made.create("db")
    return made


def compare(world):
    return Comparison(world.state, world.get("db"), world.state.pool_of_name("fast"))


def policy(name, *pools, every=HOUR, keep=24, **more):
    return Policy(name, Selector(pools), every, keep, Owner(), Runs(), revision=1, **more)


def trash(seconds):
    return {"settings": PoolSettings(trash_seconds=seconds)}


ZONE, SERVER = {"failure_domain": FailureDomain.ZONE}, {"failure_domain": FailureDomain.SERVER}
ALONE = {"replica_count": 2, "settings": PoolSettings(min_replicas=1)}


@pytest.mark.parametrize(
    ("old", "new", "risks"),
    [
        ({}, {}, ()),
        ({}, {"replica_count": 5}, ()),
        ({"replica_count": 5}, {}, ("3 replicas instead of 5",)),
        (ZONE, SERVER, ("the failure domain server instead of zone",)),
        (SERVER, ZONE, ()),
        ({"replica_count": 2}, ALONE, ("new writes on one disk while a replica is away",)),
        (ALONE, ALONE, ()),
        (ALONE, {}, ()),
        ({"replica_count": 1}, ALONE, ()),
        (ZONE | {"replica_count": 1}, SERVER, ()),
        (trash(HOUR), {}, ("no trash instead of 1h",)),
        (trash(2 * HOUR), trash(HOUR), ("a trash time of 1h instead of 2h",)),
        ({}, trash(HOUR), ()),
    ],
)
def test_the_risks_of_a_pool(world, old, new, risks):
    for name, changes in (("default", old), ("fast", new)):
        pool = world.state.pool_of_name(name)
        world.state.pools[pool.pool_id] = replace(pool, **changes)
    assert compare(world).risks() == risks


OLD = policy("old", "default", backup=SEALED)


@pytest.mark.parametrize(
    ("others", "words"),
    [
        ([], ["policy 'old' would no longer"]),
        ([policy("new", "fast", backup=SEALED)], []),
        ([policy("all", backup=SEALED)], []),
        ([policy("new", "fast", backup=SEALED, paused=True)], ["would no longer"]),
        ([policy("new", "fast")], ["no backups"]),
        ([policy("new", "fast", backup=PLAIN)], ["plain backups"]),
        ([policy("new", "fast", backup=PLAIN), policy("all", backup=SEALED)], ["plain backups"]),
        ([policy("new", "fast", backup=replace(SEALED, keep=2))], ["backups kept for 2h"]),
        ([policy("new", "fast", keep=2, backup=SEALED)], ["snapshots kept for 2h"]),
        (
            [policy("new", "fast", every=2 * HOUR, backup=SEALED)],
            ["snapshots every 2h", "backups every 2h"],
        ),
    ],
)
def test_the_risks_of_policies(world, others, words):
    world.state.policies.update({each.name: each for each in (OLD, *others)})
    risks = compare(world).risks()
    assert len(risks) == len(words), risks
    assert all(word in risk for word, risk in zip(words, risks, strict=True)), risks
    compare(world).check(risks)
    assert not isinstance(
        world.run(MoveVolume(world.request(), 9, "db", 0, "fast", risks)), Refusal
    )
    assert world.state.transfers.moves[world.get("db").volume_id].move.accepted_risks == risks


def test_no_consent_sends_a_schedule_s_backups_to_the_keys_of_the_old_pool(world):
    world.state.repositories["team"] = NamedRepository("team", "file:///team", "default")
    schedule = Schedule("daily", 24 * HOUR, 7, backup=Remote("team", repository="team"))
    world.state.put_volume(replace(world.get("db"), schedules=(schedule,)))
    with pytest.raises(ConflictError, match="Repository 'team' takes only") as refused:
        compare(world).check(compare(world).risks())
    step = "curve snapshot schedule db --name daily --every 1d --keep 7 --backup-to REPOSITORY"
    assert refused.value.remedy.endswith(step)


def test_verification_counts_and_the_remedy_keeps_all_settings(world):
    slow = replace(SEALED, bytes_per_second=1 << 20)
    old = policy("old", "default", backup=slow, verify_every_seconds=HOUR, cron="0 * * * *")
    world.state.policies.update(old=old, new=policy("new", "fast", backup=SEALED))
    with pytest.raises(ConflictError, match="no verification") as refused:
        compare(world).check(())
    for option in ("--cron '0 * * * *' --time-zone UTC", "--verify-every 1h --rate 1024KiB/s"):
        assert option in refused.value.remedy


@pytest.mark.parametrize(
    ("settings", "is_equivalent"),
    [
        ({"backup": SEALED}, True),
        ({"backup": PLAIN}, False),
        ({"backup": SEALED, "keep": 2}, False),
    ],
)
def test_the_refusal_names_a_paused_policy_that_would_do(world, settings, is_equivalent):
    world.state.policies.update(old=OLD, new=policy("new", "fast", paused=True, **settings))
    with pytest.raises(ConflictError) as refused:
        compare(world).check(())
    assert refused.value.remedy.endswith("curve policy resume new") == is_equivalent
    assert ("curve policy create" in refused.value.remedy) != is_equivalent
