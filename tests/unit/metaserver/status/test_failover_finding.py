"""A pool that breaks ties needs a majority of the metaservers outside each of its domains."""

import pytest

from curve_py.proto import meta_pb2 as pb
from curve_py.rules.health.diagnosis import diagnose
from curve_py.rules.health.survey import Survey


def found(metaservers, domain="server", min_replicas=1, joining=False):
    """Each digit is a host. Zone a has the stores of hosts 1 and 2, and zone b that of host 3."""
    status = pb.ClusterStatus()
    pool = status.pools.add(id=1, name="p", replica_count=2, failure_domain=domain)
    pool.settings.min_replicas = min_replicas
    for host, zone in ((1, "a"), (2, "a"), (3, "b")):
        where = {"server": f"h{host}", "zone": zone, "data_address": f"10.0.0.{host}:9"}
        store = status.chunkservers.add(store_id=bytes([host]) * 16, **where)
        store.state = pb.CHUNKSERVER_STATE_UP
        pool.store_ids.append(store.store_id)
    for port, host in enumerate(metaservers):
        state = pb.MEMBER_STATE_JOINING if joining and not port else pb.MEMBER_STATE_VOTER
        member = {"node_id": bytes([20 + port]) * 16, "state": state}
        status.leader.members.add(grpc_address=f"10.0.0.{host}:{port}", **member)
    findings = diagnose(Survey(status)).findings
    return next((each for each in findings if each.code == "pool_cannot_fail_over"), None)


@pytest.mark.parametrize(
    ("metaservers", "domain", "words"),
    [
        ("113", "server", "the host h1 failed. It has 2 of the 3"),
        ("39", "server", "the host h3 failed. It has 1 of the 2"),
        ("123", "zone", "the zone a failed. It has 2 of the 3"),
    ],
)
def test_the_domain_with_half_of_the_metaservers_is_named(metaservers, domain, words):
    assert words in found(metaservers, domain).message


def test_a_crowded_host_stays_one_finding():
    assert found("113").cause_code == "metaservers_at_risk"
    assert not found("123", "zone").cause_code


def test_other_layouts_and_pools_have_no_finding():
    assert not found("123")
    assert not found("139", "zone")
    assert not found("199")  # the loss of that host costs no replica
    assert not found("113", min_replicas=0)
    assert not found("1123", "zone", joining=True)
