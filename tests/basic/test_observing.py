"""What a real cluster reports: its events, its features, and the rates of `curve top`."""

import threading
from concurrent.futures import ThreadPoolExecutor

import httpx
import pytest
from harness.wait import TEST_SECONDS, eventually

from curve_py.base.version import VERSION
from curve_py.errors import ConflictError
from curve_py.service.callers import acting_for, own_user


def test_changes_and_refusals_name_their_caller(cluster):
    with cluster.connect() as client:
        volumes = client.volumes()
        volumes.create("audited", "8MiB")
        with volumes.open("audited"), pytest.raises(ConflictError) as refused:
            volumes.delete("audited")
        volumes.delete("audited")
    events = cluster.curve("events", "AUDITED", "--since", "1h")["events"][::-1]
    assert [(each["kind"], each["action"]) for each in events] == [
        ("change", "volume.create"),
        ("change", "volume.attach"),
        ("refusal", "volume.delete"),
        ("change", "volume.detach"),
        ("change", "volume.delete"),
    ]
    assert events[2]["reason"] == refused.value.message
    callers = {(each["actor"].split()[0], each["address"]) for each in events}
    assert callers == {(own_user(), "127.0.0.1")}


def test_rest_names_its_user_and_pages(cluster):
    link = cluster.curve("dashboard")
    with httpx.Client(
        base_url=f"{link['addresses'][0]}/api/v1",
        headers={"Authorization": f"Bearer {link['token']}"},
        timeout=60,
        trust_env=False,
    ) as api:
        api.post("/volumes", json={"name": "by-rest", "size": "8MiB"}).raise_for_status()
        api.delete("/volumes/by-rest").raise_for_status()
        query = {"search": "by-rest", "limit": 1}
        first = api.get("/events", params=query).json()
        second = api.get("/events", params=query | {"after": first["next"]}).json()
    (deleted,), (created,) = first["events"], second["events"]
    assert (deleted["action"], created["action"]) == ("volume.delete", "volume.create")
    assert deleted["actor"] == f"{own_user()} (REST from 127.0.0.1)"
    assert second["next"] is None


def test_a_callers_text_does_not_control_the_terminal(cluster):
    before = acting_for.set("[bold]\x1b[2Jmallory")
    try:
        with cluster.connect() as client:
            client.volumes().create("escaped", "8MiB")
            client.volumes().delete("escaped")
    finally:
        acting_for.reset(before)
    assert r"[bold]\x1b[2Jmallory" in cluster.run("events", "escaped", json=False).stdout


def test_a_new_cluster_has_all_features_without_being_asked(cluster):
    with cluster.connect() as connected:
        eventually(
            connected.chunkservers,
            holds=lambda stores: all("pruning" in each.features_enabled for each in stores),
            seconds=TEST_SECONDS,
        )
        eventually(lambda: "pruning" in connected.status().features_enabled, seconds=TEST_SECONDS)
    for verb in ("status", "health", "events", "chunkserver list --wide", "--help"):
        assert "feature" not in cluster.run(*verb.split(), json=False).stdout.replace(
            str(cluster.directory), ""
        )
    listed = cluster.curve("chunkserver", "list")["chunkservers"]
    shown = [(each["version"], each["features_enabled"]) for each in listed]
    assert shown == [(VERSION, ["layers", "loading", "guards", "pruning"])] * 3
    assert [each["state"] for each in cluster.curve("feature", "list")["features"]] == ["on"] * 4
    assert cluster.curve("feature", "enable") == {
        "enabled": ["layers", "loading", "guards", "pruning"]
    }


def test_each_volume_shows_its_own_io(cluster):
    stop = threading.Event()
    cluster.settled()
    with cluster.connect() as client, ThreadPoolExecutor() as threads:
        volumes = client.volumes()
        ids = {
            n: volumes.create(n, "4MiB").volume_id for n in ("top-read", "top-write", "top-idle")
        }

        def work():
            with volumes.open("top-read") as read, volumes.open("top-write") as written:
                while not stop.wait(0.005):
                    written.write(0, bytes(128 << 10))
                    for _ in range(4):
                        read.read(0, 4096)

        def reading(sort, order):
            """A slow machine may pause the I/O for a whole reading."""
            for _ in range(20):
                shown = cluster.curve("top", "--sort", sort)
                if [each["name"] for each in shown["volumes"] if each["name"] in ids] == order:
                    return shown
            raise AssertionError(shown)

        working = threads.submit(work)
        try:
            reading("bandwidth", ["top-write", "top-read"])
            shown = reading("iops", ["top-read", "top-write"])
            chosen = client.activity([ids["top-write"], ids["top-idle"]]).volumes
            text = cluster.run("top", json=False).stdout
        finally:
            stop.set()
            working.result()
            for name in ids:
                volumes.delete(name)
    read, written = (each["rates"] for each in shown["volumes"] if each["name"] in ids)
    assert read["read_bytes_per_second"] / 4096 == pytest.approx(read["read_iops"], abs=0.1)
    assert written["write_bytes_per_second"] / 2**17 == pytest.approx(
        written["write_iops"], abs=0.1
    )
    assert (read["write_iops"], written["read_iops"]) == (0, 0)
    assert written["write_latency_us"] > 0
    of_stores = sum(each["rates"]["read_iops"] for each in shown["stores"])
    assert of_stores == pytest.approx(shown["total"]["read_iops"], abs=0.3)
    assert {each.name for each in chosen} <= {"top-write"}
    assert "chunkserver-" in text
