"""Chooses the numbers from which a restored cluster goes on counting.

The lost metaservers may have given out ids that no chunkserver has seen, and so may the metaservers
of an earlier restore from the same backup. No fixed margin covers both, so the numbers come from
the clock: a counter that starts at the time in microseconds stays behind the clock, because no
cluster takes a million ids per second. Pure, any thread.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass

from metaserver.domain.cluster import VERSIONS_AHEAD
from metaserver.domain.results import Reason, RefusedError
from metaserver.domain.state import Counters, MetaState
from metaserver.domain.survey import NEW_LAYER_BIT, Survey
from metaserver.features.volumes.records import plain_id

_YEAR_2025_SECONDS = 1_735_689_600


@dataclass(frozen=True, slots=True)
class Numbers:
    at_ms: int

    @property
    def wide(self) -> int:
        """For counters of 64 bits. It is below 2^53, so readers of JSON keep it exact."""
        return self.at_ms * 1000

    def narrow(self, highest: int) -> int:
        """For counters of 32 bits, which rise less than once per second on average."""
        return max(highest + 1, self.at_ms // 1000 - _YEAR_2025_SECONDS)

    @property
    def fence(self) -> tuple[int, int, tuple[int, ...]]:
        """Admits one epoch, which no client ever gets. It needs no space in a full store."""
        return self.wide, self.wide, ()


def counters_after(backup: MetaState, survey: Survey, numbers: Numbers) -> Counters:
    """Raises RefusedError if the clock is provably behind."""
    if max(_bounds_of_clock(backup, survey)) > numbers.wide:
        raise RefusedError(
            Reason.CONFLICT,
            "The clock of the leading metaserver is behind that of the lost cluster, so ids could "
            "be given out twice.",
            "Correct the clocks, and run the command again.",
        )
    # RaiseVersions may have put the version ahead of the clock.
    version = max(
        [backup.counters.version]
        + [store.topology_version for store in survey.stores.values()]
        + [contents.horizon.version for contents in survey.contents.values()]
        + [
            max(layer.serial, layer.layer_id - NEW_LAYER_BIT)
            for contents in survey.contents.values()
            for layer in contents.layers.values()
        ]
    )
    version = numbers.wide if version < numbers.wide else version + VERSIONS_AHEAD
    pool_id = max([backup.counters.next_pool_id, *(i >> 32 for i in survey.holders)])
    return Counters(version, version, numbers.narrow(pool_id), numbers.wide + 1, numbers.wide + 1)


def _bounds_of_clock(backup: MetaState, survey: Survey) -> Iterator[int]:
    yield from (backup.counters.next_volume_id, backup.counters.next_attachment_id)
    yield 1000 * backup.cluster.created_at_ms if backup.cluster else 0
    yield from (volume.next_epoch for volume in backup.volumes.values())
    yield from map(plain_id, survey.volume_ids())
    for contents in survey.contents.values():
        yield from (fence.ceiling for fence in contents.fences.values())
        yield from (plain_id(last) for _, last in contents.deleted)
        yield plain_id(contents.horizon.closed_through_id)
