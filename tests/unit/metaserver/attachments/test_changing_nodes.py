"""Hosts with only node keys pass a volume on, as far as a provisioner has admitted it (R12)."""

import random

import pytest
from harness.commands.core import run, snapshot
from harness.commands.publications import EXCLUSIVE, READ_ONLY, SHARED, made_state, new_id

from curve_py.access.key import Role
from metaserver.domain.events import Signed
from metaserver.domain.log_version import LOG_0_6, LOG_0_7, version_of
from metaserver.domain.results import Reason, Refusal
from metaserver.domain.state_file import restore
from metaserver.features.access.commands import CreateKey, RevokeKey
from metaserver.features.access.records import KeyRecord
from metaserver.features.attachments.commands.attaching import AttachVolume, DetachVolume
from metaserver.features.attachments.commands.publications import PublishVolume, UnpublishVolume
from metaserver.features.projects.commands import PutProject
from metaserver.features.projects.records import ProjectSettings
from metaserver.features.status import rpc as status
from metaserver.features.volumes.commands.renaming import RenameVolume

EXPORT = "NBD export unix:x pid 1"


class Hosts:
    """The volume is published to a, which has attached it. The nodes n1 to n3 are Kubernetes'."""

    def __init__(self):
        self.state = made_state()
        self.state.raise_log_version(LOG_0_7)
        for node in "abc":
            key = KeyRecord(node, Role.NODE, (bytes(32),), 1, subject=node)
            run(self.state, CreateKey(new_id(), key))
        self.publish("a")
        self.first = self.attach("a").attachment

    @property
    def volume(self):
        return self.state.volumes[1]

    def publish(self, node, mode=EXCLUSIVE, **how):
        return run(self.state, PublishVolume(new_id(), 5, 1, node, mode, False, **how))

    def unpublish(self, node):
        return run(self.state, UnpublishVolume(new_id(), 1, node))

    def attach(self, node, mode=EXCLUSIVE, steal=False, holder="agent", **how):
        command = AttachVolume(new_id(), 5, "v", 0, mode, holder, not steal, node, **how)
        return run(self.state, Signed(node, 1, command))

    def id_of(self, node):
        return next((a.attachment_id for a in self.volume.attachments if a.node_id == node), 99_999)

    def detach(self, node):
        return run(self.state, Signed(node, 1, DetachVolume(new_id(), 1, self.id_of(node))))

    def revoke(self, node):
        return run(self.state, RevokeKey(new_id(), 6, node))

    def join(self):
        self.publish("b", migrate=True)
        self.attach("b", migrate=True)
        assert self.users() == ("ab", "ab")

    def users(self):
        """The nodes with a publication, and those whose epoch the fence admits."""
        admitted = (a for a in self.volume.attachments if self.volume.fence.admits(a.epoch))
        published = "".join(each.node_id for each in self.volume.publications)
        return published, "".join(sorted(each.node_id for each in admitted))

    def is_shut_out(self, node):
        ways = ({}, {"steal": True}, {"migrate": True}, {"continues": self.first.attachment_id})
        return all(isinstance(self.attach(node, **how), Refusal) for how in ways)


@pytest.fixture
def hosts():
    return Hosts()


def test_no_host_joins_or_steals_without_a_publication(hosts):
    assert hosts.is_shut_out("b")
    assert hosts.attach("b", migrate=True).remedy.endswith("--node b --migrate")
    assert "--migrate" in hosts.publish("b").remedy
    assert hosts.users() == ("a", "a")


@pytest.mark.parametrize("end", [Hosts.detach, Hosts.unpublish, Hosts.revoke])
@pytest.mark.parametrize(("leaving", "staying"), ["ab", "ba"])
def test_the_admission_serves_once(hosts, end, leaving, staying):
    hosts.join()
    hosts.state = restore([snapshot(hosts.state)])  # as a new leader may have it
    end(hosts, leaving)
    assert hosts.is_shut_out(leaving)
    assert (hosts.users(), hosts.state.migrating) == ((staying, staying), set())
    hosts.detach(staying)
    assert hosts.users() == (staying, "")


def test_there_is_never_a_third_host(hosts):
    hosts.publish("b", migrate=True)
    assert "migrating already" in hosts.publish("c", migrate=True).message
    hosts.join()
    assert hosts.publish("c").reason is Reason.CONFLICT
    assert hosts.is_shut_out("c")


def test_neither_host_fences_the_other(hosts):
    hosts.join()
    for node in "ab":
        assert hosts.attach(node, steal=True).reason is Reason.FORBIDDEN
        assert "--migrate" in hosts.attach(node).remedy
    assert hosts.users() == ("ab", "ab")


def test_repeated_commands_and_restarted_agents_change_nothing(hosts):
    hosts.publish("b", migrate=True)
    hosts.attach("a", steal=True)
    assert hosts.users() == ("ab", "a")
    hosts.join()
    hosts.join()
    for node in "ab":
        assert hosts.attach(node, continues=hosts.id_of(node)).attachment
    assert hosts.users() == ("ab", "ab")
    hosts.detach("a")
    before = hosts.volume
    hosts.publish("b", migrate=True), hosts.publish("b", steal=True)
    assert hosts.volume == before


def test_an_unused_admission_is_reported_and_can_be_withdrawn(hosts):
    hosts.publish("b", migrate=True)
    assert list(status._long_migrations(hosts.state)) == ["v"]
    hosts.unpublish("b")
    assert (hosts.users(), hosts.state.migrating) == (("a", "a"), set())


def test_a_takeover_fences_the_old_host(hosts):
    hosts.publish("b", steal=True)
    assert not hosts.volume.fence.admits(hosts.first.epoch)
    assert hosts.is_shut_out("a")
    hosts.attach("b")
    assert hosts.users() == ("b", "b")


@pytest.mark.parametrize(("node", "attached"), [("a", "a"), ("b", "b"), ("c", "")])
def test_a_takeover_ends_a_migration(hosts, node, attached):
    hosts.join()
    hosts.publish(node, steal=True)
    assert hosts.users() == (node, attached)


def test_a_refused_takeover_fences_nobody(hosts):
    hosts.join()
    assert hosts.publish("unknown", steal=True).reason is Reason.NOT_FOUND
    assert hosts.publish("b", SHARED, steal=True).reason is Reason.EXISTS
    assert hosts.users() == ("ab", "ab")


@pytest.mark.parametrize(("how", "published"), [("migrate", "ab"), ("steal", "b")])
def test_the_provisioner_of_a_project_passes_on_only_its_own_volumes(hosts, how, published):
    hosts.unpublish("a")
    run(hosts.state, RenameVolume(new_id(), name="v", volume_id=0, new_name="shop.v"))
    hosts.publish("a")
    for project, expected in (("blog", "a"), ("shop", published)):
        settings = ProjectSettings()
        run(hosts.state, PutProject(new_id(), 1, project, settings, (), create=True, adopt=True))
        key = KeyRecord(project, Role.PROVISIONER, (bytes(32),), 1, project=project)
        run(hosts.state, CreateKey(new_id(), key))
        command = PublishVolume(new_id(), 5, 1, "b", EXCLUSIVE, False, **{how: True})
        run(hosts.state, Signed(project, 1, command))
        assert hosts.users()[0] == expected


def test_kubernetes_keeps_its_publications(hosts):
    assert hosts.publish("n1", migrate=True).reason is Reason.CONFLICT
    hosts.unpublish("a")
    hosts.publish("n1")
    for how in ("migrate", "steal"):
        assert "Kubernetes" in hosts.publish("b", **{how: True}).remedy
    assert hosts.users() == ("n1", "")


def test_shared_publications_outlive_their_attachments(hosts):
    hosts.unpublish("a")
    for node in "ab":
        hosts.publish(node, SHARED), hosts.attach(node, SHARED)
    assert "without --migrate" in hosts.publish("c", migrate=True).remedy
    hosts.detach("a")
    assert hosts.users() == ("ab", "b")


def test_an_export_and_the_agent_of_a_node_do_not_replace_each_other(hosts):
    assert hosts.attach("a", holder=EXPORT).reason is Reason.CONFLICT
    hosts.detach("a")
    export = hosts.attach("a", holder=EXPORT).attachment
    assert "unexport" in hosts.attach("a").remedy
    assert hosts.attach("a", continues=hosts.first.attachment_id).reason is Reason.FENCED
    assert hosts.attach("a", holder=EXPORT, continues=export.attachment_id).attachment


def test_only_the_new_options_need_the_new_version():
    plain = (b"", 5, 1, "a", EXCLUSIVE, False)
    assert version_of(PublishVolume(*plain)) <= LOG_0_6
    for how in ("migrate", "steal"):
        assert version_of(PublishVolume(*plain, **{how: True})) == LOG_0_7


@pytest.mark.parametrize("seed", range(10))
def test_the_invariants_hold_in_any_order(hosts, seed):
    choose = random.Random(seed).choice
    for _ in range(200):
        node, how = choose("abc"), {choose(["migrate", "migrate", "steal"]): choose([True, False])}
        step = choose([hosts.publish, hosts.attach, hosts.attach, hosts.detach])
        before = hosts.users()
        if step == hosts.detach:
            step(node)
        elif step == hosts.attach:
            step(node, choose([EXCLUSIVE, EXCLUSIVE, READ_ONLY]), **how)
        else:
            step(node, **how)
        published, attached = hosts.users()
        assert len(published) in (1, 2)
        assert set(attached) <= set(published)
        if step != hosts.publish:  # a node's key changes nothing of another node
            for earlier, now in zip(before, hosts.users(), strict=True):
                assert set(earlier) ^ set(now) <= {node}
            assert set(published) <= set(before[0])
