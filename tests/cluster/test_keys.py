"""What each role may do on a real strict cluster, and what the events say about it."""

from __future__ import annotations

import importlib
import os
import pkgutil
import re
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import partial

import grpc
import pytest
from google.protobuf.message_factory import GetMessageClass
from harness.keyed_cluster import keyed_cluster
from harness.nodes.stalls import stalled
from harness.wait import eventually

from curve_py import proto
from curve_py.access.key import Role
from curve_py.client.core.calls import run
from curve_py.client.events import operations as events
from curve_py.errors import (
    CurveError,
    FencedError,
    ForbiddenError,
    NotFoundError,
    UnauthenticatedError,
)
from curve_py.proto import meta_pb2 as pb
from curve_py.service.channel import SignedChannel
from curve_py.service.rpc_errors import from_rpc_error

MIB = 1024**2
EXCLUSIVE, READ_ONLY = pb.ATTACH_MODE_EXCLUSIVE, pb.ATTACH_MODE_READ_ONLY
# A small letter is the role with a limit to one pool.
ROLES = {role[0].upper(): role for role in Role} | {"a": "admin", "p": "provisioner", "v": "viewer"}
RPCS = {
    "AaPpVvNSGW": """GetNodeStatus GetMemberView GetClusterInfo GetTrust GetOwnKey ListChunkservers
        ListPools ListCopysets GetVolume HoldName ListNames""",
    "AaPpVv": """GetClusterStatus GetSecurity GetActivity GetVolumeUsage ListMetaservers ListTasks
        ListRepositories GetRepository UseRepository
        ListOffers ListPolicies ListProtection EndToken
        ListTransfers ListTrash ListShares ListExports ScrubStores GetMirror
        ListMirrors GetHealth GetPoolSpace GetProject ListProjects""",
    "APV": "ListEvents ListKeys",
    "AaPpVvW": "GetSnapshot ListSnapshots GetBackupNotes",
    "AaPpVvN": "GetVolumeConditions GetShare GetExport ListVolumes",
    "AaPp": """CreateVolume CloneVolume LoadVolume CreateBackup UpdateSchedules SetVolumeQos
        SetPolicy PausePolicy ResumePolicy RunPolicy DeletePolicy LabelVolume RequestRepair
        RenameVolume DeleteVolume RestoreVolume PurgeVolume PublishVolume UnpublishVolume
        CreateExport UpdateExport DeleteExport CreateSnapshots DeleteSnapshot RollbackVolume
        UpdateOffers
        FlattenVolume CancelTransfer RetryTransfer PrepareWorker CreateShare UpdateShare
        UnwrapDataKey PublishShare UnpublishShare CreateShareDirectory ResizeShareDirectory
        DeleteShareDirectory SetSectorSize CreateMirror SyncMirror DemoteMirror PromoteMirror
        ResyncMirror DisableMirror DrillMirror MoveVolume AcknowledgeLoss""",
    "AaPpNS": "ResizeVolume SetVolumeContent BeginRepair EndRepair",
    "AaNS": "OpenHeadroom",
    "Aa": "CheckCopyset TraceVolume",
    "AaPpNGW": "AttachVolume DetachVolume GetVolumeMap WatchVolumeMap ReportStall",
    "AN": "RegisterNode FollowShares TakeSyncOrders TakeHostOrder ReportDevices",
    "AS": "ShareHeartbeat TakeShare",
    "AG": "GatewayHeartbeat",
    "AaPpW": "UpdateBackupNotes",
    "AW": "WorkerHeartbeat RenewBackupClaim StepMirror StepMove",
    "A": """CreatePool GrowPool UpdatePool DeletePool RecoverCopysets StartEvents DrainChunkserver
        AssessLoss GetHistory ChooseHistory PutRepository DeleteRepository
        RemoveChunkserver SetMaintenance RemoveGateway ChangeMetaservers ScheduleMetadata
        ReadMetadata RestoreMetadata CreateKey RevokeKey ChangeSecurity IssueJoinToken
        EnableFeature AdoptBackups OrderHost ListHosts RequestStop EndTurn TryConnections
        PutProject DeleteProject""",
    "": """RegisterChunkserver Heartbeat ReportDiskFault ReportMisses BreakTies
        RecordRefusal GetKeyringState
        InstallKeyring AdmitNode GetHeardNodes GetLostMounts ReportFindings""",
}
CHUNKSERVER_RPCS = """SetPeers FormCopysets FenceVolume DeleteVolume GetStoreStatus JoinCopysets
    ChangeMembers RemoveReplica WriteOffMembers TransferLeader SetLimits Scrub CheckVolume
    TraceWrites GetVolumeSpace OpenStoreHeadroom EnableFeatures ChangeLayers ListLayerNames
    CountSpace ChangeIds ReadMetadataCopy WriteMetadataCopy AskForHeartbeat ObeyTies
    GetSnapshotSpace DescribeCopyset TakeIoCounters GetKeyringState InstallKeyring"""
ROUTES = {
    "AaPpVv": """get_status get_health get_activity list_pools list_chunkservers list_volumes
        list_repositories get_repository list_policies get_policy list_protection
        get_family get_volume get_volume_usage list_snapshots get_snapshot list_backups get_task
        list_tasks list_shares get_share list_trash list_mirrors get_mirror get_session end_session
        get_conditions list_metaservers get_pool get_pool_space list_hosts get_host
        list_projects""",
    "APV": "list_events get_project",
    "AaPp": """create_volume delete_volume rename_volume resize_volume set_volume_qos clone_volume
        create_policy update_policy run_policy delete_policy pause_policy resume_policy
        label_volume move_mirror move_volume acknowledge_loss
        create_snapshot delete_snapshot clone_snapshot roll_back create_backup restore_backup
        cancel_task create_share update_share resize_share delete_share restore_volume
        purge_volume set_sector_size demote_mirror promote_mirror resync_mirror drill_mirror
        set_schedule remove_schedule retry_task publish_volume unpublish_volume unpublish_share
        create_snapshot_group""",
    "A": """create_pool update_pool delete_pool drain_chunkserver undrain_chunkserver
        create_repository update_repository delete_repository
        create_project update_project delete_project
        begin_maintenance end_maintenance adopt_backups delete_backup import_volume""",
}
SERVICES = {
    name: service
    for module in pkgutil.iter_modules(proto.__path__, "curve_py.proto.")
    if module.name.endswith("_pb2")
    for name, service in importlib.import_module(module.name).DESCRIPTOR.services_by_name.items()
}


@pytest.fixture(scope="module")
def cluster():
    with keyed_cluster() as running:
        running.root.create_pool("own", copyset_count=1)
        yield running


@pytest.fixture(scope="module")
def clients(cluster):
    return {
        letter: cluster.client(letter, role, pool="own" * letter.islower())
        for letter, role in ROLES.items()
    }


def by_name(table):
    return {name: set(letters) for letters, names in table.items() for name in names.split()}


def call(client, method, **fields):
    described = SERVICES["MetaService"].methods_by_name[method]
    request = GetMessageClass(described.input_type)(**fields)
    if described.server_streaming:
        return next(client.client.stream(method, request))
    return client.client.call(method, request)


def forbidden(client, method, **fields):
    with pytest.raises(ForbiddenError):
        call(client, method, **fields)


def event(cluster, **fields):
    def find():
        listed = run(cluster.root.client, events.list_events(fields["action"], "", 0, 0, 1000))
        return [e for e in listed.events if all(getattr(e, f) == fields[f] for f in fields)]

    return eventually(find, retry_on=OSError)[0]


def outcome_of(channel, method, letter):
    """The request has an unknown protocol version, so a handler rejects it without any effect."""
    kind = GetMessageClass(method.input_type)
    own = {"node_id": letter, "automatic": True, "header": {"protocol_version": 999}}
    request = kind(**{f: own[f] for f in own if f in method.input_type.fields_by_name})
    if method.name == "GatewayHeartbeat":
        request.name = letter
    if method.name == "UseRepository":
        request.action, request.key = "list", "backups/"
    path = f"/{method.containing_service.full_name}/{method.name}"
    make = channel.unary_stream if method.server_streaming else channel.unary_unary
    with pytest.raises(grpc.RpcError) as raised:
        list(make(path, kind.SerializeToString, bytes)(request, timeout=60))
    return from_rpc_error(raised.value, path).kind


def admitted(clients, find_address, services):
    """The letters of the keys that reach each handler."""
    methods = [each for name in services for each in SERVICES[name].methods]

    def ask_all(letter):
        with closing(SignedChannel(find_address(), clients[letter].credential)) as channel:
            outcomes = {each.name: outcome_of(channel, each, letter) for each in methods}
        return {"not_leader", "unavailable"}.isdisjoint(outcomes.values()) and outcomes

    found = {each.name: set() for each in methods}
    for letter in clients:
        for name, outcome in eventually(partial(ask_all, letter), retry_on=OSError).items():
            if outcome not in ("forbidden", "unauthenticated"):
                assert outcome in ("unsupported", "invalid", "not_found"), name
                found[name].add(letter)
    return found


def test_every_rpc_against_every_role(cluster, clients):
    # The agent's socket and a Pod's login take no key at all.
    assert [each.name for each in SERVICES["LoginService"].methods] == ["LogIn"]
    services = SERVICES.keys() - {"ChunkserverAdmin", "NodeAgent", "LoginService"}
    assert admitted(clients, lambda: cluster.root.status().leader_address, services) == by_name(
        RPCS
    )
    address = call(cluster.root, "ListChunkservers").chunkservers[0].admin_address
    found = admitted(clients, lambda: address, ["ChunkserverAdmin", "KeyringService"])
    assert found == by_name({"": CHUNKSERVER_RPCS})


def test_every_route_against_every_role(cluster, clients):
    apis = {letter: cluster.api(client) for letter, client in clients.items()}
    found = {}
    for path, methods in apis["A"]("GET /../../openapi.json").json()["paths"].items():
        for method, operation in methods.items():
            route = f"{method} {re.sub('{.*}', '999999', path.removeprefix('/api/v1'))}"
            statuses = {letter: send(route).status_code for letter, send in apis.items()}
            assert set(statuses.values()) <= {200, 204, 400, 403, 404}, route
            if route == "delete /session":
                assert apis["V"]("GET /session").status_code == 401
                apis = {letter: cluster.api(client) for letter, client in clients.items()}
            found[operation["operationId"]] = {each for each in apis if statuses[each] != 403}
    assert found == by_name(ROUTES)
    for letter in "AaPpVv":
        allowed = apis[letter]("GET /session").json()["allowed"]
        assert allowed == sorted(route for route, letters in found.items() if letter in letters)


def test_a_node_reaches_only_what_is_published_to_it(cluster):
    root, node, other = cluster.root, cluster.client("n1", "node"), cluster.client("n2", "node")
    ours, theirs = (root.volumes().create(name, MIB).volume_id for name in ("ours", "theirs"))
    cluster.curve("volume", "publish", "ours", "--node", "n1", "--read-only")
    call(root, "PublishVolume", volume_id=theirs, node_id="n2", mode=EXCLUSIVE)
    header = {"request_id": os.urandom(16)}
    as_other = {
        "volume_id": theirs,
        "node_id": "n2",
        "mode": EXCLUSIVE,
        "holder": "h",
        "steal": False,
    }
    foreign = call(other, "AttachVolume", header=header, **as_other).attachment.id
    good = {"volume_id": ours, "node_id": "n1", "mode": READ_ONLY, "holder": "h", "steal": False}
    for change in (
        {"volume_id": theirs},
        {"name": "theirs"},
        {"mode": EXCLUSIVE},
        {"node_id": ""},
        {"gateway": "g"},
        as_other,
        as_other | {"node_id": "n1", "continues_attachment_id": foreign},
    ):
        forbidden(node, "AttachVolume", **good | change)
    for method in ("GetVolumeMap", "WatchVolumeMap", "DetachVolume"):
        forbidden(node, method, volume_id=theirs, attachment_id=foreign)
    for method in ("RegisterNode", "FollowShares", "ListVolumes"):
        forbidden(node, method, node_id="n2")
    forbidden(node, "ResizeVolume", name="ours", size_bytes=2 * MIB)
    forbidden(node, "RegisterNode", node_id="n2", header={"for_key": "n2"})
    with pytest.raises(NotFoundError, match="not published"):
        node.volumes().get("theirs")
    assert {each.name for each in call(node, "ListVolumes").volumes} == {"ours", ""}

    # The other node's request id neither yields its answer nor undoes its attach.
    assert call(node, "AttachVolume", header=header, **good).map.volume_id == ours
    assert call(node, "DetachVolume", attach_request_id=header["request_id"]).was_attached
    assert call(other, "GetVolumeMap", volume_id=theirs, attachment_id=foreign).encoded
    event(cluster, action="access.deny", key="n1", subject="theirs", detail="AttachVolume")
    event(cluster, action="volume.attach", key="n2", subject="theirs", kind="change")


def test_services_reach_no_volume_that_is_not_assigned(cluster, clients):
    cluster.root.volumes().create("idle", MIB)
    attach = {"name": "idle", "mode": READ_ONLY, "holder": "task 1 (backup)", "steal": False}
    for letter in "PGW":
        forbidden(clients[letter], "AttachVolume", **attach)
    with pytest.raises(FencedError):
        call(clients["G"], "AttachVolume", gateway="G", **attach)
    forbidden(clients["G"], "GatewayHeartbeat", name="another")
    forbidden(clients["S"], "ShareHeartbeat", node_id="another")
    forbidden(clients["S"], "ResizeVolume", name="idle", size_bytes=2 * MIB)
    forbidden(clients["V"], "ScrubStores", start=True)


def test_a_pool_limits_what_a_key_changes_and_sees(cluster, clients, tmp_path):
    root, tenant = cluster.root, cluster.client("tenant", "admin", pool="own")
    api = cluster.api(tenant)
    assert api("POST /volumes", {"name": "in", "size": MIB, "pool": "own"}).status_code == 201
    inside, outside = (
        root.volumes().get("in").volume_id,
        root.volumes().create("out", MIB).volume_id,
    )
    root.snapshots().create("out@s")
    tenant.snapshots().create("in@s")
    directory = {"url": f"file://{tmp_path}"}
    for method, fields in (
        ("CreateVolume", {"name": "new", "size_bytes": MIB, "pool_name": "default"}),
        ("DeleteVolume", {"name": "out", "volume_id": inside}),
        ("PublishVolume", {"volume_id": outside}),
        ("AttachVolume", {"name": "out@s"}),
        ("CloneVolume", {"source_name": "out@s", "name": "new", "pool_name": "own"}),
        ("CloneVolume", {"source_name": "in@s", "name": "new", "pool_name": "default"}),
        ("CreateSnapshots", {"snapshots": [{"volume_id": inside}, {"volume_id": outside}]}),
        ("RollbackVolume", {"name": "out@s"}),
        ("CreateBackup", {"name": "in@s", "target": directory}),
        ("CreateBackup", {"name": "in@missing", "target": {"url": "s3://no-credentials"}}),
        ("LoadVolume", {"volume": {"name": "new", "pool_name": "own"}, "source": directory}),
        ("UpdateSchedules", {"name": "in", "set": [{"backup": directory}]}),
    ):
        forbidden(tenant, method, **fields)
    assert [each.name for each in tenant.volumes().list()] == ["in"]
    for kind, names in {"volume": ["in"], "snapshot": ["in@s"], "pool": ["own"], "key": []}.items():
        assert call(tenant, "ListNames", kind=kind).names == names
        assert not any(call(clients[each], "ListNames", kind=kind).names for each in "NSGW")
    assert not call(tenant, "ListNames", kind="snapshot", prefix="out@").names
    for noun, name in (("volumes", "in"), ("snapshots", "in@s"), ("pools", "own")):
        assert [each["name"] for each in api(f"GET /{noun}?limit=1").json()[noun]] == [name]
    for noun, name in (("volumes", "in"), ("snapshots", "in@s")):
        for query in ("pool=own", "label=a!=b"):
            assert [each["name"] for each in api(f"GET /{noun}?{query}").json()[noun]] == [name]
    for noun in ("volumes", "snapshots", "shares", "mirrors", "chunkservers"):
        assert api(f"GET /{noun}?pool=default").status_code == 404
    assert api("GET /pools/default").status_code == 404
    for route, body in (
        ("GET /snapshots?volume=out&label=a", None),
        ("GET /trash?pool=default", None),
        ("POST /snapshots/groups", {"snapshots": ["in@g", "out@h"]}),
        ("POST /volumes/out/publish", {"node": "N"}),
        ("POST /volumes/out/unpublish", None),
    ):
        assert api(route, body).status_code == 403, route
    listing = f"GET /backups?url={directory['url']}"
    for route in ("DELETE /volumes/out", "GET /volumes/out/family", listing):
        assert api(route).status_code == 403
    assert cluster.api(clients["V"])(listing).status_code == 403
    assert "REST" in event(cluster, action="volume.create", subject="in", key="tenant").actor
    event(cluster, action="access.deny", key="tenant", detail="GET /api/v1/backups")


def test_health_names_only_the_volumes_of_a_keys_pool(cluster, clients):
    root, tenant, stalls = cluster.root, clients["v"], []
    for name, pool in (("slow-in", "own"), ("slow-out", "default")):
        volume_id = root.volumes().create(name, MIB, pool=pool).volume_id
        call(
            root,
            "AttachVolume",
            name=name,
            mode="ATTACH_MODE_EXCLUSIVE",
            holder="test",
            steal=False,
        )
        epoch = root.volumes().get(name).attachments[0].epoch
        stalls.append({"volume_id": volume_id, "epoch": epoch, "stall": {"waited_ms": 4000}})

    def named(ask):
        for stall in stalls:
            call(root, "ReportStall", **stall)
        return set(re.findall(r"slow-\w+", str(ask())))

    assert eventually(lambda: named(root.health)) == {"slow-in", "slow-out"}
    assert eventually(lambda: named(tenant.health)) == {"slow-in"}
    api = cluster.api(tenant)
    assert eventually(lambda: named(lambda: api("GET /health").text)) == {"slow-in"}
    for name in ("slow-in", "slow-out"):
        root.volumes().delete(name, force=True)


def test_revoking_ends_calls_streams_tokens_and_io(cluster):
    user = cluster.client("leaver", "admin")
    api = cluster.api(user)
    user.volumes().create("left", MIB)
    call(user, "ScrubStores", start=True)
    user.volumes().open_headroom("left", 0)
    assert api("GET /volumes").status_code == 200
    with user.volumes().open("left") as volume:
        volume.write(0, bytes(4096))
        own = volume.attachment
        watch = pb.WatchVolumeMapRequest(volume_id=own.volume_id, attachment_id=own.attachment_id)
        stream = user.client.stream("WatchVolumeMap", watch)
        next(stream)
        assert cluster.curve("key", "revoke", "leaver")["key"]["revoked_at_ms"]
        with pytest.raises(FencedError):
            volume.write(0, bytes(4096))
        assert "revoked" in next(stream).lost.reason
        with pytest.raises(CurveError, match="revoked"):
            list(stream)
    assert api("GET /volumes").status_code == 401
    with pytest.raises(UnauthenticatedError, match="revoked"):
        user.status()
    for action in ("scrub.start", "volume.headroom"):
        event(cluster, action=action, key="leaver")
    event(cluster, action="access.reject", key="", detail="GET /api/v1/volumes as the key leaver")


def test_revoking_fails_the_io_that_no_store_answers(cluster):
    user = cluster.client("waiter", "admin")
    user.volumes().create("awaited", MIB)
    with user.volumes().open("awaited") as volume, ThreadPoolExecutor(2) as pool:
        cluster.root.volumes().resize("awaited", 2 * MIB)
        eventually(lambda: volume.size == 2 * MIB, "the client watches its map")
        with stalled(cluster.pids("chunkserver").values()):
            read = pool.submit(volume.read, 0, 4096)
            revocation = pool.submit(cluster.root.keys().revoke, "waiter")
            assert isinstance(read.exception(), FencedError)
        revocation.result()
        with pytest.raises(FencedError, match="revoked"):
            volume.read(0, 4096)


def test_a_key_file_is_private_and_never_overwritten(cluster):
    path, other = cluster.key_file("ada"), cluster.key_file("unused")
    cluster.curve("key", "create", "ada", "--role", "viewer", "--output", str(path))
    content = path.read_bytes()
    for name, role, file, limits, cause in (
        ("bob", "viewer", path, {}, "exists"),
        ("bob", "viewer", other / "below", {}, "cannot be written"),
        ("ada", "viewer", other, {}, "already"),
        ("b b", "viewer", other, {}, "valid name"),
        ("bob", "king", other, {}, "no role"),
        ("bob", "viewer", other, {"pool": "none"}, "no pool"),
        ("bob", "worker", other, {"pool": "own"}, "all pools"),
        ("bob", "viewer", other, {"subject": "n1"}, "not bound"),
    ):
        with pytest.raises(CurveError, match=cause):
            cluster.root.keys().create(name, role, file, **limits)
    assert (path.read_bytes(), path.stat().st_mode & 0o777, other.exists()) == (
        content,
        0o600,
        False,
    )
    assert re.search(r"ada\W+viewer", cluster.run("key", "list", json=False).stdout)
    assert cluster.curve("dashboard")["url"].startswith("https://")
