"""The dashboard's searches, filters, orders and verdicts. The last test fills the pool."""

import contextlib
import re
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
)
from harness.keyed_cluster import keyed_cluster
from playwright.sync_api import expect

from curve_py.errors import NoSpaceError
from curve_py.service.tokens import issue_token

pytestmark = needs_chromium
MIB = 2**20


@pytest.fixture(scope="module")
def cluster():
    options = ("--metaservers", "3", "--chunkservers", "3", "--store-size", "256MiB")
    with keyed_cluster(*options) as running:
        yield running


@pytest.fixture(scope="module")
def browser():
    with chromium() as launched:
        yield launched


def link_of(cluster, client):
    token = issue_token(client.credential.held(), int(time.time()) + 3600)
    return f"https://{cluster.described.metaservers[0].http_address}/#token={token}"


@pytest.fixture(scope="module")
def admin(cluster):
    return cluster.client("keeper", "admin")


@pytest.fixture
def page(browser, cluster, admin):
    with signed_in(browser, link_of(cluster, admin)) as opened:
        yield opened


def visit(page, route):
    page.goto(f"{page.url.partition('#')[0]}#/{route}")


def volume_links(page):
    return page.locator("tbody a[href^='#/volumes?name']")


def first_cells(within):
    return within.locator("tbody td:first-child")


def test_a_search_selects_what_the_command_line_selects(page, cluster):
    for name, labels in {
        "red": {"team": "red", "env": "prod"},
        "redwood": {"team": "redwood", "env": "prod"},
        "sub": {"subteam": "red"},
        "test": {"team": "red", "kubernetes.io/cluster": "east"},
    }.items():
        cluster.root.volumes().create(name, MIB, labels=labels)
    for view in ("Protection", "Volumes"):
        follow(page, view)
        for selector, names in {
            "team=red": ["red", "test"],
            "env=prod, team=red": ["red"],
            "team!=red": ["redwood", "sub"],
            "kubernetes.io/cluster=east": ["test"],
        }.items():
            page.get_by_role("searchbox").fill(selector)
            expect(volume_links(page)).to_have_text(names)
            listed = cluster.curve("volume", "list", "-l", selector)["volumes"]
            assert [each["name"] for each in listed] == names
        for selector, error in {
            "team in (red)": "is not a condition on a label",
            "team=red env=prod": "Separate conditions with commas",
        }.items():
            page.get_by_role("searchbox").fill(selector)
            expect(page.get_by_role("alert")).to_contain_text(error)
            expect(page.get_by_label("Select this page")).to_have_count(0)
    page.get_by_role("searchbox").fill("EAST")
    expect(page.locator("tbody tr")).to_contain_text(["kubernetes.io/cluster=east"])
    expect(page.get_by_role("alert")).to_have_count(0)


def test_a_list_drops_a_filter_that_was_deleted(page, cluster, tmp_path):
    root = cluster.root
    root.volumes().create("kept-in", MIB, labels={"plan": "daily"})
    root.volumes().create("kept-out", MIB)
    root.policies().put("daily", labels="plan=daily", every="1d", keep=1)
    visit(page, "protection?policy=daily&search=kept")
    expect(volume_links(page)).to_have_text(["kept-in"])
    act(page, "Delete daily", "daily")
    expect(volume_links(page)).to_have_text(["kept-in", "kept-out"])
    expect(page.get_by_role("alert")).to_have_count(0)

    root.create_pool("brief", copyset_count=1)
    visit(page, "volumes?pool=brief&search=kept")
    expect(page.get_by_role("main")).to_contain_text("No volume matches")
    root.delete_pool("brief")
    expect(volume_links(page)).to_have_text(["kept-in", "kept-out"])
    visit(page, "pools?name=brief")
    expect(page.get_by_role("heading", level=1)).to_have_text("Pools")

    root.repositories().create("brief", tmp_path.as_uri())
    visit(page, "backups?repository=brief")
    expect(card(page, "Backups")).to_contain_text("It has no backup")
    root.repositories().delete("brief")
    expect(page.get_by_role("heading", level=1)).to_have_text("Backups")
    expect(page.get_by_role("alert")).to_have_count(0)


def test_volumes_and_snapshots_are_sorted_across_pages(page, cluster):
    root, names = cluster.root, [f"vm-{number}" for number in range(1, 53)]
    for name in reversed(names):
        root.volumes().create(name, MIB)
    visit(page, "volumes?search=vm-")
    button(page, "Sort by Name").click()
    expect(volume_links(page)).to_have_text(names[:50])
    button(page, "Next").click()
    expect(volume_links(page)).to_have_text(names[50:])

    snapshots = [f"vm-1@s{number}" for number in range(1, 53)]
    for name in reversed(snapshots):
        root.snapshots().create(name)
    root.volumes().delete("vm-1")
    follow(page, "Trash")
    left = card(page, "Snapshots of deleted volumes")
    button(left, "Sort by Snapshot").click()
    expect(first_cells(left)).to_have_text(snapshots[:50])
    button(left, "Next").click()
    expect(first_cells(left)).to_have_text(snapshots[50:])
    button(left, "Sort by Taken").click()
    expect(first_cells(left)).to_have_text(snapshots[::-1][:50])


def test_backups_are_sorted_across_pages_up_to_a_limit(page, cluster, tmp_path):
    root = cluster.root
    root.repositories().create("many", tmp_path.as_uri())
    for name in ("early", "late"):
        root.volumes().create(name, MIB)
        root.snapshots().create(f"{name}@s")
        root.transfers().wait(root.backups().create(f"{name}@s", "many").task_id)
    (stored,) = (tmp_path / "backups/early").iterdir()

    def copy(numbers):
        for number in numbers:
            shutil.copytree(stored, stored.with_name(f"{number:06}-00000000@copy{number}"))

    copy(range(2, 102))
    visit(page, "backups?repository=many")
    listed = card(page, "Backups")
    expect(first_cells(listed)).to_have_count(100)
    expect(listed).not_to_contain_text("late@s")
    for _ in ("ascending", "descending"):
        button(listed, "Sort by Taken").click()
    expect(first_cells(listed).first).to_have_text("late@s")
    button(listed, "Sort by Backup").click()
    expect(first_cells(listed)).to_have_text([f"early@copy{n}" for n in range(2, 102)])
    button(listed, "Next").click()
    expect(first_cells(listed)).to_have_text(["early@s", "late@s"])

    copy(range(102, 1001))
    button(listed, "Refresh").click()
    expect(listed.get_by_role("alert")).to_contain_text("1,000 backups cannot be sorted")
    expect(listed.locator("th[aria-sort]")).to_have_count(0)
    expect(first_cells(listed)).to_have_count(100)


def test_a_key_learns_that_it_cannot_list_a_repository_and_that_it_was_revoked(
    browser, cluster, tmp_path
):
    root, tenant = cluster.root, cluster.client("tenant", "provisioner", pool="default")
    root.repositories().create("central", tmp_path.as_uri())
    tenant.volumes().create("covered", MIB, labels={"plan": "central"})
    tenant.volumes().create("bare", MIB)
    root.policies().put("all", labels="plan=central", every="1d", keep=1, backup_to="central")
    with signed_in(browser, link_of(cluster, tenant)) as page:
        expect(figure(page, "Capacity", "Free")).to_contain_text("MiB")
        visit(page, "volumes?name=covered")
        expect(card(page, "Schedules")).to_contain_text("central")
        expect(card(page, "Backups")).to_contain_text("Your key cannot list that repository")
        expect(card(page, "Backups")).not_to_contain_text("no backup")
        visit(page, "volumes?name=bare")
        expect(card(page, "Backups")).to_contain_text("no backup of this volume")
        expect(card(page, "Backups")).not_to_contain_text("central")
        root.keys().revoke("tenant")
        expect(page.get_by_role("heading", level=1)).to_have_text("Sign in to Curve")
        expect(page.get_by_role("alert")).to_contain_text("its key or secret was revoked")
    root.policies().delete("all")


def test_no_good_verdict_outlasts_a_failed_request(page, cluster):
    """The page's requests for the health stay unanswered, as they long do without a quorum."""
    verdict = page.get_by_role("banner").locator(".badge")
    health, held = re.compile(r"/api/v1/health\?"), []

    def pass_as_good(route):  # a small cluster on one host always has some warning
        route.fulfill(json=route.fetch().json() | {"health": "OK", "findings": []})

    page.route(health, pass_as_good)
    expect(verdict).to_have_text("Healthy")
    follow(page, "Volumes")
    with page.expect_request(health):
        page.route(health, lambda route: held.append(route))
    page.route(re.compile(r"/api/v1/volumes$"), lambda route: route.abort())
    button(page, "Create volume").click()
    page.get_by_role("dialog").get_by_role("textbox").nth(0).fill("lost")
    page.get_by_role("dialog").get_by_role("textbox").nth(1).fill("1MiB")
    page.keyboard.press("Enter")
    expect(page.get_by_role("dialog")).to_contain_text("does not answer")
    assert verdict.inner_text() == "Health unknown"
    page.keyboard.press("Escape")
    page.route(health, pass_as_good)
    for route in held:
        pass_as_good(route)
    expect(verdict).to_have_text("Healthy")

    page.route(health, lambda route: held.append(route))
    cluster.crash(*(each.name for each in cluster.described.metaservers[1:]))
    try:
        expect(page.get_by_role("alert").first).to_be_visible()
        assert verdict.inner_text() == "Health unknown"
    finally:
        page.unroute_all(behavior="ignoreErrors")
        cluster.curve("up")


def test_a_full_pool_is_marked_and_has_no_free_space(page, cluster):
    expect(card(page, "Pools").locator(".badge")).to_have_text("ready")
    expect(figure(page, "Capacity", "Free")).to_contain_text("MiB")
    cluster.root.volumes().create("filler", 1024 * MIB)
    with contextlib.suppress(NoSpaceError), cluster.root.volumes().open("filler") as volume:
        for offset in range(0, 1024 * MIB, MIB):
            volume.write(offset, b"f" * MIB)
    expect(card(page, "Pools").locator(".badge")).to_have_text("full")
    expect(figure(page, "Capacity", "Free")).to_have_text("0 B")
    follow(page, "Pools")
    expect(page.locator("tbody .badge")).to_have_text("full")
    expect(page.locator("tbody td").nth(5)).to_have_text("0 B")
