"""`curve init` and `curve join` below --root, with real services on loopback addresses."""

from __future__ import annotations

import json
import os
import shutil
import socket
import time
import tomllib
from pathlib import Path

import httpx
import pytest
from cluster.hosts.machines import Machine
from harness.paths import ROOT
from harness.wait import eventually

from curve_py.access.certificates import create_authority
from curve_py.access.credential import Credential
from curve_py.client import Cluster
from curve_py.client.discovery.host_layout import Layout
from curve_py.client.discovery.place import own_place, place_variables
from curve_py.errors import CurveError, UnauthenticatedError
from curve_py.host import memory_check
from curve_py.host.disks import plan_disks
from curve_py.host.host import open_host
from curve_py.host.leaving import remove_services
from curve_py.host.moving import move_host
from curve_py.host.partitions import find_partitions, write_table
from curve_py.host.record import DiskRecord
from curve_py.host.retiring import Consent, remove_host
from curve_py.host.setup import Options, Setup
from curve_py.linux.programs import run_program
from curve_py.linux.signatures import foreign_content, holds_store
from curve_py.proto.meta_pb2 import RegisterNodeRequest
from curve_py.service.joining import JoinRequest, JoinToken
from curve_py.service.memory_limits import MemoryLimit
from curve_py.service.secret import load_secret


@pytest.fixture(scope="module")
def first(module_directory):
    base = module_directory("first")
    machine = Machine(base / "one")
    try:
        (disk := base / "größe 100%").mkdir()
        machine.token = machine.set_up("init", "--disk", disk, "--size", "64MiB")["token"]
        machine.wait_for_stores(1)
        yield machine
    finally:
        machine.stop()


def setup_of(machine, disks=(), **others):
    defaults = {"size_bytes": None, "disk_class": "", "address": machine.address, "name": ""}
    options = Options([*map(Path, disks)], **defaults | others, zone="", start=False)
    return Setup(machine.layout, options, print)


@pytest.mark.parametrize(("total_mib", "warns"), [(600, True), (800, False)])
def test_a_host_with_too_little_memory_is_warned(first, monkeypatch, total_mib, warns):
    limits = [MemoryLimit(1, False, total_mib << 20, 0)]
    monkeypatch.setattr(memory_check, "memory_limits", lambda: limits)
    outcome = setup_of(first).join(None, metaserver=None, replaces="", pool=False)
    assert any(f"has {total_mib} MiB of memory" in each for each in outcome.advice) == warns


@pytest.mark.parametrize(("cache", "warns"), [(None, False), ("0", True), ('"12GiB"', True)])
def test_the_memory_warning_follows_the_checksum_cache(tmp_path, monkeypatch, cache, warns):
    monkeypatch.setattr(memory_check, "memory_limits", lambda: [MemoryLimit(1, False, 8 << 30, 0)])
    layout, disk = Layout(tmp_path), DiskRecord(number=1, kind="disk", path="/", size_bytes=1 << 44)
    if cache:
        file = layout.settings_file(disk.service)
        file.parent.mkdir(parents=True)
        file.write_text(f"[options]\nchecksum_cache_bytes = {cache}\n")
    assert bool(memory_check.memory_warning([disk], layout, uses_systemd=True)) == warns


@pytest.fixture
def refused(first, second):
    """Checks that a join fails for the given reason, and leaves no file."""

    def check(reason, *disks, token=first.token, **options):
        with pytest.raises(CurveError, match=reason) as caught:
            setup_of(second, disks, **options).join(
                token and JoinToken.parse(token), metaserver=None, replaces="", pool=True
            )
        assert caught.value.remedy
        assert not second.layout.root.exists()

    return check


def test_a_host_joins_with_a_whole_disk_and_adds_a_partition(first, new_disk, second):
    disk, other = new_disk(), new_disk()
    words = ["--no-metaserver", "--zone", "rack 2", "--disk-class", "fast", "--disk", disk]
    second.set_up("join", "-", *words, stdin=first.curve("join-token")["token"] + "\r\n")
    assert "join token" in first.curve("events", "join.admit")["events"][0]["actor"]
    settings = second.layout.settings_file("chunkserver-1")
    settings.write_text(edited := settings.read_text() + "# the operator's line\n")

    run_program("sfdisk", other, stdin="label: gpt\n,\n")
    run_program("partx", "--update", other)
    (link := second.layout.root / "dev/disk/by-id/serial-part1").parent.mkdir(parents=True)
    link.symlink_to(f"{other}p1")
    result = second.set_up("join", "--disk", disk, f"{other}p1", "--disk-class", "slow")

    assert [each["name"] for each in result["services"]] == [
        "chunkserver-1",
        "chunkserver-2",
        "agent",
    ]
    assert settings.read_text() == edited
    assert tomllib.loads(edited)["wal_device"] == f"{disk}p1"
    assert f'data_device = "{link}"' in second.layout.settings_file("chunkserver-2").read_text()
    stores = [each for each in second.wait_for_stores(3) if each["server"] == "two"]
    assert {(each["zone"], each["disk_class"], each["io_path"]) for each in stores} == {
        ("rack 2", "fast", "block"),
        ("rack 2", "slow", "block"),
    }

    second.stop()
    for device in (
        link,
        f"{disk}p1",
        f"{disk}p2",
    ):  # a killed server's ring holds it a moment longer
        eventually(
            lambda device=device: os.close(os.open(device, os.O_RDONLY | os.O_EXCL)) is None,
            f"that {device} is released",
            retry_on=OSError,
        )
    with pytest.raises(CurveError, match="holds a Curve store"):
        plan_disks(first.layout, [], [link], None)
    with pytest.raises(CurveError, match="holds a Curve store of the cluster"):
        plan_disks(first.layout, [], [Path(disk)], None)
    run_program("wipefs", "--all", disk)
    [planned] = plan_disks(first.layout, [], [Path(disk)], None)
    write_table(planned)
    assert not any(map(holds_store, find_partitions(first.layout, Path(disk), planned)))


def test_one_bad_disk_leaves_all_disks_and_the_host_unchanged(refused, new_disk, tmp_path):
    good, bad = new_disk(), new_disk()
    with open(os.open(bad, os.O_RDONLY | os.O_EXCL)):
        refused("in use", good, bad)
    run_program("mkswap", bad)
    refused("holds swap", good, bad)
    run_program("mkfs.ext4", "-F", "-L", "photos", bad)
    refused("holds ext4 .* 'photos'", good, bad)
    (folder := tmp_path / "mount").mkdir()
    run_program("mount", bad, folder)
    try:
        refused(f"mounted at {folder}", good, bad)
        [planned] = plan_disks(Layout(tmp_path), [], [folder], None)
        assert 200 << 20 < planned.size_bytes < 384 << 20
    finally:
        run_program("umount", folder)
    run_program("sfdisk", "--wipe=always", table := new_disk(), stdin="label: dos\n,\n")
    refused("a partition table", good, table)
    refused("read-only", good, new_disk("--read-only"))
    refused("too small", good, new_disk(mib=100))
    refused("given twice", good, good)
    refused("for a directory", good, size_bytes=1 << 30)
    assert foreign_content(Path(good)) == ""


def test_bad_directories_names_and_addresses_are_refused(refused, second, tmp_path):
    (folder := tmp_path / "store").mkdir()
    refused("no disk or directory", tmp_path / "typo")
    refused("No file system is mounted", folder)
    refused("new stores need", folder, size_bytes=1 << 60)
    with socket.create_server((second.address, 7401)):
        refused("Port 7401", folder, size_bytes=64 << 20)
    (folder / "photo").touch()
    refused("holds photo", folder)
    refused("neither", folder / "photo")
    refused("already has the name", name="one")
    refused("--name", name="a\nb")
    refused("class", disk_class="very fast")
    refused("cannot reach", address="0.0.0.0")
    refused("no IP address", address="127.0.0.1/8")


def test_bad_tokens_are_refused(refused, first, second):
    secret, later = load_secret(first.layout.secret_file), int(time.time()) + 3600
    addresses = [f"{second.address}:7301", f"{first.address}:7301"]  # the first one is down
    expired = JoinToken.issue(secret, addresses, 1)
    refused("has expired", token=expired.text)
    refused(
        "damaged", token=JoinToken(addresses, f"{later}{expired.token_id[1:]}", expired.key).text
    )
    refused("another cluster", token=JoinToken.issue(bytes(32), addresses, later).text)
    refused("No metaserver", token=JoinToken.issue(secret, addresses[:1], later).text)
    for maker in ("by-keyring", "by-restore", "unknown"):
        unstored = JoinToken.issue(secret, addresses, later, maker=maker)
        refused("before an upgrade or a restore", token=unstored.text)
    refused("not a whole", token=first.token[:-1])
    refused("not a whole", token="ü")
    refused("needs a token", token=None)


def join(machine, token, name="", **options):
    parsed = token and JoinToken.parse(token)
    return setup_of(machine, name=name, **options).join(
        parsed, metaserver=None, replaces="", pool=True
    )


def test_a_host_without_servers_gets_only_a_key_of_its_own(first, refused, tmp_path):
    assert first.held().is_strict
    first.curve("key", "create", "ada", "--role", "admin", "--output", admin := tmp_path / "ada")
    as_admin = ["--metaservers", f"{first.address}:7101", "--secret", admin]
    token = first.curve("join-token", "--node", *as_admin)["token"]
    node = Machine(tmp_path / "node")
    for each in (token, token, first.token, None):
        assert list(join(node, each, "größe 1").commands) == ["agent"]
    assert node.held().name == "node:gr%C3%B6%C3%9Fe%201"
    files = [path for path in node.layout.root.rglob("*") if path.is_file()]
    assert not any(first.held().secret.hex() in path.read_text() for path in files)
    assert move_host(node.layout, [node.address], print, start=False).is_finished
    with pytest.raises(CurveError, match="needs a token to run servers"):
        setup_of(node).join(None, metaserver=True, replaces="", pool=True)
    refused("only hosts without disks", tmp_path, token=token)
    refused("already has the name", token=token, name="größe 1")
    with Cluster([f"{first.address}:7101"], Credential(first.held())) as cluster:
        cluster.client.call("RegisterNode", RegisterNodeRequest(node_id="busy", zone="z"))
    refused("uses volumes", token=token, name="busy")
    with pytest.raises(CurveError, match="exists already, without --open"):
        setup_of(first).init(strict=False)


def test_the_clients_of_a_host_have_its_name_and_zone(first, tmp_path, monkeypatch):
    Machine(tmp_path / "diskless").set_up("join", first.token, "--zone", "b")
    monkeypatch.setenv("CURVE_ROOT", str(tmp_path / "diskless"))
    assert own_place() == ("diskless", "b")
    assert place_variables() == {"CURVE_HOST": "diskless", "CURVE_ZONE": "b"}  # for its exports
    monkeypatch.setenv("CURVE_ROOT", str(first.layout.root))
    stores = first.curve("chunkserver", "list")["chunkservers"]
    assert own_place() in [(store["server"], store["zone"]) for store in stores]


@pytest.fixture
def admin(first):
    with Cluster([f"{first.address}:7101"], Credential(first.held())) as cluster:
        yield cluster


def key_of(machine, service):
    settings = tomllib.loads(machine.layout.settings_file(service).read_text())
    return Credential.load(settings["secret_file"]).held()


def test_a_card_gets_a_gateway_with_its_own_key_and_no_secret(first, second, refused, admin):
    token, gateway = first.curve("join-token", "--gateway")["token"], {"services": ["gateway"]}
    refused("join-token --gateway --worker", token=token, services=["gateway", "worker"])
    refused("join-token --gateway", token=None, **gateway)
    refused("cannot be called", token=token, name="my card", **gateway)
    refused("Give --gateway", nvme_listen=second.address)
    refused("above 1023", nvme_listen=f"{second.address}:0", **gateway)
    with socket.create_server((second.address, 4420)):
        refused("Port 4420", **gateway)

    second.start("gateway", join(second, token, "card", **gateway).commands["gateway"])
    key = key_of(second, "gateway")
    eventually(lambda: [g.state for g in admin.gateways().list().gateways] == ["up"])
    for each in (token, None):
        join(second, each, nvme_listen=f"tcp:{second.address}", **gateway)
    assert key_of(second, "gateway") == key
    with pytest.raises(CurveError, match="join-token --worker"):
        join(second, None, services=["worker"])
    join(second, full := first.curve("join-token")["token"], services=["worker"])
    roles = {k.name: k.role for k in admin.keys().list() if k.name.endswith(":card")}
    assert roles == {f"{role}:card": role for role in ("node", "gateway", "worker")}
    files = [path for path in second.layout.root.rglob("*") if path.is_file()]
    assert not any(first.held().secret.hex() in path.read_text() for path in files)

    admin.keys().revoke(key.name)
    with pytest.raises(CurveError, match="was revoked"):
        join(second, token, **gateway)
    admin.keys().revoke(key.name, forget=True)
    join(second, token, **gateway)
    assert key_of(second, "gateway").private_key != key.private_key
    used = {JoinToken.parse(each).name for each in (token, full)}
    generation = admin.security().status().generation
    assert set(remove_host(admin, "card", Consent(), print).keys) == roles.keys() | used
    assert not admin.gateways().list().gateways
    assert admin.security().status().generation == generation  # it never had the secret
    with pytest.raises(UnauthenticatedError, match="token was revoked"):
        join(second, token, **gateway)


def test_a_token_is_listed_and_ends_by_itself_or_with_its_maker(first, refused, admin, tmp_path):
    def as_bob(*words):
        return first.curve(*words, "--metaservers", f"{first.address}:7101", "--secret", file)

    admin.keys().create("bob", "admin", file := tmp_path / "bob")
    own, bobs = first.curve("join-token"), as_bob("join-token")
    as_bob("key", "create", "eve", "--role", "viewer", "--output", tmp_path / "eve")
    makers = {key.name: key.made_by for key in admin.keys().list()}
    assert [makers[n] for n in (own["token_name"], bobs["token_name"], "eve")] == ["", "bob", "bob"]

    admin.keys().revoke("bob", forget=True)
    admin.keys().create("bob", "admin", tmp_path / "another bob")
    refused("key that made the join token was revoked", token=bobs["token"])
    assert bobs["token_name"] not in [key.name for key in admin.keys().list()]
    join(Machine(tmp_path / "admitted"), own["token"], "admitted")

    assert "stays until it expires" in first.refusal("key", "revoke", own["token_name"], "--forget")
    assert first.curve("key", "revoke", own["token_name"])["key"]["revoked_at_ms"]
    refused("token was revoked", token=own["token"])
    (folder := tmp_path / "store").mkdir()
    refused("token was revoked", folder, token=own["token"], size_bytes=64 << 20)


def test_a_worker_with_the_secret_gets_a_key_and_keeps_its_settings(first, admin):
    file = first.layout.settings_file("worker")
    file.write_text(f'secret_file = "{first.layout.secret_file}"\nbackups_max = 7  # ours\n')
    assert "worker" in join(first, None, services=["worker"]).commands
    assert key_of(first, "worker").name == "worker:one"
    assert "worker:one" in [key.name for key in admin.keys().list()]
    assert "backups_max = 7  # ours" in file.read_text()
    for _ in range(2):
        with open_host(first.layout, print, start=False) as host:
            remove_services(host, ["worker"], accept_risk=False, local=False)
    assert first.layout.services() == ["agent", "chunkserver-1", "metaserver"]
    assert not first.layout.key_file("worker").exists()
    assert "worker:one" not in [key.name for key in admin.keys().list()]


@pytest.mark.long
@pytest.mark.parametrize("is_open", [True, False])
def test_hosts_join_before_and_after_a_rotation(second, tmp_path, request, is_open):
    own, node = create_authority(), Machine(tmp_path / "node")
    request.addfinalizer(node.stop)
    (certificate := tmp_path / "ca").write_text(own.certificate)
    (key := tmp_path / "ca.key").write_text(own.private_key)
    options = ["--open"] if is_open else ["--ca-cert", certificate, "--ca-key", key]
    token = second.set_up("init", *options)["token"]
    second.wait_for_stores(0)
    node.set_up("join", token)
    if is_open:
        assert node.layout.secret_file.read_text() == second.held().secret.hex() + "\n"
    else:
        assert node.held().trusted == own.certificate
        assert second.held().data_tls
    second.curve("security", "strict" if is_open else "rotate-secret")
    with pytest.raises(UnauthenticatedError, match="before a rotation"):
        join(Machine(tmp_path / "late"), token)
    (disk := tmp_path / "disk").mkdir()
    node.set_up("join", second.curve("join-token")["token"], "--disk", disk, "--size", "64MiB")
    node.wait_for_stores(1)
    assert node.held() == second.held()


def test_only_the_host_that_asked_can_read_the_answer(first):
    token = JoinToken.parse(first.token)
    request = JoinRequest(token)
    with httpx.Client(base_url=f"http://{first.address}:7301", trust_env=False, timeout=60) as http:
        answer = http.post("/join", content=request.body).content
        assert http.post("/join", content=b"\xff.{}").status_code == 401
        assert http.post("/join", content=bytes(20_000)).status_code == 413
    assert (
        request.open_answer(answer).keyring.secret
        == load_secret(first.layout.secret_file)
        != token.key
    )
    with pytest.raises(UnauthenticatedError):
        JoinRequest(token).open_answer(answer)


def test_a_repeated_command_never_initializes_what_was_lost(first, second, tmp_path):
    """R1. The second machine has the first one's settings, and none of its data."""
    shutil.copytree(first.layout.settings_dir, second.layout.settings_dir)
    with pytest.raises(CurveError, match="has lost the log"):
        setup_of(second, address="").init()
    record = json.loads(second.layout.record_file.read_text())
    (empty := tmp_path / "unmounted").mkdir()
    record["disks"][0]["path"] = str(empty)
    second.layout.record_file.write_text(json.dumps(record))
    with pytest.raises(CurveError, match="no longer holds the store"):
        setup_of(second, [empty], address="").init()
    second.layout.record_file.unlink()
    with pytest.raises(CurveError, match="by files"):
        setup_of(second)


@pytest.mark.skipif(not shutil.which("systemd-analyze"), reason="systemd is not installed")
def test_systemd_accepts_the_written_units(first):
    units = [str(unit).replace("@", "@1") for unit in first.layout.units_dir.glob("*.service")]
    assert len(units) == len(list((ROOT / "deploy/systemd").glob("*.service")))
    assert "curve-" not in run_program("systemd-analyze", "verify", *units).stderr
