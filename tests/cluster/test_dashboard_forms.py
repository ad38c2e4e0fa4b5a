"""The dashboard's forms after refusals and lost answers, with the keyboard, and on a phone."""

import re
import time

import pytest
from harness.clients.browser import button, card, chromium, follow, needs_chromium, signed_in
from harness.keyed_cluster import keyed_cluster
from playwright.sync_api import expect

from curve_py.service.tokens import issue_token

pytestmark = needs_chromium
MIB = 2**20


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with keyed_cluster("--metaservers", "1", "--chunkservers", "3") as running:
        running.root.create_pool("fast", copyset_count=2)
        running.root.repositories().create("vault", tmp_path_factory.mktemp("vault").as_uri())
        yield running


@pytest.fixture(scope="module")
def browser():
    with chromium() as launched:
        yield launched


@pytest.fixture
def page(browser, cluster):
    with signed_in(browser, cluster.curve("dashboard")["url"]) as opened:
        yield opened


def visit(page, route):
    page.goto(f"{page.url.partition('#')[0]}#/{route}")


def send(page, fields=None):
    dialog = page.get_by_role("dialog")
    for label, value in (fields or {}).items():
        dialog.get_by_label(label, exact=True).fill(value)
    dialog.locator("footer button").last.press("Enter")


def refusal(page):
    return page.get_by_role("dialog").get_by_role("alert")


def notice(page):
    return page.get_by_role("status")


def send_and_lose_the_answer(page, path, fields=None):
    def lose(route):
        assert route.fetch().ok
        route.abort()

    page.route(re.compile(f"/api/v1/{path}"), lose, times=1)
    send(page, fields)
    expect(refusal(page)).to_contain_text("may still have been made")


def test_a_policy_of_a_revoked_key_says_so_and_is_adopted(page, browser, cluster):
    policies, leaver = cluster.root.policies(), cluster.client("leaver", "admin")
    leaver.policies().put("left", labels="plan=left", every="1d", backup_to="vault")
    leaver.policies().pause("left")
    cluster.root.keys().revoke("leaver")
    follow(page, "Protection")
    button(page, "Resume left").click()
    send(page)
    expect(refusal(page)).to_contain_text("stays paused, because its key leaver was revoked")
    assert policies.get("left").owner == "leaver"
    page.get_by_label("Adopt all policies and backups of the key leaver").check()
    send(page)
    expect(notice(page)).to_have_text("Adopted and resumed the policy left.")
    assert not policies.get("left").paused

    gone = cluster.client("gone", "provisioner", pool="default")
    gone.policies().put("local", labels="plan=local", every="1d")
    cluster.root.keys().revoke("gone")
    tenant = cluster.client("tenant", "provisioner", pool="default")
    token = issue_token(tenant.credential.held(), int(time.time()) + 3600)
    with signed_in(browser, f"{page.url.partition('#')[0]}#token={token}") as limited:
        follow(limited, "Protection")
        button(limited, "Resume local").click()
        send(limited)
        expect(refusal(limited)).to_contain_text("An admin can adopt it")
        expect(refusal(limited).get_by_role("checkbox")).to_have_count(0)
    button(page, "Resume local").click()
    send(page)
    page.get_by_label("Adopt all policies").check()
    send(page)
    expect(notice(page)).to_have_text("Adopted and resumed the policy local.")
    assert not policies.get("local").paused


def test_a_form_that_is_sent_again_takes_effect_once(page, cluster):
    root = cluster.root
    follow(page, "Volumes")
    button(page, "Create volume").click()
    send_and_lose_the_answer(page, "volumes$", {"Name": "twice", "Size": "10MiB"})
    send(page)
    expect(notice(page)).to_have_text("Created twice with 10 MiB.")

    button(page, "Resize").click()
    send_and_lose_the_answer(page, "volumes/twice/resize", {"New size": "+10MiB"})
    send(page)
    expect(notice(page)).to_have_text("Resized twice to 20 MiB.")
    assert root.volumes().get("twice").size_bytes == 20 * MIB

    # The same words in a new form are a new change.
    button(page, "Resize").click()
    send_and_lose_the_answer(page, "volumes/twice/resize", {"New size": "+10MiB"})
    button(page, "Cancel").click()
    expect(page.locator("dialog")).to_have_count(0)
    button(page, "Resize").click()
    send(page, {"New size": "+10MiB"})
    expect(notice(page)).to_have_text("Resized twice to 40 MiB.")

    button(page, "Snapshot").click()
    send_and_lose_the_answer(page, r"snapshots\?id", {"Name of the snapshot": "empty"})
    send(page)
    expect(notice(page)).to_have_text("Took a snapshot of twice.")

    button(page, "Roll back twice@empty").click()
    confirmation = {"Type “twice” to confirm": "twice"}
    send_and_lose_the_answer(page, "snapshots/.*/rollback", confirmation)
    with root.volumes().open("twice") as volume:
        volume.write(0, b"w" * 4096)
    send(page)
    expect(notice(page)).to_have_text("Rolled back to twice@empty.")
    with root.volumes().open("twice") as volume:
        assert volume.read(0, 4096) == b"w" * 4096


def test_refusals_use_the_words_and_units_of_their_form(page, cluster):
    def refused(action, fields, *texts):
        button(page, action).click()
        send(page, fields)
        for text in texts:
            expect(refusal(page)).to_contain_text(text)
        prose = refusal(page).inner_text()
        for command in refusal(page).locator("code").all_inner_texts():
            assert command.startswith("curve ")
            prose = prose.replace(command, "")
        assert not re.search(r"`|--\w|[a-z]_[a-z]|\d bytes|in the body|VOLUME@", prose), prose
        expect(page.locator("dialog :focus")).to_have_count(1)
        page.keyboard.press("Escape")
        expect(page.locator("dialog")).to_have_count(0)

    volumes = cluster.root.volumes()
    cluster.root.update_pool("default", trash_time="1d")
    volumes.create("worded", MIB)
    volumes.delete("worded")
    cluster.root.update_pool("default", trash_time=0)
    volumes.create("worded", 10 * MIB)
    visit(page, "volumes?name=worded")
    for name in ("before upgrade", "a@b", "a,"):
        allowed = f"'{name}' is no snapshot name: letters, digits"
        refused("Snapshot", {"Name of the snapshot": name}, allowed)
    refused("Resize", {"New size": "1MiB"}, "has 10 MiB and cannot shrink to 1 MiB")
    refused("Resize", {"New size": "10236KiB"}, "10,485,760 B and cannot shrink to 10,481,664 B")
    refused("I/O limits", {"IOPS for reads": "9" * 30}, "“IOPS for reads” should")
    with volumes.open("worded"):
        refused("Delete", {"Type “worded” to confirm": "worded"}, "is attached")
    follow(page, "Trash")
    refused("Restore worded", {}, "under another name.")
    follow(page, "Protection")
    refused("Create policy", {"Name": "p", "Backups to keep": "0"}, "“Backups to keep” should")

    button(page, "Create policy").click()
    send(page, {"Name": "a --name 4096 bytes"})
    expect(refusal(page)).to_contain_text("'a --name 4096 bytes'")


def test_the_end_of_a_move_is_announced_and_keeps_the_focus(page, cluster):
    root = cluster.root
    root.volumes().create("mover", MIB)
    root.snapshots().create("mover@read")
    visit(page, "volumes?name=mover")

    def begin():
        button(page, "Move to pool").press("Enter")
        send(page)
        expect(card(page, "Move to pool fast")).to_be_visible()
        expect(page.locator("main header :focus")).to_have_count(1)

    with root.volumes().open("mover@read"):  # a move does not switch under such a reader
        begin()
        button(page, f"Cancel task {root.volumes().get('mover').move_id}").press("Enter")
        choices = page.get_by_role("dialog").get_by_role("button")
        expect(choices).to_have_text(["Keep the task", "Cancel the task"])
        send(page)
        expect(notice(page)).to_have_text("Cancelled the move of mover to pool fast.")
        expect(card(page, "Move to pool fast")).to_have_count(0)
        expect(page.locator("main :focus")).to_have_count(1)
        begin()
        follow(page, "Pools")
    expect(notice(page)).to_have_text("Moved mover to pool fast.")


def test_the_focus_stays_with_the_pager_on_the_last_page(page, cluster):
    for number in range(51):
        cluster.root.volumes().create(f"paged-{number}", MIB)
    follow(page, "Volumes")
    button(page, "Next").press("Enter")
    expect(button(page, "Next")).to_be_disabled()
    expect(page.get_by_role("navigation", name="Pages")).to_be_focused()
    page.keyboard.press("Tab")
    expect(button(page, "Previous")).to_be_focused()


def test_tables_are_readable_on_a_phone(page, cluster, tmp_path):
    cluster.root.policies().put("nightly", labels="plan=gold", at="02:00", backup_to="vault")
    page.set_viewport_size({"width": 390, "height": 844})
    for view in ("Protection", "Volumes", "Backups", "Tasks", "Overview", "Pools"):
        follow(page, view)
        expect(page.get_by_text("Loading…")).to_have_count(0)
        page.screenshot(path=tmp_path / f"{view}.png", full_page=True)
        for each in page.locator("html, .table").all():
            assert each.evaluate("each => each.scrollWidth <= each.clientWidth"), view

    state = page.locator("td[data-label=State]").first
    assert state.bounding_box()["height"] < 70
    state.get_by_text("Replicas not apart").press("Enter")
    expect(state.get_by_text("two or more replicas")).to_be_visible()

    follow(page, "Protection")
    keeps = card(page, "Policies").get_by_role("row", name="nightly").get_by_text("7 snapshots")
    assert keeps.bounding_box()["height"] < 30
