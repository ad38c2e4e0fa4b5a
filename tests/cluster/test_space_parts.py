"""The parts of a pool's used space add up, and deleting one frees what was announced."""

import os
import re
import shlex
import signal
import time

import pytest
from harness.clients.browser import card, chromium, figure, follow, needs_chromium, signed_in
from harness.keyed_cluster import keyed_cluster
from harness.wait import eventually
from playwright.sync_api import expect

from curve_py.base.types import CHUNK_BYTES
from curve_py.errors import ForbiddenError, InvalidError, NotFoundError
from curve_py.service.tokens import issue_token

KIB, MIB = 2**10, 2**20


@pytest.fixture(scope="module")
def site():
    options = ("--metaservers", "1", "--chunkservers", "3", "--store-size", "256MiB")
    with keyed_cluster(*options) as running:
        yield running


@pytest.fixture
def client(site):
    return site.root


def write(client, name, first_mib, end_mib):
    with client.volumes().open(name) as volume:
        for at in range(first_mib, end_mib):
            volume.write(at * MIB, os.urandom(MIB))


def create(client, pool, name, written_mib):
    client.volumes().create(name, "64MiB", pool=pool)
    write(client, name, 0, written_mib)


def pool_used(client, pool):
    return next(each.used_bytes for each in client.pools() if each.name == pool)


def until_parts(client, pool, wanted):
    """`wanted` has the used and the freed MiB by kind and name. Returns the parts by those keys."""

    def look():
        space = client.pool_space(pool)
        sizes = [part.used_bytes for part in space.parts]
        assert sizes == sorted(sizes, reverse=True)
        assert sum(sizes) == sum(space.bytes_by_kind.values()) == space.used_bytes
        parts = {(each.kind, each.name): each for each in space.parts}
        found = {
            key: (each.used_bytes / MIB, each.freed_bytes and each.freed_bytes / MIB)
            for key, each in parts.items()
        }
        return found, space.used_bytes - pool_used(client, pool), parts

    return eventually(look, "the parts", holds=lambda seen: seen[:2] == (wanted, 0))[2]


def run_advice(site, part, verb, **words):
    command = re.search(f"`curve ({verb} [^`]*)`", part.note)[1]
    arguments = [words.get(each, each) for each in shlex.split(command)]
    site.curve(*arguments, *(() if words else ("--yes",)))


def test_each_part_frees_what_it_has_announced(site, client):
    volumes, snapshots = client.volumes(), client.snapshots()
    for pool in ("mixed", "archive"):
        client.create_pool(pool, copyset_count=4, trash_time="1h")
    create(client, "mixed", "db", 5)
    for name in ("db@1", "db@2"):
        snapshots.create(name)
        write(client, "db", 0, 2)
    create(client, "mixed", "web", 6)
    for name in ("web@1", "web@2"):
        snapshots.create(name)
    volumes.delete("web", skip_trash=True)
    create(client, "mixed", "old", 3)
    volumes.delete("old")
    create(client, "mixed", "image", 7)
    snapshots.create("image@1")
    for name in ("a", "b"):
        volumes.clone("image@1", name)
    write(client, "a", 0, 1)
    snapshots.delete("image@1")
    volumes.delete("image", skip_trash=True)
    wanted = {
        ("deleted volume", "image"): (7, None),
        ("deleted volume", "web"): (6, 6),
        ("volume", "db"): (5, 2),
        ("snapshots", "db"): (4, 4),
        ("trash", "old"): (3, 3),
        ("volume", "a"): (1, 1),
    }
    parts = until_parts(client, "mixed", wanted)
    assert "Clones (a, b) keep up to 7 MiB" in parts["deleted volume", "image"].note
    shown = site.curve("pool", "show", "mixed", "--parts", "2")["space"]
    assert [each["name"] for each in shown["parts"]] == ["image", "web"]
    text = site.run("pool", "show", "mixed", "--parts", "2", json=False).stdout
    assert re.search(r"deleted volume +web +6 MiB +6 MiB", text)
    assert "4 more take 13 MiB" in text
    page = site.api(site.client("reader", "viewer", pool="mixed"))(
        "GET /pools/mixed/space?after=1&limit=1"
    ).json()
    assert (page["parts"], page["next"]) == (shown["parts"][1:], 2)

    run_advice(site, parts["deleted volume", "web"], "volume clone", NAME="kept", POOL="archive")
    until_parts(client, "archive", {("volume", "kept"): (6, 6)})
    for key, verb in (
        (("deleted volume", "web"), "snapshot delete"),
        (("trash", "old"), "trash purge"),
        (("snapshots", "db"), "snapshot delete"),
    ):
        used_bytes = pool_used(client, "mixed")
        run_advice(site, parts[key], verb)
        del wanted[key]
        if key == ("snapshots", "db"):
            wanted["volume", "db"] = (5, 5)
        until_parts(client, "mixed", wanted)
        assert used_bytes - pool_used(client, "mixed") == parts[key].freed_bytes
    for name in ("db", "a", "b"):
        volumes.delete(name, skip_trash=True)
    until_parts(client, "mixed", {})


def test_small_writes_holes_clones_and_a_rollback_are_counted(client):
    volumes, snapshots = client.volumes(), client.snapshots()
    client.create_pool("fine", copyset_count=1, trash_time=0)
    create(client, "fine", "f", 4)
    snapshots.create("f@base")
    volumes.clone("f@base", "twig")
    write(client, "f", 0, 3)
    snapshots.create("f@aside")
    snapshots.rollback("f@base")
    write(client, "f", 4, 6)
    snapshots.create("f@later")
    with volumes.open("f") as volume:
        volume.discard(5 * MIB, MIB)
        for block in range(16):
            volume.write(block * 64 * KIB, os.urandom(4 * KIB))
    cells = 1 / 16
    wanted = {("volume", "f"): (5, cells), ("snapshots", "f"): (4 + cells, 4)}
    until_parts(client, "fine", wanted)
    for name in ("f@base", "f@aside", "f@later"):
        snapshots.delete(name)
    wanted = {("volume", "f"): (5, 1 + cells), ("snapshots", "f"): (cells, None)}
    until_parts(client, "fine", wanted)


def test_a_count_that_takes_many_steps_misses_no_chunk(client):
    client.create_pool("wide", copyset_count=1, trash_time=0)
    client.volumes().create("w", 256 * CHUNK_BYTES, pool="wide")
    for step in (1, 2):
        with client.volumes().open("w") as volume:
            for chunk in range(0, 256, step):
                volume.write(chunk * CHUNK_BYTES, os.urandom(64 * KIB))
        client.snapshots().create(f"w@{step}")
    parts = {each.kind: each for each in client.pool_space("wide").parts}
    assert (parts["volume"].used_bytes, parts["snapshots"].freed_bytes) == (16 * MIB, 8 * MIB)


def test_a_new_volume_shows_its_space_before_the_stores_flush(client):
    volume_id = client.volumes().create("new", "64MiB").volume_id
    with client.volumes().open("new") as volume:
        for block in range(32):
            volume.write(block * 64 * KIB, os.urandom(16 * KIB))
    # A follower may not have applied the last write yet.
    assert client.volumes().conditions([volume_id])[0].used_bytes > 1.5 * MIB


def test_copies_are_parts_and_a_key_learns_only_about_its_pool(site, client, tmp_path):
    volumes = client.volumes()
    for pool in ("from", "to"):
        client.create_pool(pool, copyset_count=2, trash_time=0)
    tenant = site.client("tenant", "viewer", pool="to")
    with pytest.raises(ForbiddenError):
        tenant.pool_space("from")
    with pytest.raises(NotFoundError):
        client.pool_space("none")
    with pytest.raises(InvalidError):
        client.pool_space("to", limit=0)
    create(client, "from", "mover", 48)
    client.snapshots().create("mover@1")
    task_id = volumes.move("mover", "to", wait=False).move_id

    def copy_with_stopped_worker():
        site.signal_workers(signal.SIGCONT)
        time.sleep(0.02)
        site.signal_workers(signal.SIGSTOP)
        return [each for each in client.pool_space("to").parts if each.kind == "copy"]

    try:
        (copy,) = eventually(copy_with_stopped_worker, "a part of the copy")
        assert (copy.name, copy.freed_bytes) == ("mover", copy.used_bytes)
        assert f"`curve task cancel {task_id}`" in copy.note
        hidden = tenant.pool_space("to")
        assert "copy" in hidden.bytes_by_kind
        assert not any(each.name or each.volume_id or "task" in each.note for each in hidden.parts)
    finally:
        site.signal_workers(signal.SIGCONT)
    client.transfers().wait(task_id)
    assert volumes.conditions([copy.volume_id])[0].used_bytes > 40 * MIB
    until_parts(client, "from", {})
    until_parts(tenant, "to", {("volume", "mover"): (48, 0)})

    url = f"file://{tmp_path}"
    client.transfers().wait(client.backups().create("mover@1", url).task_id)
    client.backups().restore("mover@1", "back", url, pool="from", rate="1MiB/s")
    (load,) = eventually(lambda: [p for p in client.pool_space("from").parts if p.kind == "copy"])
    assert (load.name, load.freed_bytes) == ("back", load.used_bytes)
    volumes.delete("back", force=True)
    until_parts(client, "from", {})


@needs_chromium
def test_the_dashboard_lists_the_parts_and_sorts_a_pools_volumes_by_use(site, client):
    client.create_pool("shown", copyset_count=2, trash_time=0)
    client.volumes().create("elsewhere", MIB)
    for name, written_mib in (("middle", 2), ("large", 3), ("small", 1), ("gone", 4)):
        create(client, "shown", name, written_mib)
    client.snapshots().create("gone@1")
    client.volumes().delete("gone")
    token = issue_token(site.client("watcher", "viewer").credential.held(), int(time.time()) + 3600)
    link = f"https://{site.described.metaservers[0].http_address}/#token={token}"
    with chromium() as browser, signed_in(browser, link) as page:
        follow(page, "Pools")
        page.get_by_role("link", name="shown", exact=True).click()
        rows = card(page, "Largest parts").locator("tbody tr")
        expect(rows.locator("td:nth-child(2)")).to_have_text(["gone", "large", "middle", "small"])
        expect(rows.first).to_contain_text(re.compile("deleted volume.*4 MiB.*4 MiB"))
        expect(rows.first.locator("code").first).to_have_text("curve snapshot delete gone@1")
        expect(figure(page, "Used space", "Used")).to_have_text("10 MiB")
        page.get_by_role("link", name="Its volumes").click()
        names = page.locator("tbody td.name a")
        expect(names).to_have_text(["middle", "large", "small"])
        for order in (["small", "middle", "large"], ["large", "middle", "small"]):
            page.get_by_role("button", name="Sort by Used").click()
            expect(names).to_have_text(order)
        page.get_by_label("Only one pool").select_option("default")
        expect(names.filter(has_text="elsewhere")).to_have_count(1)
        expect(names.filter(has_text="large")).to_have_count(0)


def test_space_on_stores_that_are_down_is_unknown_and_not_zero(site, client):
    client.create_pool("frail", copyset_count=4, trash_time=0)
    create(client, "frail", "v", 3)
    until_parts(client, "frail", {("volume", "v"): (3, 3)})
    first, *others = site.pids("chunkserver")
    site.crash(first)
    space = client.pool_space("frail")
    assert (space.is_estimate, space.bytes_by_kind) == (False, {"volume": 3 * MIB})
    site.crash(*others)
    space = client.pool_space("frail")
    assert (space.is_estimate, space.bytes_by_kind) == (True, {"unknown": 3 * MIB})
    assert "This is an estimate" in site.run("pool", "show", "frail", json=False).stdout
