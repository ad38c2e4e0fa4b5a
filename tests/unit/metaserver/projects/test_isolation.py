"""Walks through every RPC and route with a key of the project shop, against two other projects.

Each text field gets each name of the project zebra in turn, and each id field each id of okapi. No
answer may have a name of okapi or a label of either, and nothing of theirs may change. A new RPC
that a project's key may call must declare what it touches, or be listed in UNDECLARED.
"""

import asyncio
import contextlib
import os
import re
from typing import get_args, get_origin

import pytest
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from google.protobuf.descriptor import FieldDescriptor
from harness.models.bystanders import metered_cluster, request_class
from harness.virtual import network

from curve_py.access.key import Key
from curve_py.errors import CurveError, ForbiddenError, NotFoundError
from curve_py.proto.meta_pb2 import ATTACH_MODE_EXCLUSIVE
from curve_py.service.tokens import issue_token
from metaserver.api.gatekeeper import judging
from metaserver.api.rpc import RPCS, check_call, check_role
from metaserver.domain.command import feature_modules
from metaserver.domain.projects import owning_name
from metaserver.domain.results import RefusedError
from metaserver.domain.touches import NOTHING, TOUCHES

GIB = 1 << 30
KEY = Key("shop-admin", bytes(range(32)), "")
AS_SHOP = {"header": {"for_key": KEY.name}}
UNDECLARED = {
    "They concern only servers and the caller.": """GetNodeStatus GetMemberView GetClusterInfo
        GetTrust GetSecurity GetOwnKey EndToken HoldName ListChunkservers ListMetaservers
        ScrubStores PrepareWorker""",
    "They filter their answers.": """GetActivity GetClusterStatus GetHealth GetVolumeConditions
        ListEvents ListExports ListMirrors ListNames ListPools ListProjects ListRepositories
        ListShares ListTasks ListVolumes GetBackupNotes UpdateBackupNotes WorkerHeartbeat""",
    "Its condition refuses every limited key.": "ListKeys",
    "They find only the key's own repositories.": "GetRepository UseRepository UnwrapDataKey",
}
SECRET_WORD = re.compile("okapi|hush")
KINDS_OF_NAMES = "volume snapshot trash share export pool mirror policy repository task key project"


async def fill(meter, project, url):
    """Gives the project one of everything, also of Curve's hidden records."""
    rpc, db = meter.rpc, f"{project}.db"
    await rpc("PutProject", name=project, create=True)
    await rpc("PutRepository", name=f"{project}.repo", create=True, url=f"{url}/{project}")
    repository = {"url": f"{project}.repo"}
    labels = {} if project == "shop" else {"secret": "hush"}
    for short in ("db", "used", "moved", "exported", "mirrored", "gone"):
        await rpc("CreateVolume", name=f"{project}.{short}", size_bytes=GIB, labels=labels)
    snapshots = [{"volume_name": db, "name": "monday"}]
    await rpc("CreateSnapshots", snapshots=snapshots, group=f"{project}.group")
    await rpc("CloneVolume", source_name=db, name=f"{project}.clone")
    await rpc("CreateBackup", name=f"{db}@monday", target=repository)
    await meter.cluster.attach(f"{project}.used")
    await rpc("MoveVolume", name=f"{project}.moved", pool_name="second")
    source = {"url": "http://images.invalid/disk", "format": "raw", "size_bytes": GIB}
    await rpc("LoadVolume", volume={"name": f"{project}.loaded", "size_bytes": GIB}, source=source)
    share = await rpc("CreateShare", name=f"{project}.share", size_bytes=GIB, for_directories=True)
    await rpc("CreateShareDirectory", volume_id=share.volume_id, name="d", size_bytes=4096)
    await rpc("CreateExport", name=f"{project}.exported", any_host=True)
    members = [{"name": f"{project}.mirrored"}]
    await rpc(
        "CreateMirror", name=f"{project}.dr", target=repository, every_seconds=9999, volumes=members
    )
    await rpc("SetPolicy", name=f"{project}.daily", selector={}, every_seconds=86400, keep=1)
    await rpc("DeleteVolume", name=f"{project}.gone")


@pytest.fixture
async def meter(tmp_path, monkeypatch):
    async with metered_cluster(tmp_path, monkeypatch) as running:
        rpc = running.rpc
        trash = {"trash_seconds": 10**7}
        await rpc("UpdatePool", name="default", settings=trash)
        await rpc("CreatePool", name="second", copyset_count=1, settings=trash)
        gateway = {"name": "g", "instance_id": bytes(range(16)), "address": "127.0.0.2:4420"}
        await rpc("GatewayHeartbeat", listening=True, number=1, **gateway)
        for project in ("shop", "zebra", "okapi"):
            await fill(running, project, f"file://{tmp_path}")
        public = Ed25519PrivateKey.from_private_bytes(KEY.private_key).public_key()
        limits = {"role": "admin", "public_key": public.public_bytes_raw()}
        await rpc("CreateKey", name=KEY.name, project="shop", **limits)
        await rpc("CreateKey", name="zebra-admin", project="zebra", **limits)
        await asyncio.sleep(3)
        assert not running.refused
        yield running


class Foreign:
    def __init__(self, meter, project):
        self._project = project
        self._state = state = meter.parts.replicator.state
        self.records = [v for v in state.volumes.values() if project in owning_name(state, v)]
        tasks = [t for t in state.transfers.open.values() if project in t.name]
        self.ids = sorted({v.volume_id for v in self.records} | {t.transfer_id for t in tasks})
        others = ("repo", "dr", "daily", "group")
        self.names = [project, *(v.name for v in self.records), *(f"{project}.{n}" for n in others)]
        assert {v.name[:5] for v in self.records} >= {".move", ".load"}
        assert any("@." in name for name in self.names)
        self._before = self._facts()

    def _facts(self):
        """What a caller can change. The duties go on meanwhile, and change the rest."""
        state, project = self._state, self._project
        records = [state.volumes[v.volume_id] for v in self.records if not v.hidden]
        shown = "name pool_id size_bytes labels qos publications content trashed sector_bytes"
        return (
            [[getattr(v, field) for field in shown.split()] for v in records],
            [[(a.holder, a.epoch) for a in v.attachments] for v in records],
            [[(s.name, s.keep) for s in v.schedules] for v in records],
            sorted(v.name for v in state.volumes.values() if project in v.name and not v.hidden),
            [state.exports[v.volume_id].hosts for v in records if v.volume_id in state.exports],
            [state.shares[v.volume_id].directories for v in records if v.volume_id in state.shares],
            sorted(t.transfer_id for t in state.transfers.open.values() if project in t.name),
            state.policies[f"{project}.daily"].revision,
            state.mirrors[f"{project}.dr"].role,
            state.repositories[f"{project}.repo"],
            state.projects[project],
            [v.name for v in state.volumes.values() if project in v.source_name],
        )

    def check_unchanged(self, call):
        assert self._facts() == self._before, call


def check_answer(call, request, answer):
    assert not SECRET_WORD.search(str(answer)), f"{call} {request} gave {answer}"


def permitted_methods(meter):
    key = meter.parts.replicator.state.keys[KEY.name]
    for method in RPCS:
        with contextlib.suppress(RefusedError):
            check_role(key, method)
            yield method


def leaves(descriptor, path=()):
    """The paths of a request's texts and ids, each with whether its field is a list."""
    for field in descriptor.fields:
        step = (*path, (field.name, field.is_repeated))
        if field.message_type:
            if field.name != "header" and not field.message_type.GetOptions().map_entry:
                yield from leaves(field.message_type, step)
        elif field.type == FieldDescriptor.TYPE_STRING:
            yield step, str
        elif field.type == FieldDescriptor.TYPE_UINT64 and re.search(r"ids?$", field.name):
            yield step, int


def nested(path, value):
    for name, is_list in reversed(path):
        value = {name: [value] if is_list else value}
    return value


def usual_fields(method):
    """Valid values of shop's own, so that a request gets as far as its foreign field."""
    values = {
        "name": "shop.db",
        "source_name": "shop.db@monday",
        "new_name": "shop.new",
        "size_bytes": GIB,
        "holder": "vm",
        "steal": True,
        "mode": ATTACH_MODE_EXCLUSIVE,
        "every_seconds": 86400,
        "keep": 1,
    }
    fields = request_class(method).DESCRIPTOR.fields_by_name
    return {name: value for name, value in values.items() if name in fields}


async def answer_to(meter, method, fields):
    request = request_class(method)(**fields, **AS_SHOP)
    try:
        if method == "WatchVolumeMap":  # the gatekeeper admits a stream, and the servicer does not
            state = meter.parts.replicator.state
            with judging(KEY.name, state, request):
                return check_call(state, state.keys[KEY.name], method, request)
        return await meter.cluster.call(method, request, 2)
    except CurveError as error:
        return error


async def test_every_rpc_of_a_project_declares_what_it_touches(meter):
    methods = permitted_methods(meter)
    undeclared = {each for each in methods if TOUCHES[request_class(each)] == NOTHING}
    assert undeclared <= {name for names in UNDECLARED.values() for name in names.split()}


async def test_no_rpc_reaches_another_project(meter):
    zebra, okapi, refused = Foreign(meter, "zebra"), Foreign(meter, "okapi"), 0
    for method in sorted(permitted_methods(meter)):
        await meter.rpc("CreateVolume", name="shop.db", size_bytes=GIB)  # an earlier call took it
        kind = request_class(method)
        touches = TOUCHES[kind]
        named = {*touches.names, *touches.own_names, touches.trash_name, touches.mirror}
        named |= {touches.policy, touches.project, *touches.ids}
        check_answer(method, {}, await answer_to(meter, method, {}))
        for path, value_type in leaves(kind.DESCRIPTOR):
            dotted = ".".join(name for name, _ in path)
            usual = usual_fields(method)
            if value_type is int:  # a name would win over the id
                usual.pop("source_name" if dotted == "source_id" else "name", None)
            for value in zebra.names if value_type is str else okapi.ids:
                fields = usual | nested(path, value)
                answer = await answer_to(meter, method, fields)
                check_answer(method, fields, answer)
                is_record = value_type is str or value in meter.parts.replicator.state.volumes
                if dotted in named and is_record and not str(value).startswith("."):
                    assert isinstance(answer, (ForbiddenError, NotFoundError)), (method, fields)
                    refused += 1
                if isinstance(answer, CurveError) and str(value).startswith("zebra."):
                    unused = usual | nested(path, value.replace("zebra", "yetis"))
                    twin = await answer_to(meter, method, unused)
                    assert str(twin) == str(answer).replace("zebra", "yetis"), (method, fields)
        for each in (zebra, okapi):
            each.check_unchanged(method)
    assert refused > 1000
    for kind in KINDS_OF_NAMES.split():
        check_answer("ListNames", kind, await answer_to(meter, "ListNames", {"kind": kind}))


def sample_of(annotation):
    kinds = {annotation, get_origin(annotation), *get_args(annotation)}
    if list in kinds:
        return []
    return "1GiB" if str in kinds else 1


def variants_of(route, zebra, okapi):
    """Requests to the route, as path, query and body, each with one foreign value."""
    model = route.body_field.field_info.annotation if route.body_field else None
    model = next((m for m in (model, *get_args(model)) if hasattr(m, "model_fields")), None)
    fields = model.model_fields if model else {}
    body = {name: sample_of(each.annotation) for name, each in fields.items() if each.is_required()}
    body = body | ({"name": "shop.new"} if "name" in body else {}) if model else None
    own_path = re.sub(r"{.*?}", "shop.db", route.path)
    yield own_path, {}, body
    for value in map(str, (*zebra.names, *okapi.ids)):
        if own_path != route.path:
            yield re.sub(r"{.*?}", value, route.path), {}, body
        if value.isdecimal():
            queries = (each for each in query_names(route.dependant) if each.endswith("id"))
        else:
            queries = query_names(route.dependant)
            for name, each in fields.items():
                sample = sample_of(each.annotation)
                if sample != 1:
                    yield own_path, {}, body | {name: [value] if sample == [] else value}
        yield from ((own_path, {name: value}, body) for name in queries)


def query_names(dependant):
    for each in dependant.query_params:
        if each.alias.endswith("id") or sample_of(each.field_info.annotation) != 1:
            yield each.alias
    for inner in dependant.dependencies:
        yield from query_names(inner)


async def ask(meter, method, path, query=None, body=None):
    headers = {"Authorization": f"Bearer {issue_token(KEY, 2**32)}"}
    address = meter.cluster.http[0]
    return await network.current.request(
        method, address, path, json=body, params=query, headers=headers
    )


async def test_no_route_reaches_another_project(meter):
    zebra, okapi, served = Foreign(meter, "zebra"), Foreign(meter, "okapi"), 0
    # Each kind of record once is enough here, because the routes call the RPCs.
    zebra.names = [n for n in zebra.names if not re.search("used|moved|clone|mirrored|loaded", n)]
    routes = [route for module in feature_modules("rest") for route in module.router.routes]
    for route in sorted(routes, key=lambda each: ("GET" not in each.methods, each.path)):
        [method] = route.methods
        if (method, route.path) == ("DELETE", "/api/v1/session"):
            continue
        await meter.rpc("CreateVolume", name="shop.db", size_bytes=GIB)
        for request in variants_of(route, zebra, okapi):
            with contextlib.suppress(TimeoutError):
                answer = await asyncio.wait_for(ask(meter, method, *request), 3)
                assert answer.status_code not in (401, 500), (method, request, answer.text)
                check_answer(method, request, answer.text)
                served += answer.is_success
        for each in (zebra, okapi):
            each.check_unchanged((method, route.path))
    assert served > 100


async def test_events_show_a_project_only_its_own_story(meter):
    as_zebra = {"header": {"for_key": "zebra-admin"}}
    own_id = (await meter.rpc("GetVolume", name="shop.db")).id
    await meter.rpc("DeleteVolume", volume_id=own_id, **as_zebra)
    await meter.rpc("CreateVolume", name="shop.mine", size_bytes=GIB, **AS_SHOP)
    await meter.rpc("RenameVolume", name="shop.mine", new_name="zebra.gift")
    await meter.rpc("RegisterNode", node_id="shop.example.com")
    await asyncio.sleep(20)
    assert "zebra-admin" in {each.key for each in (await meter.rpc("ListEvents")).events}
    events = (await meter.rpc("ListEvents", limit=1000, **AS_SHOP)).events
    assert "zebra" not in str(events)
    assert "example.com" not in str(events)
    of_mine = [(e.action, e.detail, e.key) for e in events if e.subject == "shop.mine"]
    assert of_mine == [
        ("volume.rename", "to (another project's)", ""),
        ("volume.create", "1 GiB, pool default", KEY.name),
    ]
    assert not (await meter.rpc("ListEvents", search="zebra", **AS_SHOP)).events


async def test_a_later_project_of_the_same_name_inherits_nothing(meter):
    async def refusal(method, **fields):
        with pytest.raises(CurveError) as raised:
            await meter.cluster.call(method, request_class(method)(**fields))
        return str(raised.value)

    key = {"name": "k", "role": "viewer", "project": "lab", "public_key": os.urandom(32)}
    await meter.rpc("UpdatePool", name="default", settings={"trash_seconds": 0})
    await meter.rpc("CreateVolume", name="lab.old", size_bytes=GIB)
    assert "take over volume 'lab.old'" in await refusal("PutProject", name="lab", create=True)
    await meter.rpc("PutProject", name="lab", create=True, adopt=True)
    await meter.rpc("CreateKey", **key)
    assert "still owns volume 'lab.old'" in await refusal("DeleteProject", name="lab")
    await meter.rpc("DeleteVolume", name="lab.old")
    assert "still has the key 'k'" in await refusal("DeleteProject", name="lab")
    await meter.rpc("RevokeKey", name="k")
    await meter.rpc("DeleteProject", name="lab")
    await asyncio.sleep(1)
    await meter.rpc("PutProject", name="lab", create=True)
    await meter.rpc("CreateKey", **key)
    events = (await meter.rpc("ListEvents", header={"for_key": "k"})).events
    assert [each.action for each in events] == ["project.create"]
