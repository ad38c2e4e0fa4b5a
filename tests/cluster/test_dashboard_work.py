"""Routine work in the dashboard, with keys of several roles, against a real cluster."""

import contextlib
import itertools
import os
import re
import shutil
import time
from functools import partial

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
from harness.image_server import ImageServer, write_raw
from harness.keyed_cluster import keyed_cluster
from harness.mirror_sites import Site, sync
from harness.wait import eventually
from playwright.sync_api import expect

from curve_py.backup.catalog import BackupCatalog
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


def send(page, fields):
    """Fills the open form's fields by their labels, and sends it."""
    dialog = page.get_by_role("dialog")
    for label, value in fields.items():
        field = dialog.get_by_label(label, exact=True)
        is_choice = field.evaluate("field => field.tagName") == "SELECT"
        (field.select_option if is_choice else field.fill)(value)
    dialog.locator("footer button").last.click()


def save(page, action, fields):
    button(page, action).click()
    send(page, fields)
    expect(page.locator("dialog")).to_have_text([])


def refusal(page):
    return page.get_by_role("dialog").get_by_role("alert")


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
    target = {"Repository": "Enter a URL…", "URL": tmp_path.as_uri()}
    kept = {"Snapshots to keep": "3", "Backups to keep (optional)": "5"}
    save(page, "Add schedule", {"Interval": "24 hrs", **target, **kept})
    button(page, "Change 1d").click()
    expect(page.get_by_label("Interval")).to_have_value("1d")
    send(page, {"Snapshots to keep": "4"})
    expect(row(page, "Every 1d 4")).to_be_visible()
    (schedule,) = root.volumes().get("db").schedules
    assert (schedule.every_seconds, schedule.keep, schedule.backup.keep) == (86400, 4, 5)
    confirm(page, "Back up db@good", "Back up")
    expect(row(page, "db@good complete")).to_be_visible()
    confirm(page, "Remove 1d", "Remove")
    assert root.volumes().get("db").schedules == ()
    act(page, "Roll back db@good", "db")
    assert read(root, "db") == b"a" * 4096

    follow(page, "Backups")
    act(page, "Open a repository", tmp_path.as_uri())
    act(page, "Restore db@good", "again")
    assert read(root, "again") == b"a" * 4096
    follow(page, "Tasks")
    expect(row(page, "load again").get_by_text("done")).to_be_visible()
    follow(page, "Backups")
    act(page, "Delete backup db@good", "db")
    expect(row(page, "db@good")).to_have_count(0)
    assert "db@good" not in [each.name for each in BackupCatalog(tmp_path.as_uri()).list()]


def test_an_action_on_several_volumes_names_and_retries_its_failures(page, cluster, tmp_path):
    volumes, names = cluster.root.volumes(), ["many-a", "many-b", "many-c"]
    for name in names:
        volumes.create(name, 2 * MIB)
    cluster.root.snapshots().create("many-b@s")
    follow(page, "Volumes")
    page.get_by_role("searchbox").fill("many-")
    expect(page.locator("tbody a")).to_have_text(names)
    page.get_by_label("Select this page").check()
    act(page, "Label", "tier", "gold")
    assert [volumes.get(name).labels for name in names] == [{"tier": "gold"}] * 3
    page.get_by_label("Select this page").check()
    button(page, "Back up").click()
    send(page, {"Name of the snapshot": "s", "Repository": "Enter a URL…", "URL": "ftp://"})
    expect(refusal(page)).to_contain_text("0 of 3 volumes")
    send(page, {"URL": tmp_path.as_uri()})
    expect(refusal(page).locator("li strong")).to_have_text(["many-b"])
    send(page, {"Name of the snapshot": "t"})
    expect(page.get_by_role("status")).to_have_text("Started the backup of 3 volumes.")
    for task in cluster.root.tasks().transfers[-3:]:
        cluster.root.transfers().wait(task.task_id)
    saved = [each.name for each in BackupCatalog(tmp_path.as_uri()).list()]
    assert saved == ["many-a@s", "many-b@t", "many-c@s"]

    page.get_by_label("Select this page").check()
    button(page, "Delete").click()
    expect(page.get_by_role("dialog")).to_contain_text("many-a will be deleted for good")
    volumes.rename("many-c", "many-d")
    volumes.create("many-c", 2 * MIB)
    with volumes.open("many-a"):
        submit(page, "3 volumes")
        expect(refusal(page).locator("li")).to_contain_text(["attached", "has taken the name"])
    button(page, "Close").click()
    expect(page.get_by_label("Selected volumes")).to_contain_text("2 selected")
    expect(page.locator("tbody a")).to_have_text(["many-a", "many-d", "many-c"])


def test_no_form_takes_protection_away_unasked(page, cluster, tmp_path):
    root = cluster.root
    root.volumes().create("kept", MIB, labels={"plan": "kept"})
    root.snapshots().schedule("kept", "1d", 5, backup_to=tmp_path.as_uri(), keep_backups=30)
    (before,) = root.snapshots().schedules("kept")
    open_volume(page, "kept")
    button(page, "Add schedule").click()
    send(page, {"Interval": "24h", "Snapshots to keep": "2"})
    expect(refusal(page)).to_contain_text("has a schedule '1d' already")
    assert root.snapshots().schedules("kept") == (before,)
    send(page, {"Interval": "10s", "Snapshots to keep": "9"})
    expect(row(page, "Every 10s")).to_be_visible()

    def lower(action, schedule, keep_of):
        eventually(lambda: sum(e.schedule == schedule for e in root.snapshots().list("kept")) > 1)
        button(page, action).click()
        send(page, {"Snapshots to keep": "2"})
        expect(refusal(page)).to_contain_text("The next run will delete")
        page.get_by_label("Accept the loss").check()
        send(page, {"Snapshots to keep": "1"})  # the consent was for another number
        expect(page.get_by_label("Accept the loss")).not_to_be_checked()
        assert keep_of() == 9
        for _ in range(3):  # a further snapshot makes it another loss
            page.get_by_label("Accept the loss").check()
            with page.expect_response(lambda each: each.request.method != "GET") as answer:
                send(page, {})
            if answer.value.ok:
                break
            expect(page.get_by_label("Accept the loss")).not_to_be_checked()
        expect(page.locator("dialog")).to_have_count(0)
        assert keep_of() == 1

    root.policies().put("often", labels="plan=kept", every="10s", keep=9)
    lower("Change 10s", "10s", lambda: root.snapshots().schedules("kept")[0].keep)
    follow(page, "Protection")
    lower("Change often", "policy:often", lambda: root.policies().get("often").keep)

    expect(row(page, "often").first).to_contain_text("1 snapshot,")
    button(page, "Change often").click()
    root.policies().put("often", backup_to=tmp_path.as_uri())
    send(page, {"Snapshots to keep": "3"})  # the form still says that it has no backups
    expect(refusal(page)).to_contain_text("changed or replaced meanwhile")
    assert root.policies().get("often").backup
    root.policies().delete("often")
    root.snapshots().unschedule("kept", ["10s", "1d"])


def test_a_dialog_acts_only_while_what_it_has_said_is_true(page, cluster, tmp_path):
    root, dialog = cluster.root, page.get_by_role("dialog")
    root.create_pool("promised", copyset_count=1, trash_time="1d")
    volume_id = root.volumes().create("told", MIB, pool="promised").volume_id

    def refused(action, statement, change, reason, *typed):
        button(page, action).click()
        expect(dialog).to_contain_text(statement)
        change()
        if typed:
            submit(page, *typed)
        else:
            send(page, {})
        expect(refusal(page)).to_contain_text(reason)
        expect(dialog).to_contain_text(statement)
        button(dialog, "Cancel").click()

    def trash_time(text):
        return lambda: root.update_pool("promised", trash_time=text)

    def move():
        root.volumes().move("told", "default")
        eventually(lambda: root.volumes().get("told").pool == "default")

    def use_again():
        root.trash().restore(volume_id)
        root.volumes().delete("told")

    follow(page, "Volumes")
    page.get_by_label("Select told").check()
    refused("Delete", "trash for 1d", trash_time("none"), "another trash time", "told")
    follow(page, "told")
    snapshot = partial(root.snapshots().create, "told@1")
    refused("Delete", "deletes the volume's data", snapshot, "number of snapshots", "told")
    trash_time("1d")()
    root.volumes().delete("told")
    follow(page, "Trash")
    refused("Purge told", "stays in 1 snapshot", use_again, "deleted again", "told")
    root.trash().restore(volume_id)
    root.snapshots().delete("told@1")
    open_volume(page, "told")
    refused("Delete", "trash for 1d", move, "another trash time", "told")

    root.snapshots().schedule("told", "1d", 5, backup_to=tmp_path.as_uri())
    button(page, "Change 1d").click()
    send(page, {"Repository": "None: only snapshots"})
    expect(refusal(page)).to_contain_text("will no longer back up 'told'")
    button(dialog, "Close").click()
    unschedule = partial(root.snapshots().unschedule, "told", ["1d"])
    refused("Change 1d", "Backups to keep", unschedule, "ended backups meanwhile")

    root.volumes().create("told-1", MIB, labels={"plan": "told"})
    root.policies().create("told", labels="plan=told", every="1d")

    def add():
        root.volumes().create("told-2", MIB, labels={"plan": "told"})
        eventually(lambda: root.policies().get("told").volume_count == 2)

    follow(page, "Protection")
    refused("Pause told", "protecting 1 volume", add, "another number of volumes")
    button(page, "Change told").click()
    send(page, {"Labels": "plan=tlod"})
    expect(refusal(page)).to_contain_text("will no longer protect 2 volumes")
    root.volumes().create("told-3", MIB, labels={"plan": "told"})
    page.get_by_label("Accept the loss").check()
    send(page, {})
    expect(refusal(page)).to_contain_text("will no longer protect 3 volumes")
    page.get_by_label("Accept the loss").check()
    send(page, {})
    expect(dialog).to_have_count(0)
    assert root.policies().get("told").volume_count == 0

    root.policies().delete("told")
    for name in ("told", "told-1", "told-2", "told-3"):
        root.volumes().delete(name)
    root.delete_pool("promised")


def test_no_form_acts_on_another_volume_that_has_taken_the_name(page, cluster, tmp_path):
    root, serial = cluster.root, itertools.count()

    def create():
        root.volumes().create("moving", MIB)
        root.snapshots().schedule("moving", "1d", 5)
        root.snapshots().create("moving@s")
        return root.volumes().get("moving"), root.snapshots().get("moving@s").snapshot_id

    def typed(name):
        return {f"Type “{name}” to confirm": name}

    target = {"Repository": "Enter a URL…", "URL": tmp_path.as_uri()}
    volume, _ = create()
    for action, fields in {
        "Delete": typed("moving"),
        "Resize": {"New size": "+1MiB"},
        "I/O limits": {"IOPS": "100"},
        "Label": {"Key": "a"},
        "Snapshot": {},
        "Back up": target,
        "Clone": {"Name of the clone": "wrong"},
        "Add schedule": {"Interval": "2d", "Snapshots to keep": "1"},
        "Change 1d": {"Snapshots to keep": "1"},
        "Remove 1d": {},
        "Delete moving@s": typed("moving@s"),
        "Roll back moving@s": typed("moving"),
        "Clone moving@s": {"Name of the clone": "wrong"},
        "Back up moving@s": target,
    }.items():
        page.goto(f"{page.url.partition('#')[0]}#/volumes?id={volume.volume_id}")
        expect(page).to_have_url(re.compile(f"name=moving&id={volume.volume_id}$"))
        button(page, action).click()
        root.volumes().rename("moving", f"moved-{next(serial)}")
        volume, snapshot_id = create()
        send(page, fields)
        expect(refusal(page)).to_contain_text("has taken the name 'moving")
        button(page, "Cancel").click()
        assert root.volumes().get("moving") == volume
        assert [each.snapshot_id for each in root.snapshots().list("moving")] == [snapshot_id]


def test_nor_on_another_pool_share_policy_or_repository(page, cluster, tmp_path):
    root = cluster.root
    share = {"name": "twin", "size_bytes": 512 * MIB}
    for view, action, create, delete in (
        (
            "Pools",
            "Delete twin",
            lambda: root.create_pool("twin", copyset_count=1),
            lambda: root.delete_pool("twin"),
        ),
        (
            "Shares",
            "Delete twin",
            lambda: root.client.call("CreateShare", CreateShareRequest(**share)),
            lambda: root.shares().delete("twin", skip_trash=True),
        ),
        (
            "Protection",
            "Delete twin",
            lambda: root.policies().put("twin", labels="none", every="1d"),
            lambda: root.policies().delete("twin"),
        ),
        (
            "Backups",
            "Remove twin",
            lambda: root.repositories().create("twin", tmp_path.as_uri()),
            lambda: root.repositories().delete("twin"),
        ),
    ):
        create()
        follow(page, view)
        button(page, action).click()
        delete()
        create()
        submit(page, "twin")
        expect(refusal(page)).to_contain_text(re.compile("replaced meanwhile|has taken the name"))
        button(page, "Cancel").click()
        delete()  # it fails if the form has deleted the new one


def test_an_image_is_imported_only_from_a_server(page, cluster, tmp_path):
    content = write_raw(tmp_path / "disk.raw", 4)
    follow(page, "Volumes")
    button(page, "Import an image").click()
    with ImageServer(tmp_path) as server:
        for url, cause in (
            (str(tmp_path / "disk.raw"), "curve volume import NAME FILE"),
            (f"s3://images/disk.raw?endpoint={server.url}", "needs credentials"),
            (f"{server.url}/{'x' * 9000}", "Correct that, and try again."),
        ):
            submit(page, "image", url)
            expect(refusal(page)).to_contain_text(cause)
        assert server.requests == []
        submit(page, "image", f"{server.url}/disk.raw")
        expect(figure(page, "Details", "Size")).to_have_text("4 MiB")
        if task_id := cluster.root.volumes().get("image").load_id:
            cluster.root.transfers().wait(task_id)
    with cluster.root.volumes().open("image") as volume:
        assert volume.read(0, len(content)) == content


def test_a_policy_backs_up_a_namespace_to_a_named_repository(page, cluster, tmp_path):
    root = cluster.root
    for name, namespace in (("app-live", "production"), ("app-test", "staging")):
        root.volumes().create(name, 2 * MIB, labels=claim_labels(name, f"{namespace}/app"))
    write(root, "app-live", b"p" * 4096)
    follow(page, "Backups")
    act(page, "Add repository", "offsite", (tmp_path / "mistyped").as_uri())
    act(page, "Change offsite", (tmp_path / "offsite").as_uri())
    follow(page, "Protection")
    page.get_by_role("searchbox").fill("app-")
    expect(button(page, "2 unprotected")).to_be_visible()
    button(page, "Create policy").click()
    send(page, {"Name": "nightly", "Volumes": "some", "Repository": "offsite"})
    expect(refusal(page)).to_contain_text("No pool, namespace or label")
    send(page, {"Namespaces": "production", "Time zone": "Nowhere"})
    expect(refusal(page)).to_contain_text("Nowhere")
    send(page, {"Time zone": "Europe/Berlin", "Verify every (optional)": "1 week"})
    expect(card(page, "Policies")).to_contain_text("Daily at 02:00 Europe/Berlin")
    confirm(page, "Run now nightly", "Run")
    expect(button(page, "1 protected")).to_be_visible()
    expect(card(page, "Volumes").locator("tbody a")).to_have_text(["app-test", "app-live"])
    button(page, "1 protected").click()
    expect(card(page, "Volumes").locator("tbody a")).to_have_text(["app-live"])
    expect(row(page, "app-live")).to_contain_text(re.compile(r"policy nightly(\w+ ago){2}"))
    expect(button(page, "1 unprotected")).to_be_visible()

    save(
        page,
        "Change nightly",
        {"Runs": "cron", "Cron line": "0 2 * * 1-5", "Backups to keep": "30"},
    )
    policy = root.policies().get("nightly")
    assert (policy.cron, policy.time_zone) == ("0 2 * * 1-5", "Europe/Berlin")
    assert (policy.backup.url, policy.backup.keep, *policy.namespaces) == (
        "offsite",
        30,
        "production",
    )
    assert policy.verify_every_seconds == 7 * 86400
    expect(card(page, "Policies")).to_contain_text("30 backups")
    confirm(page, "Pause nightly", "Pause")
    expect(card(page, "Policies")).to_contain_text("paused")
    confirm(page, "Resume nightly", "Resume")
    expect(button(page, "Pause nightly")).to_be_visible()
    follow(page, "app-live")
    expect(row(page, "By policy nightly")).to_be_visible()
    expect(row(page, "By policy nightly").get_by_role("button")).to_have_count(0)
    follow(page, "Backups")
    button(page, "Remove offsite").click()
    submit(page, "offsite")
    expect(refusal(page)).to_contain_text("nightly")
    button(page, "Cancel").click()
    follow(page, "Protection")
    button(page, "Change nightly").click()
    send(page, {"Runs": "every", "Repository": "None: only snapshots"})
    expect(refusal(page)).to_contain_text("will no longer back up")
    page.get_by_label("Accept the loss").check()
    send(page, {})
    expect(page.locator("dialog")).to_have_count(0)
    expect(card(page, "Policies")).to_contain_text(re.compile("Every 1h.*no backups"))
    act(page, "Delete nightly", "nightly")

    follow(page, "Backups")
    follow(page, "offsite")
    catalog = BackupCatalog((tmp_path / "offsite").as_uri())
    backup = catalog.list()[0].name
    act(page, f"Restore {backup}", "restored")
    assert read(root, "restored") == b"p" * 4096
    page.go_back()
    act(page, f"Delete backup {backup}", "app-live")
    assert backup not in [each.name for each in catalog.list()]
    assert cluster.curve("protection", "app-live")["volumes"][0]["backup_at_ms"] == 0
    follow(page, "Backups")
    act(page, "Remove offsite", "offsite")
    assert not root.repositories().list()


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
    refused = cluster.api(cluster.client("keeper", "admin"))(
        f"DELETE /backups/source@1?url={(tmp_path / 'broken').as_uri()}"
    )
    assert (refused.status_code, "stuck" in refused.text) == (409, True)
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
    act(page, "Settings default", "1TiB", "", "2 days")
    expect(row(page, "default")).to_contain_text("1 TiB2doff")
    for locality in ("host", "off"):
        button(page, "Settings default").click()
        page.locator("dialog").get_by_label("Locality").select_option(locality)
        button(page, "Save").click()
        expect(row(page, "default")).to_contain_text(f"1 TiB2d{locality}")
    act(page, "Create pool", "spare")
    act(page, "Settings spare", "7MiB")
    expect(row(page, "spare")).to_contain_text("0 B7 MiB")  # used and free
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
    root.volumes().create("small", MIB // 2)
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
    assert (root.volumes().get("back").size_bytes, list(root.trash().list())) == (MIB // 2, [])


def test_the_dialogs_that_delete_name_the_claim(page, cluster):
    labels = {"kubernetes.claim": "shop/db"}
    cluster.root.volumes().create("claimed", MIB, labels=claim_labels("claimed", "shop/db"))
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


@pytest.fixture(scope="module")
def second_pool(cluster):
    cluster.root.create_pool("fast", copyset_count=2)


@pytest.mark.usefixtures("second_pool")
def test_a_key_is_offered_only_what_it_may_do(browser, cluster):
    cluster.root.volumes().create("seen", MIB)
    viewer = cluster.client("watcher", "viewer")
    with signed_in(browser, link_of(cluster, viewer)) as page:
        expect(page.get_by_role("banner")).to_contain_text("key watcher, viewer")
        follow(page, "Volumes")
        expect(row(page, "seen")).to_be_visible()
        expect(page.get_by_role("checkbox")).to_have_count(0)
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
        expect(button(page, "Resize")).to_be_visible()
        expect(button(page, "Move to pool")).to_have_count(0)


@pytest.mark.usefixtures("second_pool")
def test_a_volume_is_moved_to_another_pool(page, cluster):
    root, move = cluster.root, card(page, "Move to pool fast")
    root.volumes().create("mover", 8 * MIB)
    write(root, "mover", b"m" * MIB)
    root.snapshots().create("mover@read")
    open_volume(page, "mover")
    with root.volumes().open("mover@read"):  # a move does not switch under such a reader
        button(page, "Move to pool").click()
        expect(page.get_by_role("dialog").get_by_role("option")).to_have_text(["fast"])
        send(page, {})
        expect(move).to_contain_text("Snapshot 'mover@read' is attached")
        expect(move).to_contain_text("1 MiB of 1 MiB")
        expect(page.get_by_text("moving to fast")).to_be_visible()
        expect(button(page, "Move to pool")).to_have_count(0)
        task_id = root.volumes().get("mover").move_id
        follow(page, "Tasks")
        expect(row(page, f"{task_id} move mover pool fast")).to_contain_text("is attached")
        confirm(page, f"Retry task {task_id}", "Retry")
        open_volume(page, "mover")
        button(move, f"Cancel task {task_id}").click()
        expect(page.get_by_role("dialog")).to_contain_text("mover stays in its pool")
        send(page, {})
        expect(move).to_have_count(0)
        assert root.transfers().get(task_id).state == "cancelled"
    confirm(page, "Move to pool", "Move")
    expect(figure(page, "Details", "Pool")).to_have_text("fast")
    expect(move).to_have_count(0)
    assert read(root, "mover") == b"m" * 4096

    root.update_pool("fast", trash_time="300d")
    button(page, "Move to pool").click()
    send(page, {})
    expect(refusal(page)).to_contain_text("would be less protected in pool 'default'")
    page.get_by_label("Accept the risk").check()
    send(page, {})
    expect(figure(page, "Details", "Pool")).to_have_text("default")
    root.update_pool("fast", trash_time=0)


@pytest.mark.long
def test_a_mirror_is_drilled_and_switched(browser, tmp_path):
    with Site(tmp_path / "a") as a, Site(tmp_path / "b") as b:
        url = (tmp_path / "repository").as_uri()
        a.volumes.create("v", 16 * MIB)
        a.mirrors.enable(["v"], url, name="m", every="10s")
        with signed_in(browser, a.curve("dashboard")["url"]) as page:
            follow(page, "Mirrors")
            lag = row(page, "m primary").get_by_role("cell").nth(6)
            expect(lag).to_have_text("unknown")
            b.mirrors.follow("m", url)
            sync("m", a, b)
            expect(lag).to_have_text(re.compile(r"^\d"))
            act(page, "Demote m", "m")
            expect(row(page, "m standby")).to_be_visible()
        final = b.mirrors.sync("m")
        with signed_in(browser, b.curve("dashboard")["url"]) as page:
            follow(page, "Mirrors")
            confirm(page, "Drill m", "Clone")
            act(page, "Promote m", "m")
            expect(row(page, "m primary")).to_be_visible()
            expect(page.get_by_role("status")).to_contain_text(f"took round {final.round}, with")
            b.curve("repository", "create", "moved", (tmp_path / "moved").as_uri())
            button(page, "Move m").click()
            send(page, {"Repository": "moved"})
            expect(refusal(page)).to_contain_text("has no mirror")
            shutil.rmtree(tmp_path / "moved")
            (tmp_path / "repository").rename(tmp_path / "moved")
            expect(page.locator("tbody .badge")).to_have_text(re.compile("failing|stopped"))
            send(page, {})
            expect(page.get_by_role("status")).to_have_text("m uses moved.")
        assert sorted(each.name for each in b.volumes.list()) == ["v", "v-drill"]
