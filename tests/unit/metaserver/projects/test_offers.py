"""An offer lets one project clone a snapshot, and ties neither side to the other."""

from dataclasses import replace

import pytest
from harness.commands.core import pool_command
from harness.commands.core import snapshot as saved
from harness.commands.snapshots import World

from curve_py.access.key import Role
from metaserver.domain.events import Signed
from metaserver.domain.log_version import LOG_0_7
from metaserver.domain.results import Reason, Refusal
from metaserver.domain.state_file import restore
from metaserver.features.access.commands import CreateKey, RevokeKey
from metaserver.features.access.records import KeyRecord
from metaserver.features.attachments.records import AttachMode
from metaserver.features.clones.commands.clones import CloneVolume, RollbackVolume
from metaserver.features.projects.commands import DeleteProject, PutProject
from metaserver.features.projects.records import ProjectSettings
from metaserver.features.snapshots.commands.offers import OFFERS_MAX, UpdateOffers
from metaserver.features.snapshots.commands.schedules import UpdateSchedules
from metaserver.features.snapshots.commands.snapshots import DeleteSnapshot, DiscardHidden
from metaserver.features.snapshots.records import Schedule
from metaserver.features.volumes.commands.renaming import RenameVolume

IMAGE = "images.debian@v1"


class Teams(World):
    """Each project has a provisioner's key of its own name. "far" may not use the image's pool."""

    def __init__(self):
        super().__init__()
        self.state.raise_log_version(LOG_0_7)
        self.run(replace(pool_command(), request_id=self.request(), name="other"))
        for name in ("images", "shop", "bank"):
            self.add_project(name)
        self.add_project("far", pools=("other",))
        self.create("images.debian")
        self.take(IMAGE)

    def add_project(self, name, at_ms=1, pools=()):
        self.run(PutProject(b"", at_ms, name, ProjectSettings(pools), ("pools",), create=True))
        public_key = name.encode().ljust(32)
        self.run(CreateKey(b"", KeyRecord(name, Role.PROVISIONER, (public_key,), 1, project=name)))

    def ask(self, project, command):
        return self.run(Signed(project, 0, command))

    def offer(self, *projects, name=IMAGE, withdraw=False):
        return self.ask("images", UpdateOffers(b"", name, 0, projects, withdraw))

    def clone_as(self, project, source=IMAGE, source_id=0, name="vm"):
        clone = self.ask(project, CloneVolume(b"", 9, source, source_id, f"{project}.{name}"))
        if not isinstance(clone, Refusal):
            self.confirm(clone.name)
        return clone


@pytest.fixture
def world():
    world = Teams()
    yield world
    assert saved(restore([saved(world.state)])) == saved(world.state)


def is_forbidden(result):
    return isinstance(result, Refusal) and result.reason is Reason.FORBIDDEN


def test_only_a_receiver_clones_and_only_while_the_offer_lasts(world):
    missing = world.clone_as("shop", "images.none@v1")
    assert is_forbidden(missing)
    assert world.clone_as("shop") == missing
    world.offer("shop")
    assert world.clone_as("shop").source_name == IMAGE
    assert world.clone_as("shop", "", world.get(IMAGE).volume_id, "by-id").source_name == IMAGE
    assert world.clone_as("shop", "images.debian") == missing
    assert is_forbidden(world.clone_as("bank"))
    world.offer("shop", withdraw=True)
    assert world.clone_as("shop", name="late") == missing


def test_a_receiver_can_do_nothing_else(world):
    world.offer("*")
    for command in (
        DeleteSnapshot(b"", IMAGE, 0, True),
        RollbackVolume(b"", "", world.get(IMAGE).volume_id),
        UpdateOffers(b"", IMAGE, 0, ("bank",)),
        CloneVolume(b"", 9, IMAGE, 0, "bank.vm"),
        CloneVolume(b"", 9, IMAGE, world.get("images.debian").volume_id, "shop.vm"),
    ):
        assert is_forbidden(world.ask("shop", command))


def test_a_later_project_gets_only_what_is_offered_to_all(world):
    assert [each.project for each in world.offer("bank", "new").snapshot.offers] == ["bank", "new"]
    world.run(RevokeKey(b"", 2, "bank", forget=True))
    world.run(DeleteProject(b"", "bank"))
    for name in ("bank", "new"):
        world.add_project(name, at_ms=3)
        assert is_forbidden(world.clone_as(name))
    world.offer("*")
    assert world.clone_as("bank").source_name == IMAGE
    assert world.offer("bank", withdraw=True).reason is Reason.CONFLICT
    assert world.offer(withdraw=True).snapshot.offers == ()


def test_bad_receivers_are_refused(world):
    for projects in ((), ("a.b",), ("",), ("a b",)):
        assert world.offer(*projects).reason is Reason.INVALID
    world.offer(*(f"p{number}" for number in range(OFFERS_MAX)))
    assert world.offer("shop").reason is Reason.FULL


def test_a_rename_keeps_the_offers_and_a_transfer_ends_them(world):
    world.offer("shop")
    world.clone_as("shop")
    world.clone_as("images")
    world.ask("images", RenameVolume(b"", "images.debian", 0, "images.old"))
    assert world.get("images.old@v1").snapshot.offers
    assert world.get("images.vm").source_name == "images.old@v1"
    world.run(RenameVolume(b"", "images.old", 0, "bank.secret"))
    assert not world.get("bank.secret@v1").snapshot.offers
    assert world.get("shop.vm").source_name == IMAGE


def test_a_receivers_copy_neither_blocks_the_owner_nor_loses_its_source(world):
    world.offer("far")
    clone, image_id = world.clone_as("far"), world.get(IMAGE).volume_id
    assert world.state.pools[clone.pool_id].name == "other"
    load = world.state.load_of(clone.volume_id)
    world.attach(IMAGE, AttachMode.READ_ONLY, holder=load.holder)
    assert world.run(RenameVolume(b"", "images.debian", 0, "images.old")).name == "images.old"
    world.attach("images.old@v1", AttachMode.READ_ONLY, holder="a reader")
    assert "a reader" in world.delete("images.old@v1").message
    world.delete("images.old@v1", force=True)
    assert world.snapshot_names() == []
    assert not world.run(DiscardHidden(image_id)).changed
    assert [each.holder for each in world.state.volumes[image_id].attachments] == [load.holder]
    assert world.state.load_of(clone.volume_id) == load
    assert is_forbidden(world.clone_as("far", "", image_id, "late"))


def test_the_owners_own_copy_still_keeps_the_snapshot(world):
    world.clone(IMAGE, "images.copy", pool_name="other")
    assert "still being copied" in world.delete(IMAGE, force=True).message
    world.take("images.copy@v1")
    assert "still loading" in world.offer("shop", name="images.copy@v1").message


def test_a_schedule_keeps_a_snapshot_while_it_is_offered(world):
    world.run(UpdateSchedules(b"", 1, "images.debian", 0, (Schedule("1h", 3600, 1),)))
    world.take("images.debian@a", schedule="1h")
    world.offer("shop", name="images.debian@a")
    world.take("images.debian@b", schedule="1h")
    assert world.get("images.debian@a")
    world.offer(name="images.debian@a", withdraw=True)
    world.take("images.debian@c", schedule="1h")
    assert world.snapshot_names() == [IMAGE, "images.debian@c"]
