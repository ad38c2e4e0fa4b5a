"""What people are told to do instead, where the metaservers' state refuses a change."""

from __future__ import annotations

from dataclasses import replace

import pytest
from harness.commands.core import STORES, attach, create, pool_command, register, run

from metaserver.domain.cluster import InitCluster
from metaserver.domain.results import Reason
from metaserver.domain.state import MetaState
from metaserver.features.volumes.commands.lifecycle import DeleteVolume, ResizeVolume


@pytest.fixture
def state() -> MetaState:
    state = MetaState()
    run(state, InitCluster(b"c" * 16, "test", 1))
    for store in STORES:
        run(state, register(store))
    run(state, pool_command())
    return state


@pytest.mark.parametrize(
    ("size_bytes", "remedy"),
    [
        (20, "20 means 20 bytes; did you mean 20GiB?"),
        (20 * 10**9, "The nearest size above is 20000002048."),
        (0, "Write it like 10GiB."),
    ],
)
def test_a_size_that_cannot_be_has_a_remedy(state: MetaState, size_bytes: int, remedy: str) -> None:
    run(state, create("a", 1))
    created = run(state, replace(create("b", 2), size_bytes=size_bytes))
    resized = run(state, ResizeVolume(b"3" * 16, "a", 0, size_bytes))
    assert (created.reason, created.remedy) == (resized.reason, resized.remedy)
    assert (created.reason, created.remedy) == (Reason.INVALID, remedy)


@pytest.mark.parametrize(
    ("holder", "node_id", "advice"),
    [
        ("agent 1", "n", "Unmount it on n, then run `curve volume detach a` there"),
        ("NBD export unix:/x pid 7", "", "End the export with `curve volume unexport a`"),
        ("python", "", "End that process"),
    ],
)
def test_who_has_a_volume_is_told_how_to_give_it_up(
    state: MetaState, holder: str, node_id: str, advice: str
) -> None:
    """A device may be mounted: the command that fences it is no advice."""
    run(state, create("a", 1))
    run(state, replace(attach("a", 2), holder=holder, node_id=node_id))
    deleted = run(state, DeleteVolume(b"1" * 16, "a", 0, False))
    attached = run(state, replace(attach("a", 3), refuse_when_attached=True))
    for refused in (deleted, attached):
        assert refused.remedy.startswith(advice)
        assert ("--attachment" in refused.remedy) is not node_id.startswith("n")
