"""The delivery of a keyring to a real server."""

import contextlib

import grpc
import pytest
from harness.models.metaserver_cluster import SECRET

from curve_py.access.credential import Credential, rank
from curve_py.access.keyring import Keyring
from curve_py.errors import ConflictError
from curve_py.local.ports import free_addresses
from curve_py.proto import access_pb2 as pb
from curve_py.proto import access_pb2_grpc as rpc
from curve_py.service.channel import AsyncSignedChannel
from curve_py.service.keyring_servicer import KeyringServicer
from curve_py.service.server import listen, make_server
from metaserver.adapters.keyring_gateway import deliver


@pytest.mark.real_time
async def test_a_restarted_server_is_reached_while_another_channel_still_backs_off():
    credential, (address,) = Credential.of(b"s" * 32), free_addresses(1, set())
    server, other = make_server(credential), AsyncSignedChannel(address, credential)
    rpc.add_KeyringServiceServicer_to_server(KeyringServicer(credential, list), server)
    async with contextlib.AsyncExitStack() as stack:
        stack.push_async_callback(other.close)
        with pytest.raises(grpc.RpcError):
            await rpc.KeyringServiceStub(other).GetKeyringState(pb.GetKeyringStateRequest())
        listen(server, address)
        await server.start()
        stack.push_async_callback(server.stop, 0)
        state = await deliver(credential.keyring(), address)
    assert (state.generation, state.digest) == rank(credential.keyring())


async def test_a_server_with_a_later_keyring_prevents_a_change(cluster):
    await cluster.call("GetSecurity", pb.GetSecurityRequest())
    address = cluster.addresses[2]
    await deliver(Keyring((SECRET,), generation=5), address)
    with pytest.raises(ConflictError, match=f"{address} has another keyring, of generation 5"):
        await cluster.call("ChangeSecurity", pb.ChangeSecurityRequest(strict=True))
