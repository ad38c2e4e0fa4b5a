"""The usual path of a project, through the command and the library."""

import pytest

from curve_py.client import Cluster, QosLimits
from curve_py.errors import ConflictError, ForbiddenError


def test_a_team_gets_a_project_and_a_key(cluster, client, tmp_path):
    client.volumes().create("shop.old", "16MiB")
    client.volumes().create("other", "16MiB")
    create = ("project", "create", "shop", "--pool=default", "--quota=1GiB", "--max-iops=500")
    assert "--adopt" in cluster.run(*create).stderr
    assert cluster.curve(*create, "--adopt")["changed"]
    assert not cluster.curve(*create, "--if-needed")["changed"]
    assert (
        "volume quota: none, not 3"
        in cluster.run(*create, "--volume-quota=3", "--if-needed").stderr
    )

    file = tmp_path / "shop.key"
    key = ("key", "create", "team", "--role=provisioner", "--project=shop", f"--output={file}")
    assert cluster.curve(*key)["key"]["project"] == "shop"
    with Cluster.connect(cluster.directory, secret=file) as team:
        team.volumes().create("shop.db", "32MiB")
        with pytest.raises(ForbiddenError):
            team.volumes().delete("other")
    shown = cluster.run("project", "show", f"--secret={file}", json=False).stdout
    assert "48 MiB of 1 GiB" in shown
    assert "500 IOPS" in shown
    listed = cluster.curve("volume", "list", "--project=shop")["volumes"]
    assert [each["name"] for each in listed] == ["shop.old", "shop.db"]
    assert ["shop", "default", "2"] in [
        line.split()[:3] for line in cluster.run("top", json=False).stdout.splitlines()
    ]

    cluster.curve("project", "update", "shop", "--all-pools", "--quota=none")
    project = client.projects().get("shop")
    assert (project.pools, project.quota_bytes, project.max_qos) == ((), 0, QosLimits(iops=500))
    pool = cluster.curve("pool", "update", "--used-quota=1TiB", "--max-bandwidth=1GiB")["pool"]
    assert (pool["used_quota_bytes"], pool["max_qos"]["bandwidth"]) == (1 << 40, 1 << 30)
    assert client.update_pool(used_quota="none", max_bandwidth=0).max_qos == QosLimits()

    with pytest.raises(ConflictError):
        client.projects().delete("shop")
    for name in ("shop.old", "shop.db", "other"):
        client.volumes().delete(name)
    client.keys().revoke("team")
    cluster.curve("project", "delete", "shop")
    assert "projects" not in cluster.curve("top")
