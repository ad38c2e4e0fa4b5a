"""A failover with many nodes, while one policy fires for all volumes. `pytest -s` prints figures.

The servers are real. A node is simulated by a client with its own connections, which runs the
product's watches. Ten watches share each attachment. A second process holds the agents' names,
because the watches of all nodes on one loop would delay those calls as no real node does.
"""

import asyncio
import gc
import os
import sys
import time
from pathlib import Path
from subprocess import PIPE

import pytest
from harness.cluster import RunningCluster
from harness.paths import TESTS
from harness.wait import eventually_async

from curve_py.client import AsyncCluster
from curve_py.client.core.attachment import attach, attach_request
from curve_py.client.core.calls import run_async
from curve_py.client.core.map_watch import watch_map
from curve_py.proto import meta_pb2 as pb
from curve_py.proto.health_pb2 import GetHeardNodesRequest
from curve_py.records.volumes import AttachMode
from curve_py.service import channel, lifecycle
from curve_py.service.connection_options import OWN_CONNECTION
from curve_py.service.instance import Instance, Service
from curve_py.service.meta_client import AsyncMetaClient

VOLUMES_PER_NODE, WATCHES_PER_VOLUME = 2, 10


class Streams:
    def __init__(self):
        self.opened_count = 0
        self.served = set()  # the tasks of watches
        self.unmoved = set()  # those that still have their stream from the old leader


class Node(AsyncMetaClient):
    def __init__(self, cluster, streams):
        super().__init__(cluster.metaservers, cluster.credential)
        self._streams = streams

    async def stream(self, method, request, address=""):
        request.known_map_version = 0  # so that a map shows when the leader serves the stream
        self._streams.opened_count += 1
        self._streams.unmoved.discard(asyncio.current_task())
        async for event in super().stream(method, request, address):
            if asyncio.current_task() not in self._streams.unmoved:
                self._streams.served.add(asyncio.current_task())
            yield event


@pytest.fixture
def servers(tmp_path, monkeypatch):
    lifecycle._allow_descriptors()
    monkeypatch.setattr(channel, "_OPTIONS", (*channel._OPTIONS, *OWN_CONNECTION))
    made = RunningCluster(tmp_path / "cluster", copysets=8)
    gc.disable()  # a collection would stall all nodes at once
    try:
        made.start(3, 3)
        yield made
    finally:
        gc.enable()
        made.remove()


async def hold_names(directory, *names):
    lifecycle._allow_descriptors()
    channel._OPTIONS += OWN_CONNECTION
    with RunningCluster(Path(directory)).connect() as found:
        clients = [AsyncMetaClient(found.metaservers, found.credential) for _ in names]
    tasks = []
    for name, client in zip(names, clients, strict=True):
        tasks.append(Instance(Service.AGENT, name, name, None).attach_to(client))
        await asyncio.sleep(0.02)
    print(flush=True)
    await asyncio.gather(*tasks)


async def run_holder(directory, names, has_begun):
    command = sys.executable, __file__, directory, *names
    variables = os.environ | {"PYTHONPATH": str(TESTS)}
    child = await asyncio.create_subprocess_exec(*command, env=variables, stdout=PIPE)
    try:
        if await child.stdout.readline():
            has_begun.set()
        await child.wait()
    finally:
        if child.returncode is None:
            child.kill()
            await child.wait()


def cpu_seconds(pid):
    return int(Path(f"/proc/{pid}/schedstat").read_text().split()[0]) / 1e9


@pytest.mark.timeout(900)
@pytest.mark.parametrize("node_count", [10, pytest.param(500, marks=pytest.mark.long)])
async def test_a_failover_and_a_policy_cause_no_failure(servers, node_count):
    names = [f"node-{number}" for number in range(node_count)]
    volume_count = node_count * VOLUMES_PER_NODE
    watch_count = volume_count * WATCHES_PER_VOLUME
    streams, nodes, tasks, lost, silent = Streams(), [], [], [], set()
    members = [each.name for each in servers.description.metaservers]
    old, turns = servers.settled(), asyncio.Semaphore(16)
    with servers.connect() as found:
        cluster = AsyncCluster(found.metaservers, found.credential)

    async def prepare(name):
        async with turns:
            nodes.append(node := Node(cluster, streams))
            await node.call("RegisterNode", pb.RegisterNodeRequest(node_id=name, zone="z"))
            for number in range(VOLUMES_PER_NODE):
                # With two regions, most snapshots need a hold.
                volume = await cluster.volumes().create(f"{name}-{number}", "32GiB")
                request = attach_request(volume.name, AttachMode.EXCLUSIVE, name, steal=True)
                attached = await run_async(node, attach(request))
                for _ in range(WATCHES_PER_VOLUME):
                    tasks.append(asyncio.create_task(watch_map(node, attached, len, lost.append)))

    async def wait(what, probe):
        await eventually_async(probe, what, seconds=300, explain=lambda: len(streams.served))
        print(f"{what}: {time.monotonic() - began:.1f} s", flush=True)

    async def ask_for_verdicts():
        while True:
            request = GetHeardNodesRequest(nodes=names)
            silent.update((await cluster.client.call("GetHeardNodes", request, 300)).silent)
            await asyncio.sleep(1)

    async def are_taken():
        return len([each async for each in cluster.snapshots().list()]) == volume_count

    try:
        began = time.monotonic()
        await asyncio.gather(*map(prepare, names))
        has_begun = asyncio.Event()
        tasks.append(asyncio.create_task(run_holder(servers.directory, names, has_begun)))
        await wait("all hold their names", has_begun.is_set)
        await wait("all watch", lambda: len(streams.served) == watch_count)
        await cluster.policies().create("all", all_volumes=True, every="30d", keep=2)
        used = {name: cpu_seconds(servers.pid(name)) for name in members if name != old}
        streams.opened_count, streams.unmoved, streams.served = 0, streams.served, set()
        began = time.monotonic()
        servers.crash(old)
        tasks.append(asyncio.create_task(ask_for_verdicts()))
        await cluster.policies().run("all")
        await wait("all are back", lambda: len(streams.served) == watch_count)
        await wait("all snapshots are taken", are_taken)

        logs = "".join(servers.local.directory.log_file(name).read_text() for name in members)
        print("CPU of the loops:", [round(cpu_seconds(servers.pid(n)) - used[n], 1) for n in used])
        print(
            "streams:",
            streams.opened_count,
            "repeated holds:",
            logs.count("take a snapshot failed"),
        )
        assert (lost, silent, [task for task in tasks if task.done()]) == ([], set(), [])
        for text in (
            "scheduled snapshot failed",
            "chunkserver.down",
            "another is to lead",
            "Traceback",
        ):
            assert text not in logs
        assert not (await cluster.policies().get("all")).troubles

        began = time.monotonic()
        servers.crash("chunkserver-1")

        async def is_found():
            return (await cluster.events(search="chunkserver.down")).events

        await wait("a dead chunkserver is down", is_found)
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        await asyncio.gather(*(each.close() for each in (*nodes, cluster)))


if __name__ == "__main__":
    asyncio.run(hold_names(*sys.argv[1:]))
