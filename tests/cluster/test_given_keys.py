"""A key's commands get its own rights and totals, beside processes that have other keys."""

import asyncio
import os
import signal

import pytest
from harness.keyed_cluster import keyed_cluster
from harness.wait import eventually

from curve_py.client import AsyncCluster
from curve_py.client.core import attachment
from curve_py.errors import UnavailableError

MIB = 1 << 20


@pytest.fixture(scope="module")
def site():
    with keyed_cluster("--metaservers", "1", "--chunkservers", "1") as made:
        made.curve("pool", "create", "shop", "--replicas=1", "--copysets=1", "--accept-risk")
        made.root.volumes().create("theirs", 8 * MIB)
        made.root.volumes().create("ours", 4 * MIB, pool="shop")
        made.shop = made.client("shop", "admin", pool="shop")
        made.client("watcher", "viewer")
        yield made


def run_as(site, key, *words):
    return site.run(*words, prefix=["env", f"CURVE_SECRET_FILE={site.key_file(key)}"])


def test_an_export_lends_its_key_to_no_command(site):
    address = f"--nbd=unix:{site.directory}/a.sock"
    site.curve("volume", "export", "theirs", address)
    assert "has another key" in run_as(site, "shop", "volume", "export", "ours", address).stderr
    for key in ("watcher", "shop"):
        assert "may not attach" in run_as(site, key, "volume", "unexport", "theirs").stderr
    site.curve("volume", "unexport", "theirs")

    assert run_as(site, "watcher", "volume", "export", "ours", address).returncode == 1
    own = f"--nbd=unix:{site.directory}/b.sock"
    assert run_as(site, "shop", "volume", "export", "ours", own).returncode == 0
    assert run_as(site, "shop", "volume", "unexport", "ours").returncode == 0


@pytest.mark.skipif(not os.access("/dev/fuse", os.W_OK) or os.geteuid() != 0, reason="needs root")
def test_the_agent_lends_its_key_to_no_command(site):
    for key in ("watcher", "shop"):
        assert "may not attach" in run_as(site, key, "volume", "attach", "theirs").stderr
    assert run_as(site, "shop", "volume", "attach", "ours").returncode == 0
    assert "may not attach" in run_as(site, "watcher", "volume", "detach", "ours").stderr
    assert run_as(site, "shop", "volume", "detach", "ours").returncode == 0


def test_a_key_of_one_pool_gets_the_totals_of_that_pool(site):
    send = site.api(site.shop)
    site.root.snapshots().create("theirs@s")
    with site.root.volumes().open("theirs") as volume:

        def is_busy():
            volume.write(0, bytes(4096))
            return site.root.activity().total.write_iops

        eventually(is_busy)
        own = site.shop.activity()
        assert not any(each.write_iops for each in (own.total, *(s.rates for s in own.stores)))
        status = send("GET /status").json()
        assert (status["volume_count"], status["attachment_count"]) == (1, 0)
        assert (status["provisioned_bytes"], status["pools"]) == (4 * MIB, ["shop"])
        whole = site.root.status()
        assert (whole.volume_count, whole.attachment_count) == (2, 1)
    assert send("GET /health").status_code == 200
    printed = run_as(site, "shop", "status")
    assert printed.returncode == 0
    assert '"default"' not in printed.stdout


async def test_close_says_that_the_volume_is_still_attached(site, monkeypatch):
    monkeypatch.setattr(attachment, "DETACH_SECONDS", 0.5)
    pid = site.pid(site.described.metaservers[0].name)
    async with AsyncCluster.connect(site.directory) as cluster:
        blocking = site.root.volumes().open("theirs")
        awaited = await cluster.volumes().open("ours")
        os.kill(pid, signal.SIGSTOP)
        try:
            with pytest.raises(UnavailableError, match="may still be attached"):
                await awaited.close()
            with pytest.raises(KeyError) as raised, blocking:
                raise KeyError("the program's own error")
            assert "may still be attached" in raised.value.__notes__[0]
            with pytest.raises(UnavailableError, match="may still be attached"):
                await asyncio.to_thread(blocking.close)
        finally:
            os.kill(pid, signal.SIGCONT)
        monkeypatch.undo()
        blocking.close()
        await awaited.close()
    assert site.root.status().attachment_count == 0
