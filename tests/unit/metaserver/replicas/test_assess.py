"""What the scheduler makes of chunkservers' reports."""

from __future__ import annotations

from harness.models.scheduler import GIB, LIMITS, cluster, starts

from curve_py.proto import common_pb2 as pb
from metaserver.domain.tables import Tables
from metaserver.features.replicas.assess import assess
from metaserver.features.replicas.records import MoveReason
from metaserver.features.replicas.scheduler.planning import plan
from metaserver.service.health import Health


def test_space_that_comes_back_by_itself_is_not_made_once_more() -> None:
    """Of a replica that has just moved away and is not taken off its store yet."""
    model = cluster(5, copysets=8)
    full = next(iter(model.state.chunkservers))
    tables = Tables.of(model.state)
    gone = next(c for c in tables.copysets if c not in tables.held[full])

    def is_relieved(left_over: bool) -> bool:
        health = Health()
        for store, held in tables.held.items():
            report = pb.StoreReport()
            report.usage.capacity_bytes = 100 * GIB
            report.usage.used_bytes = (86 if store == full else 10) * GIB
            for copyset_id in held:
                leads = tables.copysets[copyset_id].preferred_leader == store
                role = pb.REPLICA_ROLE_LEADER if leads else pb.REPLICA_ROLE_FOLLOWER
                report.replicas.add(copyset_id=copyset_id, role=role, term=1, used_bytes=GIB)
            if left_over and store == full:
                report.replicas.add(copyset_id=gone, used_bytes=5 * GIB)
            health.record(store, 1, 0, report, 1, "h")
        made = plan(tables, assess(tables, health.heard()), LIMITS, 1, 1)
        return any(move.reason is MoveReason.SPACE for move in starts(made))

    assert is_relieved(left_over=False)
    assert not is_relieved(left_over=True)
