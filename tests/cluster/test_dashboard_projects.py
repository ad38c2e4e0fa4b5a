"""Projects in the REST API and in the dashboard, for an admin and for a project's key."""

import contextlib
import os
import re
import time

import pytest
from harness.clients.browser import (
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

from curve_py.access.key import Key
from curve_py.client.access.keys import public_half
from curve_py.proto.keys_pb2 import CreateKeyRequest
from curve_py.service.tokens import issue_token

pytestmark = needs_chromium
MIB = 2**20


@pytest.fixture(scope="module")
def cluster():
    with keyed_cluster("--metaservers", "1", "--chunkservers", "3") as running:
        for name in ("fast", "spare"):
            running.root.create_pool(name, copyset_count=1)
        yield running


@pytest.fixture(scope="module")
def api(cluster):
    return cluster.api(cluster.client("boss", "admin"))


@pytest.fixture(scope="module")
def browser():
    with chromium() as launched:
        yield launched


@pytest.fixture
def page(browser, cluster):
    with signed_in(browser, cluster.curve("dashboard")["url"]) as opened:
        yield opened


@contextlib.contextmanager
def page_of_project(browser, cluster, project):
    """Yields the page, and a function that reads the API with the same key."""
    key = Key(f"{project}-key", os.urandom(32), cluster.root.credential.held().trusted)
    request = CreateKeyRequest(
        header={"request_id": os.urandom(16)},
        name=key.name,
        role="provisioner",
        project=project,
        public_key=public_half(key.private_key),
    )
    cluster.root.client.call("CreateKey", request)
    token = issue_token(key, int(time.time()) + 3600)
    address = cluster.curve("dashboard")["url"].partition("#")[0]
    headers = {"Authorization": f"Bearer {token}"}
    with signed_in(browser, f"{address}#token={token}") as page:
        yield page, lambda path: page.request.get(f"{address}api/v1/{path}", headers=headers)


def send(page, **fields):
    dialog = page.get_by_role("dialog")
    for name, value in fields.items():
        dialog.locator(f"[name={name}]").fill(value)
    dialog.locator("footer button").last.click()


def names(items):
    return [each["name"] for each in items]


def test_an_admin_creates_changes_and_deletes_the_first_project(page, cluster, api):
    cluster.root.volumes().create("web.db", 8 * MIB, pool="fast")
    tab = page.get_by_role("navigation", name="Views").get_by_role("link", name="Projects")
    follow(page, "Pools")
    expect(tab).to_have_count(0)
    button(page, "Create project").click()
    send(page, name="web", pools="fast, default", quota="64MiB", max_bandwidth="10MiB")
    expect(page.get_by_role("alert")).to_contain_text("would take over volume 'web.db'")
    assert api("GET /projects/web").status_code == 404
    page.get_by_label("Adopt them").check()
    send(page)
    expect(figure(page, "Use and quotas", "Provisioned")).to_have_text("8 MiB of 64 MiB")
    expect(card(page, "In each pool").locator("tbody tr")).to_contain_text(["fast18 MiB"])

    button(page, "Settings").click()
    send(page, volume_quota="5", default_iops="100", max_bandwidth="none")
    expect(figure(page, "Use and quotas", "Volumes")).to_have_text("1 of 5")
    web = api("GET /projects/web").json()
    assert (web["pools"], web["quota_bytes"]) == (["fast", "default"], 64 * MIB)
    assert (web["default_qos"]["iops"], web["max_qos"]["bandwidth"]) == (100, 0)
    assert api("PATCH /projects/web?created_at_ms=1", {"quota": 0}).status_code == 409

    cluster.root.volumes().create("website", MIB)
    page.get_by_role("link", name="Its volumes").click()
    expect(page.locator("tbody td[data-label=Name]")).to_have_text(["web.db"])
    follow(page, "Projects")
    button(page, "Delete web").click()
    page.get_by_role("dialog").get_by_role("textbox").fill("web")
    send(page)
    expect(page.get_by_role("alert")).to_contain_text("still owns volume 'web.db'")
    assert api("DELETE /volumes/web.db?skip_trash=true").status_code == 204
    send(page)
    expect(page.get_by_text("There is no project.")).to_be_visible()
    follow(page, "Pools")
    expect(tab).to_have_count(0)


def test_the_form_of_a_pool_sets_its_quotas_and_limits(page, api):
    follow(page, "Pools")
    button(page, "Settings spare").click()
    send(page, used_quota="1GiB", volume_quota="3", max_iops="500")
    expect(page.get_by_role("row").filter(has_text="spare")).to_contain_text("at most 3 volumes")
    pool = api("PATCH /pools/spare", {"max_qos": {"bandwidth": "1MiB"}, "volume_quota": 0}).json()
    assert (pool["used_quota_bytes"], pool["volume_quota"]) == (1024 * MIB, 0)
    assert (pool["max_qos"]["iops"], pool["max_qos"]["bandwidth"]) == (500, MIB)
    for bad in ({"used_quota": "much"}, {"max_qos": {"bandwidth": 5}}, {"volume_quota": -1}):
        assert api("PATCH /pools/spare", bad).status_code == 400


def test_a_projects_key_gets_its_own_names_pools_and_controls(browser, cluster, api):
    for name in ("shop", "mail"):
        body = {"name": name, "pools": ["fast", "default"]}
        assert api("POST /projects", body).status_code == 201
        assert api("POST /volumes", {"name": f"{name}.db", "size": MIB}).json()["pool"] == "fast"
    assert api("POST /volumes/mail.db/clone", {"name": "shop.copy"}).status_code == 201
    with page_of_project(browser, cluster, "shop") as (page, read):
        assert read("session").json()["project"] == "shop"
        assert read("status").json()["provisioned_bytes"] == 2 * 3 * MIB
        assert names(read("volumes?sort=name").json()["volumes"]) == ["shop.copy", "shop.db"]
        assert names(read("volumes/shop.copy/family").json()["members"]) == ["shop.copy"]
        assert names(read("projects").json()["projects"]) == ["shop"]
        for other in ("mail", "nobody"):
            assert read(f"volumes?project={other}").status == 403

        failed = []
        page.on("response", lambda answer: answer.ok or failed.append(answer.url))
        for view in page.get_by_role("navigation", name="Views").get_by_role("link").all():
            follow(page, view.inner_text())
            expect(page.get_by_text("Loading…")).to_have_count(0)
            others = re.compile("^(Create (project|pool)|Settings|Delete (shop|fast)$|Drain)")
            expect(page.get_by_role("button", name=others)).to_have_count(0)

        follow(page, "Volumes")
        button(page, "Create volume").click()
        expect(page.get_by_role("dialog").get_by_role("option")).to_have_text(["fast", "default"])
        page.keyboard.type("logs")
        send(page, size="1MiB")
        expect(figure(page, "Details", "Pool")).to_have_text("fast")
        expect(page.get_by_role("heading", level=1)).to_have_text("Volumes / shop.logs")
        assert failed == []


def test_many_projects_come_in_pages(page, api):
    for number in range(60):
        assert api("POST /projects", {"name": f"team{number}"}).status_code == 201
    assert api("POST /volumes", {"name": "team7.db", "size": "1GiB"}).status_code == 201
    follow(page, "Projects")
    cells = page.locator("tbody td[data-label=Name]")
    expect(cells).to_have_count(50)
    button(page, "Next").click()
    expect(cells.last).to_have_text("team59")
    for _ in ("ascending", "descending"):
        button(page, "Sort by Provisioned").click()
    expect(cells.first).to_have_text("team7")
    page.get_by_label("Search projects").fill("M59")
    expect(cells).to_have_text(["team59"])
    assert api("GET /volumes?project=nobody").status_code == 404
