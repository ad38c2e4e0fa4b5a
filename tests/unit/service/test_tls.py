"""The control plane's transport: real servers and channels whose credentials change under them."""

import asyncio
import contextlib
import socket
import ssl
from dataclasses import replace

import grpc
import httpx
import pytest
from harness.wait import eventually_async
from hypothesis import given
from hypothesis import strategies as st
from prometheus_client import CollectorRegistry
from starlette.responses import JSONResponse

from curve_py.access import steps
from curve_py.access.certificates import client_context, create_authority, cross_sign
from curve_py.access.credential import Credential
from curve_py.access.key import Key
from curve_py.access.keyring import Adoption, Keyring
from curve_py.access.server_name import SERVER_NAME
from curve_py.client.access.keys import public_half
from curve_py.errors import ForbiddenError, UnauthenticatedError, UnavailableError
from curve_py.parsing.addresses import split_address
from curve_py.proto import meta_pb2 as pb
from curve_py.proto.meta_pb2 import Volume
from curve_py.proto.meta_pb2_grpc import (
    MetaServiceServicer,
    MetaServiceStub,
    add_MetaServiceServicer_to_server,
)
from curve_py.service import acceptor, auth, channel_watch, relay
from curve_py.service.callers import UNSIGNED, caller
from curve_py.service.channel import AsyncSignedChannel, SignedChannel
from curve_py.service.connection_options import OWN_CONNECTION
from curve_py.service.http import Health, HttpPort
from curve_py.service.rpc_errors import from_rpc_error
from curve_py.service.server import listen, make_server

GET = "/curve.v1.MetaService/GetVolume"
STRICT = steps.new_keyring()
OPEN = replace(STRICT, access=Adoption.USED)
BARE = Keyring(STRICT.secrets)
KEY = Key("node:a/%41", b"k" * 32, STRICT.trusted)
REQUEST, WATCH = pb.GetVolumeRequest(name="a"), pb.WatchVolumeMapRequest()


class Service(MetaServiceServicer):
    """Is also its own gatekeeper."""

    def __init__(self, keyring):
        self.credential = Credential(keyring)
        self.callers, self.refusals, self.unsigned_methods = [], [], set()
        self.keys = {KEY.name: [public_half(b"e" * 32), public_half(KEY.private_key)]}
        self.forbids = False
        self.news = asyncio.Event()

    def public_keys(self, name):
        return self.keys.get(name, [])

    def admit(self, who, method, request):
        if self.forbids:
            raise ForbiddenError("The role forbids it.")

    def timed(self, key, body, ahead_ms):
        pass

    def refused(self, who, method, error):
        self.refusals.append((who.key, error.kind))

    async def GetVolume(self, request, context):
        self.callers.append(caller.get())
        if request.name == "slow":
            await self.news.wait()
        return Volume(name=request.name)

    async def WatchVolumeMap(self, request, context):
        self.callers.append(caller.get())
        yield pb.VolumeMapEvent()
        await self.news.wait()
        yield pb.VolumeMapEvent()


class Bed(contextlib.AsyncExitStack):
    async def serve(self, keyring, address="127.0.0.1:0", has_keys=True):
        service = Service(keyring)
        service.server = make_server(service.credential, None, service if has_keys else None)
        add_MetaServiceServicer_to_server(service, service.server)
        service.address = listen(service.server, address)
        await service.server.start()
        self.push_async_callback(service.server.stop, 0)
        return service

    def stub(self, service, held):
        credential = held if isinstance(held, Credential) else Credential(held)
        channel = AsyncSignedChannel(service.address, credential)
        self.push_async_callback(channel.close)
        return MetaServiceStub(channel)

    async def http(self, credential):
        port = HttpPort(CollectorRegistry(), lambda: Health(True, "serving"))
        port.app.add_route("/api", lambda _: JSONResponse("private"))
        self.push_async_callback(port.close)
        return await port.start("127.0.0.1:0", credential, ["curve.example", "no name"])


@pytest.fixture
async def bed(monkeypatch):
    monkeypatch.setattr(channel_watch, "INTERVAL_SECONDS", 0.01)
    async with Bed() as bed:
        yield bed


async def failure(call):
    with pytest.raises(grpc.RpcError) as raised:
        await call
    return from_rpc_error(raised.value, "the server")


async def certificate_at(address, context, name=SERVER_NAME):
    _, writer = await asyncio.open_connection(
        *split_address(address), ssl=context, server_hostname=name
    )
    certificate = writer.get_extra_info("peercert")
    writer.transport.abort()
    return certificate


async def test_a_handler_knows_address_key_and_transport(bed):
    service = await bed.serve(OPEN)
    for held in (BARE, OPEN, KEY):
        large = pb.GetVolumeRequest(name="x" * 5_000_000)  # it congests the relay
        assert (await bed.stub(service, held).GetVolume(large)).name == large.name
    assert [(c.key, c.tls) for c in service.callers] == [("", False), ("", True), (KEY.name, True)]
    assert {c.address for c in service.callers} == {"127.0.0.1"}
    assert service.server.plain_callers() == service.callers[:1]
    assert service.refusals == []


@pytest.mark.parametrize(
    ("held", "words"),
    [
        (replace(KEY, private_key=b"w" * 32), "not a key of this cluster"),
        (replace(KEY, name="other"), "not a key of this cluster"),
        (replace(KEY, trusted=""), "without TLS"),
        (Keyring((b"w" * 32,)), "not signed with this cluster's secret"),
    ],
)
async def test_wrong_credentials_are_refused_and_reported(bed, held, words):
    service = await bed.serve(OPEN)
    assert words in (await failure(bed.stub(service, held).GetVolume(REQUEST))).message
    assert service.refusals == [(getattr(held, "name", ""), "unauthenticated")]
    assert service.callers == service.server.plain_callers() == []


async def test_a_key_file_with_a_damaged_ca_says_so(bed):
    stub = bed.stub(await bed.serve(STRICT), replace(KEY, trusted="damaged"))
    assert "cannot be parsed" in (await failure(stub.GetVolume(REQUEST))).message


async def test_a_server_without_a_gatekeeper_refuses_keys(bed):
    stub = bed.stub(await bed.serve(STRICT, has_keys=False), KEY)
    assert "none with a key" in (await failure(stub.GetVolume(REQUEST))).message


async def test_an_unsigned_method_needs_tls_and_never_passes_for_the_secret(bed):
    service = await bed.serve(OPEN)
    service.unsigned_methods.add(GET)
    await bed.stub(service, replace(OPEN, secrets=(b"w" * 32,))).GetVolume(REQUEST)
    await failure(bed.stub(service, BARE).GetVolume(REQUEST))
    assert [each.key for each in service.callers] == [UNSIGNED]


@pytest.mark.parametrize(
    ("held", "change", "words"),
    [
        (KEY, lambda s: setattr(s, "forbids", True), "forbids"),
        (KEY, lambda s: s.keys.clear(), "key"),
        (BARE, lambda s: s.credential.update(STRICT), "curve key create"),
        (OPEN, lambda s: s.credential.update(replace(OPEN, secrets=(b"n" * 32,))), "secret"),
    ],
)
async def test_a_change_reaches_open_connections_and_streams(bed, held, change, words):
    service = await bed.serve(OPEN)
    stub = bed.stub(service, held)
    stream = aiter(stub.WatchVolumeMap(WATCH))
    await anext(stream)
    change(service)
    service.news.set()
    assert words in str(await failure(anext(stream)))
    assert words in str(await failure(stub.GetVolume(REQUEST)))


async def test_no_call_fails_while_tls_is_adopted_and_everything_is_rotated(bed):
    service, credential = await bed.serve(BARE), Credential(BARE)
    stub, keyring = bed.stub(service, credential), BARE
    slow = asyncio.create_task(stub.GetVolume(pb.GetVolumeRequest(name="slow")))
    await eventually_async(lambda: service.callers)
    strict, new = steps.Goal(strict=True), steps.Goal(authority=create_authority())
    again = steps.Goal(authority=create_authority(), new_secret=True)
    for goal, order in ((strict, 1), (new, 1), (again, -1)):
        generations = [steps.plan(keyring, goal)]
        while generations[-1].steps:
            generations.append(steps.advance(generations[-1]))
        for keyring in generations:
            for side in (credential, service.credential)[::order]:
                side.update(keyring)
                await asyncio.gather(*(stub.GetVolume(REQUEST) for _ in range(3)))
    service.news.set()
    assert (await slow).name == "slow"
    await eventually_async(lambda: not service.server.plain_callers())


@pytest.mark.parametrize("kind", ["idle", "asyncio", "blocking"])
async def test_a_channel_leaves_its_plain_connection_without_a_call(bed, kind):
    service, credential = await bed.serve(OPEN), Credential(BARE)

    async def use():
        if kind == "blocking":
            channel = SignedChannel(service.address, credential)
            bed.callback(channel.close)
            return await asyncio.to_thread(list, MetaServiceStub(channel).WatchVolumeMap(WATCH))
        stub = bed.stub(service, credential)
        if kind == "idle":
            return await stub.GetVolume(REQUEST)
        return [event async for event in stub.WatchVolumeMap(WATCH)]

    using = asyncio.create_task(use())
    await eventually_async(service.server.plain_callers)
    credential.update(KEY)
    await eventually_async(lambda: not service.server.plain_callers())
    service.news.set()
    assert await using
    assert service.callers[-1].tls == (kind != "idle")


async def test_calls_and_streams_learn_the_id_of_a_restarted_server(bed):
    service = await bed.serve(STRICT)
    stubs = [bed.stub(service, KEY) for _ in range(2)]
    for stub in stubs:
        await stub.GetVolume(REQUEST)
    await service.server.stop(5)
    service = await bed.serve(STRICT, service.address)
    service.news.set()
    await stubs[0].GetVolume(REQUEST, wait_for_ready=True)
    assert len([event async for event in stubs[1].WatchVolumeMap(WATCH)]) == 2
    assert service.refusals == []


@pytest.mark.parametrize("signing", [STRICT.secret, KEY], ids=["secret", "key"])
def test_a_request_is_valid_for_one_server_only(signing):
    named, other = (auth.Verifier(Credential(OPEN), Service(OPEN)) for _ in range(2))
    metadata = dict(auth.sign(signing, GET, b"", named.server_id))
    named.verify(GET, metadata.items(), b"")
    with pytest.raises(auth.WrongServerError):
        other.verify(GET, metadata.items(), b"")
    for change in ({auth.KEY_SERVER: other.server_id}, {auth.KEY_VERSION: "1"}):
        with pytest.raises(UnauthenticatedError):
            other.verify(GET, (metadata | change).items(), b"")


@given(st.data())
def test_any_other_metadata_is_refused(data):
    verifier = auth.Verifier(Credential(STRICT), Service(STRICT))
    metadata = dict(auth.sign(KEY, GET, b"another body", verifier.server_id))
    metadata |= data.draw(st.dictionaries(st.sampled_from(sorted(metadata)), st.text()))
    with pytest.raises((UnauthenticatedError, UnavailableError)):
        verifier.verify(GET, metadata.items(), b"")


async def test_an_old_key_file_verifies_servers_for_eight_rotations(bed):
    authority = STRICT.authorities[0]
    for _ in range(8):
        authority = cross_sign(authority, create_authority())
    await bed.stub(await bed.serve(replace(STRICT, authorities=(authority,))), KEY).GetVolume(
        REQUEST
    )
    ninth = replace(STRICT, authorities=(cross_sign(authority, create_authority()),))
    error = await failure(bed.stub(await bed.serve(ninth), KEY).GetVolume(REQUEST))
    assert error.kind == "unauthenticated"
    assert "not from a CA that this key or keyring trusts" in error.message


async def test_both_ports_refuse_tls_1_2_and_renew_their_certificates(bed, monkeypatch):
    new, old = client_context(STRICT.trusted), client_context(STRICT.trusted)
    old.minimum_version = old.maximum_version = ssl.TLSVersion.TLSv1_2
    for address in ((await bed.serve(STRICT)).address, await bed.http(Credential(STRICT))):
        with pytest.raises((ssl.SSLError, ConnectionResetError)):
            await certificate_at(address, old)
        first = await certificate_at(address, new)
        assert await certificate_at(address, new) == first
        with monkeypatch.context() as patched:
            patched.setattr(acceptor, "RENEWAL_SECONDS", 0)
            assert await certificate_at(address, new) != first


async def test_a_strict_port_serves_only_probes_and_metrics_without_tls(bed):
    credential, context = Credential(OPEN), client_context(OPEN.trusted)
    address = await bed.http(credential)
    for name in ("curve.example", "localhost"):
        assert await certificate_at(address, context, name)
    async with httpx.AsyncClient(verify=context, timeout=120, trust_env=False) as client:
        assert (await client.get(f"http://{address}/api")).json() == "private"
        credential.update(STRICT)
        assert (await client.get(f"https://{address}/api")).json() == "private"
        for path in ("metrics", "healthz", "readyz"):
            assert (await client.get(f"http://{address}/{path}")).status_code == 200
        refused = await client.get(f"http://{address}/api", headers={"X-Forwarded-Proto": "https"})
        assert refused.status_code == 404
        assert "https://" in refused.json()["error"]["remedy"]


@pytest.mark.parametrize("sent", [b"", b"\x16"])
@pytest.mark.parametrize(("seconds", "count"), [(0.05, 100), (3600, 1)])
async def test_unfinished_handshakes_are_bounded(bed, monkeypatch, sent, seconds, count):
    monkeypatch.setattr(acceptor, "HANDSHAKE_SECONDS", seconds)
    monkeypatch.setattr(acceptor, "HANDSHAKES_MAX", count)
    address = split_address((await bed.serve(STRICT)).address)
    reader, writer = await asyncio.open_connection(*address)
    bed.callback(writer.close)
    writer.write(sent)
    with socket.create_connection(address), contextlib.suppress(ConnectionResetError):
        assert await asyncio.wait_for(reader.read(), 30) == b""


async def test_the_socket_behind_the_port_serves_no_other_connection(bed):
    service = await bed.serve(BARE)
    service.address = service.server._relays.target
    assert "no open connection" in str(await failure(bed.stub(service, BARE).GetVolume(REQUEST)))


async def test_leaked_connections_displace_only_their_own_oldest(bed, monkeypatch):
    monkeypatch.setattr(relay, "connections_max", lambda: 5)
    service = await bed.serve(OPEN)
    stranger, writer = await asyncio.open_connection(
        *split_address(service.address), local_addr=("127.0.0.2", 0)
    )
    bed.callback(writer.transport.abort)
    writer.write(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + bytes([0, 0, 0, 4, 0, 0, 0, 0, 0]))
    await stranger.read(4096)
    assert service.server.crowding() is None

    def connect():
        channel = AsyncSignedChannel(service.address, Credential(OPEN), OWN_CONNECTION)
        bed.push_async_callback(channel.close)
        return MetaServiceStub(channel)

    busy, leaked = connect(), []
    slow = asyncio.ensure_future(busy.GetVolume(pb.GetVolumeRequest(name="slow")))
    for _ in range(12):
        leaked.append(connect())
        await leaked[-1].GetVolume(REQUEST)
        await busy.GetVolume(REQUEST)
    crowding = service.server.crowding()
    assert (crowding.count, crowding.busiest_address, crowding.busiest_count) == (5, "127.0.0.1", 4)
    await eventually_async(lambda: len(service.server._relays._tasks) == 5)
    assert (await leaked[0].GetVolume(REQUEST)).name == "a"
    service.news.set()
    assert (await slow).name == "slow"
