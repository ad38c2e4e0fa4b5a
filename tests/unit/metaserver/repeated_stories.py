"""Stories for test_repetition.py. As a program, this prints the traces of one seed as JSON."""

import asyncio
import json
import random
import sys
import tempfile
from pathlib import Path

from harness.models.metaserver_cluster import Cluster
from harness.models.native import FakeStore, made_group
from harness.models.recovery_story import EVENTS, Story, tell
from harness.virtual import network
from harness.virtual.simulation import run

from curve_py.proto import meta_pb2 as pb


async def _use_volume(cluster, name):
    await cluster.create(name)
    await cluster.attach(name)
    await cluster.call("DeleteVolume", pb.DeleteVolumeRequest(name=name, force=True))


async def _clients_during_failures():
    """Returns the time and outcome of every RPC between whole servers, and the log."""
    with made_group() as group, tempfile.TemporaryDirectory() as directory:
        cluster = Cluster(group, FakeStore, Path(directory))
        await cluster.start_metaservers(3)
        try:
            await cluster.ready()
            clients = asyncio.gather(*(_use_volume(cluster, name) for name in "abcd"))
            await cluster.stop(store := random.choice(cluster.stores))
            await asyncio.sleep(random.random())
            group.elect(group.nodes[1])
            await cluster.stop(0)
            await asyncio.sleep(6)
            store.incarnation += 1
            cluster.start_chunkserver(store)
            await clients
        finally:
            await cluster.close()
        return network.current.trace + group.log


def traces(seed):
    stories = _clients_during_failures(), tell([*EVENTS, *3 * [Story.is_down_for_long]], 16, 10)
    return [list(map(repr, run(story, seed))) for story in stories]


if __name__ == "__main__":
    print(json.dumps(traces(int(sys.argv[1]))))
