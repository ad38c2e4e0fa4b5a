"""A restore gives no project's key anything that it did not have when the metaservers were lost."""

from __future__ import annotations

from dataclasses import replace

import pytest
from unit.metaserver.restore.scene import (
    NOW_MS,
    PLACE,
    A,
    B,
    C,
    Scene,
    dump,
    home,
    new_volume,
)

from curve_py.access.key import Role
from metaserver.domain import machine
from metaserver.domain.key_scope import reaches
from metaserver.domain.log_version import LOG_0_7
from metaserver.domain.results import Refusal, RefusedError
from metaserver.domain.state_file import restore
from metaserver.features.access.commands import CreateKey, RevokeKey
from metaserver.features.access.records import KeyRecord
from metaserver.features.attachments.records import AttachMode, Publication
from metaserver.features.pools.commands import CreatePool, DeletePool
from metaserver.features.pools.records import FailureDomain
from metaserver.features.projects.commands import DeleteProject, PutProject
from metaserver.features.projects.records import ProjectSettings
from metaserver.features.repositories.records import NamedRepository
from metaserver.features.restore.reconciling.keys import take_later_keys
from metaserver.features.restore.reconciling.layouts import Stated
from metaserver.features.restore.reconciling.numbers import Numbers
from metaserver.features.restore.reconciling.projects import LaterOwners
from metaserver.features.restore.reconciling.reconcile import reconcile
from metaserver.features.snapshots.records import Offer, Snapshot
from metaserver.features.volumes.commands.renaming import put_renamed
from metaserver.service.acting_key import default_pool


def do(state, command):
    result = machine.execute(state, command)
    assert not isinstance(result, Refusal), result
    return result


def add_project(state, name, at_ms=1, pools=()):
    do(state, PutProject(b"", at_ms, name, ProjectSettings(pools), ("pools",), True, True))
    do(state, CreateKey(b"", KeyRecord(name, Role.ADMIN, (bytes(32),), at_ms, project=name)))


def replace_project(state, name):
    do(state, RevokeKey(b"", 2, name, forget=True))
    do(state, DeleteProject(b"", name))
    add_project(state, name, at_ms=3)


def add_pool(state, name):
    return do(state, CreatePool(b"", 1, name, 3, FailureDomain.SERVER, (A, B, C), ((0, 1, 2),)))


def rename(state, volume_id, name):
    put_renamed(state, state.volumes[volume_id], name)


def add_snapshot(state, snapshot_id, serial):
    volume = state.volumes[1]
    name, facts = f"{volume.name}@s", Snapshot(1, serial)
    state.put_volume(replace(volume, volume_id=snapshot_id, name=name, snapshot=facts))


def cut(scene, snapshot_id, serial):
    for region in (0, 1):
        scene.cut(home(PLACE, region), snapshot_id, serial)


def restored(scene, copy):
    """The names that each valid key reaches, the kinds in the report, and the state."""
    state = restore([dump(scene.backup)])
    later = LaterOwners.of(state, copy)
    take_later_keys(state, copy, NOW_MS)
    lines = reconcile(state, scene.survey(), Numbers(NOW_MS), Stated(), LOG_0_7, later)
    reached = {
        key.name: sorted(v.name for v in state.volumes.values() if reaches(state, key, v))
        for key in state.keys.values()
        if key.public_keys
    }
    return reached, [each.kind for each in lines], restore([dump(state)])


@pytest.fixture
def scene():
    """The backup has the projects shop and lab, and the volume shop.db of id 1."""
    scene = Scene()
    scene.backup.agreement = replace(scene.backup.agreement, log_version=LOG_0_7)
    scene.backup.raise_log_version(LOG_0_7)
    rename(scene.backup, 1, "shop.db")
    add_project(scene.backup, "shop")
    add_project(scene.backup, "lab")
    return scene


def copy_of(scene):
    return restore([dump(scene.backup)])


@pytest.mark.parametrize(
    ("name", "shop", "lab"),
    [
        ("lab.db", [], ["lab.db", "lab.db@s"]),
        ("db", [], []),
        ("shop.other", ["shop.db", "shop.db@s"], []),
    ],
)
def test_only_a_rename_between_owners_outlasts_a_restore(scene, name, shop, lab):
    add_snapshot(scene.backup, 50, 2)
    cut(scene, 50, 2)
    published = (Publication("node", AttachMode.EXCLUSIVE, True, 1),)
    scene.backup.put_volume(replace(scene.backup.volumes[1], publications=published))
    copy = copy_of(scene)
    rename(copy, 1, name)
    reached, kinds, state = restored(scene, copy)
    assert reached == {"shop": shop, "lab": lab}
    assert ("owner_changed" in kinds) != bool(shop) == bool(state.volumes[1].publications)


def test_a_transferred_volume_does_not_take_the_name_of_another(scene):
    other = scene.do(new_volume("lab.db"))
    copy = copy_of(scene)
    rename(copy, other.volume_id, "lab.old")
    rename(copy, 1, "lab.db")
    assert restored(scene, copy)[0] == {"shop": [], "lab": ["lab.db", "lab.recovered-1"]}


@pytest.mark.parametrize("is_in_backup", [True, False])
def test_a_snapshot_keeps_the_last_owner_of_its_deleted_volume(scene, is_in_backup):
    if is_in_backup:
        add_snapshot(scene.backup, 50, 2)
    cut(scene, 50, 2)
    copy = copy_of(scene)
    add_snapshot(copy, 50, 2)
    rename(copy, 1, "lab.db")
    copy.drop_volume(copy.volumes[1])
    scene.delete(home(PLACE), 1)
    name = "lab.db@s" if is_in_backup else "lab.recovered-1@recovered-50"
    assert restored(scene, copy)[0] == {"shop": [], "lab": [name]}


def test_a_later_project_inherits_no_volume_of_its_namesake(scene):
    copy = copy_of(scene)
    copy.drop_volume(copy.volumes[1])  # no chunkserver has heard of that
    replace_project(copy, "shop")
    reached, _, state = restored(scene, copy)
    assert (reached, state.volumes[1].name) == ({"shop": [], "lab": []}, "recovered-1")


def test_a_later_project_loses_its_keys_rather_than_inherit_a_repository(scene):
    copy = copy_of(scene)
    for name in ("shop.repo", "lab.repo"):
        scene.backup.repositories[name] = NamedRepository(name, "file:///backups")
    replace_project(copy, "lab")
    reached, kinds, _ = restored(scene, copy)
    assert (reached, kinds.count("project_keys_revoked")) == ({"shop": ["shop.db"]}, 1)


def test_recovered_records_return_to_a_project_only_if_that_is_certain(scene):
    copy = copy_of(scene)
    add_project(copy, "late")
    copy.put_volume(replace(copy.volumes[1], volume_id=70, name="late.db"))
    for volume_id in (70, 71):
        scene.write(home(volume_id), volume_id)
    cut(scene, 72, 2)
    reached, _, state = restored(scene, copy)
    shop = ["shop.db", "shop.db@recovered-72"]
    assert reached == {"shop": shop, "lab": [], "late": ["late.recovered-70"]}
    assert state.volumes[71].name == "recovered-71"


def test_a_withdrawn_offer_does_not_come_back(scene):
    add_snapshot(scene.backup, 50, 2)
    cut(scene, 50, 2)
    withdrawn, record = copy_of(scene), scene.backup.volumes[50]
    offers = (Offer("lab", 1),)
    scene.backup.put_volume(replace(record, snapshot=replace(record.snapshot, offers=offers)))
    assert restored(scene, copy_of(scene))[2].volumes[50].snapshot.offers == offers
    assert restored(scene, withdrawn)[2].volumes[50].snapshot.offers == ()


def test_an_older_copy_changes_no_owner(scene):
    copy = copy_of(scene)
    rename(scene.backup, 1, "lab.db")
    assert restored(scene, copy)[0] == {"shop": [], "lab": ["lab.db"]}


def test_a_project_gets_no_earlier_pool_of_a_listed_name_and_keeps_its_volumes(scene):
    add_pool(scene.backup, "fast")
    copy = copy_of(scene)
    do(copy, DeletePool(b"", 2, "fast"))
    copy.put_volume(replace(copy.volumes[1], pool_id=add_pool(copy, "fast").pool_id))
    do(copy, PutProject(b"", 2, "shop", ProjectSettings(("fast",)), ("pools",)))
    reached, kinds, state = restored(scene, copy)
    assert state.projects["shop"].settings.pools == ("fast (deleted)",)
    assert (reached["shop"], kinds.count("project_outside_pools")) == (["shop.db"], 1)
    do(state, PutProject(b"", 2, "shop", ProjectSettings(volume_quota=5), ("volume_quota",)))


def test_a_deleted_pool_does_not_pass_to_a_later_one_of_its_name(scene):
    state = scene.backup
    for name in ("first", "second"):
        add_pool(state, name)
    add_project(state, "team", pools=("first", "second"))
    do(state, DeletePool(b"", 2, "first"))
    assert default_pool(state, "team.db") == "second"
    add_pool(state, "first")
    assert default_pool(state, "team.db") == "second"
    do(state, DeletePool(b"", 2, "second"))
    add_pool(state, "second")
    assert not any(map(state.projects["team"].may_use, ("default", "first", "second")))
    with pytest.raises(RefusedError, match="All pools of project 'team' were deleted"):
        default_pool(state, "team.db")
    assert default_pool(state, "lab.db") == "default"
