"""A new cluster turns its features on by itself. tests/long has the upgrade of an old one."""

import time

from curve_py.version import VERSION


def test_a_new_cluster_has_all_features_without_being_asked(cluster):
    with cluster.connect() as connected:
        while not all("loading" in each.features_enabled for each in connected.chunkservers()):
            time.sleep(0.1)
        while "loading" not in connected.status().features_enabled:
            time.sleep(0.1)
    assert (
        "\nfeature    layers (snapshots and clones): on\n"
        in cluster.run("status", json=False).stdout
    )
    listed = cluster.curve("chunkserver", "list")["chunkservers"]
    shown = [(each["version"], each["features_enabled"]) for each in listed]
    assert shown == [(VERSION, ["layers", "loading"])] * 3
