"""A new cluster turns its features on by itself. tests/long has the upgrade of an old one."""

from harness.wait import TEST_SECONDS, eventually

from curve_py.version import VERSION


def test_a_new_cluster_has_all_features_without_being_asked(cluster):
    with cluster.connect() as connected:
        eventually(
            connected.chunkservers,
            holds=lambda stores: all("pruning" in each.features_enabled for each in stores),
            seconds=TEST_SECONDS,
        )
        eventually(lambda: "pruning" in connected.status().features_enabled, seconds=TEST_SECONDS)
    assert (
        "\nfeature    layers (snapshots and clones): on\n"
        in cluster.run("status", json=False).stdout
    )
    listed = cluster.curve("chunkserver", "list")["chunkservers"]
    shown = [(each["version"], each["features_enabled"]) for each in listed]
    assert shown == [(VERSION, ["layers", "loading", "guards", "pruning"])] * 3
    assert [each["state"] for each in cluster.curve("feature", "list")["features"]] == ["on"] * 4
    assert cluster.curve("feature", "enable") == {
        "enabled": ["layers", "loading", "guards", "pruning"]
    }
