"""Rename, trash, pool settings, pool deletion and maintenance, on one cluster of real processes."""

from __future__ import annotations

import json
from functools import partial

import httpx
import pytest
from harness.administration import DATA, codes, content, fill, is_settled, say
from harness.claims import claim_labels
from harness.wait import eventually

from curve_py.client import AsyncCluster
from curve_py.errors import FencedError, InvalidError, NotFoundError
from curve_py.proto import meta_pb2 as pb
from curve_py.proto import snapshot_pb2
from curve_py.rules.pool_settings import pool_settings
from kube_operator.first_pool import create_first_pool

MIB = 1 << 20
BOUND_SECONDS = 120.0


@pytest.fixture
def curve(cluster):
    return partial(say, cluster)


def test_a_deletion_takes_whole_names(cluster):
    with cluster.connect() as client:
        for name in ("a", "b", "ab", "one", "two"):
            client.volumes().create(name, 1 << 20)
        assert cluster.curve("volume", "delete", "ab")["deleted"] == "ab"
        assert len(cluster.curve("volume", "delete", "one", "two", "one")["results"]) == 2
        left = {each.name for each in client.volumes().list()}
        assert left & {"a", "b", "ab", "one", "two"} == {"a", "b"}
    stopped = cluster.run("volume", "delete", "a", "ab", "b")
    assert "done before that: a. These were not tried: b." in stopped.stdout + stopped.stderr
    cluster.curve("volume", "delete", "b")


def test_a_renamed_volume_keeps_its_data_and_snapshots(client, curve):
    before = fill(client, "old")
    curve("snapshot create old@monday")
    with client.volumes().open("old"):
        assert "attached" in curve("volume rename old new", fails=True)
    assert curve("volume rename old new") == "Volume 'old' is named 'new' now.\n"
    fill(client, "old", data=DATA[::-1])
    assert "'new'" in curve("volume rename old new", fails=True)
    assert client.volumes().get("new").uuid == before.uuid
    assert content(client, "new") == content(client, "new@monday") == DATA


def test_the_trash_gives_back_the_data_and_not_the_attachment(client, curve):
    assert "trash time 7d" in curve("pool create kept --copysets 2 --trash-time 1w")
    first = fill(client, "twin", "kept")
    with client.volumes().open("twin") as stale:
        assert f"curve trash restore --id {first.volume_id}" in curve("volume delete twin --force")
        fill(client, "twin", "kept", DATA[::-1])
        expiry = json.loads(curve("volume delete twin --json"))["trash_expires_at_ms"]
        assert json.loads(curve("trash list --json"))["volumes"][1]["expires_at_ms"] == expiry
        assert curve("trash list").count("twin") == 2
        assert "trash" in curve("pool delete kept", fails=True)
        for unclear in ("restore twin", "purge", "purge twin --all", "purge --id -1"):
            curve(f"trash {unclear}", fails=True)
        curve(f"trash restore --id {first.volume_id} --as elder")
        with pytest.raises(FencedError):
            stale.write(0, bytes(4096))
    assert curve("trash restore twin") == "Volume 'twin' is restored.\n"
    assert (content(client, "elder"), content(client, "twin")) == (DATA, DATA[::-1])
    assert "is deleted" in curve("volume delete twin --skip-trash")
    curve("volume delete elder")
    assert curve("trash purge --all --pool default") == "0 volumes are deleted for good.\n"
    assert curve("trash purge --all") == "1 volume is deleted for good.\n"


def test_limits_refuse_growth_and_are_reported(client, curve):
    assert "tape" in curve("pool create small --class tape", fails=True)
    curve("pool create small --copysets 1 --quota 4MiB")
    fill(client, "bounded", "small")
    assert "quota" in curve("volume resize bounded 1GiB", fails=True)
    assert "pool_near_limit" in codes(client)
    for verb in ("pool list", "status"):
        assert "quota 4 MiB" in curve(verb)
    curve("pool update small --quota none --overcommit 1.5")
    assert "overcommit" in curve("volume resize bounded 1GiB", fails=True)
    of_chart = pb.CreatePoolRequest(name="small", settings=pool_settings(overcommit="10"))
    create_first_pool(client.client, of_chart, 3, BOUND_SECONDS)
    curve("volume resize bounded 1GiB")
    assert "pool_near_limit" not in codes(client)


def test_locality_is_set_and_shown(client, curve, monkeypatch):
    assert "locality host" in curve("pool create near --copysets 1 --locality Host")
    assert "off, zone or host" in curve("pool update near --locality rack", fails=True)
    assert "locality" not in curve("pool update near --locality none")
    for value in ("zone", ""):  # The chart's empty value leaves the setting as it is.
        of_chart = pb.CreatePoolRequest(name="near", locality=value)
        create_first_pool(client.client, of_chart, 3, BOUND_SECONDS)
        assert client.pools()[-1].locality == "zone"
    fill(client, "placed", "near")
    monkeypatch.setenv("CURVE_HOST", "diskless")
    monkeypatch.setenv("CURVE_ZONE", "eu-1b")
    with client.volumes().open("placed"):
        assert "diskless eu-1b" in " ".join(curve("volume attachments --wide").split())


def test_the_rest_api_has_the_verbs(client, curve):
    link = json.loads(curve("dashboard --json"))
    root, headers = f"{link['addresses'][0]}/api/v1", {"Authorization": f"Bearer {link['token']}"}
    with httpx.Client(base_url=root, headers=headers, timeout=150, trust_env=False) as http:

        def api(route, **body):
            answer = http.request(*route.split(), json=body or None)
            assert answer.is_success, answer.text
            return answer.content and answer.json()

        pool = api("POST /pools", name="web", copyset_count=1, overcommit=2, locality="host")
        assert pool["locality"] == "host"
        pool = api("PATCH /pools/web", trash_time="1h", locality="off")
        assert pool["locality"] == "off"
        assert (pool["overcommit_percent"], pool["trash_seconds"]) == (200, 3600)
        volume_id = api("POST /volumes", name="a", size=MIB, pool="web")["volume_id"]
        api("POST /volumes/a/rename", name="b")
        api("DELETE /volumes/b")
        assert [each["name"] for each in api("GET /trash?pool=web")["volumes"]] == ["b"]
        assert api(f"POST /trash/{volume_id}/restore")["name"] == "b"
        api("DELETE /volumes/b")
        api(f"DELETE /trash/{volume_id}")
        api("DELETE /pools/web")
        eventually(lambda: is_settled(client))
        stores = [client.chunkservers()[0].store_id]
        begun = api("POST /chunkservers/maintenance/on", store_ids=stores, wait=False)
        assert [each["condition"] for each in begun["chunkservers"]] == ["maintenance"]
        ended = api("POST /chunkservers/maintenance/off", store_ids=stores)
        assert [each["condition"] for each in ended["chunkservers"]] == ["up"]


async def test_the_asyncio_client_restores_and_the_trash_expires(cluster, client):
    async with AsyncCluster(client.metaservers, client.secret) as other:
        await other.create_pool("brief", copyset_count=1, trash_time="1h")
        await other.volumes().create("x", MIB, pool="brief")
        await other.volumes().rename("x", "y")
        await other.volumes().delete("y")
        assert [each.name async for each in other.trash().list("brief")] == ["y"]
        await other.trash().restore("y")
        await other.update_pool("brief", trash_time=1)
        assert await other.volumes().delete("y")
        eventually(lambda: not list(client.trash().list("brief")))
        await other.delete_pool("brief")


def test_a_new_pool_with_few_replicas_needs_consent(client, curve):
    for count in (1, 2):
        assert "--accept-risk" in curve(f"pool create thin --replicas {count}", fails=True)
    of_chart = pb.CreatePoolRequest(name="thin", replica_count=1, copyset_count=1)
    with pytest.raises(InvalidError, match="acceptRisk"):
        create_first_pool(client.client, of_chart, 3, BOUND_SECONDS)
    assert "thin" not in curve("pool list")
    curve("pool create thin --replicas 1 --copysets 1 --accept-risk")
    create_first_pool(client.client, of_chart, 3, BOUND_SECONDS)  # an upgrade needs no consent
    curve("pool delete thin")


def test_only_curve_gives_a_new_volume_a_reserved_label(client, curve):
    volumes = client.volumes()
    claimed = volumes.create("claimed", 1 << 20, labels=claim_labels("claimed", "a/b"))
    keys = ("", "csi.name", "csi.request", "csi.source", "kubernetes.claim", "encryption")
    for labels in (*({key: "fresh"} for key in keys), claimed.labels):
        fields = {"name": "fresh", "labels": labels}
        for method, request in (
            ("CreateVolume", pb.CreateVolumeRequest(**fields, size_bytes=4096, encrypted=True)),
            ("CloneVolume", snapshot_pb2.CloneVolumeRequest(**fields, source_name="claimed")),
            ("LoadVolume", pb.LoadVolumeRequest(volume=fields)),
        ):
            with pytest.raises(InvalidError, match="reserved"):
                client.client.call(method, request)
        with pytest.raises(InvalidError, match="reserved"):
            client.snapshots().create("claimed@s", labels=labels)
    assert "reserved" in curve("volume create fresh 1MiB --label encryption=luks2", fails=True)
    assert "set and removed" in curve("volume label claimed a=1 a-", fails=True)
    with pytest.raises(InvalidError, match="has an ="):
        volumes.create("fresh", 1 << 20, labels={"env=prod": ""})
    with pytest.raises(InvalidError, match="has an ="):
        client.client.call("LabelVolume", pb.LabelVolumeRequest(name="claimed", labels={"a=": ""}))
    assert volumes.create("fresh", 1 << 20, encrypted=True).labels == {"encryption": "luks2"}
    curve("volume delete fresh claimed")


@pytest.mark.parametrize(("letter", "count"), [("a", 100_000), ("\u20ac", 100_000), ("a", 2**27)])
def test_a_very_long_name_is_not_blamed_on_the_metaservers(client, letter, count):
    with pytest.raises((NotFoundError, InvalidError)):
        client.volumes().get(letter * count)
