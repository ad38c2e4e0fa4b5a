"""Brings a keyring to one server, over curve.v1.KeyringService. Thread: the asyncio loop."""

from __future__ import annotations

import grpc

from curve_py.access.credential import Credential, rank
from curve_py.access.encoding import encode
from curve_py.access.keyring import Keyring
from curve_py.access.proofs import check_proof
from curve_py.errors import CurveError
from curve_py.proto import access_pb2 as pb
from curve_py.proto.access_pb2_grpc import KeyringServiceStub
from curve_py.service.channel import AsyncSignedChannel
from curve_py.service.connection_options import OWN_CONNECTION
from curve_py.service.rpc_errors import from_rpc_error

_CALL_SECONDS = 5.0


async def deliver(keyring: Keyring, address: str) -> pb.KeyringState:
    """Returns what the server has afterwards. For a managed keyring it only asks.

    Raises CurveError.
    """
    try:
        return await _deliver(keyring, address, Credential(keyring))
    except CurveError:
        if keyring.is_strict or not keyring.trusted:
            raise
    # A server can join an open cluster with the bare secret, and then has no TLS yet.
    return await _deliver(keyring, address, Credential.of(keyring.secret))


async def _deliver(keyring: Keyring, address: str, credential: Credential) -> pb.KeyringState:
    import pyrage
    from pyrage.x25519 import Recipient

    channel = AsyncSignedChannel(address, credential, OWN_CONNECTION)
    stub = KeyringServiceStub(channel)
    try:
        state: pb.KeyringState = await stub.GetKeyringState(
            pb.GetKeyringStateRequest(), timeout=_CALL_SECONDS
        )
        if not keyring.managed and (state.generation, state.digest) < rank(keyring):
            check_proof(keyring, "recipient", state.recipient, state.proof)
            sealed = pyrage.encrypt(encode(keyring).encode(), [Recipient.from_str(state.recipient)])
            request = pb.InstallKeyringRequest(sealed=sealed)
            state = await stub.InstallKeyring(request, timeout=_CALL_SECONDS)
        return state
    except grpc.RpcError as error:
        raise from_rpc_error(error, address) from None
    finally:
        await channel.close()
