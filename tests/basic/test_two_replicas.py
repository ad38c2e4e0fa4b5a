"""A pool of two replicas goes on with either, and takes the other back."""

from harness.cluster import RunningCluster
from harness.faults import checked_load, more
from harness.two_replicas import alone, wait_until_whole


def test_each_of_two_stores_dies_under_load(tmp_path, request):
    servers = RunningCluster(tmp_path / "c", copysets=8)
    request.addfinalizer(servers.remove)
    servers.start(3, 2)
    with servers.connect() as cluster:
        cluster.update_pool("default", min_replicas=1, accept_risk=True)
        with checked_load(servers, "data") as loads:
            for victim in ("chunkserver-1", "chunkserver-2"):
                servers.crash(victim)
                more(loads, 300)
                assert alone(cluster)
                assert any("only one" in each.error for each in cluster.volumes().check("data"))
                servers.launch(victim)
                wait_until_whole(cluster)
