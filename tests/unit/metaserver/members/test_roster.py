"""The invariants of the roster, and the list that a process goes by."""

from __future__ import annotations

from dataclasses import replace
from itertools import combinations
from types import SimpleNamespace

import pytest

from curve_py.errors import CorruptError
from curve_py.service.known_metaservers import KnownMetaservers
from metaserver.adapters.roster_file import load_roster, save_roster
from metaserver.domain import machine
from metaserver.domain.codec import encode_command
from metaserver.domain.results import RefusedError
from metaserver.domain.state import MetaState
from metaserver.domain.state_file import Capture, restore
from metaserver.features.members.commands import (
    Group,
    SetRoster,
    is_edited,
    moved,
    next_roster,
    plan_change,
    plan_edit,
)
from metaserver.features.members.duties import Membership
from metaserver.features.members.member_list import MemberList
from metaserver.features.members.records import Member

A, B, C, D, E, F = ALL = [
    Member(bytes([n]) * 16, f"127.0.0.{n}:7201", f"127.0.0.{n}:7101") for n in range(1, 7)
]


def ids(*members):
    return {member.node_id for member in members}


def leaving(member):
    return replace(member, leaving=True)


def group(*members, down=(), joining=(), former=()):
    voters = ids(*members)
    return Group([*members, *joining], voters, voters - ids(*down), list(ids(*former)))


async def test_a_leader_that_misses_its_own_call_counts_itself_as_up():
    async def no_answers(_members):
        return {}

    replicator = SimpleNamespace(state=MetaState(), awaits_restore=True)
    node = SimpleNamespace(status=lambda: SimpleNamespace(voters=ids(A, B, C), contradicted=False))
    membership = Membership(replicator, node, MemberList(A.node_id, [A, B, C], None), no_answers)
    assert await membership.find_up() == ids(A)
    with pytest.raises(RefusedError) as refused:
        await membership.change(None, C.node_id)
    assert refused.value.refusal.remedy == f"First start, replace or remove {B.grpc_address}."


def test_of_two_concurrent_changes_only_the_first_counts():
    state = MetaState()
    first, second = (next_roster(None, [A], [A, new], 7) for new in (B, C))
    for roster in (first, second):
        machine.apply(state, encode_command(SetRoster(roster, 0)))
    assert restore(Capture(state).slices()).roster == first


@pytest.mark.parametrize("count", range(1, 6))
def test_a_removal_is_refused_exactly_if_no_majority_would_be_up(count):
    members = ALL[:count]
    for down in (each for size in range(count) for each in combinations(members, size)):
        if len(set(members[1:]) - set(down)) > (count - 1) // 2:
            assert plan_change(group(*members, down=down), None, A.node_id)[0].leaving
        else:
            with pytest.raises(RefusedError, match=r"no majority|last metaserver"):
                plan_change(group(*members, down=down), None, A.node_id)


@pytest.mark.parametrize(
    ("before", "new", "words"),
    [
        (group(A, former=[B]), B, "has been used"),
        (group(A), replace(B, node_id=A.node_id), "has been used"),
        (group(A), replace(A, node_id=B.node_id), "has the address"),
        (group(A, joining=[B]), C, "not finished joining"),
        (group(A, leaving(B)), C, "not finished leaving"),
        (group(A, B, C, D, E), F, "at most 5"),
    ],
)
def test_an_addition_is_refused_with_a_remedy(before, new, words):
    with pytest.raises(RefusedError, match=words) as refused:
        plan_change(before, new, b"")
    assert refused.value.refusal.remedy


def test_a_replacement_can_be_repeated_and_cancelled():
    begun = group(leaving(A), joining=[B])
    assert plan_change(group(A), B, A.node_id) == begun.members
    assert plan_change(begun, B, A.node_id) == begun.members
    assert plan_change(begun, None, B.node_id) == [A, leaving(B)]


def test_only_a_list_that_no_roster_had_is_an_edit():
    roster = next_roster(next_roster(None, [A], [A, B], 1), [A, B], [A, B, C], 2)
    assert not any(is_edited(roster, stale) for stale in ([A], [B, A], [A, B, C]))
    assert is_edited(roster, [A, B, D])
    assert is_edited(roster, [A, leaving(B), leaving(C)])


def test_an_edit_needs_all_files_and_no_former_id():
    three = group(A, B, C, former=[F])
    assert plan_edit(three, [A, B, D], ids(A, B)) == [A, B, D, leaving(C)]
    for wanted, agreeing in (([A], [A]), ([A, B, C, D, E], [A, B]), ([A, B, F], [A, B, C])):
        with pytest.raises(RefusedError):
            plan_edit(three, wanted, ids(*agreeing))


def test_a_replayed_log_does_not_take_the_list_back(tmp_path):
    old = next_roster(None, [A], [A, B], 1)
    save_roster(tmp_path, next_roster(old, [A, B], [A, B, C], 2))
    restarted = MemberList(A.node_id, [A], load_roster(tmp_path))
    joining = MemberList(C.node_id, [A, B, C], None)
    for listed in (restarted, joining):
        listed.adopt(old)
        assert ids(*listed.members) == ids(A, B, C)
    (tmp_path / "members.json").write_text("{")
    with pytest.raises(CorruptError):
        load_roster(tmp_path)


def test_a_client_keeps_the_newest_list_and_ignores_a_corrupt_file(tmp_path):
    file = tmp_path / "known.json"
    known = KnownMetaservers(["a:1"], file)
    assert known.learn(2, ["c:1"])
    assert not known.learn(1, ["b:1"])
    known.save()
    assert KnownMetaservers(["a:1"], file).addresses == ["c:1", "a:1"]
    for content in ("", "[]", '{"version": 3, "addresses": [7]}'):
        file.write_text(content)
        assert KnownMetaservers(["a:1"], file).addresses == ["a:1"]


def test_a_file_loses_only_against_the_address_that_a_metaserver_has_left():
    there, elsewhere = (moved(B, {"127.0.0.2": host}) for host in ("10.0.0.2", "fd00::2"))
    roster = next_roster(None, [A, B], [A, there], 7, left=[B])
    assert MemberList(A.node_id, [A, B], roster).address_of[B.node_id] == "10.0.0.2:7101"
    assert MemberList(A.node_id, [A, elsewhere], roster).address_of[B.node_id] == "[fd00::2]:7101"
    assert not is_edited(roster, [A, B])
    back = next_roster(roster, [A, there], [A, B], 8, left=[there])
    assert MemberList(A.node_id, [A, there], back).address_of[B.node_id] == B.grpc_address
