"""Routine work in the dashboard, with keys of several roles, against a real cluster."""

import contextlib
import os
import shutil
import time

import pytest
from harness.clients.browser import (
    act,
    button,
    card,
    chromium,
    figure,
    follow,
    needs_chromium,
    signed_in,
    submit,
)
from harness.keyed_cluster import keyed_cluster
from harness.mirror_sites import Site, sync
from playwright.sync_api import expect

from curve_py.errors import CorruptError
from curve_py.proto.share_pb2 import CreateShareRequest
from curve_py.service.tokens import issue_token

pytestmark = needs_chromium
MIB = 2**20


@pytest.fixture(scope="module")
def cluster():
    with keyed_cluster("--metaservers", "1", "--chunkservers", "4") as running:
        yield running


@pytest.fixture(scope="module")
def browser():
    with chromium() as launched:
        yield launched


def link_of(cluster, client):
    token = issue_token(client.credential.held(), int(time.time()) + 3600)
    return f"https://{cluster.metaservers()[0].http_address}/#token={token}"


@pytest.fixture
def page(browser, cluster):
    with signed_in(browser, cluster.curve("dashboard")["url"]) as opened:
        yield opened


def write(client, name, data):
    with client.volumes().open(name) as volume:
        volume.write(0, data)


def read(client, name):
    with client.volumes().open(name) as volume:
        return volume.read(0, 4096)


def row(page, name):
    return page.get_by_role("row", name=name)


def confirm(page, action, verb):
    button(page, action).click()
    button(page.get_by_role("dialog"), verb).click()
    expect(page.locator("dialog")).to_have_count(0)


def open_volume(page, name):
    follow(page, "Volumes")
    follow(page, name)


def test_a_volume_is_limited_scheduled_backed_up_restored_and_rolled_back(page, cluster, tmp_path):
    root = cluster.root
    root.volumes().create("db", 64 * MIB)
    write(root, "db", b"a" * 2 * MIB)
    root.snapshots().create("db@good")
    write(root, "db", b"b" * MIB)
    open_volume(page, "db")
    expect(figure(page, "Details", "Used")).to_have_text("3 MiB")
    expect(page.get_by_text("healthy", exact=True)).to_be_visible()
    expect(card(page, "Disks").get_by_role("row", name="up 3 MiB")).to_have_count(3)

    act(page, "I/O limits", "9000", "50 MiB/s")
    expect(figure(page, "Details", "I/O limits")).to_have_text("9,000 IOPS, 50 MiB/s")
    act(page, "Add schedule", "12 hrs", "3", tmp_path.as_uri(), "5")
    act(page, "Change 12h", "12h", "4")
    (schedule,) = root.volumes().get("db").schedules
    assert (schedule.every_seconds, schedule.keep, schedule.backup.keep) == (43200, 4, 5)
    confirm(page, "Back up db@good", "Back up")
    expect(row(page, "db@good complete")).to_be_visible()
    confirm(page, "Remove 12h", "Remove")
    assert root.volumes().get("db").schedules == ()
    act(page, "Roll back db@good", "db")
    assert read(root, "db") == b"a" * 4096

    follow(page, "Backups")
    act(page, "Open a repository", tmp_path.as_uri())
    act(page, "Restore db@good", "again")
    assert read(root, "again") == b"a" * 4096
    follow(page, "Tasks")
    expect(row(page, "load again").get_by_text("done")).to_be_visible()


def test_a_failed_load_says_so_and_is_retried(page, cluster, tmp_path):
    root, url = cluster.root, (tmp_path / "whole").as_uri()
    root.volumes().create("source", 64 * MIB)
    write(root, "source", os.urandom(8 * MIB))
    root.snapshots().create("source@1")
    root.transfers().wait(root.backups().create("source@1", url).task_id)
    shutil.copytree(tmp_path / "whole", tmp_path / "broken")
    for path in (tmp_path / "broken/data").rglob("*"):
        if path.is_file() and path.suffix != ".index":
            path.unlink()
    with contextlib.suppress(CorruptError):  # the call reports a load that fails at once
        root.backups().restore("source@1", "stuck", (tmp_path / "broken").as_uri())
    task_id = root.volumes().get("stuck").load_id
    follow(page, "Volumes")
    expect(row(page, "stuck")).to_contain_text("load failed")
    expect(row(page, "stuck")).not_to_contain_text("loading")
    shutil.copytree(tmp_path / "whole", tmp_path / "broken", dirs_exist_ok=True)
    follow(page, "Tasks")
    confirm(page, f"Retry task {task_id}", "Retry")
    expect(row(page, "load stuck").get_by_text("done")).to_be_visible()

    slow = root.backups().create("source@1", (tmp_path / "slow").as_uri(), rate="64KiB").task_id
    confirm(page, f"Cancel task {slow}", "Cancel the task")
    assert root.transfers().get(slow).state == "cancelled"


def test_pools_shares_and_the_trash(page, cluster):
    root = cluster.root
    follow(page, "Pools")
    act(page, "Limits default", "1TiB", "", "2 days")
    expect(row(page, "default")).to_contain_text("1 TiB2 days")
    act(page, "Create pool", "spare")
    button(page, "Sort by Name").click()
    button(page, "Sort by Name").click()
    expect(page.locator("tbody td:first-child")).to_have_text(["spare", "default"])
    act(page, "Delete spare", "spare")
    assert [pool.name for pool in root.pools()] == ["default"]

    follow(page, "Shares")
    act(page, "Create share", "files", "512MiB", "10.0.0.0/24")
    expect(row(page, "files")).to_contain_text("not served")
    act(page, "Resize files", "+512MiB")
    act(page, "Access files", "10.1.0.0/24")
    share = root.shares().get("files")
    assert (share.size_bytes, share.allowed_networks) == (1024 * MIB, ("10.1.0.0/24",))
    root.volumes().create("small", MIB)
    follow(page, "Volumes")
    expect(row(page, "files")).to_contain_text("not served")
    expect(row(page, "files")).not_to_contain_text("detached")
    for first in ("small", "files"):
        button(page, "Sort by Size").click()
        expect(page.locator("tbody a").first).to_have_text(first)

    follow(page, "Shares")
    act(page, "Delete files", "files")
    root.volumes().delete("small")
    follow(page, "Trash")
    act(page, "Restore small", "back")
    act(page, "Purge files", "files")
    assert (root.volumes().get("back").size_bytes, list(root.trash().list())) == (MIB, [])


def test_the_dialogs_that_delete_name_the_claim(page, cluster):
    labels = {"kubernetes.claim": "shop/db"}
    cluster.root.volumes().create("claimed", MIB, labels=labels)
    request = CreateShareRequest(name="homes", size_bytes=512 * MIB, labels=labels)
    cluster.root.client.call("CreateShare", request)
    for links, action, name in (
        (["Volumes", "claimed"], "Delete", "claimed"),
        (["Shares"], "Delete homes", "homes"),
    ):
        for link in links:
            follow(page, link)
        button(page, action).click()
        expect(page.locator("dialog")).to_contain_text("the claim shop/db")
        submit(page, name)
        expect(page.locator("dialog")).to_have_count(0)


def test_maintenance_and_drain(page, cluster):
    root = cluster.root
    called = root.chunkservers()[0].store_id[:8]
    follow(page, "Topology")
    expect(card(page, "Metaservers")).to_contain_text("leaderup")
    act(page, f"Maintenance {called}", "10 mins")
    assert root.chunkservers()[0].maintenance_until_ms
    confirm(page, f"End maintenance {called}", "End")
    confirm(page, f"Drain {called}", "Drain")
    assert root.chunkservers()[0].life == "draining"
    confirm(page, f"Undrain {called}", "Undrain")
    assert root.chunkservers()[0].condition == "up"


def test_a_key_is_offered_only_what_it_may_do(browser, cluster):
    cluster.root.volumes().create("seen", MIB)
    viewer = cluster.client("watcher", "viewer")
    with signed_in(browser, link_of(cluster, viewer)) as page:
        expect(page.get_by_role("banner")).to_contain_text("key watcher, viewer")
        open_volume(page, "seen")
        expect(card(page, "Backups")).to_be_visible()
        expect(page.locator("main button:not(th *)")).to_have_text(["Refresh"])
    tenant = cluster.client("tenant", "provisioner", pool="default")
    with signed_in(browser, link_of(cluster, tenant)) as page:
        expect(page.get_by_role("banner")).to_contain_text("provisioner in pool default")
        expect(page.get_by_role("link", name="Events")).to_have_count(0)
        follow(page, "Topology")
        expect(card(page, "Metaservers")).to_contain_text("leader")
        expect(page.locator("main button:not(th *)")).to_have_count(0)
        follow(page, "Volumes")
        act(page, "Create volume", "own", "1MiB")


@pytest.mark.long
def test_a_mirror_is_drilled_and_switched(browser, tmp_path):
    with Site(tmp_path / "a") as a, Site(tmp_path / "b") as b:
        url = (tmp_path / "repository").as_uri()
        a.volumes.create("v", 16 * MIB)
        a.mirrors.enable(["v"], url, name="m", every="10s")
        b.mirrors.follow("m", url)
        sync("m", a, b)
        with signed_in(browser, a.curve("dashboard")["url"]) as page:
            follow(page, "Mirrors")
            act(page, "Demote m", "m")
            expect(row(page, "m standby")).to_be_visible()
        b.mirrors.sync("m")
        with signed_in(browser, b.curve("dashboard")["url"]) as page:
            follow(page, "Mirrors")
            confirm(page, "Drill m", "Clone")
            act(page, "Promote m", "m")
            expect(row(page, "m primary")).to_be_visible()
        assert sorted(each.name for each in b.volumes.list()) == ["v", "v-drill"]
