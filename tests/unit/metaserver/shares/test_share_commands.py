"""The state machine's commands about shares, and the choice of a share's server (R12, R16)."""

from dataclasses import replace

import pytest
from harness.commands.core import run, snapshot
from harness.commands.publications import made_state, new_id
from harness.commands.shares import create, reason
from hypothesis import given, settings
from hypothesis import strategies as st

from metaserver.domain.results import Reason
from metaserver.domain.state_file import restore
from metaserver.features.attachments.commands.attaching import AttachVolume
from metaserver.features.attachments.commands.publications import PublishVolume, RegisterNode
from metaserver.features.attachments.records import AttachMode
from metaserver.features.shares.commands import shares
from metaserver.features.shares.commands.shares import (
    ConfirmDirectoriesRemoved,
    CreateShareDirectory,
    DeleteShareDirectory,
    PublishShare,
    SetShareClientAddress,
    UnpublishShare,
)
from metaserver.features.shares.commands.takeover import (
    AssignShare,
    ConfirmServing,
    Servers,
    TakeShare,
    choose_server,
)
from metaserver.features.shares.records import ShareStep
from metaserver.features.volumes.commands.lifecycle import DeleteVolume

SHARE = 2  # the volume id, after the plain volume of made_state
NODES = ("n1", "n2", "n3")


def shared_state():
    state = made_state()
    assert create(state).volume_id == SHARE
    return state


@pytest.fixture
def state():
    return shared_state()


def assign(state, node):
    return run(state, AssignShare(SHARE, state.shares[SHARE].generation, node, "10.0.0.1"))


def take(state, node):
    return run(state, TakeShare(new_id(), 5, SHARE, node))


def attach(state, node, published=True):
    mode = AttachMode.EXCLUSIVE
    return run(state, AttachVolume(new_id(), 5, "", SHARE, mode, "h", False, node, published))


def publish(state, node, directory=0, read_only=False, single=False):
    return run(state, PublishShare(new_id(), SHARE, directory, node, read_only, single))


def add_directory(state, name, keep=False):
    return run(state, CreateShareDirectory(new_id(), SHARE, name, 1 << 20, True, keep, ()))


def is_fenced(fence, epoch):
    return epoch < fence.floor or epoch in fence.revoked


@settings(max_examples=150, deadline=None)
@given(st.lists(st.tuples(st.sampled_from([assign, take, attach]), st.sampled_from(NODES))))
def test_only_the_server_that_took_the_share_last_can_write(steps):
    state, epochs, generations, owner = shared_state(), {}, [], None
    for step, node in steps:
        result = step(state, node)
        if step is take:
            assert (reason(result) is None) == (state.shares[SHARE].server == node)
            if reason(result) is None:
                owner = node
                generations.append(result.generation)
        elif step is attach:
            assert (reason(result) is None) == (owner == node)
            if reason(result) is None:
                epochs[result.attachment.epoch] = node
        fence = state.volumes[SHARE].fence
        assert all(is_fenced(fence, epoch) for epoch, of in epochs.items() if of != owner)
    assert generations == sorted(set(generations))


def test_an_assignment_alone_fences_no_server(state):
    assign(state, "n1"), take(state, "n1")
    epoch = attach(state, "n1").attachment.epoch
    assign(state, "n2")
    assert not is_fenced(state.volumes[SHARE].fence, epoch)
    take(state, "n2")
    assert is_fenced(state.volumes[SHARE].fence, epoch)
    assert (state.shares[SHARE].takeovers, state.shares[SHARE].taken_from) == (1, "n1")


def test_late_commands_of_an_earlier_generation_change_nothing(state):
    assign(state, "n1")
    generation = take(state, "n1").generation
    assign(state, "n2")
    assert not run(state, ConfirmServing(SHARE, generation)).changed
    assert not run(state, AssignShare(SHARE, generation, "n3", "10.0.0.3")).changed
    assert (state.shares[SHARE].server, state.shares[SHARE].step) == ("n2", ShareStep.ASSIGNED)


def test_a_volume_attached_by_hand_is_not_taken_or_deleted(state):
    assign(state, "n1"), take(state, "n1"), attach(state, "n1")
    attach(state, "n2", published=False)
    assert reason(take(state, "n1")) is Reason.CONFLICT
    assert reason(run(state, DeleteVolume(new_id(), "s", 0, False))) is Reason.CONFLICT
    assert choose_server(state.shares[SHARE], state.volumes[SHARE], Servers({"n1": 1})) == ""


@pytest.mark.parametrize(
    ("present", "servers", "chosen"),
    [
        ("", Servers({}), ""),
        ("", Servers({"n1": 2, "n2": 1}), "n2"),
        ("n1", Servers({"n1": 9, "n2": 0}), "n1"),
        ("n1", Servers({"n2": 0}, is_silent=True), "n2"),
        ("n1", Servers({}, is_silent=True), "n1"),
        ("n1", Servers({}, is_leaving=True), ""),
        ("n1", Servers({"n1": 1, "n2": 5}, ["n1"], is_failing=True), "n2"),
        ("n1", Servers({"n1": 1, "n2": 0}, ["n1", "n2"], is_failing=True), "n1"),
        ("n1", Servers({"n2": 0}, ["n2"], is_silent=True), "n2"),
        ("n1", Servers({"n2": 0, "n3": 7}, ["n2"], is_silent=True), "n3"),
    ],
)
def test_the_choice_of_a_server(state, present, servers, chosen):
    share = replace(state.shares[SHARE], server=present)
    assert choose_server(share, state.volumes[SHARE], servers) == chosen


def test_a_refused_share_leaves_no_volume(state, monkeypatch):
    create(state, "first", address="10.0.0.9")
    assert reason(create(state, "x", size=1 << 20)) is Reason.INVALID
    assert reason(create(state, "x", address="10.0.0.9")) is Reason.CONFLICT
    assert reason(create(state, "x", networks=tuple(map(str, range(65))))) is Reason.INVALID
    assert reason(create(state, "v")) is Reason.EXISTS
    monkeypatch.setattr(shares, "SHARE_PORTS", range(20491, 20493))
    assert reason(create(state, "x")) is Reason.FULL
    assert state.find_volume("x", 0) is None
    assert len({share.port for share in state.shares.values()}) == 2


def test_publications_of_a_share_and_its_directories(state):
    one, two = (add_directory(state, name).directory_id for name in ("one", "two"))
    assert reason(publish(state, "n1", one, single=True)) is None
    assert reason(publish(state, "n1", one, single=True)) is None
    assert reason(publish(state, "n1", one)) is Reason.EXISTS
    assert reason(publish(state, "n2", one)) is Reason.CONFLICT
    assert reason(publish(state, "n2", two)) is None
    assert reason(publish(state, "n2", 99)) is Reason.NOT_FOUND
    assert reason(publish(state, "unknown")) is Reason.NOT_FOUND
    assert reason(run(state, DeleteShareDirectory(new_id(), SHARE, one))) is Reason.CONFLICT
    run(state, UnpublishShare(new_id(), SHARE, one, ""))
    assert [bool(state.shares_published_to(node)) for node in NODES] == [False, True, False]
    as_volume = PublishVolume(new_id(), 5, SHARE, "n3", AttachMode.SHARED, False)
    assert reason(run(state, as_volume)) is Reason.CONFLICT


@pytest.mark.parametrize("name", ["", ".", "..", "a/b", "../one", "-r", "a\nb", "x" * 129])
def test_a_directory_has_a_plain_name(state, name):
    assert reason(add_directory(state, name)) is Reason.INVALID


def test_a_deleted_directory_keeps_its_name_until_its_files_are_gone(state):
    gone, kept = add_directory(state, "gone"), add_directory(state, "kept", keep=True)
    live = add_directory(state, "live")
    for directory in (gone, kept):
        run(state, DeleteShareDirectory(new_id(), SHARE, directory.directory_id))
    assert reason(add_directory(state, "gone")) is Reason.EXISTS
    run(state, ConfirmDirectoriesRemoved(SHARE, (gone.directory_id, live.directory_id)))
    assert state.shares[SHARE].directories == (live,)
    assert add_directory(state, "gone").directory_id > live.directory_id


def test_a_share_in_use_is_deleted_only_by_force(state):
    assign(state, "n1"), take(state, "n1"), attach(state, "n1"), publish(state, "n2")
    assert reason(run(state, DeleteVolume(new_id(), "s", 0, False))) is Reason.CONFLICT
    assert reason(run(state, DeleteVolume(new_id(), "s", 0, True))) is None
    assert (state.shares, state.shares_published_to("n2")) == ({}, [])


def test_a_served_share_does_not_use_up_the_volumes_of_its_node(state):
    run(state, RegisterNode(new_id(), 3, "n1", "z", volumes_max=1))
    assign(state, "n1"), take(state, "n1")
    command = PublishVolume(new_id(), 5, 1, "n1", AttachMode.EXCLUSIVE, True)
    assert reason(run(state, command)) is None


def test_a_snapshot_holds_the_shares(state):
    assign(state, "n1"), take(state, "n1"), add_directory(state, "d"), publish(state, "n2", 1)
    run(state, SetShareClientAddress("n2", "10.0.0.2"))
    restored = restore([snapshot(state)])
    assert restored.shares_published_to("n2") == [state.shares[SHARE]]
    assert snapshot(restored) == snapshot(state)
