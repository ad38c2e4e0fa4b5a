"""Reconciling a backup with the chunkservers, in the moments that a real cluster passes quickly."""

from __future__ import annotations

from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest
from unit.metaserver.restore.scene import (
    COUNT,
    FIRST,
    NOW_MS,
    PLACE,
    STRANGER,
    A,
    B,
    C,
    D,
    Scene,
    attach,
    dump,
    home,
    new_volume,
)

from curve_py.access.key import Role
from curve_py.base.types import CHUNK_BYTES, ENCRYPTED_LABEL, REGION_CHUNKS
from curve_py.errors import ConflictError
from curve_py.proto.common_pb2 import StoreReport
from metaserver.domain import fates, machine
from metaserver.domain.log_version import LOG_0_4, LOG_0_6, LOG_0_7
from metaserver.domain.ports import CopysetOutcome, UnreachableError
from metaserver.domain.results import RefusedError
from metaserver.domain.serials import is_hidden_serial
from metaserver.domain.state import MetaState
from metaserver.domain.state_file import restore
from metaserver.domain.survey import (
    Contents,
    Horizon,
    SeenLayer,
    SeenReplica,
    SeenStore,
    Survey,
)
from metaserver.features.access.commands import CreateKey
from metaserver.features.access.records import KeyRecord
from metaserver.features.attachments.commands.attaching import AttachVolume
from metaserver.features.attachments.commands.publications import (
    PublishVolume,
    RegisterNode,
    outdated_nodes,
)
from metaserver.features.attachments.maps import Maps
from metaserver.features.attachments.records import AttachMode, Fence, Publication
from metaserver.features.chunkservers.foreign_stores import ForeignStores
from metaserver.features.clones.commands.loads import LoadVolume
from metaserver.features.gateways.records import Export, ExportHost
from metaserver.features.members.records import Agreement
from metaserver.features.pools.commands import ConfirmFormed, DeletePool, UpdatePool
from metaserver.features.pools.records import PoolSettings, VolumeIds
from metaserver.features.replicas.lost_layers import LostLayers
from metaserver.features.replicas.records import MoveStep
from metaserver.features.restore import surveyor
from metaserver.features.restore.commands import commands_of, possibly_undone
from metaserver.features.restore.reconciling.keys import take_later_keys
from metaserver.features.restore.reconciling.layouts import Stated
from metaserver.features.restore.reconciling.numbers import Numbers
from metaserver.features.restore.reconciling.reconcile import reconcile
from metaserver.features.restore.records import Difference, Restoration
from metaserver.features.restore.restoring import MetadataRestore
from metaserver.features.shares.records import Share, ShareDirectory
from metaserver.features.snapshots.commands.image_copies import COPY_PLACEMENTS
from metaserver.features.snapshots.commands.snapshots import (
    BeginSnapshots,
    FinishSnapshots,
    NewSnapshot,
)
from metaserver.features.transfers.records import Content, Remote, TransferState
from metaserver.features.trash.commands import ExpireVolume, RestoreVolume
from metaserver.features.volumes.commands.lifecycle import DeleteVolume
from metaserver.features.volumes.records import VolumeContent, facts_of
from metaserver.service.health import Health


@pytest.fixture
def scene():
    return Scene()


def test_the_report_names_everything_that_a_restore_can_undo():
    undone = {each.subject for each in vars(fates).values() if isinstance(each, fates.Undone)}
    assert {each.subject for each in possibly_undone(True, True)} == undone
    assert {each.subject for each in possibly_undone(False, True)} == undone - {"keys"}
    assert not [each for each in possibly_undone(True, False) if "project" in repr(each)]


def test_stores_of_two_clusters_with_one_id_are_not_mixed(scene):
    stores = {
        store: SeenStore(scene.backup.chunkservers[store], {FIRST: SeenReplica(voters=(store,))})
        for store in (A, D)
    }
    with pytest.raises(RefusedError, match="two clusters with one id"):
        reconcile(
            scene.backup, Survey(stores, {FIRST: Contents()}), Numbers(NOW_MS), Stated(), LOG_0_7
        )


def test_a_forgotten_store_registers_only_if_its_copyset_needs_it(scene):
    state, health = scene.backup, Health()
    foreign, store = ForeignStores(health), replace(state.chunkservers[A], store_id=STRANGER)

    def lead(peer):
        replica = {"copyset_id": FIRST, "term": 1, "role": "REPLICA_ROLE_LEADER"}
        report = StoreReport(replicas=[replica | {"peers": [{"store_id": peer}]}])
        health.record(A, 1, 0, report, 1, "host")

    with pytest.raises(ConflictError):
        foreign.check(state, store, [FIRST])
    gap = Difference("copysets_without_leader", "default", "")
    state.restoration = Restoration(b"", NOW_MS, 0, (gap,))
    foreign.check(state, store, [FIRST])
    lead(B)
    with pytest.raises(ConflictError):
        foreign.check(state, store, [FIRST])
    assert foreign.addresses() == [store.data_address]
    lead(STRANGER)
    foreign.check(state, store, [FIRST])
    assert foreign.addresses() == []


def test_no_number_is_repeated_although_no_copyset_has_seen_it(scene):
    def take_numbers(state):
        volume, attachment = machine.execute(state, new_volume("b")), attach(state, "a")
        state.counters.next_pool_id += 1
        pool_id = state.counters.next_pool_id
        return volume.volume_id, volume.version, attachment.attachment_id, attachment.epoch, pool_id

    scene.backup.volume_ids[1] = VolumeIds(1, 4096, next_id=2, left=100)
    attach(scene.backup, "a")
    states = scene.backup, scene.restored()[0], scene.restored(NOW_MS + 5000)[0]
    for lost, first, second in zip(*map(take_numbers, states), strict=True):
        assert lost < first < second < 2**53


def test_a_wrong_clock_version_or_cluster_is_refused(scene):
    scene.features = 1 << 20
    with pytest.raises(RefusedError, match="does not know"):
        scene.restored()
    scene.delete(FIRST, 1000 * NOW_MS + 1)
    with pytest.raises(RefusedError, match="clock"):
        scene.restored()
    scene.up = []
    with pytest.raises(RefusedError, match="No chunkserver"):
        scene.restored()


def test_a_feature_that_a_store_has_enabled_is_required(scene):
    scene.features = 7
    assert scene.restored()[0].agreement == Agreement(required=7)


def test_an_interrupted_restore_has_no_cluster_and_leaves_nothing_behind(scene):
    small, state = scene.restored()[0], MetaState()
    for number in range(1000):
        scene.do(new_volume(f"v{number}"))
    *parts, _ = commands_of(scene.restored()[0])
    for command in parts:
        machine.execute(state, command)
    state = restore([dump(state)])
    assert state.volumes
    assert state.cluster is None
    for command in (*commands_of(small), *parts):
        machine.execute(state, command)
    assert dump(state) == dump(small)


@pytest.mark.parametrize("voters", [(A, B, C, D), (D, A, B), (A,), (A, B, STRANGER)])
def test_the_table_has_the_voters_and_no_other_live_store(scene, voters):
    scene.voters[FIRST] = voters
    state, kinds = scene.restored()
    members = state.members_of(state.copysets[FIRST])
    assert {s for s in members if not state.chunkservers[s].is_removed} == set(voters)
    assert len(state.copysets[FIRST].replicas) == 3
    moves = [(move.step, move.target) for move in state.moves.values()]
    assert moves == [(MoveStep.REMOVE, D)] * (len(voters) == 4)
    assert ("chunkserver_missing" in kinds) == (STRANGER in voters)
    assert Maps().encode(state, state.volumes[1], attach(state, "a")).encoded


def test_only_a_genesis_that_is_still_needed_is_sent(scene):
    assert scene.restored()[0].pools[1].unformed == ()
    scene.voters, scene.contents = dict.fromkeys(scene.voters, (A,)), {}
    state, kinds = scene.restored()
    assert (state.pools[1].unformed, kinds) == ((B, C), [])


def test_an_unknown_growth_that_is_half_formed_is_left_out(scene):
    scene.voters[FIRST + COUNT + 5] = (A,)
    state, kinds = scene.restored()
    assert (len(state.copysets), kinds) == (COUNT, ["copysets_left_out"])


def test_a_copyset_without_a_leader_may_hold_anything(scene):
    del scene.contents[home(PLACE)]
    with pytest.raises(RefusedError, match="has no leader"):
        scene.restored()
    scene.voters = dict.fromkeys(scene.voters, (A, D, B)) | {home(PLACE): (A, B, C)}
    scene.up = [A, D]
    state, kinds = scene.restored()
    assert "copysets_without_leader" in kinds
    assert state.copysets[home(PLACE)].replicas == (A, B, C)
    assert (state.volumes[1].content, state.unfenced_volumes()) == (VolumeContent.UNKNOWN, [1])


def test_a_deletion_that_reached_one_copyset_is_finished(scene):
    scene.write(home(9), 9)
    scene.delete(home(9, 1), 9)
    scene.delete(home(PLACE), 1)
    state, _ = scene.restored()
    assert (state.volumes, set(state.deletions)) == ({}, {1, 9})


def test_a_pending_snapshot_stays_only_with_all_its_cuts(scene):
    scene.do(BeginSnapshots(5, 1, (NewSnapshot("a", 0, "s"),)))
    scene.cut(home(PLACE), 2, scene.backup.counters.version)
    assert 2 in scene.restored()[0].deletions
    scene.cut(home(PLACE, 1), 2, scene.backup.counters.version)
    state, _ = scene.restored()
    assert state.find_volume("a@s", 0).volume_id == state.lineage.parent_of(1) == 2


def test_a_later_snapshot_clone_or_rollback_that_reached_one_copyset(scene):
    scene.write(home(PLACE, 1), 1, REGION_CHUNKS)
    scene.cut(home(PLACE), 2, 100)
    assert scene.restored()[0].volumes[2].snapshot.damaged
    scene.cut(home(PLACE, 1), 2, 100)
    scene.branch(home(PLACE), 3, 1, 101)
    scene.branch(home(PLACE), 1, 1, 102)
    state, kinds = scene.restored()
    assert kinds == ["snapshot_recovered", "volume_recovered", "rollback_unfinished"]
    assert (state.snapshots.branching, state.volumes[3].branch.serial) == ({3}, 101)
    assert state.lineage.child_count(2) == 2


def test_recovered_copies_of_an_encrypted_volume_have_its_label(scene):
    scene.backup.raise_log_version(LOG_0_4)
    scene.backup.put_volume(replace(scene.backup.volumes[1], labels=(ENCRYPTED_LABEL,)))
    scene.cut(home(PLACE), 2, 100)
    scene.branch(home(PLACE), 3, 1, 101)
    volumes = scene.restored()[0].volumes
    assert volumes[2].labels == volumes[3].labels == (ENCRYPTED_LABEL,)


def test_a_deleted_snapshot_that_two_volumes_share_stays_in_the_tree(scene):
    scene.cut(home(PLACE), 0, 100)
    scene.branch(home(PLACE), 3, 1, 101)
    state, _ = scene.restored()
    assert state.lineage.parent_of(1) == state.lineage.parent_of(3) != 0
    machine.execute(state, DeleteVolume(b"", "recovered-3", 0, False))
    assert not state.lineage.layers


@pytest.mark.parametrize(("placement_id", "regions"), [(9, 3), (PLACE, 3), (777, 1)])
def test_the_layout_of_a_new_volume_or_a_flattened_clone_is_found(scene, placement_id, regions):
    scene.do(new_volume("recovered-9"))
    homes = [home(placement_id, region) for region in range(regions)]
    for region, copyset_id in enumerate(homes):
        scene.write(copyset_id, 9, region * REGION_CHUNKS + 1)
    volume = scene.restored()[0].find_volume("recovered-9-1", 0)
    assert [home(volume.placement_id, region) for region in range(regions)] == homes
    assert volume.size_bytes == ((regions - 1) * REGION_CHUNKS + 2) * CHUNK_BYTES


@pytest.mark.parametrize("placement_id", [8, COPY_PLACEMENTS[700]])
@pytest.mark.parametrize(("regions", "step"), [(1, 1), (3, 1), (3, 2), (20, 9), (1024, 1)])
def test_a_clone_of_a_deleted_volume_or_of_an_image_copy_is_found(
    scene, placement_id, regions, step
):
    written = range(0, regions, step)
    scene.delete(FIRST, 8)
    scene.flat_clone(10, placement_id, regions, written)
    state, kinds = scene.restored()
    assert all(home(state.volumes[10].placement_id, r) == home(placement_id, r) for r in written)
    assert "placement_assumed" not in kinds


def test_a_random_placement_is_replaced_only_by_one_that_finds_all_data(scene):
    lost = 0xABCDEF0123456
    scene.flat_clone(10, lost, 3, range(3))
    found = scene.restored()[0].volumes[10].placement_id
    assert all(home(found, region) == home(lost, region) for region in range(3))
    scene.flat_clone(10, lost, 100, range(100))
    assert scene.restored()[1] == ["layout_unknown"]


def test_the_operator_chooses_between_placements_that_show_different_data(scene):
    ends = [r for r in range(1024) if home(8, r) == home(8)][:3]
    rival = next(i for i in range(11, 10**6) if home(i) == home(i, ends[2]) == home(8))
    scene.delete(FIRST, 8)
    scene.delete(FIRST, rival)
    scene.flat_clone(10**6, 8, 1024, ends)
    assert "placement_assumed" in scene.restored()[1]
    state, kinds = scene.restored(placements={10**6: 8})
    assert (state.volumes[10**6].placement_id, "placement_assumed" in kinds) == (8, False)
    with pytest.raises(RefusedError, match="stated placement"):
        scene.restored(placements={10**6: 9})


def test_a_later_flattening_counts_once_it_has_reached_all_copysets(scene):
    scene.backup.put_volume(replace(scene.backup.volumes[1], source_id=7, source_name="gone"))
    scene.flat_clone(1, PLACE, 2, [0])
    assert scene.restored()[0].volumes[1].source_id == 0
    scene.contents[home(PLACE, 1)].layers[7] = SeenLayer(7, 0, 7, 0)
    scene.branch(home(PLACE, 1), 1, 7, 100)
    assert scene.restored()[0].volumes[1].source_id == 7


def test_a_later_snapshot_covers_its_last_chunk_but_no_copyset_without_its_cut(scene):
    small = replace(scene.backup.volumes[1], size_bytes=4096)
    scene.backup.put_volume(small)
    scene.write(home(PLACE), 1)
    scene.cut(home(PLACE), 2, 100)
    state, kinds = scene.restored()
    assert [each.size_bytes for each in state.volumes.values()] == [4096, CHUNK_BYTES]
    assert kinds == ["snapshot_recovered", "size_uncertain"]
    scene.backup.put_volume(replace(small, stripe_unit_bytes=65536, stripe_count=4))
    assert scene.restored()[0].volumes[2].size_bytes == 65536


def test_stripes_are_not_guessed(scene):
    scene.write(home(9), 9)
    scene.contents[home(9, 1)].fences[9] = Fence(7, 7, ())
    assert "layout_assumed" in scene.restored()[1]
    scene.write(home(9, 1), 9, chunk=1)
    state, kinds = scene.restored()
    assert (kinds, set(state.volumes), state.deletions) == (["layout_unknown"], {1}, {})


async def test_a_forced_reconfiguration_spares_the_volumes_that_a_restore_skipped(scene):
    state, _ = scene.restored()
    state.agreement = Agreement(1, 1)
    state.restoration = Restoration(b"", NOW_MS, 1000 * NOW_MS, ())
    deleted_id = machine.execute(state, new_volume("b")).volume_id
    machine.execute(state, DeleteVolume(b"", "b", 0, False))
    store = AsyncMock()
    store.layer_serials.return_value = {9: 5, deleted_id: 5}
    store.delete_volume.return_value = CopysetOutcome((FIRST,), ())
    await LostLayers(SimpleNamespace(state=state), store, store).repair(A, [FIRST], 60)
    assert [call.args[2] for call in store.delete_volume.call_args_list] == [deleted_id]


async def test_a_forced_reconfiguration_repeats_the_deletion_of_a_plain_volume(scene):
    scene.backup.agreement = Agreement(15, 15)
    deleted_id = scene.do(new_volume("b")).volume_id
    scene.do(DeleteVolume(b"", "b", 0, False))
    for volume_id in (1, deleted_id):
        scene.write(FIRST, volume_id)
    store = AsyncMock()
    store.layer_serials.return_value = {}
    store.describe_copyset.return_value = scene.contents[FIRST]
    store.delete_volume.return_value = CopysetOutcome((FIRST,), ())
    await LostLayers(SimpleNamespace(state=scene.backup), store, store).repair(A, [FIRST], 60)
    assert [call.args[2] for call in store.delete_volume.call_args_list] == [deleted_id]


CLOSED, LISTED = Contents(horizon=Horizon(9, 1 << 60)), Contents(horizon=Horizon(9, 1 << 60, 9))


@pytest.mark.parametrize(
    ("first", "second", "had_client", "is_deleted"),
    [
        (LISTED, CLOSED, False, True),
        (replace(LISTED, enrolled=frozenset({1})), LISTED, True, False),
        (LISTED, replace(LISTED, chunks={1: (REGION_CHUNKS, REGION_CHUNKS)}), True, False),
        (CLOSED, LISTED, False, False),
        (CLOSED, CLOSED, True, True),
        (CLOSED, Contents(), True, False),
    ],
)
def test_without_a_tombstone_only_a_missing_record_proves_a_deletion(
    scene, first, second, had_client, is_deleted
):
    scene.backup.put_volume(replace(scene.backup.volumes[1], fenced_seq=int(had_client)))
    scene.contents |= {home(PLACE): first, home(PLACE, 1): second}
    state, kinds = scene.restored()
    assert ("deleted" in kinds, 1 not in state.volumes) == (is_deleted, is_deleted)
    assert state.counters.version > first.horizon.version
    assert state.agreement.enabled == 15


def test_a_flattened_clone_finds_the_placement_of_a_pruned_source(scene):
    scene.flat_clone(20, 8, regions=8, written=range(8))
    scene.contents[FIRST] = replace(scene.contents[FIRST], horizon=Horizon(9, 1))
    assert scene.restored()[0].volumes[20].placement_id == 8


def test_a_load_of_the_backup_goes_on_until_its_base_is_deleted(scene):
    content = Content("raw", "1", 4096)
    remote = Remote("file:///image")
    scene.do(LoadVolume(b"", volume=new_volume("b"), remote=remote, content=content))
    state, _ = scene.restored()
    assert state.load_of(2).is_active
    assert state.volumes[2].is_branching
    scene.delete(home(2), 3)
    state, _ = scene.restored()
    assert [each.state for each in state.transfers.ended.values()] == [TransferState.DONE]
    assert not state.volumes[2].is_branching


def test_a_later_load_fails_and_keeps_its_base(scene):
    scene.contents[home(8)].layers[9] = SeenLayer(9, 0, 8, 9, loading=True, base_chunks=5)
    scene.branch(home(8), 8, 9, 100)
    state, kinds = scene.restored()
    assert kinds == ["volume_recovered", "load_lost"]
    assert state.volumes[8].size_bytes == 5 * CHUNK_BYTES
    assert state.load_of(8).state is TransferState.FAILED
    assert 9 not in {*state.deletions, *state.snapshots.hidden}


def test_a_private_host_does_not_get_the_subsystem_of_the_backup(scene):
    """It may have been removed since, and would reconnect with its queued writes."""
    shared = ExportHost("n2")
    scene.backup.put_export(Export(1, (ExportHost("n1", private=True, admission=5), shared)))
    private, other = scene.restored()[0].exports[1].hosts
    assert (private.private, other) == (True, shared)
    assert private.admission > 10**6


def test_stale_permissions_and_orders_of_shares_and_exports_end(scene):
    published = (Publication("node", AttachMode.EXCLUSIVE, True, 1),)
    scene.backup.put_volume(replace(scene.do(new_volume("b")), publications=published))
    scene.backup.put_export(Export(2, published=True))
    claim = ShareDirectory(1, "claim", 4096, False, False, 1, deleting=True)
    scene.backup.put_share(Share(1, 20490, directories=(claim,), server="node", generation=3))
    state, _ = scene.restored()
    share = state.shares[1]
    assert (state.exports, state.published_to("node"), share.directories) == ({}, 0, ())
    assert all(10**6 < number < 2**32 for number in (share.generation, share.next_directory_id))


def test_neither_host_of_a_live_migration_is_published_again(scene):
    for node_id in ("old", "new"):
        scene.do(CreateKey(b"", KeyRecord(node_id, Role.NODE, (bytes(32),), 1, subject=node_id)))
        scene.do(PublishVolume(b"", 1, 1, node_id, AttachMode.EXCLUSIVE, True, migrate=True))
    state, kinds = scene.restored()
    assert (kinds.count("publication_ended"), state.volumes[1].publications) == (2, ())


def test_a_publication_is_back_and_gives_way_until_the_volume_is_attached(scene):
    def publishing(node_id):
        return PublishVolume(b"", 1, 1, node_id, AttachMode.EXCLUSIVE, True)

    for node_id in ("old", "new"):
        scene.do(RegisterNode(b"", 1, node_id, "z"))
    scene.do(publishing("old"))
    attaching = AttachVolume(b"", 1, "a", 0, AttachMode.EXCLUSIVE, "agent", True, "old", True)
    epoch = scene.do(attaching).attachment.epoch
    assert outdated_nodes(scene.backup, publishing("new")) == []
    state, kinds = scene.restored()
    state.restoration = Restoration(b"", NOW_MS, Numbers(NOW_MS).wide, ())
    volume = state.volumes[1]
    assert (kinds, state.published_to("old")) == (["publication_restored"], 1)
    assert (volume.attachments, volume.fence.admits(epoch)) == ((), False)
    ended = {node: outdated_nodes(state, publishing(node)) for node in ("old", "new", "unknown")}
    assert ended == {"old": [], "new": ["old"], "unknown": []}
    assert machine.execute(state, attaching).attachment
    assert outdated_nodes(state, publishing("new")) == []


@pytest.mark.parametrize("version", [LOG_0_6, LOG_0_7])
@pytest.mark.parametrize("hidden", [False, True])
def test_a_later_hidden_snapshot_stays_hidden_if_its_serial_proves_it(scene, version, hidden):
    scene.backup.raise_log_version(version)
    scene.backup.counters.version = 63
    later = restore([dump(scene.backup)])
    taking = BeginSnapshots(7, 1, (NewSnapshot("a", 0, "s"),), hidden=hidden)
    (number,) = machine.execute(later, taking).snapshot_ids
    for region in (0, 1):
        scene.cut(home(PLACE, region), number, facts_of(later.volumes[number]).serial)
    state, kinds = scene.restored()
    is_proved = hidden and version == LOG_0_7
    assert (state.volumes[number].hidden, "snapshot_recovered" in kinds) == (
        is_proved,
        not is_proved,
    )


async def test_an_upgrade_after_the_backup_proves_nothing_about_a_serial(scene):
    scene.backup.raise_log_version(LOG_0_6)
    scene.backup.counters.version = 62
    later = restore([dump(scene.backup)])
    (number,) = machine.execute(
        later, BeginSnapshots(7, 1, (NewSnapshot("a", 0, "s"),))
    ).snapshot_ids
    serial = facts_of(later.volumes[number]).serial
    assert is_hidden_serial(serial)
    for region in (0, 1):
        scene.cut(home(PLACE, region), number, serial)
    later.raise_log_version(LOG_0_7)

    async def revise_keys(backup, _survey, at_ms):
        take_later_keys(backup, later, at_ms)
        return [], None

    copies = SimpleNamespace(open_backup=lambda data: restore([data]), revise_keys=revise_keys)
    security = SimpleNamespace(is_ahead=AsyncMock(return_value=False))
    restoring = MetadataRestore(Mock(), Mock(), copies, security, Mock())
    restoring._settled_survey = AsyncMock(return_value=scene.survey())
    order = Mock(backup=dump(scene.backup), stated=Stated(), wait_seconds=0, dry_run=True)
    state, _ = await restoring._reconciled(order, Numbers(NOW_MS))
    assert (state.log_version, state.volumes[number].is_listed_snapshot) == (LOG_0_7, True)


@pytest.mark.parametrize("version", [LOG_0_6, LOG_0_7])
def test_a_copyset_that_has_lost_a_known_cut_has_lost_writes_too(scene, version):
    scene.backup.raise_log_version(version)
    scene.backup.put_volume(replace(scene.backup.volumes[1], fence_seq=1, fenced_seq=1))
    (number,) = scene.do(BeginSnapshots(7, 1, (NewSnapshot("a", 0, "s"),))).snapshot_ids
    scene.do(FinishSnapshots(b"", 7))
    serial = facts_of(scene.backup.volumes[number]).serial
    scene.cut(home(PLACE), number, serial)
    state, kinds = scene.restored()
    assert "data_lost" in kinds
    assert (state.volumes[1].loss_mark, state.log_version) == (NOW_MS, version)
    assert bool(state.volumes[1].lost_at_ms) == (version == LOG_0_7)
    scene.cut(home(PLACE, 1), number, serial)
    assert not scene.restored()[0].volumes[1].loss_mark


def test_the_trash_of_a_backup_does_not_expire_by_its_old_time(scene):
    scene.do(UpdatePool(b"", "default", PoolSettings(trash_seconds=1), ("trash_seconds",)))
    scene.do(DeleteVolume(b"", "a", 0, False, trash_at_ms=1))
    scene.write(home(PLACE), 1)
    state, kinds = scene.restored()
    assert kinds == ["trash_held"]
    assert not machine.execute(state, ExpireVolume(1, NOW_MS + 86_400_000)).changed
    assert not machine.execute(state, RestoreVolume(b"", "a", 0)).fence.admits(7)


def test_a_pool_counts_as_deleted_only_if_all_stores_lack_it(scene):
    for store in (A, B, C):
        scene.do(ConfirmFormed(1, store))
    scene.voters, scene.contents = {}, {}
    state, kinds = scene.restored()
    assert (kinds, state.volumes, state.deleted_pools) == (["pool_deleted"], {}, {})
    scene.up = [D]
    assert scene.restored()[0].find_volume("a", 0)


async def test_what_is_left_of_a_deleted_pool_is_not_recovered(scene):
    scene.do(DeleteVolume(b"", "a", 0, False))
    scene.do(DeletePool(b"", 1, "default"))
    seen = SeenStore(scene.backup.chunkservers[A], {FIRST: SeenReplica()})
    asking = surveyor.Surveyor(AsyncMock(describe_store=AsyncMock(return_value=seen)))
    asking.hear(b"c" * 16, seen.chunkserver)
    survey = await asking.survey(scene.backup)
    assert (list(survey.stores), survey.holders) == ([A], {})


async def test_a_leader_change_during_a_survey_raises_the_error_that_is_retried(scene):
    seen = SeenStore(scene.backup.chunkservers[A], {FIRST: SeenReplica(voters=(A,))})
    gateway = AsyncMock()
    gateway.describe_store.return_value = seen
    gateway.describe_copyset.side_effect = UnreachableError("It has lost its leader.")
    asking = surveyor.Surveyor(gateway)
    asking.hear(b"c" * 16, seen.chunkserver)
    with pytest.raises(UnreachableError):
        await asking.survey(scene.backup)
