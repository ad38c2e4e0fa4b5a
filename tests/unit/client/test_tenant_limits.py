"""The limits of pools and projects: how they are read, and that no old metaserver drops them."""

import pytest

from curve_py.client.access.keys import register_key
from curve_py.client.pools.operations import update_pool
from curve_py.errors import InvalidError, UnsupportedError
from curve_py.proto import meta_pb2 as pb
from curve_py.proto.project_pb2 import ProjectList
from curve_py.rules.pool_settings import pool_settings
from curve_py.rules.tenant_limits import limit_fields


def test_only_given_limits_are_sent_and_none_removes_one():
    assert limit_fields() == {}
    assert limit_fields("none", volume_quota="7", max_iops="None", default_bandwidth="1MiB/s") == {
        "quota_bytes": 0,
        "volume_quota": 7,
        "max_qos": {"iops": 0},
        "default_qos": {"bandwidth": 1 << 20},
    }


@pytest.mark.parametrize("value", ["+5", -1, "1.5", "many", True, 10**30])
@pytest.mark.parametrize("name", ["used_quota", "volume_quota", "max_iops", "default_bandwidth"])
def test_a_bad_limit_is_refused(name, value):
    with pytest.raises(InvalidError):
        limit_fields(**{name: value})


@pytest.mark.parametrize(
    ("operation", "first"),
    [
        (register_key("k", "admin", bytes(32), project="shop"), "GetProject"),
        (register_key("k", "admin", bytes(32), pool="p"), "CreateKey"),
        (update_pool("p", pool_settings(max_iops=5)), "ListProjects"),
        (update_pool("p", pool_settings(quota="1GiB", max_iops="none")), "UpdatePool"),
    ],
)
def test_a_call_that_an_old_metaserver_refuses_precedes_fields_that_it_ignores(operation, first):
    assert next(operation).method == first


def test_a_limit_that_an_old_leader_has_dropped_is_an_error():
    operation = update_pool("p", pool_settings(used_quota="1GiB"))
    next(operation)
    operation.send(ProjectList())
    with pytest.raises(UnsupportedError, match="did not get"):
        operation.send(pb.Pool(name="p", settings=pb.PoolSettings(quota_bytes=0)))
