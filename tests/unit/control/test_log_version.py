"""A command of a new version enters the log only when every metaserver reads that version."""

import pytest

from curve_py.errors import ConflictError
from curve_py.proto import meta_pb2 as pb
from metaserver.adapters import log_version


async def register(cluster, name):
    return await cluster.call("RegisterNode", pb.RegisterNodeRequest(node_id=name, zone="z"))


async def test_a_long_node_name_waits_for_all_metaservers(cluster, monkeypatch):
    with monkeypatch.context() as older:
        older.setattr(log_version, "LOG_VERSION", 0)  # what version 0.1.0 answers
        await register(cluster, "s" * 192)
        with pytest.raises(ConflictError, match="is older or does not answer"):
            await register(cluster, "l" * 193)
    await register(cluster, "l" * 193)

    await cluster.stop(2)  # The log has the new form now, so a metaserver may be away.
    assert (await register(cluster, "m" * 253)).node_id == "m" * 253


async def test_a_silent_metaserver_may_be_an_old_one(cluster):
    await cluster.stop(2)
    with pytest.raises(ConflictError, match=cluster.addresses[2]):
        await register(cluster, "l" * 193)
