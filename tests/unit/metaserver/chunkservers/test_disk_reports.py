"""What the leader makes of a chunkserver's report that its disk is faulty."""

from harness.models.scheduler import Model
from harness.virtual.clock import advance_to

from curve_py.proto.common_pb2 import DiskFault, StoreReport
from metaserver.domain.health_view import StoreState
from metaserver.features.chunkservers.convert import chunkserver_message
from metaserver.service.health import Health

STORE = b"s" * 16
HUNG = DiskFault(kind=DiskFault.KIND_HUNG, path="/dev/sdb")


def heard_store():
    health = Health(gone_after_seconds=60)
    health.record(STORE, 1, 0, StoreReport(), 7, "host")
    return health


def test_a_store_is_down_at_once_and_gone_if_the_fault_lasts():
    health = heard_store()
    for seconds, state in ((1, StoreState.DOWN), (61, StoreState.GONE)):
        advance_to(seconds)
        health.note_disk_fault(STORE, 7, "host", HUNG)
        assert health.state_of(STORE) is state
        assert not health.heard().is_cut_off({STORE})
    health.record(STORE, 2, 0, StoreReport(), 7, "host")
    assert health.state_of(STORE) is StoreState.UP


def test_the_fault_of_a_chunkserver_that_has_fallen_silent_expires():
    health = heard_store()
    health.note_disk_fault(STORE, 7, "host", HUNG)
    advance_to(6)
    assert health.live().disk_fault(STORE) is None


def test_the_disk_of_a_copy_says_nothing_about_the_original():
    health = heard_store()
    health.note_disk_fault(STORE, 8, "host", DiskFault(given_up=True))
    assert health.state_of(STORE) is StoreState.UP


def test_a_slow_disk_is_listed_with_its_chunkserver():
    model, health = Model(), Health()
    store = model.add()
    report = StoreReport(unfitness={"cause": "disk", "read_us": 90_000})
    health.record(store, 1, 0, report, 7, "host")
    listed = chunkserver_message(health, model.state.chunkservers[store], 0)
    assert listed.unfitness == report.unfitness
