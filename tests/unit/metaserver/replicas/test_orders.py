"""Whatever happens, metaservers order only what docs/development.md says that they may: what the
data plane is simulated with. And in the end all is whole again.
"""

import pytest
from harness.models.recovery_story import EVENTS, Story, tell
from harness.virtual.simulation import SEED, run


def seeds(in_ci, count):
    more = range(SEED + in_ci, SEED + count)
    return [*range(SEED, SEED + in_ci), *(pytest.param(n, marks=pytest.mark.long) for n in more)]


@pytest.mark.parametrize("seed", seeds(6, 20))
def test_only_legal_orders_and_all_is_whole_in_the_end(seed: int) -> None:
    run(tell(EVENTS, 4 + seed % 13, 30), seed)


@pytest.mark.parametrize("seed", seeds(2, 5))
def test_the_replica_count_follows_each_change_through_failures(seed: int) -> None:
    kinds = [Story.recounted, Story.recounted, Story.elected, Story.is_down_for_long]
    run(tell(kinds, 12, 12), seed)
