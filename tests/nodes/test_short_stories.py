"""Fixed stories that share one cluster on the nodes of a managed pool."""

from dataclasses import replace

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
    def remedies():
        found = story.bed.curve("health", check=False)["findings"]
        return {each["code"]: each["remedy"] for each in found}

    def is_foretold(found):
        plan = "Wait for the operator, which begins to replace this server within"
        return all(plan in found.get(code, "") for code in ("chunkserver_down", "metaserver_down"))

    def deletion(story, node):
        EVENTS["sudden_deletion"].happen(story, node)
        story.bed.wait(remedies, "health announces it", holds=is_foretold, pause_seconds=3)

    story.tell(replace(EVENTS["sudden_deletion"], happen=deletion))


def test_drain_guards_run_only_while_a_pool_has_one_replica(story):
    bed = story.bed
    assert not bed.pods("drain-guard")

    bed.curve("pool", "create", "alone", "--replicas", "1", "--accept-risk", "--copysets", "4")
    bed.wait(lambda: sum(map(is_ready, bed.pods("drain-guard").values())) == 3, "three guards")
    assert not any(bed.evict(name) for name in bed.pods("drain-guard"))

    bed.curve("pool", "delete", "alone")
    bed.wait(lambda: not bed.pods("drain-guard"), "no guard is left")
    assert not bed.api.get("poddisruptionbudgets", "curve-drain-guard")
