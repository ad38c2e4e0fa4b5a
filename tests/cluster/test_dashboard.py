"""The dashboard in headless Chromium, served by a real cluster."""

from __future__ import annotations

import contextlib
import os
import re
import shutil
import signal
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness.claims import claim_labels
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
from harness.cluster import RunningCluster, processes_of
from playwright.sync_api import expect

from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.proto import meta_pb2 as pb
from curve_py.proto.share_pb2 import CreateShareRequest

pytestmark = needs_chromium
MIB, GIB = 2**20, 2**30
MARKUP = '<img src="x"><b>bold</b>&amp;'
NOT_ZERO = re.compile("^[1-9]")


@pytest.fixture(scope="module")
def cluster(module_directory):
    """Has a fourth chunkserver, on which lost replicas can be rebuilt."""
    running = RunningCluster(module_directory("dashboard"))
    try:
        running.start(metaservers=1, chunkservers=4)
        yield running
    finally:
        kill_all(running)


def kill_all(running):
    for pid in processes_of(running.directory):
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
    shutil.rmtree(running.directory, ignore_errors=True)


@pytest.fixture
def client(cluster):
    with cluster.connect() as connected:
        yield connected


@pytest.fixture(scope="module")
def link(cluster):
    return cluster.curve("dashboard")["url"]


@pytest.fixture(scope="module")
def browser():
    with chromium() as launched:
        yield launched


@pytest.fixture
def page(browser, link):
    with signed_in(browser, link) as opened:
        yield opened


def tab_to(page, target):
    expect(target).to_be_visible()
    for _ in range(30):
        page.keyboard.press("Tab")
        if target.and_(page.locator(":focus")).count():
            return
    pytest.fail(f"the Tab key does not reach {target}")


def configure(cluster, service, **settings):
    path = ClusterDirectory(cluster.directory).config_file(service)
    kept = [line for line in path.read_text().splitlines() if line.split(" ")[0] not in settings]
    path.write_text("\n".join([*(f"{key} = {value!r}" for key, value in settings.items()), *kept]))


@contextlib.contextmanager
def writing(client, name):
    stop = threading.Event()

    def write():
        while not stop.wait(0.02):
            volume.write(0, b"w" * 4096)

    with client.volumes().open(name) as volume, ThreadPoolExecutor() as threads:
        writer = threads.submit(write)
        try:
            yield
        finally:
            stop.set()
            writer.result()


def test_capacity_and_live_io_are_shown(page, client):
    client.volumes().create("busy", GIB)
    status = client.status()
    with writing(client, "busy"):
        ratio = 3 * status.volume_bytes / status.capacity_bytes
        expect(figure(page, "Capacity", "Overcommitment")).to_have_text(f"{ratio:.2f}×")
        for plot in ("IOPS", "Throughput", "Mean latency"):
            expect(figure(page, plot, "write")).to_have_text(NOT_ZERO)
        expect(figure(page, "IOPS", "read")).to_have_text("0")
        follow(page, "busy")
        expect(card(page, "Details")).to_contain_text("exclusive")
        expect(figure(page, "IOPS", "write")).to_have_text(NOT_ZERO)
        follow(page, "Volumes")
        expect(page.get_by_role("row", name="busy")).to_contain_text("KiB/s")


def test_the_trash_and_a_maintenance_are_shown(page, client):
    client.update_pool(trash_time="7d")
    client.volumes().create("kept", MIB)
    follow(page, "Volumes")
    follow(page, "kept")
    button(page, "Delete").click()
    expect(page.get_by_role("dialog")).to_contain_text("stays in the trash for 7d")
    submit(page, "kept")
    expect(page.get_by_role("status")).to_have_text("Deleted kept.")
    client.update_pool(trash_time=0)
    client.trash().purge("kept")

    (store,) = client.begin_maintenance([client.chunkservers()[0].store_id], wait=False)
    follow(page, "Topology")
    disk = page.get_by_role("listitem").filter(has_text=store.store_id[:8])
    expect(disk).to_contain_text(re.compile(f"{store.disk_class}.*maintenance until"))
    client.end_maintenance([store.store_id])


def test_a_volume_is_created_resized_snapshotted_cloned_and_deleted(page, client):
    follow(page, "Volumes")
    button(page, "Create volume").click()
    submit(page, "data", "plenty")
    expect(page.get_by_role("dialog").get_by_role("alert")).to_contain_text("10GiB")
    submit(page, "data", "1GiB")
    expect(figure(page, "Details", "Size")).to_have_text("1 GiB")
    act(page, "Resize", "+1GiB")
    assert client.volumes().get("data").size_bytes == 2 * GIB
    act(page, "Snapshot", "monday")
    act(page, "Clone data@monday", "copy")
    act(page, "Clone", "twin")
    assert [client.volumes().get(name).source for name in ("copy", "twin")] == [
        "data@monday",
        "data",
    ]
    expect(card(page, "Snapshots and clones").locator("li li li a")).to_have_text("copy")
    act(page, "Delete data@monday", "data@monday")
    assert client.volumes().get("data").snapshot_count == 0

    button(page, "Delete").click()
    expect(page.get_by_role("dialog")).to_contain_text("data and cannot be undone")
    submit(page, "dat")
    expect(button(page.get_by_role("dialog"), "Delete")).to_be_disabled()
    with client.volumes().open("data"):
        submit(page, "data")
        expect(page.get_by_role("dialog").get_by_role("alert")).to_contain_text("attached")
    submit(page, "data")
    expect(page.get_by_role("status")).to_have_text("Deleted data.")
    assert "data" not in [volume.name for volume in client.volumes().list()]


def test_a_volume_shows_its_node_limits_and_new_backups(page, client, tmp_path):
    volume_id = client.volumes().create("saved", GIB).volume_id
    client.client.call("RegisterNode", pb.RegisterNodeRequest(node_id="node-7", zone="default"))
    request = pb.PublishVolumeRequest(
        volume_id=volume_id, node_id="node-7", mode=pb.ATTACH_MODE_EXCLUSIVE
    )
    client.client.call("PublishVolume", request)
    client.snapshots().create("saved@night")
    client.volumes().set_qos("saved", iops=5000, write_bandwidth="10MiB")
    follow(page, "Volumes")
    page.get_by_role("row", name="node-7").get_by_role("link", name="saved").click()
    expect(figure(page, "Details", "I/O limits")).to_have_text("5,000 IOPS, 10 MiB/s for writes")
    expect(card(page, "Backups")).to_contain_text("no backup")
    client.backups().create("saved@night", tmp_path.as_uri())
    expect(page.get_by_role("row", name="saved@night complete")).to_contain_text(tmp_path.as_uri())
    [stored] = (tmp_path / "backups/saved").iterdir()
    for number in range(2, 102):
        shutil.copytree(stored, stored.with_name(f"{number:06}-00000000@copy{number}"))
    for label, count in (("Refresh", 100), ("Next", 1), ("Previous", 100)):
        card(page, "Backups").get_by_role("button", name=label).click()
        expect(card(page, "Backups").locator("tbody tr")).to_have_count(count)


def test_markup_in_labels_and_searches_stays_text(page, client):
    labels = claim_labels("marked", MARKUP) | {"<b>key</b>": MARKUP}
    request = pb.CreateVolumeRequest(name="marked", size_bytes=GIB, labels=labels)
    client.client.call("CreateVolume", request)
    follow(page, "Volumes")
    page.get_by_role("searchbox").fill(MARKUP * 2)
    expect(page.get_by_role("alert")).to_contain_text("<img")  # it is a bad selector
    page.get_by_role("searchbox").fill("<b>none</b>")
    expect(page.get_by_text("No volume matches")).to_contain_text("<b>none</b>")
    page.get_by_role("searchbox").fill("<b>key</b>")
    expect(page.locator("tbody tr")).to_contain_text(MARKUP)
    follow(page, "marked")
    expect(figure(page, "Details", "Labels")).to_contain_text(f"<b>key</b>={MARKUP}")
    expect(page.locator("main img, main b")).to_have_count(0)
    page.go_back()
    expect(page.get_by_role("searchbox")).to_have_value("<b>key</b>")


def test_the_keyboard_is_enough(page, client):
    client.volumes().create("typed", GIB)
    keys = page.keyboard
    tab_to(page, page.get_by_role("link", name="Volumes"))
    keys.press("Enter")
    expect(page.get_by_role("searchbox")).to_be_visible()
    keys.type("/typed")
    expect(page).to_have_url(re.compile("search=typed$"))
    expect(page.locator("tbody tr")).to_have_count(1)
    tab_to(page, page.get_by_role("link", name="typed"))
    keys.press("Enter")
    tab_to(page, button(page, "Resize"))
    keys.press("Enter")
    expect(page.get_by_label("New size")).to_be_focused()
    keys.press("Escape")
    expect(button(page, "Resize")).to_be_focused()
    keys.press("Enter")
    keys.type("3GiB\n")
    expect(figure(page, "Details", "Size")).to_have_text("3 GiB")


def test_the_theme_follows_the_system_until_one_is_chosen(page):
    white = ("background-color", "rgb(255, 255, 255)")
    expect(card(page, "Health")).to_have_css(*white)
    page.emulate_media(color_scheme="dark")
    expect(card(page, "Health")).not_to_have_css(*white)
    button(page, "Account").click()
    page.get_by_label("Theme").select_option("Light")
    page.reload()
    expect(card(page, "Health")).to_have_css(*white)


def test_without_a_valid_token_the_page_says_how_to_sign_in(page, cluster, link):
    assert "token" not in page.url
    page.goto(cluster.curve("dashboard", "--valid-for", "1s")["url"])
    expect(page.get_by_role("heading", name="Sign in")).to_be_visible()
    expect(page.get_by_role("alert")).to_contain_text("expired")
    own = cluster.curve("dashboard")["url"]
    page.goto(own)
    button(page, "Account").click()
    button(page, "Sign out").click()
    expect(page.get_by_role("main")).to_contain_text("curve dashboard")
    expect(page.get_by_role("alert")).to_have_count(0)
    for ended in (own, f"{own}="):
        page.goto(ended)
        expect(page.get_by_role("alert")).to_be_visible()
        expect(page.get_by_role("heading", name="Sign in")).to_be_visible()
    page.goto(link)
    expect(button(page, "Account")).to_be_visible()


@pytest.mark.parametrize("count", [150, pytest.param(10_000, marks=pytest.mark.long)])
def test_many_volumes_are_searched_and_paged(page, client, count):
    prefix = f"of{count}-"
    client.volumes().create(f"unmatched{count}", GIB)
    with ThreadPoolExecutor(16) as threads:
        created = threads.map(
            lambda n: client.volumes().create(f"{prefix}{n:05}", GIB), range(count)
        )
        names = [volume.name for volume in sorted(created, key=lambda volume: volume.volume_id)]
    shown = page.locator("tbody a")
    follow(page, "Volumes")
    page.get_by_role("searchbox").fill(prefix)
    expect(page.get_by_label("Pages")).to_contain_text(f"{count:,} volumes")
    for turn, first in (("Next", 50), ("Next", 100), ("Previous", 50)):
        button(page, turn).click()
        expect(shown).to_have_text(names[first : first + 50])
    page.get_by_label("Select this page").check()
    button(page, "Previous").click()
    page.get_by_label(f"Select {names[0]}").check()
    expect(page.get_by_label("Selected volumes")).to_contain_text("51 selected")

    # No server serves this share, and it is on none of the first three pages.
    client.client.call("CreateShare", CreateShareRequest(name=f"{prefix}ill", size_bytes=GIB))
    page.get_by_label("Health").select_option("not healthy")
    expect(shown).to_have_text([f"{prefix}ill"])
    page.get_by_label("Health").select_option("healthy")
    expect(page.get_by_label("Pages")).to_contain_text(f"{count:,} volumes")
    button(page, "Next").click()
    expect(shown).to_have_text(names[50:100])
    client.shares().delete(f"{prefix}ill")
    for name in (names[0], names[-1]):
        page.get_by_role("searchbox").fill(name)
        expect(shown).to_have_text([name])


def test_the_findings_are_shown_without_a_quorum(browser, module_directory):
    own = RunningCluster(module_directory("quorum"))
    try:
        own.start(metaservers=3, chunkservers=3)
        url = own.curve("dashboard")["url"]
        others = [each.name for each in own.description.metaservers if each.http_address not in url]
        with signed_in(browser, url) as page:
            own.crash(*others)
            for _ in ("the open page", "a page that has never had the status"):
                expect(card(page, "Findings")).to_contain_text("The metaservers have no quorum")
                expect(card(page, "Findings")).to_contain_text("the silent ones with curve up")
                expect(page.get_by_role("banner")).to_contain_text("Error")
                page.reload()
            own.up()
            expect(figure(page, "Health", "Disks up")).to_have_text("3 of 3")
            expect(card(page, "Findings")).to_have_count(0)
    finally:
        kill_all(own)


def test_the_open_page_follows_failures_and_recovery(page, cluster, client):
    """Comes last, because it removes a chunkserver."""
    client.volumes().create("spread", GIB, stripe_unit_bytes=MIB, stripe_count=16)
    with client.volumes().open("spread") as volume:
        volume.write(0, b"s" * 32 * MIB)
    lost = cluster.chunkserver(client, "chunkserver-4")

    cluster.crash("metaserver-1")
    expect(page.get_by_role("alert")).to_contain_text("does not answer")
    expect(page.get_by_role("banner")).to_contain_text("Health unknown")
    # Recovery is to begin only with the removal below, and to be slow enough to be seen.
    configure(cluster, "metaserver-1", gone_after_seconds=600, sync_bytes_per_second=MIB // 16)
    cluster.up()
    expect(page.get_by_role("alert")).to_have_count(0)
    expect(figure(page, "Health", "Disks up")).to_have_text("4 of 4")

    cluster.crash("chunkserver-4")
    expect(figure(page, "Health", "Disks up")).to_have_text("3 of 4")
    [down] = [each for each in client.health().findings if each.code == "chunkserver_down"]
    expect(card(page, "Health")).to_contain_text(down.remedy.replace("`", ""))
    cause = card(page, "Health").get_by_role("listitem").filter(has_text="is down")
    expect(cause.locator(".consequence", has_text="are degraded")).to_be_visible()
    expect(page.get_by_role("banner")).to_contain_text("Needs attention")
    page.locator(".signed-in").first.evaluate("name => name.prepend('long-name'.repeat(9))")
    page.set_viewport_size({"width": 1366 - 17, "height": 768})  # less a scroll bar
    assert page.get_by_role("banner").bounding_box()["height"] < 60
    follow(page, "Volumes")
    page.get_by_label("Health").select_option("at risk")
    page.get_by_role("searchbox").fill("spread")
    expect(page).to_have_url(re.compile(r"health=at\+risk&search=spread"))
    expect(page.locator("tbody a")).to_have_text(["spread"])
    follow(page, "Topology")
    host = card(page, f"Zone {lost.zone}").locator(".host", has_text=lost.server)
    expect(host.locator("li", has_text="No heartbeat")).to_contain_text(lost.data_address)
    follow(page, "Events")
    expect(page.get_by_role("row", name="chunkserver.down").first).to_contain_text("No heartbeat")
    follow(page, "Topology")

    client.remove_chunkserver(lost.store_id, lost=True)
    moves = card(page, "Recovery").get_by_role("row", name="Backfilling")
    expect(moves.get_by_role("progressbar").first).to_be_visible()
    expect(host.locator("li")).to_have_count(3)

    follow(page, "Events")
    page.get_by_label("Kind").select_option("decision")
    page.get_by_role("searchbox").fill("move.start")
    expect(page.get_by_role("row", name="chunkserver.remove")).to_have_count(0)
    expect(page.get_by_role("row", name="move.start").first).to_contain_text(lost.data_address)
