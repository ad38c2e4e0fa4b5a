"""A cluster with volumes that no call names, and a meter of who reads their records anyway."""

import asyncio
import contextlib
import os
from collections import Counter, defaultdict
from contextvars import ContextVar
from dataclasses import replace
from functools import partial
from types import SimpleNamespace

import httpx
from google.protobuf.message_factory import GetMessageClass

from curve_py.base import clock
from curve_py.errors import CurveError
from curve_py.proto import meta_pb2
from curve_py.proto.activity_pb2 import IoCounters
from curve_py.service.tokens import issue_token
from harness.models.metaserver_cluster import SECRET, Cluster
from harness.models.native import FakeStore, made_group
from harness.models.snapshot_leader import Layers
from harness.virtual import network
from harness.virtual.threads import block_on, completed
from metaserver.domain.machine import execute
from metaserver.domain.ports import CopysetOutcome
from metaserver.domain.results import Refusal
from metaserver.entrypoints import bootstrap, main
from metaserver.features.attachments.commands.attaching import AttachVolume, ConfirmFenced
from metaserver.features.attachments.records import AttachMode
from metaserver.features.backups.commands.backups import CreateBackup
from metaserver.features.snapshots.commands import snapshots
from metaserver.features.snapshots.records import Schedule
from metaserver.features.transfers.records import Owner, Remote, Transfer
from metaserver.features.volumes.commands.lifecycle import CreateVolume
from metaserver.features.volumes.records import Trashed, Volume

_SERVICES = (
    "MetaService",
    "AccessService",
    "KeyringService",
    "JoinService",
    "KeyService",
    "LoginService",
    "MembershipService",
)
_WAIT_SECONDS = 3
_duty = ContextVar("duty", default="")


class _Gateway(bootstrap.GrpcSurveyGateway):
    """Answers the orders that FakeStore does not know."""

    def __init__(self, *arguments):
        super().__init__(*arguments)
        layers = Layers(SimpleNamespace(ill=()))
        self.change_layers, self.freed_bytes = layers.change_layers, layers.freed_bytes

    async def delete_volumes(self, address, store_id, volume_ids, copyset_ids):
        return CopysetOutcome(tuple(copyset_ids), ())

    delete_volume = delete_volumes

    async def prune(self, address, store_id, copyset_id, listing):
        return CopysetOutcome((copyset_id,), ())

    async def take_io_counters(self, store, by_copyset=None):
        return IoCounters(duration_ns=1)


class Meter:
    """`costs` has the numbers of the bystanders' records that each call and duty has read."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.parts = None
        self.refused = set()
        self.called = set()  # RPCs whose work counts as that of a route, also heartbeats
        self._kinds = {}  # of the bystanders, by class and id
        self._read = defaultdict(set)
        self._call = ""

    @property
    def costs(self):
        return {name: Counter(map(self._kinds.get, read)) for name, read in self._read.items()}

    @property
    def is_in_call(self):
        """False within a duty."""
        return not _duty.get()

    def assemble(self, *arguments):
        async def named(duty):
            _duty.set(f"duty {getattr(duty, 'func', duty).__qualname__}")
            await duty()

        self.parts = bootstrap.assemble(*arguments)
        replicator = self.parts.replicator
        replicator.duties = [partial(named, each) for each in replicator.duties]
        return self.parts

    async def add_bystanders(self, count, url, patch):
        """Each is attached and scheduled, and has snapshots, a task and a twin in the trash."""
        state, remote = self.parts.replicator.state, Remote(url, owner=Owner())

        def run(command):
            result = execute(state, command)
            assert not isinstance(result, Refusal), result
            return result

        now, daily = clock.now_ms(), (Schedule("1d", 86400, 2, backup=remote),)
        for name in (f"other-{number}" for number in range(count)):
            create = CreateVolume(b"", now, name, "default", 1 << 20, 1 << 24, 1, schedules=daily)
            state.put_volume(replace(run(create), trashed=Trashed(now, 2 * now)))
            new = run(create).volume_id
            run(AttachVolume(b"", now, name, 0, AttachMode.EXCLUSIVE, "agent", False, name))
            run(ConfirmFenced(new, state.volumes[new].fence_seq))
            for short_name in "ab":
                wanted = (snapshots.NewSnapshot(name, 0, short_name),)
                run(snapshots.BeginSnapshots(1, now, wanted))
                run(snapshots.FinishSnapshots(os.urandom(16), 1))
            run(CreateBackup(b"", now, f"{name}@a", 0, remote))
        self.parts.replicator.watches.notify_all()
        await asyncio.sleep(3)
        for number, record in state.volumes.items():
            self._kinds[Volume, number] = "snapshots" if record.snapshot else "volumes"
        self._kinds |= {(Transfer, number): "tasks" for number in state.transfers.open}
        patch.setattr(Volume, "__getattribute__", self._counting("volume_id"))
        patch.setattr(Transfer, "__getattribute__", self._counting("transfer_id"))

    def _counting(self, id_field):
        def read(record, name):
            with contextlib.suppress(AttributeError):  # it is being constructed
                key = type(record), object.__getattribute__(record, id_field)
                if key in self._kinds:
                    self._read[_duty.get() or self._call].add(key)
            return object.__getattribute__(record, name)

        return read

    def _note_refusal(self, call, text):
        print(f"{call} was refused: {text}")
        self.refused.add(call)

    def _begin(self, call):
        self._call = call
        self._read.setdefault(call, set())

    async def rpc(self, call, /, **fields):
        """`call` is the method, and then perhaps the name of a variant in brackets."""
        self._begin(call)
        name = call.partition(" ")[0]
        request = request_class(name)(**fields)
        try:
            if name == "WatchVolumeMap":
                async with contextlib.aclosing(
                    self.parts.servicer.WatchVolumeMap(request, None)
                ) as events:
                    return await anext(events)
            return await self.cluster.call(name, request, _WAIT_SECONDS)
        except CurveError as error:
            self._note_refusal(call, str(error))

    async def rest(self, call, in_path="", body=None, /, **query):
        self._begin(call)
        method, path, *_ = call.split()
        path = path.format_map(defaultdict(lambda: in_path))
        token, first = issue_token(SECRET, 2**32), len(network.current.trace)
        asking = network.current.request(
            method,
            self.cluster.http[0],
            f"/api/v1{path}",
            json=body,
            params=query,
            headers={"Authorization": f"Bearer {token}"},
        )
        try:
            answer = await asyncio.wait_for(asking, _WAIT_SECONDS)
        except TimeoutError:
            answer = httpx.Response(504)
        self.called.update(each[2].rpartition("/")[2] for each in network.current.trace[first:])
        if not answer.is_success:
            self._note_refusal(call, answer.text)
        return answer.content and answer.json()

    async def scrape(self):
        self._begin("metrics")
        assert "curve_pool_volumes" in (await self.cluster.get(0, "/metrics")).text


def request_class(method):
    for name in _SERVICES:
        service = meta_pb2.DESCRIPTOR.pool.FindServiceByName(f"curve.v1.{name}")
        if found := service.methods_by_name.get(method):
            return GetMessageClass(found.input_type)
    raise KeyError(method)


@contextlib.asynccontextmanager
async def metered_cluster(directory, patch):
    with made_group() as group:
        meter = Meter(Cluster(group, FakeStore, directory))
        patch.setattr(bootstrap, "GrpcSurveyGateway", _Gateway)
        patch.setattr(main, "assemble", meter.assemble)
        patch.setattr(bootstrap.KeyCalls, "_uses_keys", lambda _: True)  # this network has no TLS
        threads = SimpleNamespace(run_sync=lambda work, **_: asyncio.to_thread(work))
        patch.setattr("metaserver.adapters.repository_calls.to_thread", threads)
        patch.setattr(asyncio, "run_coroutine_threadsafe", lambda c, _: completed(block_on, c))
        await meter.cluster.start_metaservers(1, start_worker=False)
        try:
            await meter.cluster.ready(copysets=2)
            yield meter
        finally:
            await meter.cluster.close()
