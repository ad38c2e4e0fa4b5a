"""The cluster's version, with real metaservers and chunkserver shells over fake stores."""

import asyncio

import pytest
from harness.models.metaserver_cluster import CLUSTER, SECRET
from harness.releases import RELEASES
from harness.wait import eventually_async

from curve_py.access.token_names import BY_KEYRING
from curve_py.base import clock
from curve_py.base.features import STORE_FORMATS
from curve_py.base.version import FLOOR_VERSION, VERSION
from curve_py.client.core.calls import run_async
from curve_py.client.members.features import enable_feature
from curve_py.client.status import health
from curve_py.errors import ConflictError, CurveError, InvalidError, UnauthenticatedError
from curve_py.proto import meta_pb2 as pb
from curve_py.proto.gateway_pb2 import GatewayHeartbeatRequest
from curve_py.proto.join_pb2 import AdmitNodeRequest, IssueJoinTokenRequest
from curve_py.proto.keys_pb2 import EndTokenRequest
from curve_py.proto.snapshot_pb2 import CloneVolumeRequest
from curve_py.proto.transfer_pb2 import MoveVolumeRequest, ReadMetadataRequest
from curve_py.service.joining import JoinToken
from metaserver.adapters import log_version
from metaserver.domain import log_version as versions
from metaserver.domain import machine
from metaserver.domain.cluster import CompleteUpgrade, InitCluster
from metaserver.domain.codec import encode_command
from metaserver.domain.log_version import FLOOR, LOG_0_5, NEWEST
from metaserver.domain.old_formats import (
    CONFIRM_STORE_FORMATS,
    REQUIRE_STORE_FORMATS,
    ConfirmFeatures,
    RequireFeatures,
    stores_are_at_floor,
)
from metaserver.domain.state import MetaState
from metaserver.domain.state_file import Capture, restore
from metaserver.entrypoints import main
from metaserver.features.members.records import Agreement
from metaserver.features.volumes.commands.renaming import RenameVolume


@pytest.fixture
def make_store(make_store):
    class Store(make_store):
        stalls = False  # it never finishes enabling
        enabled_at_first_replica = None
        new_orders = 0  # whose entries an old chunkserver would skip

        def enable_features(self, mask):
            if self.stalls:
                return self._answer("FeaturesDone", False)
            return super().enable_features(mask)

        def change_ids(self, *order):
            self.new_orders += 1
            return super().change_ids(*order)

        def change_layers(self, step, items, *_):
            self.new_orders += 1
            return self._answer("LayersDone", [copyset for copyset, *_ in items], [])

        def form_copysets(self, copysets):
            self._gets_replica()
            return super().form_copysets(copysets)

        def join_copysets(self, copysets, again):
            self._gets_replica()
            return super().join_copysets(copysets, again)

        def _gets_replica(self):
            if self.enabled_at_first_replica is None:
                self.enabled_at_first_replica = self.features_enabled

    return Store


@pytest.fixture
def parts(monkeypatch):
    """The insides of the metaservers, in the order of their starts. The first one leads."""
    made, assemble = [], main.assemble
    monkeypatch.setattr(main, "assemble", lambda *given: made.append(assemble(*given)) or made[-1])
    return made


@pytest.fixture
async def old(as_released, parts, cluster):
    """The state and the stores of release 0.1.0, with a fourth store that stays below the floor."""
    await cluster.ready()
    await cluster.create("v")
    late = await add_store(cluster)
    await cluster.stop(late)
    cluster.group.elect(None)
    await asyncio.sleep(1)
    for each in parts:
        each.replicator.state.agreement, each.replicator.state.log_version = Agreement(), 1
    for store in cluster.stores:
        store.features_enabled = store.new_orders = 0
    cluster.group.elect(cluster.group.nodes[0])
    await eventually_async(lambda: parts[0].replicator.is_serving)
    return cluster


async def add_store(cluster):
    store = cluster.make_store(b"n" * 16, cluster.stores[0].cluster_id)
    cluster.stores.append(store)
    cluster.start_chunkserver(store)

    async def listed():
        answer = await cluster.call("ListChunkservers", pb.ListChunkserversRequest())
        return [c for c in answer.chunkservers if c.store_id == store.store_id and c.incarnation]

    await eventually_async(listed)
    return store


async def is_noticed(cluster):
    report = await run_async(cluster.client, health.check(cluster.addresses))
    return "feature_off" in [each.code for each in report.notices]


@pytest.mark.parametrize("returns", [True, False])
async def test_no_new_entry_reaches_a_copyset_while_a_store_is_below_the_floor(old, parts, returns):
    state, late = parts[0].replicator.state, old.stores[3]
    assert state.log_version == FLOOR
    with pytest.raises(ConflictError, match="9003 on server-3") as refused:
        await old.call("CloneVolume", CloneVolumeRequest(source_name="v", name="clone"))
    assert "curve chunkserver remove --lost" in refused.value.remedy
    with pytest.raises(ConflictError, match="9003 on server-3"):
        await old.call("MoveVolume", MoveVolumeRequest(name="v", pool_name="other"))
    await old.attach("v")
    await old.call("DeleteVolume", pb.DeleteVolumeRequest(name="v", force=True))
    await eventually_async(lambda: not state.deletions)
    await asyncio.sleep(20)
    assert (await run_async(old.client, health.check(old.addresses))).findings
    assert [store.features_enabled for store in old.stores] == [STORE_FORMATS] * 3 + [0]
    assert not any(store.new_orders for store in old.stores)

    old.group.elect(old.group.nodes[1])
    if returns:
        old.start_chunkserver(late)
    else:
        await asyncio.sleep(20)
        removal = pb.RemoveChunkserverRequest(store_id=late.store_id, lost=True)
        await old.call("RemoveChunkserver", removal)
    await eventually_async(lambda: stores_are_at_floor(state))
    await eventually_async(lambda: any(store.new_orders for store in old.stores))
    assert state.log_version == FLOOR


@pytest.fixture
def next_version(monkeypatch):
    """The renaming of a volume needs the version of this release."""
    monkeypatch.setitem(versions._DECLARED, (RenameVolume, ""), NEWEST)


async def test_a_new_cluster_has_the_newest_version_and_needs_only_a_majority(
    next_version, parts, cluster
):
    await cluster.stop(2)
    await cluster.ready()
    state = parts[0].replicator.state
    assert (state.log_version, stores_are_at_floor(state)) == (NEWEST, True)
    assert [store.enabled_at_first_replica for store in cluster.stores] == [STORE_FORMATS] * 3
    assert not await is_noticed(cluster)


@pytest.fixture
def reads(monkeypatch, request):
    monkeypatch.setattr(log_version, "LOG_VERSION", request.param)


@pytest.mark.parametrize("reads", [FLOOR], indirect=True)
async def test_a_founder_of_the_previous_release_keeps_a_new_cluster_at_the_floor(
    next_version, reads, parts, cluster
):
    await cluster.ready()
    assert parts[0].replicator.state.log_version == FLOOR


@pytest.mark.parametrize("reads", [FLOOR - 1], indirect=True)
async def test_nothing_changes_while_a_metaserver_below_the_floor_answers(
    reads, as_released, cluster, monkeypatch
):
    with pytest.raises(CurveError, match=r"The metaserver .* is too old") as refused:
        await cluster.call("ListPools", pb.ListPoolsRequest(), 5)
    assert "docs/guides/upgrading.md" in refused.value.remedy
    assert len(cluster.group.log) == 1
    monkeypatch.setattr(log_version, "LOG_VERSION", FLOOR)
    await cluster.ready()


async def test_a_service_below_the_floor_is_refused(cluster):
    gateway = {"name": "g", "instance_id": b"g" * 16, "address": "127.0.0.1:4420"}
    for method, request in (
        ("RegisterChunkserver", pb.RegisterChunkserverRequest(version="0.5.0")),
        ("Heartbeat", pb.HeartbeatRequest(version="0.2.0")),
        ("GatewayHeartbeat", GatewayHeartbeatRequest(version="0.5.1", **gateway)),
    ):
        with pytest.raises(ConflictError, match=r"too old .* 0\.6\.0 and later"):
            await cluster.call(method, request)
    for version in ("0.6.0", "0.10.0"):
        await cluster.call("GatewayHeartbeat", GatewayHeartbeatRequest(version=version, **gateway))


async def test_only_the_admin_raises_an_upgraded_cluster_above_the_floor(
    next_version, as_released, parts, cluster, monkeypatch
):
    async def enable(name):
        await run_async(cluster.client, enable_feature(name))

    await cluster.ready()
    await eventually_async(lambda: is_noticed(cluster))
    replicator = parts[0].replicator
    await cluster.create("v")
    renaming = pb.RenameVolumeRequest(name="v", new_name="w")
    with pytest.raises(ConflictError, match="before its upgrade is complete"):
        await cluster.call("RenameVolume", renaming)
    with monkeypatch.context() as older:
        older.setattr(log_version, "LOG_VERSION", FLOOR)
        with pytest.raises(ConflictError, match="is older or does not answer"):
            await enable(None)
    for name in ("", "gaurds"):
        with pytest.raises(InvalidError, match="no feature"):
            await enable(name)
    await enable("guards")
    assert restore(Capture(replicator.state).slices()).log_version == FLOOR

    await enable(None)
    assert restore(Capture(replicator.state).slices()).log_version == NEWEST
    # The previous release stops at this header.
    assert b'"version":%d,"counters"' % NEWEST in Capture(replicator.state).header()
    assert not await is_noticed(cluster)
    await cluster.call("RenameVolume", renaming)


@pytest.fixture
def incomplete(group):
    """The log of a cluster whose upgrade to 0.6.0 was never completed."""
    founding = InitCluster(CLUSTER, "curve", 1)
    for command in (founding, REQUIRE_STORE_FORMATS, CONFIRM_STORE_FORMATS):
        group.log.append((0, encode_command(command)))


async def test_an_incomplete_upgrade_is_completed_with_only_a_majority(incomplete, parts, cluster):
    await cluster.stop(2)
    await cluster.ready()
    assert [each.replicator.state.log_version for each in parts[:2]] == [FLOOR] * 2
    assert not await is_noticed(cluster)
    status = await cluster.call("GetClusterStatus", pb.GetClusterStatusRequest())
    assert status.log_awaits_enable  # This release's own version needs every metaserver.


@pytest.mark.parametrize("reads", [LOG_0_5], indirect=True)
async def test_no_request_is_served_before_the_log_is_at_the_floor(
    reads, incomplete, parts, cluster, monkeypatch
):
    issuing = IssueJoinTokenRequest(valid_seconds=3600)
    length = len(cluster.group.log)
    for method, request in (
        ("IssueJoinToken", issuing),
        ("EndToken", EndTokenRequest(digest=bytes(32))),
        ("SetVolumeContent", pb.SetVolumeContentRequest(volume_id=1, encrypted=True)),
        ("ReadMetadata", ReadMetadataRequest()),
    ):
        with pytest.raises(CurveError, match=r"The metaserver .* is too old"):
            await cluster.call(method, request, 5)
    assert (parts[0].replicator.state.log_version, len(cluster.group.log)) == (LOG_0_5, length)

    waiting = asyncio.create_task(cluster.call("IssueJoinToken", issuing, 120))
    monkeypatch.setattr(log_version, "LOG_VERSION", FLOOR)
    await waiting
    entries = [data for _, data in cluster.group.log[length:] if data]
    assert entries[:2] == [*map(encode_command, (REQUIRE_STORE_FORMATS, CompleteUpgrade(FLOOR)))]


async def test_a_join_token_from_below_the_floor_has_ended(incomplete, cluster):
    def admit(token_id):
        return cluster.call("AdmitNode", AdmitNodeRequest(token_id=token_id, gets_secret=True))

    unstored = JoinToken.issue(SECRET, (), int(clock.now()) + 3600, maker=BY_KEYRING)
    with pytest.raises(UnauthenticatedError, match="from before an upgrade"):
        await admit(unstored.token_id)
    issued = await cluster.call("IssueJoinToken", IssueJoinTokenRequest(valid_seconds=3600))
    await admit(issued.token_id)


def test_the_entry_that_requires_the_formats_stops_old_releases_and_stays_at_version_12():
    state, entry = MetaState(), encode_command(REQUIRE_STORE_FORMATS)
    machine.apply(state, entry)
    assert state.log_version == LOG_0_5
    for written in (entry, b"".join(Capture(state).slices())):
        assert b'"log_version":12,"release":"0.4","past_0_4":true' in written


async def test_a_metaserver_that_is_down_keeps_the_upgrade_open(next_version, as_released, cluster):
    await cluster.stop(2)
    await cluster.ready()
    with pytest.raises(ConflictError, match=cluster.addresses[2]):
        await run_async(cluster.client, enable_feature(None))


@pytest.mark.parametrize("by_move", [False, True])
async def test_a_later_store_gets_no_replica_before_it_is_at_the_floor(parts, cluster, by_move):
    await cluster.ready()
    cluster.make_store.stalls = True
    store = await add_store(cluster)
    for each in cluster.stores[:3]:
        each.stalls = False
    if by_move:
        drain = pb.DrainChunkserverRequest(store_id=cluster.stores[0].store_id)
        await cluster.call("DrainChunkserver", drain)
        await eventually_async(lambda: "checkpoint" in str(parts[0].recovery.journal.waits))
    else:
        await cluster.call("CreatePool", pb.CreatePoolRequest(name="b", copyset_count=8))
        await eventually_async(
            lambda: parts[0].replicator.state.pools[2].unformed == (store.store_id,)
        )
    assert store.enabled_at_first_replica is None

    store.stalls = False
    await eventually_async(lambda: store.formed or store.joined)
    assert store.enabled_at_first_replica == STORE_FORMATS


async def test_a_store_that_came_back_from_an_older_copy_is_raised_again(cluster):
    await cluster.ready()
    cluster.stores[0].features_enabled = 0
    await eventually_async(lambda: cluster.stores[0].features_enabled)


def test_the_agreements_of_old_logs_replay():
    state = MetaState()
    for command, expected in [
        (ConfirmFeatures(1), Agreement()),  # nothing is required yet
        (RequireFeatures(1), Agreement(1, 0)),
        (ConfirmFeatures(3), Agreement(1, 1)),
        (RequireFeatures(2), Agreement(3, 1)),
        (ConfirmFeatures(2), Agreement(3, 3)),
        (RequireFeatures(4, log_version=10), Agreement(7, 3, 10)),
    ]:
        machine.apply(state, encode_command(command))
        assert restore(Capture(state).slices()).agreement == expected


def test_the_floor_is_the_previous_release():
    assert [each for each in RELEASES if each != VERSION][-1] == FLOOR_VERSION
