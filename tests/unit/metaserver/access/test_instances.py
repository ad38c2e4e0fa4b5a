"""Which process gets the name of a service. tests/cluster/test_copies.py has real clones."""

import shutil

import pytest
from harness.virtual.clock import advance
from harness.wait import eventually_async

from curve_py.access.key import Role
from curve_py.base.types import new_uuid
from curve_py.errors import ExistsError, InvalidError
from curve_py.proto import common_pb2 as pb
from curve_py.proto.meta_pb2 import GetClusterStatusRequest, HoldNameRequest
from curve_py.proto.share_pb2 import ShareHeartbeatRequest
from curve_py.service import instance as instance_module
from curve_py.service.callers import Caller
from curve_py.service.instance import INSTANCE_FILE, Instance, Service, boot_id, place_of
from curve_py.service.meta_client import AsyncMetaClient
from metaserver.api.copies import name_of
from metaserver.domain.state import MetaState
from metaserver.features.access.records import KeyRecord
from metaserver.service.instances import Instances, Name
from metaserver.service.listening import Listening


class Leader:
    def __init__(self, service):
        self.listening, self.name = Listening(), Name(service, "n")
        self.instances = Instances(4, lambda: 0, self.listening)

    def serves(self, process):
        verdict = self.instances.judge(self.name, process, "10.0.0.1")
        process.standing = verdict.standing
        return not verdict.refusal

    def run(self, seconds, *processes):
        """Each process calls once a second. Returns the boots of those that were ever served."""
        served = set()
        for _ in range(seconds):
            advance(1)
            self.listening.tick()
            served |= {each.boot_id for each in processes if self.serves(each)}
        return served


def process(boot, standing=pb.STANDING_REBOOTED):
    return pb.ServiceInstance(boot_id=boot, standing=standing, process_id=new_uuid())


@pytest.fixture(params=Service)
def leader(request):
    """It has served the original for a while."""
    made = Leader(request.param)
    assert made.run(20, process("original")) == {"original"}
    return made


def test_a_restart_is_served_at_once_and_a_reboot_after_silence(leader):
    assert leader.serves(process("original"))
    rebooted = process("rebooted")
    assert not leader.run(3, rebooted)
    assert not list(leader.instances.copies())
    assert leader.run(7, rebooted)
    assert not leader.serves(process("original", pb.STANDING_HOLDER))


def test_a_copy_stays_out_while_the_original_reboots_and_under_a_new_leader(leader):
    copy = process("copy")
    assert leader.run(20, copy, process("original")) == {"original"}
    assert len(list(leader.instances.copies())) == 1
    leader.instances.release(leader.name)
    assert not leader.run(300, copy)
    assert leader.serves(process("rebooted"))
    leader.run(11)
    assert not list(leader.instances.copies())

    successor = Leader(leader.name.service)
    assert not successor.run(599, copy)
    assert successor.run(2, copy)


def test_a_stall_of_the_leader_is_no_silence(leader):
    advance(1000)
    assert not leader.serves(process("copy"))


@pytest.mark.parametrize("service", Service)
def test_a_copy_that_reaches_a_new_leader_first_does_not_keep_the_name(service):
    leader, copy = Leader(service), process("copy")
    can_detach = service in (Service.AGENT, Service.CSI_NODE, Service.SHARE_SERVER)
    assert bool(leader.run(2, copy)) != can_detach
    assert leader.run(20, process("original", pb.STANDING_HOLDER), copy) == {"original"}


def test_a_new_leader_delays_neither_a_first_start_nor_its_own_host():
    assert Leader(Service.AGENT).serves(process("new", pb.STANDING_UNSPECIFIED))
    assert Leader(Service.AGENT).serves(process(boot_id()))
    assert not Leader(Service.AGENT).serves(process(boot_id(), pb.STANDING_MOVED))


def test_a_renamed_host_succeeds_its_old_name_only_after_silence(leader):
    assert leader.instances.is_free_for(leader.name, process("original"))
    assert not leader.instances.is_free_for(leader.name, process("renamed"))
    leader.run(10)
    assert leader.instances.is_free_for(leader.name, process("renamed"))


def test_a_key_competes_only_for_its_own_name():
    state = MetaState()
    state.keys["k"] = KeyRecord("k", Role.NODE, (), 0, subject="n")

    def competes(service, name):
        instance = pb.ServiceInstance(service=service, name=name)
        return name_of(state, Caller("", "", "k"), instance) == Name(service, name)

    assert competes(Service.AGENT, "n")
    assert not competes(Service.AGENT, "other")
    assert not competes(Service.CHUNKSERVER, "n")
    for service, name in (("printer", "n"), (Service.AGENT, "n" * 3000)):
        with pytest.raises(InvalidError):
            competes(service, name)


def test_the_file_tells_a_rename_from_a_copy_and_a_reboot(tmp_path, monkeypatch):
    def start(folder):
        made = Instance(Service.AGENT, "n", place_of(tmp_path / folder), tmp_path / folder)
        return made.message.standing, made.is_beside_original

    (tmp_path / "a").mkdir()
    first = start("a")
    (tmp_path / "a").rename(tmp_path / "b")
    assert start("b") == first == (pb.STANDING_UNSPECIFIED, False)
    shutil.copytree(tmp_path / "b", tmp_path / "c")
    assert start("c") == (pb.STANDING_MOVED, True)
    assert start("c") == (pb.STANDING_MOVED, False)
    monkeypatch.setattr(instance_module, "boot_id", lambda: "another")
    assert start("b") == (pb.STANDING_REBOOTED, False)
    for damage in (b"", b"[]", b"{}", b"\xff"):
        (tmp_path / "b" / INSTANCE_FILE).write_bytes(damage)
        assert start("b") == first


async def test_the_mark_of_a_copy_outlasts_its_reboot_but_not_a_new_name(
    cluster, tmp_path, monkeypatch
):
    def start(name):
        return Instance(Service.SHARE_SERVER, name, "there", tmp_path)

    async def is_marked():
        await cluster.call("HoldName", HoldNameRequest(header=pb.RequestHeader(instance=original)))
        return "COPY" in (tmp_path / INSTANCE_FILE).read_text()

    original, copy = Instance(Service.SHARE_SERVER, "n", "here", None).message, start("n")
    assert not await is_marked()
    async with AsyncMetaClient(cluster.addresses, cluster.client.credential) as client:
        holding = copy.attach_to(client)
        await eventually_async(is_marked)
        holding.cancel()
        with pytest.raises(ExistsError, match="second copy of share-server n"):
            await client.call("ShareHeartbeat", ShareHeartbeatRequest(node_id="n", leaving=True))
    monkeypatch.setattr(instance_module, "boot_id", lambda: "another")
    assert start("n").is_copy
    assert not start("m").is_copy


async def test_a_copy_of_a_store_with_the_same_address_does_not_serve(cluster, monkeypatch):
    async def status():
        return await cluster.call("GetClusterStatus", GetClusterStatusRequest())

    async def copies():
        return (await status()).copies

    await cluster.ready()
    before = [each.admin_address for each in (await status()).chunkservers]
    original, served = cluster.stores[0], []
    copy = cluster.stores[0] = cluster.make_store(original.store_id, original.cluster_id)
    monkeypatch.setattr(copy, "start", lambda: served.append(True))
    monkeypatch.setattr(instance_module, "boot_id", lambda: "clone")
    cluster.start_chunkserver(copy)
    assert "second copy of chunkserver" in (await eventually_async(copies))[0].refusal
    assert not served
    assert [each.admin_address for each in (await status()).chunkservers] == before


def test_a_metaserver_is_too_old_only_while_such_a_release_starts():
    leader, started = Leader(Service.METASERVER), process("boot")
    assert not leader.instances.is_too_old("n", 12)
    leader.run(1, started)
    assert leader.instances.is_too_old("n", 12)
    leader.run(61)
    assert not leader.instances.is_too_old("n", 12)
    started.log_version = 12
    leader.run(1, started)
    assert [leader.instances.is_too_old("n", version) for version in (12, 13)] == [False, True]
