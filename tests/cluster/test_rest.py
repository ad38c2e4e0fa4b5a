"""The REST API and `curve dashboard`, against a real cluster and mostly through a follower."""

from __future__ import annotations

import asyncio
import hmac
import json
import re
import subprocess
import sys
import time

import httpx
import hypothesis
import jwt
import pytest
from harness.claims import claim_labels
from harness.cluster import RunningCluster

from curve_py.backup.keys import create_key_file
from curve_py.cli.cluster.dashboard import _reachable
from curve_py.client.core import attachment
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.client.discovery.resolve import resolve
from curve_py.proto import meta_pb2 as pb
from curve_py.service.meta_client import AsyncMetaClient, MetaClient
from curve_py.service.tokens import issue_token
from metaserver.entrypoints.rest.on_demand import OnDemandApi

MIB = 1024**2


class Api:
    def __init__(self, metaserver, token):
        self.name = metaserver.name
        self.root = f"http://{metaserver.http_address}"
        self.headers = {"Authorization": f"Bearer {token}"}
        self.http = httpx.Client(base_url=self.root, timeout=120, trust_env=False)

    def send(self, route, body=None, headers=None, **more):
        method, path = route.split()
        headers = self.headers | (headers or {})
        return self.http.request(method, f"/api/v1{path}", json=body, headers=headers, **more)

    def __call__(self, route, body=None, **more):
        answer = self.send(route, body, **more)
        assert answer.is_success, answer.text
        return answer.content and answer.json()

    def refusal(self, route, body=None, **more):
        return refusal_in(self.send(route, body, **more))

    def pages(self, path, noun, **params):
        after = 0
        while after is not None:
            page = self(f"GET {path}", params=params | {"after": after})
            after = page["next"]
            yield [each["name"] for each in page[noun]]


def refusal_in(answer):
    error = answer.json()["error"]
    assert error["remedy"]
    return f"{answer.status_code} {error['kind']}: {error['message']}"


@pytest.fixture(scope="module")
def cluster(cluster):
    """A copy of the folder's fixture that also has the credentials."""
    running = RunningCluster(cluster.directory)
    running.token = running.run("dashboard", "--token", json=False).stdout.strip()
    running.metaservers, running.credential = resolve(running.directory, None, None)
    running.secret = running.credential.keyring().secret
    return running


@pytest.fixture
def apis(cluster):
    """Of the two followers, then of the leader."""
    with cluster.connect() as client:
        leader = client.status().leader_address
    servers = ClusterDirectory(cluster.directory).load().metaservers
    found = [Api(m, cluster.token) for m in sorted(servers, key=lambda m: m.grpc_address == leader)]
    yield found
    for each in found:
        each.http.close()


@pytest.fixture
def api(apis):
    return apis[0]


def test_a_metaserver_starts_without_the_routes():
    code = "import sys, metaserver.entrypoints.main; print(*sys.modules)"
    loaded = subprocess.check_output([sys.executable, "-P", "-c", code], text=True).split()
    own = [name for name in loaded if "rest" in name.split(".") or name in ("jwt", "fastapi")]
    assert own == ["metaserver.entrypoints.rest", "metaserver.entrypoints.rest.on_demand"]


async def test_an_api_that_cannot_be_loaded_says_so(monkeypatch):
    monkeypatch.setitem(sys.modules, "metaserver.entrypoints.rest.app", None)
    transport = httpx.ASGITransport(OnDemandApi(None, ["unused.invalid:1"], b"", None))
    async with httpx.AsyncClient(transport=transport, base_url="http://unused.invalid") as http:
        assert "cannot load" in refusal_in(await http.get("/"))


def test_every_route_needs_a_valid_token(cluster, api):
    paths = api.http.get("/openapi.json").json()["paths"]
    assert "/api/v1/volumes" in paths
    for path, methods in paths.items():
        for method in methods:
            answer = api.http.request(method, re.sub("{.*}", "1", path), content="{")
            assert refusal_in(answer).startswith("401 unauthenticated")
    later = int(time.time()) + 3600
    key = hmac.digest(cluster.secret, b"curve http tokens", "sha256")
    for token, cause in (
        (issue_token(cluster.secret, 1), "expired"),
        (issue_token(b"another secret", later), "another cluster"),
        (cluster.token[:-5], "incomplete"),
        ("tökén", "incomplete"),
        (jwt.encode({"role": "admin", "exp": later}, None, "none"), "incomplete"),
        (jwt.encode({"role": "admin"}, key), "incomplete"),
        (jwt.encode({"role": "reader", "exp": later}, key), "role"),
    ):
        said = api.refusal("GET /pools", headers={"Authorization": f"Bearer {token}".encode()})
        assert re.match(f"401 .*{cause}", said)


def test_the_link_opens_a_page_that_other_sites_cannot_use(cluster, apis):
    printed = cluster.curve("dashboard")
    assert sorted(printed["addresses"]) == sorted(each.root for each in apis)
    assert printed["url"] == f"{printed['addresses'][0]}/#token={printed['token']}"
    http = apis[0].http
    page = http.get(printed["url"])
    assert page.headers["Content-Type"].startswith("text/html")
    assert page.headers["Content-Security-Policy"].startswith("default-src 'none'")
    assert "Set-Cookie" not in page.headers
    asked = {"Origin": "http://other.invalid", "Access-Control-Request-Method": "POST"}
    answer = http.options("/api/v1/volumes", headers=asked)
    assert "Access-Control-Allow-Origin" not in answer.headers
    for path in ("/assets/%2e%2e/main.py", "/assets/%00", "/assets/" + "x" * 999):
        assert refusal_in(http.get(path)).startswith("404")


def test_the_link_names_an_address_that_a_browser_reaches(cluster):
    assert _reachable("0.0.0.0:7301", "node1:7101") == "node1:7301"
    assert _reachable("[::]:7301", "[fd00::1]:7101") == "[fd00::1]:7301"
    assert _reachable("10.0.0.2:7301", "node1:7101") == "10.0.0.2:7301"
    link = cluster.curve("dashboard", "--address", "localhost:8080")["url"]
    assert link.startswith("http://localhost:8080/#token=")
    assert "1s to 90d" in cluster.run("dashboard", "--valid-for", "91d", json=False).stderr


def test_every_metaserver_shows_a_change_at_once(cluster, apis):
    api = apis[0]
    before = api("GET /status")["provisioned_bytes"]
    api("POST /volumes", {"name": "grown", "size": "1MiB"})
    for size in range(2, 14):
        apis[-1]("POST /volumes/grown/resize", {"size": size * MIB})
        (seen,) = apis[size % 3]("GET /volumes?search=grown")["volumes"]
        assert seen["size_bytes"] == size * MIB
    assert seen == cluster.curve("volume", "show", "grown")["volume"] | {"claim": "", "nodes": []}
    assert api("GET /status")["provisioned_bytes"] == before + 3 * 13 * MIB
    assert api("GET /volumes/grown/usage")["allocated_bytes"] == 0
    assert api.refusal("POST /volumes", {"name": "grown", "size": MIB}).startswith("409 exists")
    api("PATCH /volumes/grown/qos", {"iops": 500})
    limits = api("PATCH /volumes/grown/qos", {"bandwidth": "10MiB"})["qos"]
    assert (limits["iops"], limits["bandwidth"]) == (500, 10 * MIB)
    api("DELETE /volumes/grown")
    assert api.refusal("GET /volumes/grown") == "404 not_found: There is no volume 'grown'."


def test_search_by_name_claim_and_node(cluster, api):
    with MetaClient(cluster.metaservers, cluster.secret) as client:
        for n in range(5):
            labels = claim_labels(f"pvc-{n}", f"shop/orders-{n}")
            request = pb.CreateVolumeRequest(name=f"pvc-{n}", size_bytes=MIB, labels=labels)
            last = client.call("CreateVolume", request)
        client.call("RegisterNode", pb.RegisterNodeRequest(node_id="worker-7", zone="default"))
        mode = pb.ATTACH_MODE_EXCLUSIVE
        request = pb.PublishVolumeRequest(volume_id=last.id, node_id="worker-7", mode=mode)
        client.call("PublishVolume", request)
    assert list(api.pages("/volumes", "volumes", search="Shop/Orders-3")) == [["pvc-3"]]
    (found,) = api("GET /volumes?search=worker-7")["volumes"]
    assert (found["claim"], found["nodes"]) == ("shop/orders-4", ["worker-7"])
    assert api("GET /volumes?search=pvc-&limit=1")["total"] == 5
    pages = api.pages("/volumes", "volumes", search="pvc-", limit=2)
    assert next(pages) == ["pvc-0", "pvc-1"]
    api("DELETE /volumes/pvc-1")
    assert list(pages) == [["pvc-2", "pvc-3"], ["pvc-4"]]
    assert api.refusal("DELETE /volumes/pvc-4").startswith("409 conflict")
    api("DELETE /volumes/pvc-4?force=true")


def test_the_family_outlives_its_root(api):
    def family(name):
        members = api(f"GET /volumes/{name}/family")["members"]
        names = {each["id"]: each["name"] + " (deleted)" * each["deleted"] for each in members}
        return {names[each["id"]]: names.get(each["parent_id"]) for each in members}

    api("POST /volumes", {"name": "root", "size": MIB})
    for name in ("root@a", "root@b"):
        assert api("POST /snapshots", {"name": name})["volume"] == "root"
    assert list(api.pages("/snapshots", "snapshots", volume="root", limit=1)) == [
        ["root@a"],
        ["root@b"],
    ]
    api("DELETE /snapshots/root@b")
    api("POST /snapshots/root@a/clone", {"name": "child"})
    api("POST /volumes/child/clone", {"name": "leaf"})
    assert api("POST /snapshots/root@a/rollback")["name"] == "root"
    assert api("GET /snapshots/root@a")["clone_count"] == 1
    clones = {"child": "root@a", "leaf": "child"}
    assert family("root") == family("leaf") == {"root": None, "root@a": "root"} | clones
    api("DELETE /volumes/root")
    api("POST /volumes", {"name": "root", "size": MIB})
    assert family("leaf") == {"root (deleted)": None, "root@a": "root (deleted)"} | clones
    assert family("root") == {"root": None}


def test_shares_pools_and_chunkservers(api):
    api(
        "POST /pools",
        {"name": "second", "replica_count": 1, "copyset_count": 1, "accept_risk": True},
    )
    assert ["second"] in api.pages("/pools", "pools", limit=1)
    api("POST /shares", {"name": "files", "size": "1GiB"})
    changed = api("PATCH /shares/files", {"allow": ["127.0.0.0/8"]})
    assert changed["allowed_networks"] == ["127.0.0.0/8"]
    assert api("POST /shares/files/resize", {"size": "2GiB"})["size_bytes"] == 2048 * MIB
    assert "files" in next(api.pages("/shares", "shares"))
    api("DELETE /shares/files")
    assert api.refusal("GET /shares/files").startswith("404")
    assert list(map(len, api.pages("/chunkservers", "chunkservers", limit=2))) == [2, 1]
    store_id = api("GET /chunkservers")["chunkservers"][0]["store_id"]
    assert "only 2 are in service" in api.refusal(f"POST /chunkservers/{store_id}/drain")
    assert api(f"POST /chunkservers/{store_id}/undrain")["life"] == "in_service"


def test_lists_are_narrowed_as_by_the_commands(cluster, api):
    def names(path, **params):
        pages = api.pages(f"/{path}", "volumes" if path == "trash" else path, limit=1, **params)
        return [name for page in pages for name in page]

    lone = {"replica_count": 1, "copyset_count": 1, "accept_risk": True, "trash_time": "1d"}
    (store_id,) = api("POST /pools", {"name": "narrow", **lone})["store_ids"]
    for name, pool, tier in (
        ("n0", "narrow", "gold"),
        ("n1", "default", "gold"),
        ("n2", "narrow", "tin"),
        ("n3", "narrow", "gold"),
    ):
        api("POST /volumes", {"name": name, "size": MIB, "pool": pool})
        api(f"PATCH /volumes/{name}/labels", {"labels": {"tier": tier}})
        api("POST /snapshots", {"name": f"{name}@n", "labels": {"tier": tier}})
    gold = {"pool": "narrow", "label": "tier=gold"}
    printed = cluster.curve("volume", "list", "--pool", "narrow", "--label", "tier=gold")["volumes"]
    assert names("volumes", **gold) == [each["name"] for each in printed] == ["n0", "n3"]
    assert names("volumes", label=["tier", "tier!=gold"]) == ["n2"]
    assert names("volumes", label="tier,tier!=tin", sort="name", descending=True)[0] == "n3"
    assert api("GET /volumes?pool=narrow&limit=1")["total"] == 3
    assert names("snapshots", **gold) == ["n0@n", "n3@n"]
    assert names("snapshots", volume="@n", pool="default") == ["n1@n"]
    for name in ("n0", "n1", "n2", "n3"):
        api(f"DELETE /volumes/{name}")
    assert names("trash", **gold) == ["n0", "n3"]
    assert names("trash", pool="narrow") == ["n0", "n2", "n3"]
    assert names("snapshots", volume_deleted=True, label="tier=tin") == ["n2@n"]
    api("POST /shares", {"name": "n4", "size": "1GiB"})
    assert names("shares", pool="default", label="tier!=tin") == ["n4"]
    assert names("shares", pool="narrow") == names("shares", label="tier") == []
    api("DELETE /shares/n4")
    (server,) = api("GET /chunkservers?pool=narrow")["chunkservers"]
    assert server["store_id"] == store_id
    for path in ("volumes", "snapshots", "shares", "trash", "mirrors", "chunkservers"):
        assert api.refusal(f"GET /{path}?pool=wide") == "404 not_found: There is no pool 'wide'."
    for path in ("volumes", "snapshots", "shares", "trash"):
        for label, cause in (("", "no key"), ("a=*", "pattern"), ("a," * 64 + "a", "at most 64")):
            assert re.match(f"400 .*{cause}", api.refusal(f"GET /{path}?label={label}"))


def test_one_pool_and_the_hosts(cluster, api):
    pool = api("GET /pools/default")
    assert pool.keys() == cluster.curve("pool", "show")["pool"].keys()
    assert pool["name"] == "default"
    assert pool["used_bytes"] >= 0
    assert pool["free_bytes"] > 0
    assert api.refusal("GET /pools/none") == "404 not_found: There is no pool 'none'."
    printed = cluster.curve("host", "list")["hosts"]
    assert list(api.pages("/hosts", "hosts", limit=1)) == [[each["name"]] for each in printed]
    unused = {"used_bytes": 0, "capacity_bytes": 0}  # they change meanwhile
    assert api(f"GET /hosts/{printed[0]['name']}") | unused == printed[0] | unused
    assert api.refusal("GET /hosts/none") == "404 not_found: There is no host 'none'."


def test_publishing(cluster, api, monkeypatch):
    def published(node, **more):
        volume = api("POST /volumes/given/publish", {"node": node, **more})
        return {each["node_id"]: each["mode"] for each in volume["publications"]}

    volume_id = api("POST /volumes", {"name": "given", "size": MIB})["volume_id"]
    assert "no node 'a'" in api.refusal("POST /volumes/given/publish", {"node": "a"})
    with MetaClient(cluster.metaservers, cluster.secret) as client:
        for node in "ab":
            client.call("RegisterNode", pb.RegisterNodeRequest(node_id=node, zone="default"))
        assert published("a") == published("a") == {"a": "exclusive"}
        assert api.refusal("POST /volumes/given/publish", {"node": "b"}).startswith("409 conflict")
    on_node = {"node_id": "a", "mode": pb.ATTACH_MODE_EXCLUSIVE, "published": True}
    as_agent = pb.AttachVolumeRequest(name="given", holder="agent", steal=False, **on_node)
    monkeypatch.setattr(attachment, "attach_request", lambda *_, **__: as_agent)
    unpublish, forced = "POST /volumes/given/unpublish", {"force": True}
    with cluster.connect() as client, client.volumes().open("given"):
        assert api.refusal(unpublish).startswith("409 conflict: Volume 'given' is in use by agent")
        assert api.refusal(unpublish, {"node": "", **forced}).startswith("400")
        assert "Another volume" in api.refusal(unpublish, forced, params={"id": volume_id + 1})
        assert api(unpublish, forced, params={"id": volume_id}) == {"nodes": ["a"]}
    assert api.refusal(unpublish) == "404 not_found: Volume 'given' is not published."
    published("a", mode="read_only")
    assert published("b", mode="read_only") == {"a": "read_only", "b": "read_only"}
    assert api(unpublish, {"node": "b"}) == {"nodes": ["b"]}
    assert api("GET /volumes/given")["nodes"] == ["a"]
    api("DELETE /volumes/given?force=true")


def test_a_group_of_snapshots(api):
    def members(group):
        return next(api.pages("/snapshots", "snapshots", group=group))

    for name in ("table", "log"):
        api("POST /volumes", {"name": name, "size": MIB})
    both = ["table@g", "log@g"]
    assert api.refusal("POST /snapshots/groups", {"snapshots": [*both, "no@g"]}).startswith("404")
    assert api.refusal("POST /snapshots/groups", {"snapshots": ["table"]}).startswith("400")
    assert api("POST /snapshots/groups", {"snapshots": both, "name": "night"})["name"] == "night"
    later = api("POST /snapshots/groups", {"snapshots": ["table@h", "log@h"]})
    assert members("night") == both
    assert members(later["name"]) == [each["name"] for each in later["snapshots"]] != []


def test_bad_requests_are_told_their_mistake(api):
    as_json = {"Content-Type": "application/json"}
    for content, expected in (
        ('{"name": "v"}', "400 invalid: 'size' in the body"),
        ('{"name": "v", "size": true}', "400 invalid: 'size' in the body"),
        ('{"name": "v", "size": "big"}', "400 invalid: 'big' is not a size"),
        ('{"name": "v", "size": 4096, "pol": "x"}', "400 invalid: 'pol' in the body"),
        ('{"name": "\\ud800", "size": 4096}', "400 invalid: 'name' in the body"),
        ('{"name": "<b>", "size": 4096}', "400 invalid: '<b>' is no volume name"),
        ("{", "400 invalid: The body must be a JSON object"),
        ("[" * 50_000, "400 invalid"),
        (" " * 65_537, "413 invalid"),
        (iter([b" " * 40_000] * 2), "413 invalid"),  # chunked, so without a length
    ):
        assert api.refusal("POST /volumes", content=content, headers=as_json).startswith(expected)
    assert "application/json" in api.refusal("POST /volumes", data={"name": "v"})
    assert api.refusal("GET /volumes?limit=501").startswith("400 invalid: 'limit' in the query")
    assert api.refusal("GET /nothing").startswith("404 not_found")
    assert api.refusal("PUT /status").startswith("405 invalid")


def back_up(cluster, api, snapshot, url, **more):
    api("POST /snapshots", {"name": snapshot})
    task_id = api("POST /backups", {"snapshot": snapshot, "url": url}, **more)["task_id"]
    with cluster.connect() as client:
        client.transfers().wait(task_id)
    assert api(f"GET /tasks/{task_id}") in api("GET /tasks")["transfers"]


def test_backup_and_restore(cluster, api, tmp_path):
    url, data = (tmp_path / "backups").as_uri(), b"kept" * 1024
    with cluster.connect() as client:
        client.volumes().create("kept", MIB, labels=claim_labels("kept", "a/b") | {"tier": "gold"})
    with cluster.connect() as client, client.volumes().open("kept") as volume:
        volume.write(0, data)
    for snapshot in ("kept@a", "kept@b"):
        back_up(cluster, api, snapshot, url)
    pages = api.pages("/backups", "backups", volume="kept", limit=1)
    assert sorted(pages) == [["kept@a"], ["kept@b"]]
    cursor = api("GET /backups", params={"url": url, "limit": 1})["next_cursor"]
    last = api("GET /backups", params={"url": url, "cursor": cursor})
    assert ([each["name"] for each in last["backups"]], last["next_cursor"]) == (["kept@b"], None)
    assert "cursor" in api.refusal("GET /backups", params={"url": f"{url}2", "cursor": cursor})
    after = cluster.curve("backup", "list", "--from", url, "--limit", "1")["next"]
    last = cluster.curve("backup", "list", "--from", url, "--after", after)
    assert ([each["name"] for each in last["backups"]], last["next"]) == (["kept@b"], None)
    actions = {each["action"] for each in api("GET /events?search=kept@")["events"]}
    assert actions & {"backup.create", "volume.attach", "volume.detach"} == {"backup.create"}
    restored = api("POST /backups/restore", {"backup": "kept@b", "url": url, "name": "back"})
    with cluster.connect() as client, client.volumes().open("back") as volume:
        assert volume.read(0, len(data)) == data
        client.transfers().wait(restored["load_id"])
    again = cluster.curve("backup", "restore", "kept@b", "again", "--from", url, "--wait")
    assert restored["labels"] == again["volume"]["labels"] == {"tier": "gold"}
    (tmp_path / "backups").rename(tmp_path / "moved")
    (searched,) = api("GET /backups?volume=kept")["repositories"]
    assert (searched["url"], searched["error"]["kind"]) == (url, "not_found")


def test_stored_credentials_serve_only_their_repository(cluster, api, minio, tmp_path):
    url, other = minio.url(minio.new_bucket()), minio.url(minio.new_bucket())
    create_key_file(key_file := tmp_path / "key")
    api("POST /volumes", {"name": "safe", "size": MIB})
    with cluster.connect() as client:
        client.snapshots().schedule("safe", "300d", 1, backup_to=url, key_file=key_file)
        client.snapshots().create("safe@early")
        assert "has a key" in api.refusal("POST /backups", {"snapshot": "safe@early", "url": url})
        client.repositories().create("safe", url, key_file=key_file)
        back_up(cluster, api, "safe@a", url)
        client.repositories().delete("safe")
    restore = {"backup": "safe@a", "url": url, "name": "unsafe"}
    assert "is encrypted" in api.refusal("POST /backups/restore", restore)

    own = {"S3-Access-Key-Id": minio.access_key, "S3-Secret-Access-Key": minio.secret_key}
    back_up(cluster, api, "safe@b", other, headers=own)
    assert len(api("GET /backups", params={"url": other}, headers=own)["backups"]) == 1
    assert "one repository" in api.refusal("GET /backups", headers=own)
    # The same server under another name would accept the stored credentials if it got them.
    for elsewhere in (other, url.replace("127.0.0.1", "localhost")):
        said = api.refusal("POST /backups", {"snapshot": "safe@a", "url": elsewhere})
        assert said.startswith("403 unauthenticated: The cluster keeps no credentials")
    listed = api("GET /backups?volume=safe")
    assert "safe@a" in [each["name"] for each in listed["backups"]]
    assert [bool(each["error"]) for each in listed["repositories"]] == [False, True]
    assert minio.secret_key not in json.dumps([listed, api("GET /tasks"), api("GET /volumes/safe")])
    api("DELETE /volumes/safe")


@pytest.mark.timeout(1200)
@pytest.mark.parametrize("examples", [3, pytest.param(30, marks=pytest.mark.long)])
def test_generated_requests_get_documented_answers(api, tmp_path, monkeypatch, examples):
    monkeypatch.chdir(tmp_path)  # for the caches of the two libraries
    import schemathesis
    from schemathesis import checks

    checks.load_all_checks()
    wanted = [
        checks.not_a_server_error,
        checks.status_code_conformance,
        checks.content_type_conformance,
        checks.response_schema_conformance,
    ]
    url = (tmp_path / "backups").as_uri()
    # No generated value may name a place that a server would contact, write to or listen on.
    pinned = {"url": url, "backup_to": url, "floating_address": ""}

    def send(case):
        hypothesis.assume(not isinstance(case.body, bytes | str))  # raw text cannot be pinned
        if isinstance(case.body, dict):
            case.body = {key: pinned.get(key, value) for key, value in case.body.items()}
            if case.path.endswith("/pools"):
                case.body |= {"copyset_count": 1, "auto_grow": False}
        if "/backups" in case.path and case.method != "POST":
            case.query = {**(case.query or {}), "url": url}
        case.call_and_validate(base_url=api.root, headers=api.headers, checks=wanted, timeout=120)

    for result in schemathesis.openapi.from_url(f"{api.root}/openapi.json").get_all_operations():
        operation = result.ok()
        if operation.label == "DELETE /api/v1/session":
            continue  # every later request with this token would be refused
        for mode in schemathesis.GenerationMode:
            if mode.is_negative and not (operation.body or operation.query):
                continue
            hypothesis.settings(
                max_examples=examples,
                derandomize=True,
                deadline=None,
                phases=[hypothesis.Phase.generate],
                suppress_health_check=list(hypothesis.HealthCheck),
            )(hypothesis.given(operation.as_strategy(mode))(send))()


@pytest.mark.long
async def test_ten_thousand_volumes_are_each_listed_once(cluster, api):
    names = [f"many-{n:05}" for n in range(10_000)]
    async with AsyncMetaClient(cluster.metaservers, cluster.secret) as client:
        for first in range(0, len(names), 50):
            wanted = (pb.CreateVolumeRequest(name=n, size_bytes=MIB) for n in names[first:][:50])
            await asyncio.gather(*(client.call("CreateVolume", each) for each in wanted))
    pages = api.pages("/volumes", "volumes", search="many-", limit=500)
    assert sorted(name for page in pages for name in page) == names


@pytest.mark.long
def test_a_survivor_answers_and_serves_nothing_stale(cluster, apis):
    survivor, second, leader = apis
    try:
        cluster.crash(leader.name)
        survivor("POST /volumes", {"name": "later", "size": MIB})
        assert second("GET /volumes?search=later")["total"] == 1
        cluster.crash(second.name)
        assert cluster.curve("dashboard")["addresses"] == [survivor.root]
        assert survivor("GET /health")["health"] == "ERROR"
        assert survivor.refusal("GET /volumes").startswith("503 unavailable")
    finally:
        cluster.up()
