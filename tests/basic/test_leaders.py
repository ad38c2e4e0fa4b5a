"""Leaders are killed and stopped, while two clients verify what they read and write."""

import json
import signal

import pytest
from harness.cluster import RunningCluster
from harness.faults import checked_load, more
from harness.wait import eventually


@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGSTOP])
def test_a_leader_of_copysets(cluster: RunningCluster, number: signal.Signals) -> None:
    """It leads a third of what is written, and follows in the rest."""
    victim = cluster.description.chunkservers[0 if number == signal.SIGKILL else 1].name
    with cluster.connect() as client:
        eventually(lambda: cluster.chunkserver(client, victim).leader_count > 10, "it leads")
    with checked_load(cluster, f"chunkserver-{number.name}") as loads:
        more(loads, 50)
        cluster.signal(victim, number)
        more(loads, 200)
        if number == signal.SIGSTOP:
            cluster.signal(victim, signal.SIGCONT)
        else:
            cluster.start()
        more(loads, 200)
        cluster.caught_up()


@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGSTOP])
def test_the_metaserver_leader_under_creates(
    cluster: RunningCluster, number: signal.Signals
) -> None:
    made = []
    with cluster.connect() as client, checked_load(cluster, "beside-creates") as loads:

        def create(count: int) -> None:
            for _ in range(count):
                name = f"{number.name}-{len(made)}"
                client.volumes().create(name, "1GiB")
                made.append(name)

        create(10)
        leader = cluster.metaserver_leader()
        cluster.signal(leader, number)
        create(20)
        more(loads, 50)
        if number == signal.SIGSTOP:
            cluster.signal(leader, signal.SIGCONT)
        cluster.start()
        create(10)
        names = [volume.name for volume in client.volumes().list()]
        assert sorted(name for name in names if name.startswith(number.name)) == sorted(made)
        for name in made:
            client.volumes().delete(name)


def test_health_and_events_name_a_dead_chunkserver(cluster, client):
    def codes():
        return {each["code"] for each in json.loads(cluster.run("health").stdout)["findings"]}

    cluster.settled()
    store = cluster.chunkserver(client, "chunkserver-3")
    cluster.crash("chunkserver-3")
    eventually(codes, holds=lambda found: "chunkserver_down" in found)
    assert store.data_address in cluster.run("health", json=False).stdout
    eventually(lambda: store.data_address in str(client.events("chunkserver.down").events))
    assert cluster.up()["started"] == ["chunkserver-3"]
    eventually(codes, holds=lambda found: not found)
