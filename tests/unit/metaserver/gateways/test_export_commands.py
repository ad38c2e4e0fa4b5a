"""The state machine's commands about gateways and their exports (R12, R16)."""

import random
from collections import Counter
from types import SimpleNamespace

import pytest
from harness.commands.core import run, snapshot
from harness.commands.publications import EXCLUSIVE, READ_ONLY, SHARED, made_state, new_id
from harness.commands.shares import create as create_share
from harness.commands.shares import reason

from curve_py.records.nvme import HOSTS_MAX
from metaserver.domain.log_version import LOG_0_6, LOG_0_7, version_of
from metaserver.domain.results import Reason
from metaserver.domain.state_file import restore
from metaserver.features.attachments.commands.attaching import AttachVolume, DetachVolume
from metaserver.features.attachments.commands.publications import PublishVolume, UnpublishVolume
from metaserver.features.gateways.commands import gateways
from metaserver.features.gateways.commands.exports import (
    CreateExport,
    DeleteExport,
    PublishExport,
    UpdateExport,
)
from metaserver.features.gateways.commands.gateways import (
    ActivateGateway,
    AddExportPaths,
    RegisterGateway,
    RemoveGateway,
    Standby,
    Trouble,
    choose_active,
)
from metaserver.features.gateways.records import ExportHost
from metaserver.features.replicas.consent import fence_users
from metaserver.features.volumes.commands.lifecycle import CreateVolume, DeleteVolume, ResizeVolume
from metaserver.features.volumes.records import VolumeContent

UP = ("a", "b", "c")


def start(state, name):
    replaces = state.gateways[name].instance_id if name in state.gateways else b""
    return run(state, RegisterGateway(name, "127.0.0.1:4420", new_id(), replaces))


@pytest.fixture
def state():
    state = made_state()
    for name in UP:
        start(state, name)
    return state


def export(state, volume=1, hosts=(), named=(), up=UP):
    return run(state, CreateExport(new_id(), volume, hosts, False, False, named, up))


def update(state, **fields):
    return run(state, UpdateExport(new_id(), 1, **fields))


def attach(state, mode=EXCLUSIVE, **fields):
    return run(state, AttachVolume(new_id(), 5, "", 1, mode, "h", False, **fields))


def attach_active(state):
    known = state.exports[1]
    return attach(state, gateway=known.active, gateway_generation=known.generation).attachment


def publish(state, node, mode=SHARED, nqn="", up=UP, volume=1):
    publication = PublishVolume(b"", 5, volume, node, mode, False)
    return run(state, PublishExport(new_id(), publication, ExportHost(nqn or node), up))


def new_volume(state, name):
    return run(state, CreateVolume(new_id(), 9, name, "default", 4096, 1 << 24, 1)).volume_id


def rights(known):
    """Each (host, key, action) that a gateway with this version of the export would permit."""
    named, permitted = {host.nqn: host for host in known.hosts}, set()
    for nqn in ("n1", "n2", "stranger"):
        if host := named.get(nqn, ExportHost(nqn) if known.any_host else None):
            keys = [host.key] if host.key else ["", "k1", "k2"]
            actions = ["read"] if host.read_only else ["read", "write"]
            permitted |= {(nqn, key, action) for key in keys for action in actions}
    return permitted


def change_something(state, pick):
    name, node = pick(UP), pick(["n1", "n2"])
    host = ExportHost(node, pick(["", "k1", "k2"]), read_only=pick([False, True]))
    generation = state.exports[1].generation if state.exports else 0
    changes = [
        lambda: start(state, name),
        lambda: export(state),
        lambda: update(state, allow=(host,)),
        lambda: update(state, disallow=(node,)),
        lambda: update(state, sets_any_host=True, any_host=pick([False, True])),
        lambda: run(state, ActivateGateway(1, generation, name)),
    ] * 4 + [
        lambda: update(state, gateways=(name, pick(UP))),
        lambda: publish(state, node, nqn=pick(["n1", "n2"])),
        lambda: run(state, UnpublishVolume(new_id(), 1, node)),
        lambda: run(state, DeleteExport(new_id(), 1)),
        lambda: run(state, RemoveGateway(new_id(), name)),
        lambda: run(state, AddExportPaths(1, UP)),
    ]
    pick(changes)()


def test_no_valid_epoch_belongs_to_a_gateway_that_knows_too_little(state):
    """Gateways attach with what they were told some time ago, and then hear nothing more."""
    pick = random.Random(1).choice
    told, epochs = [], {}
    for _ in range(5000):
        change_something(state, pick)
        now = state.exports.get(1)
        told += [(state.gateways[name], now) for name in now.gateways] if now else []
        if told:
            process, known = pick(told[-8:])
            result = attach(state, gateway=process.name, gateway_generation=known.generation)
            if reason(result) is None:
                epochs[result.attachment.epoch] = process, known
        fence = state.volumes[1].fence
        valid = [e for e in range(fence.floor, fence.ceiling + 1) if fence.admits(e)]
        assert len(valid) <= bool(now)
        for process, known in map(epochs.get, valid):
            assert process == state.gateways.get(now.active)
            assert rights(known) <= rights(now)
        if now:
            assert len({path.slot for path in now.paths}) == len(now.paths)
            assert now.active in ("", *now.gateways)
    assert len(epochs) > 500
    assert snapshot(restore([snapshot(state)])) == snapshot(state)


@pytest.mark.parametrize("log_version", [LOG_0_6, LOG_0_7])
def test_a_renewal_hides_no_other_gateway_and_no_readmission(state, log_version):
    """A gateway keeps its connections from any version of the generation that is renewed."""
    state.log_version, pick, before, renewal_count = log_version, random.Random(2).choice, None, 0
    for _ in range(2000):
        change_something(state, pick)
        now = state.exports.get(1)
        if now and now.renews and now != before:
            renewal_count += 1
            assert (now.renews, now.active) == (before.generation, before.active)
            assert now.version == now.generation
        before = now
    assert (renewal_count > 50) if log_version == LOG_0_7 else (renewal_count == 0)


def test_an_admission_lasts_until_its_host_is_removed_and_never_returns(state):
    host, seen = ExportHost("n1", private=True), []
    assert version_of(UpdateExport(b"", 1, (host,))) == LOG_0_7
    export(state, hosts=(host,))
    for interrupt in (
        lambda: update(state, disallow=("n1",)),
        lambda: update(state, allow=(ExportHost("n1"),)),
        lambda: (run(state, DeleteExport(new_id(), 1)), export(state)),
    ):
        admitted, attachment = state.exports[1].hosts, attach_active(state)
        update(state, allow=(host,))
        update(state, allow=(ExportHost("n1"),), keeps_omitted=True)
        assert (state.exports[1].hosts, state.volumes[1].attachments) == (admitted, (attachment,))
        seen.append(admitted[0].admission)
        interrupt()
        assert not state.volumes[1].attachments
        update(state, allow=(host,))
        assert state.exports[1].hosts[0].admission not in (0, *seen)


def test_what_takes_no_right_away_keeps_the_attachment(state):
    export(state, hosts=(ExportHost("n1", read_only=True),), up=("a",))
    attachment = attach_active(state)
    for change in (
        lambda: update(state, allow=(ExportHost("n1"), ExportHost("n2", "k1"))),
        lambda: update(state, sets_any_host=True, any_host=True),
        lambda: run(state, ResizeVolume(new_id(), "v", 0, 2 << 30)),
        lambda: run(state, AddExportPaths(1, UP)),
        lambda: start(state, "b"),
        lambda: run(state, RemoveGateway(new_id(), "b")),
    ):
        version = state.exports[1].version
        change()
        assert state.exports[1].version > version
        assert state.volumes[1].attachments == (attachment,)


def test_an_exported_volume_has_no_other_user(state):
    export(state)
    own = attach_active(state)
    for refusal in (
        *(attach(state, mode) for mode in (EXCLUSIVE, SHARED, READ_ONLY)),
        publish(state, "n1"),
        run(state, PublishVolume(new_id(), 5, 1, "n1", READ_ONLY, False)),
        run(state, DetachVolume(new_id(), 1, own.attachment_id)),
        run(state, DeleteVolume(new_id(), "v", 0, False)),
    ):
        assert refusal.remedy == "End the export with `curve gateway unexport v`."
    assert reason(attach(state, continues=own.attachment_id)) is Reason.FENCED
    run(state, UnpublishVolume(new_id(), 1, ""))
    assert state.volumes[1].attachments == (own,)
    assert state.volumes[1].content is VolumeContent.UNKNOWN
    run(state, DeleteVolume(new_id(), "v", 0, True))
    assert (state.exports, state.exports_on("a")) == ({}, [])


def test_a_volume_in_use_is_not_exported(state):
    attach(state, READ_ONLY)
    published = new_volume(state, "w")
    run(state, PublishVolume(new_id(), 5, published, "n2", SHARED, False))
    for volume in (1, published, create_share(state).volume_id):
        assert reason(export(state, volume)) is Reason.CONFLICT
        assert reason(publish(state, "n1", volume=volume)) is Reason.CONFLICT
    assert not state.exports


def test_a_published_export_follows_its_publications(state):
    assert reason(publish(state, "n1", up=())) is Reason.NO_PLACEMENT
    assert reason(publish(state, "unknown")) is Reason.NOT_FOUND
    assert (state.exports, state.volumes[1].publications) == ({}, ())
    publish(state, "n1")
    first = attach_active(state)
    publish(state, "n1")
    publish(state, "n2", READ_ONLY)
    assert [(h.nqn, h.read_only) for h in state.exports[1].hosts] == [("n1", False), ("n2", True)]
    assert state.volumes[1].attachments == (first,)
    assert state.volumes[1].content is VolumeContent.NEW
    for refusal in (
        publish(state, "n3", EXCLUSIVE),
        publish(state, "n3", nqn="n1"),
        update(state, disallow=("n1",)),
        run(state, DeleteExport(new_id(), 1)),
    ):
        assert reason(refusal) is Reason.CONFLICT
    for node in ("n1", "n2"):
        attachment = attach_active(state)
        assert run(state, UnpublishVolume(new_id(), 1, node)).fence_seq > attachment.fence_seq
        assert not state.volumes[1].fence.admits(attachment.epoch)
    assert not state.exports


def test_exports_spread_evenly_up_to_the_limit(state, monkeypatch):
    monkeypatch.setattr(gateways, "EXPORTS_MAX", 4)
    for number in range(6):
        export(state, new_volume(state, f"v{number}"))
    restored = restore([snapshot(state)])
    assert [restored.export_count(name) for name in UP] == [4, 4, 4]
    assert Counter(each.active for each in restored.exports.values()) == dict.fromkeys(UP, 2)
    assert reason(export(state)) is reason(export(state, named=("a",))) is Reason.FULL


def test_limits_of_gateways_paths_and_hosts(state):
    results = [start(state, f"g{number}") for number in range(gateways.GATEWAYS_MAX - 2)]
    assert list(map(reason, results[-2:])) == [None, Reason.FULL]
    assert reason(export(state, named=(*UP, "g0", "g1"))) is Reason.INVALID
    assert export(state, hosts=tuple(ExportHost(str(n)) for n in range(HOSTS_MAX))).changed
    assert reason(update(state, allow=(ExportHost("more"),))) is Reason.FULL


def test_named_gateways_stay_until_the_last_is_removed(state):
    export(state, named=("c",))
    assert not run(state, AddExportPaths(1, UP)).changed
    run(state, RemoveGateway(new_id(), "c"))
    run(state, AddExportPaths(1, UP))
    assert [(path.gateway, path.slot) for path in state.exports[1].paths] == [("a", 1), ("b", 2)]


def test_decisions_about_an_earlier_state_change_nothing(state):
    export(state)
    assert not run(state, ActivateGateway(1, state.exports[1].generation - 1, "b")).changed
    assert not run(state, RegisterGateway("a", "127.0.0.1:1", new_id(), b"")).changed


@pytest.mark.parametrize(
    ("trouble", "standbys", "chosen"),
    [
        (Trouble.SILENT, {}, "a"),
        (Trouble.LEAVING, {}, ""),
        (Trouble.SILENT, {"b": Standby(0, 0, False), "c": Standby(1, 9, False)}, "c"),
        (Trouble.LEAVING, {"b": Standby(1, 2, False), "c": Standby(1, 1, False)}, "c"),
        (Trouble.SILENT, {"b": Standby(1, 0, True)}, "b"),
        (Trouble.FAILING, {"b": Standby(1, 0, True)}, "a"),
        (Trouble.UNREACHED, {"b": Standby(0, 0, False)}, "a"),
        (Trouble.UNREACHED, {"b": Standby(1, 0, False)}, "b"),
    ],
)
def test_the_choice_of_the_active_gateway(trouble, standbys, chosen):
    assert choose_active("a", trouble, standbys) == chosen


def test_a_gateway_on_loopback_must_be_named_once_there_are_others(state):
    run(state, RegisterGateway("far", "192.0.2.1:4420", new_id(), b""))
    assert reason(export(state)) is Reason.NO_PLACEMENT
    export(state, up=(*UP, "far"))
    assert list(state.exports[1].gateways) == ["far"]
    export(state, on_card := new_volume(state, "on-card"), named=("b",))
    assert state.exports[on_card].active == "b"


@pytest.mark.parametrize("begin", [export, lambda state: publish(state, "n1")])
async def test_an_accepted_loss_ends_the_export_so_that_its_hosts_notice(state, begin):
    async def submit(command, reason):
        return run(state, command)

    begin(state)
    attach_active(state)
    leader = SimpleNamespace(state=state, submit=submit)
    await fence_users(leader, [99 << 32])
    assert state.volumes[1].attachments
    await fence_users(leader, list(state.copysets))
    assert not state.exports
    assert not state.volumes[1].attachments
