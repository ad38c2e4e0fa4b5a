"""The agreement on features, with real metaservers and chunkserver shells over fake stores."""

import asyncio

import pytest
from harness.wait import eventually_async

from curve_py.client.core.calls import run_async
from curve_py.client.members import features as feature_operations
from curve_py.client.status import health
from curve_py.errors import ConflictError, InvalidError
from curve_py.proto import meta_pb2 as pb
from curve_py.proto.gateway_pb2 import GatewayHeartbeatRequest
from curve_py.proto.qos_pb2 import SetVolumeQosRequest
from curve_py.proto.share_pb2 import CreateShareRequest
from metaserver.adapters import log_version
from metaserver.domain import machine
from metaserver.domain.cluster import ConfirmFeatures, RequireFeatures
from metaserver.domain.codec import decode_command
from metaserver.domain.state import MetaState
from metaserver.domain.state_file import Capture, restore
from metaserver.entrypoints import main
from metaserver.features.chunkservers.commands.lives import RemoveChunkserver
from metaserver.features.members.records import Agreement

LAYERS = 1


@pytest.fixture
def make_store(make_store):
    class Store(make_store):
        supported, enabled = LAYERS, 0
        stalls = False  # it never finishes enabling
        enabled_at_first_replica = None

        def status(self):
            masks = {"features_supported": self.supported, "features_enabled": self.enabled}
            return super().status() | masks

        def enable_features(self, mask):
            if not self.stalls:
                self.enabled |= mask & self.supported
            return self._answer("FeaturesDone", self.enabled & mask == mask)

        def form_copysets(self, copysets):
            self._gets_replica()
            return super().form_copysets(copysets)

        def join_copysets(self, copysets, again):
            self._gets_replica()
            return super().join_copysets(copysets, again)

        def _gets_replica(self):
            if self.enabled_at_first_replica is None:
                self.enabled_at_first_replica = self.enabled

    return Store


@pytest.fixture
def parts(monkeypatch):
    """The insides of the metaservers, in the order of their starts. The first one leads."""
    made, assemble = [], main.assemble
    monkeypatch.setattr(main, "assemble", lambda *given: made.append(assemble(*given)) or made[-1])
    return made


@pytest.fixture
async def upgraded(as_released, parts, cluster):
    """A cluster that version 0.1.0 has founded."""
    await cluster.ready()
    cluster.require_layers = parts[0].metaserver.features.require_layers
    return cluster


async def masks(cluster):
    status = await cluster.call("GetClusterStatus", pb.GetClusterStatusRequest())
    return status.features_required, status.features_enabled


async def is_on(cluster):
    return await masks(cluster) == (LAYERS, LAYERS)


def logged(cluster):
    commands = (decode_command(data) for _, data in cluster.group.log)
    return [c for c in commands if isinstance(c, RequireFeatures | ConfirmFeatures)]


async def add_store(cluster):
    store = cluster.make_store(b"n" * 16, cluster.stores[0].cluster_id)
    cluster.stores.append(store)
    cluster.start_chunkserver(store)

    async def listed():
        answer = await cluster.call("ListChunkservers", pb.ListChunkserversRequest())
        return [c for c in answer.chunkservers if c.store_id == store.store_id and c.incarnation]

    return store, (await eventually_async(listed))[0]


async def test_a_new_cluster_agrees_by_itself_once_all_metaservers_answer(
    parts, cluster, monkeypatch
):
    with monkeypatch.context() as older:
        older.setattr(log_version, "LOG_VERSION", 0)
        await eventually_async(lambda: len(parts) == 3 and parts[0].replicator.state.cluster)
        await cluster.stop(2)
    await cluster.ready()
    assert not logged(cluster)

    cluster.start_metaserver(2)
    cluster.group.elect(cluster.group.nodes[1])  # it has not founded the cluster itself
    await eventually_async(lambda: is_on(cluster))
    assert [store.enabled for store in cluster.stores] == [LAYERS] * 3


async def test_a_new_cluster_needs_only_a_majority_of_its_metaservers(parts, cluster):
    await eventually_async(lambda: len(parts) == 3 and parts[1].replicator.state.log_version == 13)
    await cluster.stop(2)
    cluster.group.elect(cluster.group.nodes[1])
    await cluster.ready()
    await eventually_async(lambda: is_on(cluster))

    await cluster.create("a")
    await cluster.call("SetVolumeQos", SetVolumeQosRequest(name="a", limits={"iops": 5}))
    await cluster.call("CreateShare", CreateShareRequest(name="share", size_bytes=1 << 30))
    gateway = {"name": "g", "instance_id": b"g" * 16, "address": "127.0.0.1:4420"}
    await cluster.call("GatewayHeartbeat", GatewayHeartbeatRequest(listening=True, **gateway))
    state = parts[1].replicator.state
    assert (state.find_volume("a", 0).qos.iops, len(state.shares), len(state.gateways)) == (5, 1, 1)


async def test_an_upgraded_cluster_agrees_on_first_use_and_only_once(upgraded):
    assert await masks(upgraded) == (0, 0)
    await upgraded.require_layers()
    assert [store.enabled for store in upgraded.stores] == [LAYERS] * 3
    assert await is_on(upgraded)

    entries = logged(upgraded)
    await upgraded.stop(2)
    await upgraded.stop(upgraded.stores[0])
    await upgraded.require_layers()
    assert logged(upgraded) == entries


async def test_a_refusal_names_the_server_and_changes_nothing(upgraded, monkeypatch):
    async def check_refused(words):
        with pytest.raises(ConflictError, match=words) as refused:
            await upgraded.require_layers()
        assert not logged(upgraded)
        assert not any(store.enabled for store in upgraded.stores)
        return refused.value.remedy

    with monkeypatch.context() as older:
        older.setattr(log_version, "LOG_VERSION", 0)
        assert "Upgrade" in await check_refused(f"metaserver {upgraded.addresses[1]} is too old")

    upgraded.stores[1].supported = 0  # its last heartbeat still says otherwise
    await check_refused(r"but chunkserver 127.0.0.1:9001 on server-1 is too old\.")
    await upgraded.stop(upgraded.stores[2])  # it counts as up for some seconds
    upgraded.stores[1].supported = LAYERS
    await upgraded.stop(2)
    await check_refused(f"metaserver {upgraded.addresses[2]} does not answer")


async def test_a_lost_store_holds_the_agreement_up_until_it_is_removed(upgraded, parts):
    lost = upgraded.stores[2]
    await upgraded.stop(lost)  # it counts as up for some seconds, so only asking it shows this
    with pytest.raises(ConflictError, match=r"9002 on server-2 (does not answer|is down)") as error:
        await upgraded.require_layers()
    assert "curve chunkserver remove --lost" in error.value.remedy
    assert not logged(upgraded)

    await parts[0].metaserver.change(RemoveChunkserver(b"r" * 16, lost.store_id, True))
    await upgraded.require_layers()
    assert [store.enabled for store in upgraded.stores] == [LAYERS, LAYERS, 0]


async def test_the_next_leader_finishes_an_agreement_and_no_old_program_enters(upgraded):
    upgraded.stores[1].stalls = True
    with pytest.raises(ConflictError, match="server-1 has not enabled it yet"):
        await upgraded.require_layers()
    assert await masks(upgraded) == (LAYERS, 0)

    upgraded.group.elect(upgraded.group.nodes[1])
    old = pb.RegisterChunkserverRequest(
        cluster_id=upgraded.stores[0].cluster_id, store_id=b"o" * 16, data_address="127.0.0.1:9"
    )
    with pytest.raises(ConflictError, match=r"too old .* version 0.1.0 lacks the feature 'layers'"):
        await upgraded.call("RegisterChunkserver", old)
    upgraded.stores[1].stalls = False
    await eventually_async(lambda: is_on(upgraded))


@pytest.mark.parametrize("by_move", [False, True])
async def test_a_later_store_gets_no_replica_before_it_has_enabled(upgraded, parts, by_move):
    await upgraded.require_layers()
    upgraded.make_store.stalls = True
    store, _ = await add_store(upgraded)
    if by_move:
        drain = pb.DrainChunkserverRequest(store_id=upgraded.stores[0].store_id)
        await upgraded.call("DrainChunkserver", drain)
        await eventually_async(lambda: "checkpoint" in str(parts[0].recovery.journal.waits))
    else:
        await upgraded.call("CreatePool", pb.CreatePoolRequest(name="b", copyset_count=8))
        await eventually_async(
            lambda: parts[0].replicator.state.pools[2].unformed == (store.store_id,)
        )
    assert store.enabled_at_first_replica is None

    store.stalls = False
    await eventually_async(lambda: store.formed or store.joined)
    assert store.enabled_at_first_replica == LAYERS


async def test_a_store_that_came_back_from_an_older_copy_enables_again(upgraded):
    await upgraded.require_layers()
    upgraded.stores[0].enabled = 0
    await eventually_async(lambda: upgraded.stores[0].enabled)


def test_the_agreement_only_grows_and_is_in_snapshots_only_once_it_has_begun():
    state = MetaState()
    machine.execute(state, ConfirmFeatures(LAYERS))  # nothing is required yet
    assert b"Agreement" not in b"".join(Capture(state).slices())
    for command, expected in [
        (RequireFeatures(1), Agreement(1, 0)),
        (ConfirmFeatures(3), Agreement(1, 1)),
        (RequireFeatures(2), Agreement(3, 1)),
        (ConfirmFeatures(2), Agreement(3, 3)),
    ]:
        machine.execute(state, command)
        assert restore(Capture(state).slices()).agreement == expected


@pytest.fixture
def founded_by_0_2(monkeypatch, make_store):
    monkeypatch.setattr("metaserver.service.metaserver.FOUNDING_REQUEST_ID", b"founded by log 5")
    make_store.supported = 15


async def test_an_upgrade_from_0_2_leaves_later_features_to_the_admin(
    founded_by_0_2, parts, cluster, monkeypatch
):
    async def is_noticed():
        report = await run_async(cluster.client, health.check(cluster.addresses))
        return "feature_off" in [each.code for each in report.notices]

    async def enable(name):
        await run_async(cluster.client, feature_operations.enable_feature(name))

    await cluster.ready()
    state = parts[0].replicator.state
    await eventually_async(lambda: state.agreement.enabled == 3 and state.events.is_recording)
    await eventually_async(is_noticed)
    with monkeypatch.context() as older:
        older.setattr(log_version, "LOG_VERSION", 9)
        assert not await is_noticed()
        with pytest.raises(ConflictError, match="is too old"):
            await enable(None)
    for name in ("", "gaurds"):
        with pytest.raises(InvalidError, match="no feature"):
            await enable(name)
    await enable("loading")
    assert await masks(cluster) == (3, 3)
    assert b"log_version" not in b"".join(Capture(state).slices())
    assert not any(b"log_version" in data for _, data in cluster.group.log)

    await enable("guards")
    assert [store.enabled for store in cluster.stores] == [7] * 3
    assert await is_noticed()
    assert any(each.action == "feature.enable" for each in state.events.newest_first(None))
    # Version 0.2.0 stops at this field, in the log and in a snapshot.
    assert RequireFeatures(4, log_version=10) in logged(cluster)
    assert b'"log_version":10' in b"".join(Capture(state).slices())
    assert b'"release"' not in b"".join(Capture(state).slices())

    await enable("pruning")
    assert [store.enabled for store in cluster.stores] == [15] * 3
    # Version 0.3.0 stops at this one.
    assert RequireFeatures(8, log_version=11, release="0.4") in logged(cluster)
    assert b'"release":"0.4"' in b"".join(Capture(state).slices())
    assert restore(Capture(state).slices()).log_version == 11

    assert await is_noticed()
    await enable(None)
    assert restore(Capture(state).slices()).log_version == 13
    assert not await is_noticed()


async def test_a_refused_feature_leaves_the_earlier_ones_off(upgraded):
    with pytest.raises(ConflictError, match="'pruning'"):
        await upgraded.call("EnableFeature", pb.EnableFeatureRequest())
    assert await masks(upgraded) == (0, 0)


async def test_a_refusal_names_only_the_first_of_many_obstacles(as_released, parts, cluster):
    await cluster.start_chunkservers(7)
    for store in cluster.stores:
        store.supported = 0
    await asyncio.sleep(1)
    with pytest.raises(ConflictError, match=r"`curve status` names \d more"):
        await parts[0].metaserver.features.require_layers()
