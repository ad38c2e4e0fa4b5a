"""The fixed stories of CI. They share one cluster on the nodes of a managed pool."""

import pytest
from harness.kubernetes.small.api import is_ready
from nodes.events import EVENTS
from nodes.story import Setting, Story

pytestmark = pytest.mark.timeout(1500)


@pytest.fixture(scope="module")
def shared_story(tmp_path_factory):
    with Story.begin(tmp_path_factory.mktemp("bed"), Setting(managed=True)) as story:
        yield story


@pytest.fixture
def story(shared_story):
    assert shared_story.is_whole, "an earlier story has left the cluster broken"
    return shared_story


def test_a_reboot_replaces_nothing(story):
    story.tell(EVENTS["reboot"])


def test_servers_move_to_a_surge_node(story):
    story.tell(EVENTS["surge"])


def test_the_servers_of_a_deleted_node_are_replaced(story):
    story.tell(EVENTS["sudden_deletion"])


def test_drain_guards_run_only_while_a_pool_has_one_replica(story):
    bed = story.bed
    assert not bed.pods("drain-guard")

    bed.curve("pool", "create", "alone", "--replicas", "1", "--copysets", "4")
    bed.wait(lambda: sum(map(is_ready, bed.pods("drain-guard").values())) == 3, "three guards")
    assert not any(bed.evict(name) for name in bed.pods("drain-guard"))

    bed.curve("pool", "delete", "alone")
    bed.wait(lambda: not bed.pods("drain-guard"), "no guard is left")
    assert not bed.api.get("poddisruptionbudgets", "curve-drain-guard")
