"""What goes wrong around a mirror. A fault repairs only what no command of Curve could."""

from __future__ import annotations

import contextlib
import signal

from cluster.seams.stories.mirrors import health, switches, verbs
from cluster.seams.stories.mirrors.pair import MIRROR, STEP_SECONDS_MAX, Pair
from harness.mirror_sites import MIB, Site
from harness.wait import eventually

from curve_py.errors import ConflictError, NotFoundError

FAULTS: list[verbs.Verb] = []


def fault(function: verbs.Verb) -> verbs.Verb:
    FAULTS.append(function)
    return function


@fault
def worker_dies(pair: Pair) -> None:
    pair.nudge(site := pair.random.choice(pair.sites))
    site.signal_workers(signal.SIGKILL)


@fault
def cluster_crashes(pair: Pair) -> None:
    pair.nudge(site := pair.random.choice(pair.sites))
    site.crash(*site.names)
    site.start()


@fault
def repository_moves(pair: Pair) -> None:
    health.settle(pair)
    pair.repository = pair.repository.rename(pair.directory / pair.unique("repository"))
    for site in pair.sites:
        health.check_error_shows(pair, site)
    pair.primary.mirrors.enable([], pair.url, name=MIRROR)
    pair.standby.mirrors.follow(MIRROR, pair.url)


@fault
def old_primary_misses_the_promotion(pair: Pair) -> None:
    """Its last news is that nobody writes, which was true then."""
    health.settle(pair)
    pair.primary.mirrors.demote(MIRROR)
    pair.standby.mirrors.sync(MIRROR)
    pair.primary.mirrors.sync(MIRROR)
    with switches.without_repository(pair):
        pair.standby.mirrors.promote(MIRROR, force=True, within=0)
        switches.take_over(pair, pair.members)
        verbs.write(pair)
        health.check_error_shows(pair, pair.standby)
        assert pair.standby.mirrors.get(MIRROR).lag_seconds != 0, "an unknown lag is shown as zero"


@fault
def promotion_undoes_a_deletion(pair: Pair) -> None:
    """Later, the deleted volume returns from the trash, and joins beside its own copy."""
    health.settle(pair)
    first, name, applied = pair.primary, pair.some_volume(), dict(pair.members)
    volume_id = first.volumes.get(name).volume_id
    with switches.without_repository(pair):
        pair.standby.mirrors.promote(MIRROR, force=True, within=0)
        first.volumes.delete(name, force=True)
        switches.take_over(pair, applied)
    verbs.write(pair, name)
    switches.planned(pair)
    first.client.trash().restore(volume_id, new_name=(twin := pair.unique("twin")))
    pair.members[twin] = applied[name]


# --- Space ----------------------------------------------------------------------------------------


def _add_bulk(pair: Pair, share_of_pool: float) -> tuple[str, int]:
    size = int(pair.primary.client.pools()[0].capacity_bytes * share_of_pool) // MIB * MIB
    name = verbs.add(pair, pair.unique("bulk"), size)
    health.settle(pair)
    return name, size


def _drop_bulk(pair: Pair, name: str) -> None:
    """Users delete its copies and the snapshots that resyncs have kept, to make room."""
    verbs.delete(pair, name)
    health.settle(pair)
    for site in pair.sites:
        for volume in [each for each in site.volumes.list() if name in each.name]:
            site.volumes.delete(volume.name, skip_trash=True)
        for snapshot in [each for each in site.snapshots.list() if name in each.name]:
            with contextlib.suppress(ConflictError, NotFoundError):  # those are the mirror's
                site.snapshots.delete(snapshot.name)
    health.settle(pair)
    eventually(
        lambda: all(site.client.chunkservers()[0].used_bytes < 16 * MIB for site in pair.sites),
        "the space of a deleted member",
        seconds=STEP_SECONDS_MAX,
    )


def _check_copy(pair: Pair, name: str) -> None:
    (copy,) = (each for each in pair.standby.mirrors.get(MIRROR).volumes if each.name == name)
    is_equal = pair.standby.read(copy.snapshot) == pair.members[name].content
    assert is_equal, f"the standby of '{name}' has the wrong content"


@fault
def standby_stays_away(pair: Pair) -> None:
    """The pool has no room for a snapshot of each overwrite."""
    name, size = _add_bulk(pair, 0.21)
    pair.standby.stop()
    for turn in range(1, 6):
        pair.write(name, 0, bytes([turn]) * size)
        before = pair.primary.mirrors.get(MIRROR).round
        pair.nudge(pair.primary)
        pair.primary.mirror_once(MIRROR, lambda now, n=before: now.round > n or now.problem)
    pair.standby.start()
    health.settle(pair)
    _check_copy(pair, name)
    _drop_bulk(pair, name)


@fault
def objects_are_lost(pair: Pair) -> None:
    """All data is sent again, and the standby has no room for a second copy."""
    name, _ = _add_bulk(pair, 0.52)
    for index in list(pair.repository.rglob("*.index")):
        index.unlink(missing_ok=True)
    verbs.write(pair, name)
    pair.send()
    health.settle(pair)
    _check_copy(pair, name)
    _drop_bulk(pair, name)


# --- Resyncs --------------------------------------------------------------------------------------


def _restore_metadata(pair: Pair, site: Site) -> None:
    url = f"file://{pair.directory}/{pair.unique('metadata')}"
    site.curve("metadata", "backup", "--to", url)
    site.lose_metaservers()
    site.curve("metadata", "restore", "--from", url)


@fault
def metadata_is_restored(pair: Pair) -> None:
    health.settle(pair)
    _restore_metadata(pair, pair.random.choice(pair.sites))
    health.settle(pair)


@fault
def disaster_during_a_resync(pair: Pair) -> None:
    """The sides have no round in common, so the standby reads all data again (R20)."""
    name, size = _add_bulk(pair, 0.1)
    standby, old = pair.standby, dict(pair.members)
    standby.mirrors.follow(MIRROR, rate="512KiB/s")
    _restore_metadata(pair, pair.primary)
    pair.write(name, 0, pair.random.randbytes(size))
    verbs.rename(pair, next(each for each in pair.volume_names() if each != name))
    health.obey(pair, pair.primary)
    sent = pair.send()
    small_bytes = sum(len(each.content) for each in old.values()) - size

    def is_in_mid_round() -> bool:
        pair.nudge(standby)
        health.obey(pair, standby)
        now = standby.mirrors.get(MIRROR)
        return now.done_bytes > small_bytes or now.round >= sent

    eventually(is_in_mid_round, "the resync", seconds=STEP_SECONDS_MAX, pause_seconds=0.3)
    with switches.without_repository(pair):
        standby.mirrors.promote(MIRROR, force=True, within=0)
        switches.take_over(pair, old, pair.members)
    with contextlib.suppress(ConflictError):  # it takes the rate, and then reports the split
        standby.mirrors.follow(MIRROR, rate=0)
    health.settle(pair)
    _drop_bulk(pair, name)
