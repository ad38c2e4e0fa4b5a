"""A state machine whose volumes nodes can attach."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import count

from harness.commands.core import STORES, pool_command, register, run
from metaserver.domain.cluster import InitCluster
from metaserver.domain.state import MetaState
from metaserver.features.attachments.commands.publications import RegisterNode
from metaserver.features.attachments.records import AttachMode
from metaserver.features.pools.commands import ConfirmFormed
from metaserver.features.volumes.commands.lifecycle import CreateVolume
from metaserver.features.volumes.records import VolumeContent

_numbers: Iterator[int] = count(1000)
EXCLUSIVE, SHARED, READ_ONLY = AttachMode.EXCLUSIVE, AttachMode.SHARED, AttachMode.READ_ONLY


def new_id() -> bytes:
    return next(_numbers).to_bytes(16, "big")


def made_state() -> MetaState:
    state = MetaState()
    run(state, InitCluster(b"c" * 16, "test", 1))
    for number, store in enumerate(STORES):
        run(state, register(store, 7000 + number))
    run(state, pool_command())
    for store in STORES:
        run(state, ConfirmFormed(1, store))
    for node in ("n1", "n2", "n3"):
        run(state, RegisterNode(new_id(), 3, node, "z"))
    labels = (("a", "1"), ("b", "2"))
    run(
        state,
        CreateVolume(new_id(), 9, "v", "default", 1 << 30, 1 << 24, 1, labels, VolumeContent.NEW),
    )
    return state
