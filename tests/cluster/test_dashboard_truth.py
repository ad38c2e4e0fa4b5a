"""What the dashboard shows after renames, deletions and failures, on a strict cluster with S3."""

import contextlib
import itertools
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
    submit,
)
from harness.keyed_cluster import keyed_cluster
from playwright.sync_api import expect

from curve_py.backup.layout import BEGUN
from curve_py.service.tokens import issue_token
from metaserver.features.backups.search import SCANNED_BACKUPS_MAX

pytestmark = needs_chromium
MIB = 2**20
MARKUP = '<img src="x"><b>bold</b>'


@pytest.fixture(scope="module")
def cluster(minio_server):
    minio_server.start()
    with keyed_cluster("--metaservers", "3", "--chunkservers", "3") as running:
        url = minio_server.url(minio_server.new_bucket())
        pair = (minio_server.access_key, minio_server.secret_key)
        running.root.repositories().create("offsite", url, credentials=pair, pool="default")
        yield running


@pytest.fixture(scope="module")
def tenant(cluster):
    return cluster.client("tenant", "provisioner", pool="default")


@pytest.fixture(scope="module")
def browser():
    with chromium() as launched:
        yield launched


def link_of(cluster, client):
    token = issue_token(client.credential.held(), int(time.time()) + 3600)
    return f"https://{cluster.described.metaservers[0].http_address}/#token={token}"


@pytest.fixture
def page(browser, cluster, tenant):
    """Has a key that is limited to one pool."""
    with signed_in(browser, link_of(cluster, tenant)) as opened:
        yield opened


def visit(page, route):
    page.goto(f"{page.url.partition('#')[0]}#/{route}")


def back_up(client, snapshot, url="offsite"):
    client.snapshots().create(snapshot)
    client.transfers().wait(client.backups().create(snapshot, url).task_id)


def names_in(page, title):
    return card(page, title).locator("tbody td:first-child")


@contextlib.contextmanager
def failing(page, path):
    pattern = re.compile(f"/api/v1/{path}\\?")
    page.route(pattern, lambda route: route.abort())
    yield
    page.unroute(pattern)


def test_a_volume_keeps_its_page_and_backups_when_its_name_passes_on(page, cluster, tmp_path):
    root = cluster.root
    first = root.volumes().create("db", MIB)
    back_up(root, "db@old")
    visit(page, "volumes?name=db")
    expect(names_in(page, "Backups")).to_have_text(["db@old"])
    root.volumes().rename("db", "archive")
    second = root.volumes().create("db", 2 * MIB)
    back_up(root, "db@new")
    expect(page.get_by_role("heading", level=1)).to_have_text("Volumes / archive")
    page.reload()
    expect(names_in(page, "Backups")).to_have_text(["db@old (volume is now archive)"])
    back_up(root, "archive@later")
    expect(names_in(page, "Backups")).to_have_text(
        ["db@old (volume is now archive)", "archive@later"]
    )
    visit(page, "backups?search=ARCHIV")
    expect(names_in(page, "Backups")).to_have_text(
        ["db@old (volume is now archive)", "archive@later"]
    )
    button(page, "Restore db@old").click()
    expect(page.get_by_role("dialog")).to_contain_text("the volume that is now called archive.")
    page.go_back()
    expect(page.get_by_role("heading", level=1)).to_have_text("Volumes / archive")
    expect(page.get_by_role("dialog")).to_have_count(0)
    visit(page, "volumes?name=db")
    expect(figure(page, "Details", "Size")).to_have_text("2 MiB")
    expect(names_in(page, "Backups")).to_have_text(["db@new"])

    # Only its task remembers a repository that has no name.
    back_up(root, "db@local", tmp_path.as_uri())
    root.volumes().rename("db", "db2")
    api = cluster.api(cluster.client("keeper", "admin"))
    found = api(f"GET /backups?volume_id={second.volume_id}").json()["backups"]
    assert sorted(each["name"] for each in found) == ["db@local", "db@new"]
    tasks = api(f"GET /tasks?volume_id={first.volume_id}").json()["transfers"]
    assert [each["name"].partition("@")[2] for each in tasks] == ["old", "later"]

    root.volumes().delete("archive")
    visit(page, f"volumes?name=db2&id={first.volume_id}")
    expect(page.get_by_role("main")).to_contain_text("This volume does not exist")


def test_an_id_shows_a_limited_key_nothing_of_another_pool(cluster, tenant, tmp_path):
    root, api = cluster.root, cluster.api(tenant)
    root.create_pool("other", copyset_count=1)
    volume_id = root.volumes().create("foreign", MIB, pool="other").volume_id
    back_up(root, "foreign@s", tmp_path.as_uri())
    root.volumes().rename("foreign", "foreign-secret")
    keeper = cluster.api(cluster.client("finder", "admin"))
    (found,) = keeper("GET /backups?search=secret").json()["backups"]
    assert (found["name"], found["renamed_to"]) == ("foreign@s", "foreign-secret")
    assert api("GET /backups?search=secret").json()["backups"] == []
    assert "foreign-secret" not in api("GET /backups").text
    root.volumes().rename("foreign-secret", "foreign")
    assert api(f"GET /volumes?volume_id={volume_id}").json()["volumes"] == []
    for route in ("backups", "tasks"):
        assert api(f"GET /{route}?volume_id={volume_id}").status_code in (403, 404)
    root.volumes().delete("foreign")
    assert "foreign" not in api("GET /snapshots?volume_deleted=true").text
    assert len(api("GET /status").json()["pool_conditions"]) == 1
    root.snapshots().delete("foreign@s")


def test_backups_are_found_by_a_part_of_their_name(page, tenant):
    for name in ("shop-orders", "shop-users"):
        tenant.volumes().create(name, MIB)
        back_up(tenant, f"{name}@monday")
    visit(page, "backups?repository=offsite")
    page.get_by_role("searchbox").fill("ORDER")
    expect(names_in(page, "Backups")).to_have_text(["shop-orders@monday"])
    page.get_by_role("searchbox").fill(MARKUP)
    expect(card(page, "Backups")).to_contain_text(f'no backup that matches "{MARKUP}"')


def test_a_search_goes_on_beyond_what_one_request_scans(browser, cluster, tmp_path):
    root = cluster.root
    root.volumes().create("needle", MIB)
    root.repositories().create("large", tmp_path.as_uri())
    back_up(root, "needle@s", "large")
    for number in range(SCANNED_BACKUPS_MAX + 1):
        begun = tmp_path / f"backups/hay/{number:06}-00000000@s{number}"
        begun.mkdir(parents=True)
        (begun / BEGUN).touch()
    first = cluster.api(cluster.client("seeker", "admin"))("GET /backups?url=large&search=eedl")
    assert (first.json()["backups"], bool(first.json()["next_cursor"])) == ([], True)
    with signed_in(browser, cluster.curve("dashboard")["url"]) as page:
        visit(page, "backups?repository=large&search=eedl")
        expect(names_in(page, "Backups")).to_have_text(["needle@s"])
    shutil.rmtree(tmp_path / "backups/hay")


def test_purge_says_that_snapshots_keep_the_data_and_the_trash_lists_them(page, cluster):
    root = cluster.root
    root.update_pool(trash_time="1d")
    root.volumes().create("gone", MIB)
    with root.volumes().open("gone") as volume:
        volume.write(0, b"g" * 4096)
    root.snapshots().create("gone@kept")
    root.volumes().delete("gone")
    root.update_pool(trash_time=0)
    root.volumes().create("gone", MIB)
    root.snapshots().create("gone@living")
    follow(page, "Trash")
    button(page, "Purge gone").click()
    expect(page.get_by_role("dialog")).to_contain_text("Data stays in 1 snapshot,")
    submit(page, "gone")
    expect(page.get_by_role("status")).to_have_text("Purged gone.")
    left = names_in(page, "Snapshots of deleted volumes").filter(has_text="gone@")
    expect(left).to_have_text(["gone@kept"])
    act(page, "Clone gone@kept", "revived")
    with root.volumes().open("revived") as volume:
        assert volume.read(0, 4096) == b"g" * 4096
    act(page, "Delete gone@kept", "gone@kept")
    expect(left).to_have_count(0)


def test_a_policy_that_is_paused_or_has_no_key_shows_no_next_run(page, cluster):
    owner = cluster.client("leaver", "provisioner", pool="default")
    cluster.root.volumes().create("planned", MIB, labels={"plan": "a"})
    owner.policies().put("daily", labels="plan=a", every="1d", backup_to="offsite")
    visit(page, "volumes?name=planned")
    next_run = card(page, "Schedules").locator("tbody td").nth(2)
    a_time = re.compile(r"\d\d:\d\d")
    expect(next_run).to_have_text(a_time)
    owner.policies().pause("daily")
    expect(next_run).to_have_text("paused")
    owner.policies().resume("daily")
    expect(next_run).to_have_text(a_time)
    cluster.root.keys().revoke("leaver")
    expect(next_run).to_have_text("pausedIts key was revoked.")
    follow(page, "Protection")
    expect(card(page, "Policies")).to_contain_text("was revoked")
    expect(card(page, "Policies")).not_to_contain_text("Next:")
    cluster.root.policies().delete("daily")


def test_a_refused_backup_leaves_no_snapshot(page, tenant):
    tenant.volumes().create("refused", MIB)
    visit(page, "volumes?name=refused")
    button(page, "Back up").click()
    dialog = page.get_by_role("dialog")
    dialog.get_by_label("Repository", exact=True).select_option("Enter a URL…")
    submit(page, "first", "ftp://")
    expect(dialog.get_by_role("alert")).to_be_visible()
    assert list(tenant.snapshots().list("refused")) == []
    dialog.get_by_label("Repository", exact=True).select_option("offsite")
    button(dialog, "Back up").click()
    expect(page.get_by_role("row", name="refused@first complete")).to_be_visible()


def test_labels_are_searched_and_back_keeps_the_order_and_the_page(page, tenant):
    names = [f"row-{number:02}" for number in range(52)]
    for name in names:
        tenant.volumes().create(name, MIB, labels={"tier": "gold", "note": MARKUP})
    follow(page, "Volumes")
    for direction in ("ascending", "descending"):
        button(page, "Sort by Name").click()
        expect(page.locator("th[aria-sort]")).to_have_attribute("aria-sort", direction)
    page.get_by_role("searchbox").fill("tier=gold,note=other")
    expect(page.get_by_role("main")).to_contain_text("No volume matches")
    page.get_by_role("searchbox").fill("GOL  row- <img")
    expect(page.get_by_label("Pages")).to_contain_text("52 volumes")
    button(page, "Next").click()
    expect(page.locator("tbody a")).to_have_text(["row-01", "row-00"])
    expect(page.get_by_role("row", name="row-00")).to_contain_text(f"note={MARKUP} tier=gold")
    for leave in (lambda: (follow(page, "row-00"), page.go_back()), page.reload):
        leave()
        expect(page.get_by_label("Pages")).to_contain_text("Page 2 of 2")
        expect(page.locator("tbody a")).to_have_text(["row-01", "row-00"])
        expect(page.locator("th[aria-sort]")).to_have_attribute("aria-sort", "descending")


def test_a_new_tab_is_signed_in_only_while_another_one_is(browser, cluster):
    viewer = cluster.client("tabs", "viewer")
    with signed_in(browser, link_of(cluster, viewer)) as page:
        context, home = page.context, page.url.partition("#")[0]
        second = context.new_page()
        second.goto(f"{home}#/pools")
        expect(second.get_by_role("heading", level=1)).to_have_text("Pools")
        expect(second.get_by_role("banner")).to_contain_text("key tabs")
        assert context.storage_state() == {"cookies": [], "origins": []}
        button(second, "Account").click()
        button(second, "Sign out").click()
        third = context.new_page()
        third.goto(home)
        for tab in (page, second, third):
            expect(tab.get_by_role("heading", name="Sign in")).to_be_visible()
            assert tab.evaluate("sessionStorage.getItem('curve-token')") is None


def test_the_first_screen_waits_only_for_named_files_that_may_be_cached(browser, cluster):
    link = cluster.curve("dashboard")["url"]
    with signed_in(browser, link) as page:
        loaded = page.evaluate("performance.getEntriesByType('resource').map((each) => each.name)")
        named = page.evaluate("[...document.head.children].map((each) => each.href ?? each.src)")
        assert set(itertools.takewhile(lambda url: "/api/" not in url, loaded)) <= set(named)
        assert not [url for url in named if url and "/volumes/" in url]
        asset = page.request.get(next(url for url in named if url and url.endswith("/app.js")))
        assert asset.headers["content-encoding"] == "gzip"
        assert "immutable" in asset.headers["cache-control"]
        of_another_version = re.sub("/[0-9a-f]{16}/", f"/{'0' * 16}/", asset.url)
        home = link.partition("#")[0]
        for url in (home, of_another_version, f"{home}api/v1/status"):
            assert page.request.get(url).headers["cache-control"] == "no-store"


def test_a_failed_request_is_named_and_repeated_and_its_last_answer_stays(page, tenant):
    tenant.volumes().create("steady", MIB)
    back_up(tenant, "steady@s")
    alert = page.get_by_role("alert").filter(has_text="The metaserver at")
    with failing(page, "session"):
        page.reload()
        expect(alert).to_contain_text("keeps trying to load: session.")
    expect(card(page, "Pools")).to_contain_text("default")
    with failing(page, "pools"):
        expect(alert).to_contain_text("load: pools. It shows the answers of")
        expect(card(page, "Pools")).to_contain_text("default")
    expect(alert).to_have_count(0)
    visit(page, "volumes?name=steady")
    expect(card(page, "Details")).to_be_visible()
    page.route("**/volumes/detail.js", lambda route: route.abort(), times=1)
    with page.expect_event("requestfailed", lambda request: "detail.js" in request.url):
        page.reload()
    expect(names_in(page, "Backups")).to_have_text(["steady@s"])
    with failing(page, "backups"), failing(page, "tasks"):
        button(page, "Refresh").click()
        expect(alert).to_contain_text("load: backups, tasks.")
        expect(names_in(page, "Backups")).to_have_text(["steady@s"])
    expect(alert).to_have_count(0)


def test_a_pool_without_leaders_says_so_and_every_finding_is_whole(page, cluster):
    """Leaves the chunkservers down, so only the test without a quorum follows."""
    pool = card(page, "Pools").get_by_role("row", name="default")
    expect(pool).to_contain_text("ready")
    cluster.crash("chunkserver-1", "chunkserver-2", "chunkserver-3")
    expect(pool).to_contain_text("unavailable")
    page.set_viewport_size({"width": 260, "height": 600})  # few findings are then tall enough
    findings = card(page, "Health").get_by_role("list")
    expect(findings).to_contain_text("ERROR")
    shown, whole = findings.evaluate("list => [list.clientHeight, list.scrollHeight]")
    assert shown == whole > 320
    follow(page, "Pools")
    expect(page.get_by_role("row", name="default")).to_contain_text("copysets have no leader")


def test_without_a_quorum_the_diagnosis_stays_and_the_survivor_is_not_blamed(
    browser, page, cluster, tenant
):
    cluster.root.volumes().create("watched", MIB)
    visit(page, "volumes?name=watched")  # this page has more polls than a browser has connections
    expect(figure(page, "Details", "Size")).to_have_text("1 MiB")
    with signed_in(browser, link_of(cluster, tenant)) as overview:  # with connections of its own
        expect(card(overview, "Pools")).to_contain_text("default")
        cluster.crash(*(each.name for each in cluster.described.metaservers[1:]))
        expect(card(overview, "Findings")).to_contain_text("The metaservers have no quorum")
        for place in (overview.get_by_role("banner"), card(overview, "Health")):
            expect(place.locator(".badge")).to_have_text("Error")
        expect(overview.get_by_role("main")).to_contain_text("served the request in time.")
        expect(overview.get_by_role("main")).not_to_contain_text("cannot be reached")
    expect(card(page, "Findings")).to_contain_text("The metaservers have no quorum")
    expect(page.get_by_role("alert").filter(has_text="conditions")).to_be_visible()
    expect(page.get_by_role("main")).not_to_contain_text("The metaserver at")
    expect(figure(page, "Details", "Size")).to_have_text("1 MiB")
    cluster.crash(cluster.described.metaservers[0].name)
    expect(card(page, "Findings")).to_contain_text(re.compile("As of.*have no quorum"))
