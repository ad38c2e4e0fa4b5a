"""Today's servers open the killed clusters that the releases wrote (write_cluster.py)."""

from __future__ import annotations

import json
import os
import shutil
import signal
import ssl
import subprocess
import time
from pathlib import Path

import httpx
import pytest
from cluster.released.additions import SCATTERED, serving_image
from harness.cluster import RunningCluster, processes_of
from harness.releases import RELEASES
from harness.wait import eventually

from curve_py.access.token_names import token_name
from curve_py.backup.keys import create_key_file
from curve_py.bench.systems import CurveSystem
from curve_py.client import Cluster
from curve_py.errors import ConflictError, CorruptError, UnauthenticatedError
from curve_py.local.relocation import relocate
from curve_py.proto import meta_pb2 as pb
from curve_py.proto.join_pb2 import AdmitNodeRequest
from metaserver.domain.state_file import restore

KIB, MIB = 1 << 10, 1 << 20
WITH_LAYERS = list(RELEASES)[1:]
WITH_COPY = list(RELEASES)[5:]  # of the metadata, on the stores
# The volume that gets the discards has a snapshot in 0.2.0, so each of them is a hole.
UNFLUSHED = {
    "0.1.0": {"write", "zero", "fence", "delete_volume"},
    **{each: {"write", "hole", "fence", "delete_volume", "cut", "branch"} for each in WITH_LAYERS},
    **{
        each: {"write", "hole", "fence", "cut", "branch", "retire", "sweep", "prune"}
        for each in WITH_LAYERS[2:]
    },
}


@pytest.fixture
def old(tmp_path, request):
    """Its first `curve up` gives it free ports and a secret, as it does for any copy."""
    archive = Path(__file__).with_name(f"cluster-{getattr(request, 'param', '0.1.0')}.tar.xz")
    subprocess.run(["tar", "--no-same-owner", "-xf", archive, "-C", tmp_path], check=True)
    try:
        yield RunningCluster(tmp_path / "cluster")
    finally:
        for pid in processes_of(tmp_path):
            os.kill(pid, signal.SIGKILL)


def as_released(today, released):
    """Today's JSON without the fields that were added since."""
    if isinstance(released, dict):
        return {key: as_released(today[key], value) for key, value in released.items()}
    if isinstance(released, list):
        return [as_released(*pair) for pair in zip(today, released, strict=True)]
    return today


def check_writes_are_only_in_the_log(old, name, released, commands):
    store = old.directory / "data" / name
    inspected = old.curve("store", "inspect", str(store))
    assert as_released(inspected, released) == released
    flushed = {copyset["copyset"]: copyset["applied_index"] for copyset in inspected["copysets"]}
    dumped = old.run("store", "dump-wal", str(store))
    assert dumped.returncode == 0, dumped.stderr
    records = map(json.loads, dumped.stdout.splitlines())
    pending = [x for x in records if "command" in x and x["index"] > flushed.get(x["copyset"], 0)]
    assert {record["command"] for record in pending} >= commands
    assert any(record.get("blocks") for record in pending)  # a large write
    # The same again, without trusting today's readers.
    wal, data = (store / "wal").read_bytes(), (store / "data").read_bytes()
    places = (b"logged-small" in wal, b"logged-small" in data, b"flushed-small" in data)
    assert places == (True, False, True)


def check_content(volumes, expected):
    for (name, start), content in expected.items():
        with volumes.open(name, steal=name == "held") as volume:
            for at in range(0, len(content), MIB):
                part = content[at : at + MIB]
                is_right = volume.read(start + at, len(part)) == part
                assert is_right, f"{name} differs in the MiB at {start + at}"


def write_on(volumes, expected):
    for (name, start), content in expected.items():
        middle = min(MIB, len(content) // 1024 * 512)
        with volumes.open(name) as volume:
            for at, size in ((512, 1024), (128 * KIB, 64 * KIB), (middle, 4 * KIB)):
                content[at : at + size] = os.urandom(size)
                volume.write(start + at, content[at : at + size])


def freeze(cluster, expected):
    """Takes a snapshot of each volume and clones one. Returns what these must hold."""
    cluster.snapshots().create(sorted({f"{name}@released" for name, _ in expected}))
    cluster.volumes().clone("striped@released", "clone")
    frozen = {(f"{name}@released", start): bytes(data) for (name, start), data in expected.items()}
    return frozen | {("clone", 0): frozen["striped@released", 0]}


@pytest.mark.parametrize(("old", "commands"), UNFLUSHED.items(), indirect=["old"], ids=UNFLUSHED)
def test_the_stores_can_be_inspected_and_have_unflushed_writes(old, commands, tmp_path):
    said = json.loads((tmp_path / "expected/said.json").read_text())
    for name, released in said["stores"].items():
        check_writes_are_only_in_the_log(old, name, released, commands)


def prepare(old, tmp_path):
    """Returns the volumes as the release listed them, and their content."""
    said = json.loads((tmp_path / "expected/said.json").read_text())
    expected = {
        (file.parent.name, int(file.name)): bytearray(file.read_bytes())
        for file in tmp_path.glob("expected/*/*")
    }
    assert len(list(old.directory.glob("data/metaserver-*/snapshot"))) == 3
    for config in old.directory.glob("etc/chunkserver-*.toml"):  # the stores may flush again
        config.write_text(config.read_text().replace("idle_ms = 3600000", "idle_ms = 200"))
    observed = {"health", "problem", "used_bytes", "is_estimate"}  # these are not stored
    return [{key: v[key] for key in v.keys() - observed} for v in said["volumes"]], expected


def test_a_killed_cluster_of_the_release_reads_right_and_goes_on(old, tmp_path):
    listed, expected = prepare(old, tmp_path)
    assert {name for name, _ in expected} == {volume["name"] for volume in listed}
    old.curve("up")
    assert as_released(old.curve("volume", "list")["volumes"], listed) == listed
    with old.connect() as cluster:
        volumes = cluster.volumes()
        [held] = volumes.get("held").attachments
        with pytest.raises(ConflictError, match="second"):
            volumes.open("held")
        with volumes.open("held", steal=True) as volume:
            assert volume.epoch > held.epoch
        check_content(volumes, expected)
        frozen = freeze(cluster, expected)
        write_on(volumes, expected)
        check_content(volumes, frozen)
        volumes.create("deleted", 16 * MIB)  # the name of two volumes that had data
        expected["deleted", 0] = bytearray(16 * MIB)
    check_after_a_checkpoint(old, expected | frozen)


def check_after_a_checkpoint(old, expected):
    """Today's checkpoint is written on top of the released one, and opens too."""
    CurveSystem(old.local).wait_drained()
    old.curve("down")
    old.curve("up")
    with old.connect() as cluster:
        check_content(cluster.volumes(), expected)
        # Reads come from leaders only. This compares the followers' copies with theirs.
        assert not [c for c in cluster.volumes().check("plain") if c.error or c.differences]


def test_it_serves_with_a_lost_store_and_rises_once_that_is_removed(old, tmp_path):
    _, expected = prepare(old, tmp_path)
    relocate(old.local.directory)
    for name in old.names:
        if name not in ("chunkserver-3", "metaserver-3"):
            old.launch(name)
    with old.connect() as cluster:
        check_content(cluster.volumes(), expected)
        with pytest.raises(ConflictError, match="chunkserver remove --lost"):
            cluster.snapshots().create("plain@early")
        [lost] = eventually(
            lambda: [c for c in cluster.chunkservers() if c.state != "up"],
            holds=lambda down: [each.state for each in down] in (["down"], ["gone"]),
        )
        old.curve("chunkserver", "remove", "--lost", lost.store_id)
        eventually(lambda: cluster.status().features_enabled)
        check_content(cluster.volumes(), freeze(cluster, expected))


def test_its_pool_grows_and_a_resize_replaces_its_fences(old):
    """The release fenced every copyset of the pool. Those old fences refuse later epochs."""
    old.curve("up")
    with old.connect() as cluster:
        before = cluster.pools()[0]
        assert not before.auto_grow
        assert cluster.grow_pool(before.name, copyset_count=8).copyset_count == 8
        with cluster.volumes().open("plain") as volume:
            head = volume.read(0, MIB)
            volume.resize(512 << 30)
            for offset in range(16 << 30, 512 << 30, 16 << 30):
                volume.write(offset, offset.to_bytes(512))
                assert volume.read(offset, 512) == offset.to_bytes(512)
            assert volume.read(0, MIB) == head


@pytest.mark.long
@pytest.mark.parametrize("old", ["0.1.0", "0.2.0"], indirect=True)
def test_its_stores_grow_once_they_are_at_the_floor(old, tmp_path):
    _, expected = prepare(old, tmp_path)
    expected = {key: data for key, data in expected.items() if key[0] in ("plain", "striped")}
    for number in (1, 2, 3):
        old.configure(f"chunkserver-{number}", data_bytes="1GiB")
    old.curve("up")
    assert "store_not_grown" in old.run("health").stdout
    with old.connect() as cluster:
        eventually(lambda: cluster.status().features_enabled)
    old.curve("down")
    old.curve("up")
    with old.connect() as cluster:
        assert all(each.capacity_bytes > 900 * MIB for each in cluster.chunkservers())
        check_content(cluster.volumes(), expected)
        cluster.volumes().create("large", 512 * MIB)
        expected["large", 0] = bytearray(os.urandom(MIB) * 400)
        with cluster.volumes().open("large") as volume:
            volume.write(0, expected["large", 0])
    check_after_a_checkpoint(old, expected)


def first_root(store):
    with store.open("rb") as file:
        return os.pread(file.fileno(), 4 * KIB, 128 * KIB)


def check_access(old, cluster):
    """The directory was moved, and must be as strict as it was."""
    security = cluster.security().status()
    assert (security.strict, security.data_tls) == (True, True)
    for word in ("flushed", "logged"):
        with Cluster.connect(old.directory, secret=old.directory / f"{word}.key") as admin:
            assert admin.backups().metadata_schedule().recipient
    revoked = {key.name for key in cluster.keys().list() if key.revoked_at_ms}
    assert revoked == {"revoked-flushed", "revoked-logged"}
    assert cluster.shares().get("shared").allowed_networks == ("192.0.2.0/24",)
    assert cluster.gateways().get("exported").hosts[0].nqn == "nqn.2026-01.example:host"


def check_unowned_schedules(cluster):
    def reported():
        return {f.subject for f in cluster.health().findings if f.code == "backup_owner_unknown"}

    assert not reported()
    named = {each.volume for each in cluster.keys().revoke("logged").backups.orders}
    assert named == reported() == {"", "clone-flushed", "clone-logged"}
    cluster.backups().adopt(unowned=True)
    assert not reported()


def check_additions_of_0_3(old, cluster):
    volumes, mirrors = cluster.volumes(), cluster.mirrors()
    grown, plain = (old.chunkserver(cluster, f"chunkserver-{number}") for number in (1, 2))
    assert grown.capacity_bytes > plain.capacity_bytes + 32 * MIB
    with volumes.open("scattered") as volume:  # only the delta log knows of these sectors
        assert all(volume.read(at + 4 * KIB, 512) == (at + 2).to_bytes(512) for at in SCATTERED)
    roles = {each.name: each.role for each in mirrors.list()}
    assert roles == {"sent": "primary", "received": "standby"}
    mirrors.promote("received", force=True)
    for name in roles:
        mirrors.disable(name, force=True)
    owned = {each.volume for each in cluster.keys().revoke("logged").backups.orders}
    assert owned == {"", "clone-logged"}


def check_additions_of_0_4(cluster):
    assert cluster.pools()[0].locality == "host"
    for word in ("flushed", "logged"):
        volume, policy = cluster.volumes().get(f"exact-{word}"), cluster.policies().get(word)
        assert (volume.size_bytes, volume.labels) == (MIB + 512, {"round": word})
        assert (policy.cron, policy.time_zone) == ("0 2 31 12 *", "Europe/Berlin")
        assert (policy.keep, policy.backup.keep, policy.backup.url) == (3, 30, word)
        assert cluster.repositories().get(word).recipient
        cluster.policies().delete(word)  # its repository is not in the archive


def check_additions_of_0_5(cluster, tmp_path):
    volumes, snapshots, policies = cluster.volumes(), cluster.snapshots(), cluster.policies()
    for name in ("ended-flushed", "ended-logged"):
        policy, [schedule] = policies.get(name), snapshots.schedules(name)
        assert (policy.paused, policy.backup, schedule.backup) == (True, None, None)
        url = str(tmp_path / name)
        with pytest.raises(ConflictError, match="encrypted so far"):
            snapshots.schedule(name, "366d", 2, backup_to=url)
        create_key_file(key_file := tmp_path / f"{name}.age")
        cluster.repositories().create(name, url, key_file=key_file)
        [schedule] = snapshots.schedule(name, "366d", 2, backup_to=url)
        for plan in (schedule.backup, policies.update(name, backup_to=url).backup):
            assert (plan.keep, bool(plan.recipient)) == (40, True)  # as before they ended
        assert not policies.resume(name).paused
    assert len(list(snapshots.list("long"))) == 255
    assert "refused" not in {each.name for each in volumes.list()}

    eventually(  # before any client has read the sector
        lambda: {(each.code, each.subject) for each in cluster.health().findings},
        holds=lambda found: ("sectors_lost", "lost") in found,
    )
    with volumes.open("lost") as volume:
        with pytest.raises(CorruptError):
            volume.read(0, 4 * KIB)
        volume.write(0, bytes(4 * KIB))
        assert volume.read(0, 8 * KIB) == bytes(4 * KIB) + b"kept".ljust(4 * KIB, b"!")


def noted(old, word):
    return json.loads((old.directory / f"added-{word}.json").read_text())


def check_snapshot_of_0_6(state):
    """The records of the second round are only in the log."""
    assert state.log_version == 13
    volumes = {each.name: each for each in state.volumes.values()}
    assert {volumes[f"moved-flushed{each}"].moves for each in ("", "@0", "@1", "@3")} == {2}
    assert (volumes["moving-flushed"].moves, volumes["moving-flushed"].moves_tried) == (0, 1)
    assert [each.name for each in state.transfers.moves.values()] == ["moving-flushed"]
    assert (len(state.join_tokens), len(state.ended_tokens)) == (2, 1)


def check_tokens(old, cluster, word):
    """The copied directory has a new secret, which ends its join tokens. A metaserver asks the
    leader for their records only after it has checked that, so this asks the leader directly.
    """
    used, revoked = (noted(old, word)["join_tokens"][each] for each in ("used", "revoked"))
    claim = {"node_id": "another", "public_key": bytes(32), "check_only": True}
    assert cluster.client.call("AdmitNode", AdmitNodeRequest(token_id=used, **claim)).key_name
    with pytest.raises(UnauthenticatedError, match="The join token was revoked"):
        cluster.client.call("AdmitNode", AdmitNodeRequest(token_id=revoked, **claim))
    makers = {key.subject or key.name: key.made_by for key in cluster.keys().list()}
    assert (makers[f"joined-{word}"], makers[f"revoked-{word}"]) == (token_name(used), word)

    url = f"https://{old.description.metaservers[0].http_address}/api/v1/session"
    trust = ssl.create_default_context(cadata=cluster.credential.held().trusted)
    headers = {"Authorization": f"Bearer {noted(old, word)['signed_out']}"}
    answer = httpx.get(url, headers=headers, verify=trust, trust_env=False, timeout=60)
    assert (answer.status_code, "signed out" in answer.text) == (401, True), answer.text


def check_additions_of_0_6(old, cluster, word):
    volumes = cluster.volumes()
    for name in ("moved-{}", "moved-{}@0", "moved-{}@1", "moved-{}@3", "later-{}"):
        assert volumes.get(name.format(word)).pool == "target"
    assert volumes.get(f"left-{word}").pool == "default"
    with pytest.raises(ConflictError, match="encrypted"):
        volumes.open(f"encrypted-{word}")
    [schedule] = cluster.snapshots().schedules(f"left-{word}")
    assert schedule.backup.recipient == cluster.repositories().get(word).recipient
    [host] = (each for each in cluster.gateways().get("exported").hosts if word in each.nqn)
    assert (host.has_key, host.read_only) == (True, True)
    check_tokens(old, cluster, word)


def finish_moves(old, cluster, expected):
    """Today's worker continues from the release's copies, once their readers are detached."""
    volumes = cluster.volumes()
    moving = [volumes.get(f"moving-{word}") for word in ("flushed", "logged")]
    assert {(each.pool, each.moving_to) for each in moving} == {("default", "target")}
    for word in ("flushed", "logged"):
        cluster.client.call("DetachVolume", pb.DetachVolumeRequest(**noted(old, word)["reader"]))
    for each in moving:
        cluster.transfers().wait(each.move_id)
        assert volumes.get(each.name).pool == volumes.get(f"{each.name}@0").pool == "target"
    # The old pool has deleted the volume's first data id, so this move needs a new one.
    assert volumes.move("moved-logged", "default").pool == "default"
    cluster.snapshots().delete("moved-flushed@0")  # today's code merges layers with data ids
    del expected["moved-flushed@0", 0]


@pytest.mark.parametrize("old", WITH_COPY, indirect=True)
def test_the_copy_that_the_release_left_on_the_stores_restores_the_metadata(old, tmp_path):
    """No metaserver runs before the restore, so none has replaced that copy."""
    listed, expected = prepare(old, tmp_path)
    relocate(old.local.directory)
    for each in old.description.metaservers:
        shutil.rmtree(old.local.directory.data_dir(each.name))
    kinds = {each["kind"] for each in old.curve("metadata", "restore")["differences"]}
    assert "copy_used" in kinds
    assert not kinds & {"no_copy", "volume_recovered", "snapshot_recovered", "snapshot_damaged"}
    with old.connect() as cluster:
        volumes = cluster.volumes()
        sizes = {each.name: each.size_bytes for each in volumes.list()}
        assert sizes == {each["name"]: each["size_bytes"] for each in listed}
        for word in ("flushed", "logged"):
            check_additions_of_0_6(old, cluster, word)
        names = ("plain", "held", "moved-", "moving-", "left-", "later-")
        check_content(volumes, {k: data for k, data in expected.items() if k[0].startswith(names)})


@pytest.mark.parametrize(
    ("old", "guards"), [(each, each != "0.2.0") for each in WITH_LAYERS], indirect=["old"]
)
def test_a_killed_strict_cluster_with_layers_and_a_load_goes_on(old, guards, tmp_path, monkeypatch):
    monkeypatch.setenv("no_proxy", "*")
    listed, expected = prepare(old, tmp_path)
    roots = [first_root(each) for each in old.directory.glob("data/chunkserver-*/data")]
    assert all(any(root[80:84]) for root in roots)  # extents
    assert any(any(root[84:88]) for root in roots) == guards  # a delta log; the slots alternate
    [snapshot] = old.directory.glob("data/metaserver-1/state-*")
    state = restore([snapshot.read_bytes()])
    [trashed] = state.trash.values()
    assert bool(state.marks) == guards
    assert bool(state.policies) == (("exact-flushed", 0) in expected)
    has_pauses = ("ended-flushed", 0) in expected
    paused = [name for name, policy in state.policies.items() if policy.paused]
    assert paused == ["ended-flushed"] * has_pauses  # the other one is only in the log
    if has_moves := ("moved-flushed", 0) in expected:
        check_snapshot_of_0_6(state)
    old.curve("up")
    for schedule in (each for volume in listed for each in volume["schedules"]):
        del schedule["next_at_ms"], schedule["failure"]  # it is due a year after it was written
    assert as_released(old.curve("volume", "list")["volumes"], listed) == listed
    with old.connect() as cluster:
        volumes = cluster.volumes()
        load_id = volumes.get("loading").load_id
        with serving_image(is_whole=True):
            cluster.transfers().wait(load_id)
        check_access(old, cluster)
        if 1000 * (time.time() + 3600) < trashed.expires_at_ms:  # the trash keeps at most a year
            for word in ("flushed", "logged"):
                is_flat = not cluster.trash().restore(f"trashed-{word}").source
                assert is_flat == has_pauses  # release 0.5.0 has flattened it in the trash
                expected[f"trashed-{word}", 0] = expected[f"plain@{word}", 0].copy()
        with volumes.open("scattered") as volume:
            assert all(volume.read(at, 512) == (at + 1).to_bytes(512) for at in SCATTERED)
        if has_moves:
            for word in ("flushed", "logged"):
                check_additions_of_0_6(old, cluster, word)
            finish_moves(old, cluster, expected)
        if state.policies:
            check_additions_of_0_4(cluster)
        if has_pauses:
            check_additions_of_0_5(cluster, tmp_path)
        if guards:
            check_additions_of_0_3(old, cluster)
        check_content(volumes, expected)
        if not guards:
            check_unowned_schedules(cluster)
        write_on(volumes, {key: data for key, data in expected.items() if "@" not in key[0]})
        cluster.snapshots().delete("striped@flushed")  # today's code merges the release's layers
        del expected["striped@flushed", 0]
    check_after_a_checkpoint(old, expected)
