"""A command of a new version enters the log only when every metaserver reads that version."""

from dataclasses import fields, is_dataclass
from pathlib import Path
from typing import get_args, get_origin, get_type_hints

import pytest
from harness.wait import eventually_async

from curve_py.errors import ConflictError
from curve_py.proto import meta_pb2 as pb
from curve_py.proto.qos_pb2 import SetVolumeQosRequest
from metaserver.adapters import log_version
from metaserver.domain import machine
from metaserver.domain.cluster import CompleteUpgrade, RequireFeatures
from metaserver.domain.codec import decode_command, encode_command
from metaserver.domain.command import Command, declarations
from metaserver.domain.events import Recorded, Signed
from metaserver.domain.log_version import (
    LOG_0_1,
    LOG_0_2,
    LOG_0_3,
    LOG_0_4,
    LOG_0_5,
    LOG_0_6,
    declared_version,
    version_of,
)
from metaserver.domain.state import MetaState
from metaserver.domain.state_file import Capture, restore
from metaserver.features.attachments.commands.publications import RegisterNode
from metaserver.features.backups.commands.backups import CreateBackup
from metaserver.features.gateways.commands.gateways import RegisterGateway
from metaserver.features.transfers.records import Owner, Remote


async def register(cluster, name):
    return await cluster.call("RegisterNode", pb.RegisterNodeRequest(node_id=name, zone="z"))


@pytest.mark.usefixtures("as_released")
async def test_a_long_node_name_waits_for_all_metaservers(cluster, monkeypatch):
    with monkeypatch.context() as older:
        older.setattr(log_version, "LOG_VERSION", 0)  # what version 0.1.0 answers
        await register(cluster, "s" * 192)
        with pytest.raises(ConflictError, match="is older or does not answer"):
            await register(cluster, "l" * 193)
    await register(cluster, "l" * 193)

    await cluster.stop(2)  # The log has the new form now, so a metaserver may be away.
    assert (await register(cluster, "m" * 253)).node_id == "m" * 253


@pytest.mark.usefixtures("as_released")
async def test_a_silent_metaserver_may_be_an_old_one(cluster):
    await cluster.stop(2)
    with pytest.raises(ConflictError, match=cluster.addresses[2]):
        await register(cluster, "l" * 193)


@pytest.mark.usefixtures("as_released")
async def test_the_version_stays_when_its_last_record_is_gone(cluster):
    await cluster.ready()
    await cluster.create("a")
    assert all(version_of(decode_command(data)) == LOG_0_1 for _, data in cluster.group.log)
    for iops in (5, 0):
        await cluster.call("SetVolumeQos", SetVolumeQosRequest(name="a", limits={"iops": iops}))

    def version_in_a_snapshot():
        state = MetaState()
        for _, data in cluster.group.log:
            machine.apply(state, data)
        return restore(Capture(state).slices()).log_version

    await eventually_async(lambda: version_in_a_snapshot() == LOG_0_2)
    await cluster.stop(2)
    cluster.group.elect(cluster.group.nodes[1])
    await register(cluster, "l" * 193)


@pytest.mark.parametrize(
    ("command", "version"),
    [
        (RegisterNode(b"r" * 16, 1, "node", "zone"), LOG_0_1),
        (RegisterNode(b"r" * 16, 1, "n" * 200, "zone", characters_max=253), LOG_0_2),
        (RegisterGateway("g", "127.0.0.1:1", b"i" * 16, b""), LOG_0_2),
        (RequireFeatures(1), LOG_0_2),
        (RequireFeatures(0, log_version=LOG_0_3), LOG_0_3),
        (RequireFeatures(0, past_0_4=True), LOG_0_5),
        (CompleteUpgrade(LOG_0_6), LOG_0_6),
        (CreateBackup(b"r" * 16, 1, "a@b", 0, Remote("/backups", owner=Owner())), LOG_0_3),
    ],
)
def test_the_log_and_its_snapshot_show_the_same_version(command, version):
    state = MetaState()
    machine.apply(state, encode_command(command))
    assert state.log_version == restore(Capture(state).slices()).log_version == version


@pytest.fixture(params=[(b"log11", LOG_0_4), (b"log13", LOG_0_6)])
def founders_version(monkeypatch, request):
    mark, version = request.param
    monkeypatch.setattr("metaserver.service.metaserver.FOUNDING_REQUEST_ID", b"founded by " + mark)
    return version


async def test_a_cluster_rises_only_to_the_version_of_its_founder(founders_version, cluster):
    await cluster.ready()
    await cluster.create("a")
    state = MetaState()
    for _, data in cluster.group.log:
        machine.apply(state, data)
    assert state.log_version == founders_version
    # Release 0.5.0 stops at this header.
    assert (b'"version":13,"counters"' in Capture(state).header()) == (founders_version == LOG_0_6)


def test_whatever_a_release_cannot_read_declares_a_later_version():
    lines = Path(__file__).with_name("released-commands.txt").read_text().splitlines()[1:]
    known = {(int(version), name): set(names) for version, name, *names in map(str.split, lines)}

    def check(hint, release):
        for inner in () if get_origin(hint) is Command else get_args(hint):
            check(inner, release)
        if not is_dataclass(hint) or hint.__module__.startswith("curve_py"):
            return
        names = known.get((release, hint.__name__))
        assert (declared_version(hint) > release) == (names is None), hint
        for field in fields(hint) if names is not None else ():
            is_new = field.name not in names
            assert (declared_version(hint, field.name) > release) == is_new, (hint, field.name)
            if not is_new:
                check(get_type_hints(hint)[field.name], release)

    for release in (LOG_0_1, LOG_0_2):
        for kind in (*declarations(), Recorded, Signed):
            check(kind, release)
