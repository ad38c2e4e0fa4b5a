"""Counts the records of unrelated volumes that each RPC, route and duty reads, at two sizes.

A new RPC or route needs a call in one of the stories. If it has to read more as the cluster grows,
it also needs an entry in MAY_READ, and must not hold the loop meanwhile (`in_slices`).
"""

import asyncio
from collections import Counter

import pytest
from harness.models.bystanders import metered_cluster
from harness.models.metaserver_cluster import CLUSTER
from harness.virtual.simulation import run

from curve_py.proto.meta_pb2 import ATTACH_MODE_EXCLUSIVE, VOLUME_CONTENT_EXT4
from metaserver.api.rpc import RPCS
from metaserver.domain.command import feature_modules

pytestmark = pytest.mark.real_time  # each size has a simulation of its own

GIB = 1 << 30
MAY_READ = {
    # Only the recovery from a disaster, the backup of the metadata, a search, and a count of space.
    "snapshots": {
        "GET /snapshots (label)",
        "GET /pools/{name}/space",
        "AssessLoss",
        "GetHistory",
        "ReadMetadata",
        "duty UsageMeter.run",
    },
    "volumes": {
        "AssessLoss",
        "GetHistory",
        "ReadMetadata",
        "RevokeKey",
        "GET /pools/{name}/space",
        "ListNames (volume)",
        "GET /backups (search)",
        "GET /volumes (search)",
        "GET /trash (label)",
        "GET /volumes (label)",
        "GET /volumes (sort)",
        "GET /volumes (health)",
        "GET /protection (all)",
        "POST /policies",
        "PATCH /policies/{name}",
        "POST /policies/{name}/pause",
        "POST /policies/{name}/resume",
        "DELETE /policies/{name}",
        "duty PolicyKeeper.run",
        "duty Pruning.run",
        "duty Schedules.run",
        "duty UsageMeter.run",
        "duty VolumeMetrics.while_leading",
    },
    # The unfinished ones, of which a cluster at rest has none.
    "tasks": {
        "ReadMetadata",
        "RevokeKey",
        "WorkerHeartbeat",
        "ListNames (task)",
        "GET /status",
        "GET /health",
        "GET /protection (all)",
        "GET /backups (all)",
        "GET /backups (search)",
        "POST /backups/adopt",
        "POST /repositories",
        "GET /repositories/{name}",
        "PATCH /repositories/{name}",
        "DELETE /repositories/{name}",
        "GET /policies",
        "POST /policies",
        "GET /policies/{name}",
        "PATCH /policies/{name}",
        "POST /policies/{name}/run",
        "POST /policies/{name}/pause",
        "POST /policies/{name}/resume",
        "metrics",
        "duty HealthMetrics.while_leading",
        "duty VolumeMetrics.while_leading",
        "duty Workers.supervise",
    },
}
# These count up to their refusal or timeout, because they need a peer, TLS or stored data.
REFUSED = {
    "ChooseHistory",
    "HoldName",
    "LogIn",
    "OrderHost",
    "RenewBackupClaim",
    "RequestStop",
    "RestoreMetadata",
    "StepMirror",
    "UnpublishShare",
    "UseRepository",
    "DELETE /backups/{name}",
    "POST /backups/adopt",
    "POST /backups/restore",
    "POST /chunkservers/maintenance/on",
    "POST /mirrors/{name}/drill",
    "POST /mirrors/{name}/move",
    "POST /mirrors/{name}/resync",
    "POST /shares/{name}/unpublish",
    "POST /volumes/import",
}


async def volumes(rpc, rest, url):
    one = {"volume_id": (await rpc("CreateVolume", name="v", size_bytes=GIB)).id}
    await rpc("RegisterNode", node_id="n", zone="z", volumes_max=1)
    on_node = one | {"node_id": "n", "mode": ATTACH_MODE_EXCLUSIVE}
    await rpc("PublishVolume", **on_node)
    held = (
        await rpc("AttachVolume", holder="agent", steal=False, published=True, **on_node)
    ).attachment
    for call in ("GetVolumeMap", "WatchVolumeMap"):
        await rpc(call, attachment_id=held.id, epoch=held.epoch, **one)
    await rpc("ReportStall", epoch=held.epoch, **one)
    await rpc("ReportDevices", node_id="n")
    await rpc("SetVolumeContent", content=VOLUME_CONTENT_EXT4, **one)
    for call in ("RequestRepair", "BeginRepair", "EndRepair"):
        await rpc(call, **one)
    await rest("DELETE /snapshots/{name}", (await rpc("ListSnapshots", **one)).snapshots[0].name)
    assert [v.name for v in (await rpc("ListVolumes", node_id="n")).volumes] == ["v"]
    await rpc("DetachVolume", attachment_id=held.id, **one)
    await rpc("UnpublishVolume", node_id="n", **one)
    for verb in ("publish", "unpublish"):
        await rest(f"POST /volumes/{{name}}/{verb}", "v", {"node": "n"})
    await rest("POST /snapshots/groups", "", {"snapshots": ["v@g"], "name": "g"})
    assert (await rest("GET /snapshots", group="g", pool="default", label="a!=b"))["snapshots"]
    await rest("DELETE /snapshots/{name}", "v@g")
    for call in ("GetVolume", "GetVolumeUsage", "OpenHeadroom", "ListTransfers"):
        await rpc(call, **one)
    await rpc("TraceVolume", duration_ms=1, **one)
    await rpc("CheckCopyset", copyset_id=(await rpc("ListCopysets", **one)).copysets[0].id, **one)
    for path in ("conditions", "activity"):
        await rest(f"GET /{path}", **one)
    for path in ("snapshots", "protection", "tasks", "backups"):
        await rest(f"GET /{path}", volume="v")
    await rest("POST /snapshots", "", {"name": "v@a"})
    await rest("POST /snapshots/{name}/clone", "v@a", {"name": "c"})
    await rest("POST /snapshots/{name}/offer", "v@a", {"projects": ["*"]})
    assert (await rest("GET /offers"))["offers"]
    await rest("POST /snapshots/{name}/withdraw", "v@a", {"projects": ["*"]})
    await rest("POST /volumes/{name}/clone", "c", {"name": "d"})
    await rest("POST /snapshots/{name}/rollback", "v@a")
    await rest("POST /volumes/{name}/rename", "v", {"name": "w"})
    family = await rest("GET /volumes/{name}/family", "d", after=1, limit=2)
    assert ([each["name"] for each in family["members"]], family["next"]) == (["w@a", "c"], 3)
    await rpc("FlattenVolume", name="d")
    await rpc("CreatePool", name="other", replica_count=3, copyset_count=1)
    moving = await rest("POST /volumes/{name}/move", "w", {"pool": "other"})
    await rpc("StepMove", transfer_id=moving["move_id"])
    await rest("POST /tasks/{task_id}/cancel", str(moving["move_id"]))
    await rpc("DeletePool", name="other")
    await rest("GET /volumes/{name}", "w")
    await rest("GET /volumes/{name}/usage", "w")
    await rest("GET /snapshots/{name}", "w@a")
    await rest("POST /volumes/{name}/resize", "w", {"size": "2GiB"})
    await rest("POST /volumes/{name}/sector-size", "d", {"sector_size": 512})
    await rest("POST /volumes/{name}/acknowledge-loss", "w", {"lost_at_ms": 1})
    await rest("PATCH /volumes/{name}/labels", "w", {"labels": {"a": "b"}})
    await rest("PATCH /volumes/{name}/qos", "w", {"iops": 1000})
    await rest("POST /volumes/{name}/schedules", "w", {"every": "1d", "keep": 1})
    await rest("DELETE /volumes/{name}/schedules", "w", schedule="1d")
    await rest("DELETE /snapshots/{name}", "w@a")
    await rest("PATCH /pools/{name}", "default", {"trash_time": "1d"})
    await rest("DELETE /volumes/{name}", "w")
    assert len((await rpc("ListTrash", name="w")).volumes) == 1
    await rest("POST /trash/{volume_id}/restore", one["volume_id"], {})
    await rest("DELETE /volumes/{name}", "w")
    await rest("DELETE /trash/{volume_id}", one["volume_id"])


async def lists(rpc, rest, url):
    for kind in ("volume", "trash"):
        assert "other-1" in (await rpc("ListNames (volume)", kind=kind)).names
    assert (await rpc("ListNames (task)", kind="task")).names
    assert (await rpc("ListNames", kind="policy")).names == ["all"]
    for prefix in ("", "other-1@"):
        assert (await rpc("ListNames", kind="snapshot", prefix=prefix)).names
    for path in ("volumes", "snapshots", "trash", "tasks"):
        assert (await rest(f"GET /{path}", limit=2))["next"]
    for path in ("status", "health", "session", "events", "chunkservers", "metaservers", "pools"):
        await rest(f"GET /{path}")
    await rest("GET /pools/{name}/space", "default")
    await rest("GET /volumes (search)", search="other-1")
    for path in ("volumes", "snapshots"):
        assert (await rest(f"GET /{path}", pool="default", limit=2))["next"]
        assert not (await rest(f"GET /{path} (label)", label="none"))[path]
    assert not (await rest("GET /trash (label)", label="none"))["volumes"]
    await rest("GET /hosts/{name}", (await rest("GET /hosts"))["hosts"][0]["name"])
    await rest("GET /pools/{name}", "default")
    await rest("GET /volumes (sort)", sort="name", limit=1)
    assert not (await rest("GET /volumes (health)", health="not healthy"))["total"]
    assert (await rest("GET /volumes (health)", health="healthy", limit=1))["next"]
    await rest("GET /protection (all)", limit=1)
    await rest("GET /backups (all)")
    await rest("GET /backups (search)", search="other-1")
    assert not (await rpc("ListSnapshots", only_attached=True)).snapshots
    await rest("POST /pools", "", {"name": "own", "copyset_count": 1})
    await rpc("CreateKey", name="k", role="admin", pool="own", public_key=bytes(range(32)))
    limited = {"header": {"for_key": "k"}}
    for call in ("ListVolumes", "ListTrash", "ListProtection"):
        assert not (await rpc(call, **limited)).volumes
    assert not (await rpc("ListSnapshots", **limited)).snapshots
    assert not (await rpc("ListTrash", name="other-1", **limited)).volumes
    assert not (await rpc("ListTasks", page={"volume_name": "other-1"}, **limited)).transfers
    await rpc("RevokeKey", name="k")
    await rpc("GrowPool", name="own", copyset_count=2)
    await rest("DELETE /pools/{name}", "own")


async def backups(rpc, rest, url):
    await rest("POST /repositories", "", {"name": "r", "url": f"{url}/r"})
    await rest("PATCH /repositories/{name}", "r", {"url": f"{url}/moved"})
    await rest("GET /repositories")
    assert (await rpc("ListNames", kind="repository")).names == ["r"]
    await rest("GET /repositories/{name}", "r")
    await rpc("UnwrapDataKey", name="r")
    await rpc("UseRepository", name="r")
    await rest("DELETE /repositories/{name}", "r")
    await rest("POST /volumes", "", {"name": "b", "size": "1GiB"})
    await rest("POST /snapshots", "", {"name": "b@a"})
    task = (await rest("POST /backups", "", {"snapshot": "b@a", "url": url}))["task_id"]
    assert [t["task_id"] for t in (await rest("GET /tasks", volume="b"))["transfers"]] == [task]
    await rpc("WorkerHeartbeat", worker="w", backups_max=20)
    await rpc("RenewBackupClaim", transfer_id=task, place="0123abcd")
    await rest("GET /tasks/{task_id}", task)
    await rest("POST /tasks/{task_id}/retry", task)
    await rest("POST /tasks/{task_id}/cancel", task)
    await rpc("GetBackupNotes", backups_of="b")
    await rpc("UpdateBackupNotes", url=url, deleted=["b@1"])
    source = {"url": f"{url}/image", "format": "raw", "size_bytes": GIB}
    await rpc("LoadVolume", volume={"name": "loaded", "size_bytes": GIB}, source=source)
    await rest("POST /backups/restore", "", {"name": "x", "backup": "b@a", "url": url})
    await rest("POST /volumes/import", "", {"name": "x", "url": f"{url}/image"})
    await rest("DELETE /backups/{name}", "b@a", url=url)
    await rest("POST /backups/adopt", "", {"volume": "b"})
    await rpc("BreakTies", cluster_id=CLUSTER)
    for call in ("PrepareWorker", "ReportMisses", "ScheduleMetadata", "ReadMetadata"):
        await rpc(call)


async def mirrors(rpc, rest, url):
    await rpc("CreateVolume", name="m", size_bytes=GIB)
    await rpc(
        "CreateMirror", name="m", target={"url": url}, every_seconds=60, volumes=[{"name": "m"}]
    )
    await rest("GET /mirrors")
    assert (await rpc("ListNames", kind="mirror")).names == ["m"]
    await rest("GET /mirrors/{name}", "m")
    for call in ("SyncMirror", "StepMirror"):
        await rpc(call, name="m")
    for verb in ("demote", "promote", "resync", "drill"):
        await rest(f"POST /mirrors/{{name}}/{verb}", "m", {})
    await rest("POST /mirrors/{name}/move", "m", {"repository": f"{url}/moved"})
    await rpc("DisableMirror", name="m", force=True)


async def shares_and_exports(rpc, rest, url):
    node = {"node_id": "n", "address": "127.0.0.2"}
    made = await rpc("CreateShare", name="s", size_bytes=GIB, for_directories=True)
    one = {"volume_id": made.volume_id}
    for call in ("ShareHeartbeat", "FollowShares"):
        await rpc(call, **node)
    await rpc("TakeShare", node_id="n", **one)
    one["directory_id"] = (await rpc("CreateShareDirectory", name="d", size_bytes=4096, **one)).id
    await rpc("ResizeShareDirectory", size_bytes=8192, **one)
    for call in ("PublishShare", "UnpublishShare"):
        await rpc(call, node_id="n", **one)
    await rpc("DeleteShareDirectory", **one)
    await rest("POST /shares", "", {"name": "t", "size": "1GiB"})
    await rest("GET /shares")
    assert (await rpc("ListNames", kind="share")).names == ["s", "t"]
    await rest("GET /shares/{name}", "t")
    await rest("PATCH /shares/{name}", "t", {"allow": ["127.0.0.0/8"]})
    await rest("POST /shares/{name}/resize", "t", {"size": "2GiB"})
    await rest("POST /shares/{name}/unpublish", "t")
    await rest("DELETE /shares/{name}", "t", force=True)
    await rpc("CreateVolume", name="e", size_bytes=GIB)
    gateway = {"name": "g", "instance_id": bytes(range(16)), "address": "127.0.0.2:4420"}
    await rpc("GatewayHeartbeat", listening=True, number=1, **gateway)
    for call in ("CreateExport", "UpdateExport"):
        await rpc(call, name="e", any_host=True)
    await rpc("ListExports")
    assert (await rpc("ListNames", kind="export")).names == ["e"]
    for call in ("GetExport", "DeleteExport"):
        await rpc(call, name="e")
    await rpc("GatewayHeartbeat", stopped=True, number=2, **gateway)
    await rpc("RemoveGateway", name="g")


async def projects(rpc, rest, url):
    await rest("POST /projects", "", {"name": "lab"})
    await rest("PATCH /projects/{name}", "lab", {"volume_quota": 5})
    await rest("GET /projects")
    await rest("GET /projects/{name}", "lab")
    await rest("DELETE /projects/{name}", "lab")


async def policies(rpc, rest, url):
    await rest("POST /policies", "", {"name": "p", "labels": ["none"], "every": "1d", "keep": 1})
    await rest("PATCH /policies/{name}", "p", {"keep": 2})
    await rest("GET /policies")
    assert (await rest("GET /policies/{name}", "all"))["volume_count"]
    await rest("POST /policies/{name}/run", "p")
    await rest("POST /policies/{name}/pause", "p")
    await rest("POST /policies/{name}/resume", "p")
    await rest("DELETE /policies/{name}", "p")


async def servers(rpc, rest, url):
    for call in (
        *("GetNodeStatus", "ListHosts", "ListKeys", "GetTrust", "GetSecurity"),
        *("GetOwnKey", "GetHeardNodes", "ReportFindings", "StartEvents", "ScrubStores", "LogIn"),
        *(
            "GetMemberView",
            "GetHistory",
            "ChooseHistory",
            "TryConnections",
            "ChangeMetaservers",
            "GetLostMounts",
        ),
        *("RecoverCopysets", "RestoreMetadata", "RecordRefusal", "HoldName"),
    ):
        await rpc(call)
    await rpc("EnableFeature", name="pruning")
    await rest("DELETE /session")
    token_id = (await rpc("IssueJoinToken", valid_seconds=600)).token_id
    claim = {"node_id": "new", "public_key": bytes(range(32)), "token_id": token_id}
    await rpc("AdmitNode", check_only=True, **claim)
    for call in ("TakeHostOrder", "OrderHost", "TakeSyncOrders"):
        await rpc(call, node_id="n")
    await rpc("AssessLoss", store_ids=[bytes([n]) * 16 for n in (1, 2, 3)])
    store = b"\x09" * 16
    new = {"cluster_id": CLUSTER, "store_id": store}
    places = {"data_address": "127.0.0.1:1", "admin_address": "127.0.0.1:2", "server": "new"}
    await rpc(
        "RegisterChunkserver",
        zone="z",
        capacity_bytes=GIB,
        features={"supported": 255},
        **new,
        **places,
    )
    await rpc("RequestStop", need=1, holder="h", stopping={"store_ids": [store]})
    await rpc("EndTurn", holder="h")
    for verb in ("on", "off"):
        await rest(f"POST /chunkservers/maintenance/{verb}", "", {"store_ids": [store.hex()]})
    for verb in ("undrain", "drain"):
        await rest(f"POST /chunkservers/{{store_id}}/{verb}", store.hex())
    await rpc("ReportDiskFault", **new)
    await rpc("RemoveChunkserver", store_id=store)
    await rpc("ChangeSecurity")


async def measure(count, directory):
    url = f"file://{directory}"
    with pytest.MonkeyPatch.context() as patch:
        async with metered_cluster(directory, patch) as meter:
            nightly = {"every_seconds": 86400, "keep": 1, "backup": {"url": url}}
            await meter.rpc("SetPolicy", name="all", selector={}, **nightly)
            await meter.add_bystanders(count, url, patch)
            for story in (volumes, lists, backups, mirrors, shares_and_exports):
                await story(meter.rpc, meter.rest, url)
            await meter.scrape()
            await asyncio.sleep(16)  # every duty has a pass
            for story in (projects, policies, servers):
                await story(meter.rpc, meter.rest, url)
            return meter


def test_only_the_listed_calls_read_more_in_a_larger_cluster(tmp_path_factory):
    small, large = (run(measure(count, tmp_path_factory.mktemp("costs"))) for count in (4, 12))
    routes = (route for module in feature_modules("rest") for route in module.router.routes)
    paths = ((each.methods, each.path.removeprefix("/api/v1")) for each in routes)
    known = {*RPCS, *(f"{method} {path}" for methods, path in paths for method in methods)}
    before, after = small.costs, large.costs
    growth = {call: read - before.get(call, Counter()) for call, read in after.items()}
    unlisted = [(call, k) for call in growth for k in growth[call] if call not in MAY_READ[k]]
    assert not known - after.keys() - large.called, "add a call of these to a story"
    assert not unlisted
    assert growth["GetHistory"] == {"volumes": 16, "snapshots": 16}  # the meter sees a full pass
    assert not sorted(large.refused - REFUSED)
