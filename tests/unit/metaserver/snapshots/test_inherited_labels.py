"""The encryption label follows the content, but only in a log that no older metaserver reads."""

import pytest
from harness.commands.snapshots import World

from curve_py.base.types import ENCRYPTED_LABEL, LABELS_MAX
from metaserver.domain.old_formats import REQUIRE_STORE_FORMATS, RequireFeatures
from metaserver.domain.state_file import Capture, restore

OWN = ("team", "red")


@pytest.fixture
def world():
    made = World()
    made.run(RequireFeatures(0, log_version=10))
    made.create("secret", labels=(ENCRYPTED_LABEL, ("kubernetes.claim", "shop/db")))
    made.create("plain")
    return made


def upgrade(world):
    world.run(REQUIRE_STORE_FORMATS)
    world.state = restore(Capture(world.state).slices())


def test_an_older_log_inherits_nothing_but_its_snapshots_pass_the_label_on_later(world):
    world.take("secret@old")
    assert world.get("secret@old").labels == world.clone("secret@old", "before").labels == ()
    upgrade(world)
    assert world.clone("secret@old", "after").labels == (ENCRYPTED_LABEL,)


def test_each_member_of_a_group_inherits_from_its_own_volume_and_outlives_it(world):
    upgrade(world)
    world.take("secret@s", "plain@s", labels=(OWN,))
    world.delete("secret")
    assert world.get("secret@s").labels == (ENCRYPTED_LABEL, OWN)
    assert world.get("plain@s").labels == (OWN,)
    assert world.clone("secret@s", "a").labels == (ENCRYPTED_LABEL,)
    assert world.clone("plain@s", "b").labels == ()


def test_the_label_cannot_be_overridden_or_crowded_out(world):
    upgrade(world)
    world.take("secret@s")
    clone = world.clone("secret@s", "a", labels=(("encryption", "none"), OWN))
    assert clone.labels == (ENCRYPTED_LABEL, OWN)
    many = tuple((f"{number:04}", "") for number in range(LABELS_MAX))
    assert "counts too" in world.clone("secret@s", "b", labels=many).remedy
