"""Keys in the state machine, where the order of the log decides races; tokens; refusals."""

import asyncio
import contextlib
import json
import os
from dataclasses import replace

import jwt
import pytest
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from hypothesis import given, settings
from hypothesis import strategies as st

from curve_py.access.key import Role
from curve_py.base.types import CHUNK_BYTES, EventKind
from curve_py.client.access.keys import public_half
from curve_py.errors import UnauthenticatedError
from curve_py.service.tokens import check_key_token, claimed_key
from metaserver.domain import machine
from metaserver.domain.cluster import InitCluster
from metaserver.domain.codec import encode_command
from metaserver.domain.events import Signed
from metaserver.domain.key_scope import holds
from metaserver.domain.results import Reason, Refusal
from metaserver.domain.state import MetaState
from metaserver.domain.state_file import Capture, restore
from metaserver.features.access.commands import PUBLIC_KEYS_MAX, CreateKey, RevokeKey
from metaserver.features.access.records import KeyRecord
from metaserver.features.attachments.commands.attaching import AttachVolume, DetachVolume
from metaserver.features.attachments.commands.publications import PublishVolume, UnpublishVolume
from metaserver.features.attachments.records import AttachMode
from metaserver.features.chunkservers.commands.lives import RegisterChunkserver
from metaserver.features.events.records import Event
from metaserver.features.pools.commands import ConfirmFormed, CreatePool
from metaserver.features.pools.records import FailureDomain
from metaserver.features.volumes.commands.lifecycle import CreateVolume, DeleteVolume
from metaserver.features.volumes.commands.renaming import RenameVolume
from metaserver.service.audit import SORTS_MAX, Refusals

NODE = KeyRecord("node", Role.NODE, (bytes(32),), 1, subject="n")
TENANT = KeyRecord("tenant", Role.ADMIN, (bytes(32),), 1, pool="a")
STORE = b"s" * 16
SHARED = AttachMode.SHARED


def apply(state, command, key=None):
    entry = Signed(key.name, key.created_at_ms, command) if key else command
    return machine.apply(state, encode_command(entry))


def attach(name, node_id="n", mode=SHARED, **fields):
    return AttachVolume(b"", 1, name, 0, mode, "holder", False, node_id, **fields)


@pytest.fixture
def state():
    """The volumes a and b, with the ids 1 and 2, are in pools of their names."""
    state = MetaState()
    commands = [
        InitCluster(b"c" * 16, "c", 1),
        RegisterChunkserver(STORE, "h:1", "h:2", "", "z", "s", 2**40, 1),
    ]
    for pool_id, name in enumerate("ab", 1):
        commands += [
            CreatePool(b"", 1, name, 1, FailureDomain.SERVER, (STORE,), ((0,),)),
            ConfirmFormed(pool_id, STORE),
            CreateVolume(b"", 1, name, name, 4096, CHUNK_BYTES, 1),
        ]
    commands += [
        CreateKey(b"", NODE),
        CreateKey(b"", TENANT),
        PublishVolume(b"", 1, 1, "n", SHARED, False),
    ]
    for command in commands:
        assert not isinstance(apply(state, command), Refusal)
    return state


def test_revoking_fences_exactly_the_attachments_that_the_key_holds(state):
    ended = [apply(state, attach("a"), NODE).attachment, apply(state, attach("b")).attachment]
    kept = apply(state, attach("a", ""), TENANT).attachment
    state = restore(Capture(state).slices())
    apply(state, RevokeKey(os.urandom(16), 2, "node"))
    state = restore(Capture(state).slices())
    for each in (*ended, kept):
        fence = state.volumes[each.volume_id].fence
        assert (each.epoch >= fence.floor and each.epoch not in fence.revoked) == (each is kept)


@pytest.mark.parametrize(
    "overtaking",
    [
        [RevokeKey(b"", 2, "node")],
        [RevokeKey(b"", 2, "node"), CreateKey(b"", replace(NODE, created_at_ms=3))],
        [UnpublishVolume(b"", 1, "n")],
    ],
)
def test_an_attach_that_has_lost_its_right_on_the_way_is_refused(state, overtaking):
    for command in overtaking:
        apply(state, command)
    assert apply(state, attach("a"), NODE).reason is Reason.FORBIDDEN
    assert not state.attachment_count


def test_a_new_key_of_a_node_takes_over_from_the_old_one(state):
    new = replace(NODE, name="new", created_at_ms=2)
    apply(state, CreateKey(b"", new))
    first = apply(state, attach("a"), NODE).attachment
    assert holds(state, new, first)
    assert not holds(state, replace(new, pool="b"), first)
    second = apply(state, attach("a", continues=first.attachment_id), new).attachment
    apply(state, RevokeKey(b"", 3, "node"))
    assert state.volumes[1].attachments == (second,)


def test_a_name_that_has_moved_to_another_pool_is_refused(state):
    late = DeleteVolume(b"", "c", 0, True)
    assert apply(state, late, TENANT).reason is Reason.NOT_FOUND
    apply(state, RenameVolume(b"", "b", 0, "c"))
    assert apply(state, late, TENANT).reason is Reason.FORBIDDEN


def test_a_node_keeps_an_attachment_by_hand_until_it_ends(state):
    reading = attach("b", mode=AttachMode.READ_ONLY)
    first = apply(state, reading).attachment.attachment_id
    assert apply(state, attach("b"), NODE).reason is Reason.FORBIDDEN
    assert apply(state, attach("b", continues=first), NODE).reason is Reason.FENCED
    second = apply(state, replace(reading, continues=first), NODE).attachment.attachment_id
    assert apply(state, DetachVolume(b"", 2, second), NODE).was_attached
    assert apply(state, reading, NODE).reason is Reason.FORBIDDEN


def test_enrolling_keeps_the_last_public_keys_and_never_revives_a_name(state):
    def enrol(**changes):
        return apply(state, CreateKey(b"", replace(NODE, **changes), enrol=True))

    public_keys = tuple(os.urandom(32) for _ in range(PUBLIC_KEYS_MAX))
    for each in public_keys:
        enrol(public_keys=(each,), created_at_ms=5)
    assert state.keys["node"] == replace(NODE, public_keys=public_keys)
    assert enrol(subject="another").reason is Reason.EXISTS
    apply(state, RevokeKey(b"", 2, "node"))
    assert enrol().reason is Reason.FORBIDDEN
    apply(state, RevokeKey(b"", 2, "node", forget=True))
    assert enrol().changed


async def test_a_flood_of_refusals_is_counted_and_hides_no_other_key():
    written = asyncio.Queue()
    refusals = Refusals(written.put)
    for number in (0, 0, *range(1000)):
        refusals.note(Event(number, EventKind.REFUSAL, "access.reject", detail=str(number)))
    refusals.note(Event(1, EventKind.REFUSAL, "access.deny", detail="of a key", key="k"))
    refusals.end_window()
    writing = asyncio.create_task(refusals.run())
    details = [(await written.get()).detail for _ in range(SORTS_MAX + 3)]
    writing.cancel()
    rest = f"{1000 - SORTS_MAX} more of: other calls"
    assert details[SORTS_MAX:] == ["of a key", "2 more of: 0", rest]
    assert written.empty()


VALUES = st.none() | st.integers() | st.floats() | st.text() | st.lists(st.integers())


@settings(max_examples=60, deadline=None, derandomize=True)
@given(st.dictionaries(st.sampled_from(["exp", "aud", "sub", "nbf", "iat"]), VALUES), st.text())
def test_any_token_is_accepted_or_refused_cleanly(claims, tail):
    payload = json.dumps({"exp": 2**40, "aud": "curve rest"} | claims).encode()
    token = jwt.api_jws.encode(payload, Ed25519PrivateKey.from_private_bytes(bytes(32)), "EdDSA")
    for text in (token, token + tail, tail):
        assert claimed_key(text) == ""
        with pytest.raises(UnauthenticatedError):
            check_key_token([public_half(b"x" * 32)], text)
        with contextlib.suppress(UnauthenticatedError):
            assert isinstance(check_key_token([public_half(bytes(32))], text), str)
