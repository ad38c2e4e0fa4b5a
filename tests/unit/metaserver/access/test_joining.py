"""The metaserver's parser of join requests."""

import contextlib
from dataclasses import replace

import jwt
import pytest
from hypothesis import given
from hypothesis import strategies as st
from pyrage.x25519 import Identity

from curve_py.access.keyring import Keyring
from curve_py.errors import UnauthenticatedError
from curve_py.proto.join_pb2 import AdmitNodeRequest
from curve_py.service.joining import JoinRequest, JoinToken, NodeClaim, verify_request

KEYRING = Keyring((b"n" * 32, b"o" * 32))
TOKEN = JoinToken.issue(b"o" * 32, ["127.0.0.1:1"], 2**33, node_only=True)
VALUES = (
    st.none() | st.integers() | st.text(st.characters()) | st.lists(st.just("00")) | st.just("00")
)


def test_a_token_keeps_its_kind_and_ends_with_its_secret():
    body = JoinRequest(JoinToken.parse(TOKEN.text)).body
    assert verify_request(KEYRING, body).token.is_node_only
    with pytest.raises(UnauthenticatedError, match="rotation"):
        verify_request(Keyring(KEYRING.secrets[:1], retired=KEYRING.secrets[1:]), body)
    widened = replace(TOKEN, token_id=TOKEN.token_id.removesuffix(".node"))
    with pytest.raises(UnauthenticatedError, match="damaged"):
        verify_request(KEYRING, JoinRequest(widened).body)


def test_a_token_for_services_is_one_for_nodes_and_names_them():
    token = JoinToken.issue(b"o" * 32, ["127.0.0.1:1"], 2**33, services=["share-server"])
    assert JoinToken.parse(token.text) == token
    assert token.token_id.endswith(".node")
    assert token.admits(["share-server"])
    assert not token.admits(["share-server", "worker"])
    assert not TOKEN.admits(["gateway"])


@pytest.mark.parametrize("role", ["admin", "node", ""])
def test_a_claim_names_only_services(role):
    claim = NodeClaim("card", bytes(32), False, {role: bytes(32)})
    with pytest.raises(UnauthenticatedError):
        verify_request(KEYRING, JoinRequest(TOKEN, claim).body)


@given(
    VALUES
    | st.fixed_dictionaries(
        dict.fromkeys(["name", "public_key", "check_only"], VALUES),
        optional={"service_keys": VALUES},
    )
)
def test_any_claim_is_refused_or_can_be_sent_to_the_leader(node):
    claims = {"aud": "metaserver", "recipient": str(Identity.generate().to_public()), "node": node}
    body = jwt.encode(claims, TOKEN.key, "HS256", {"kid": TOKEN.token_id}).encode()
    with contextlib.suppress(UnauthenticatedError):
        if claim := verify_request(KEYRING, body).node:
            sent = AdmitNodeRequest(node_id=claim.name, public_key=claim.public_key)
            assert sent.node_id == node["name"]
