"""A token without a valid signature learns nothing about the key that it names."""

from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import httpx2
import jwt
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from curve_py.access.key import Role
from metaserver.domain.state import MetaState
from metaserver.entrypoints.rest.guard import Guard
from metaserver.features.access.records import KeyRecord


async def test_live_revoked_and_unknown_keys_get_one_answer():
    state, public_key = MetaState(), Ed25519PrivateKey.generate().public_key().public_bytes_raw()
    state.keys["live"] = KeyRecord("live", Role.VIEWER, (public_key,), 1)
    state.keys["former"] = KeyRecord("former", Role.VIEWER, (), 1)
    backend = SimpleNamespace(
        replicator=SimpleNamespace(state=state),
        current_state=AsyncMock(return_value=state),
        gatekeeper=Mock(),
    )
    answers = set()
    async with httpx2.AsyncClient(transport=httpx2.ASGITransport(Guard(None, backend))) as client:
        for name in ("live", "former", "unknown"):
            token = jwt.encode({}, None, "none", {"kid": name})
            headers = {"Authorization": f"Bearer {token}"}
            answer = await client.get("http://localhost/api/v1/volumes", headers=headers)
            assert answer.status_code == 401
            answers.add(answer.text)
    assert len(answers) == 1
