"""What `curve up` changes in a copied or moved directory, and what it refuses. Nothing runs."""

from __future__ import annotations

import os
import shutil
import signal
import socket
import sys
import tomllib
from dataclasses import replace

import pytest

from curve_py.access.credential import Credential, rank
from curve_py.access.files import read_file, write_file
from curve_py.access.key import Key
from curve_py.access.keyring import Adoption
from curve_py.access.protection import check_protection, record_protection
from curve_py.access.steps import new_keyring
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.client.discovery.origin import find_origin
from curve_py.errors import ConfigError, ConflictError
from curve_py.local import relocation
from curve_py.local.agent import LocalAgent
from curve_py.local.cluster import LocalCluster
from curve_py.local.processes import Processes, stop_strays
from curve_py.local.relocation import check_may_stop, relocate
from curve_py.local.share_server import LocalShareServer
from curve_py.parsing.addresses import split_address
from curve_py.proto.transfer_pb2 import TransferSecrets
from curve_py.service.incarnation import read_incarnation
from metaserver.adapters.sealing import seal, unseal

STORE = "chunkserver-1"


@pytest.fixture(params=["current", "version 0.1"])
def original(tmp_path, request):
    directory = ClusterDirectory(tmp_path / "a")
    LocalCluster(directory).describe(1, 1, 64 << 20)
    for name in ("metaserver-1", STORE):
        directory.data_dir(name).mkdir()
        (directory.data_dir(name) / "wal").write_text(name)
    if request.param != "current":
        directory.place_file.unlink()
    return directory


def copy_of(directory, name="b", **how):
    target = directory.path.with_name(name)
    return ClusterDirectory(shutil.copytree(directory.path, target, symlinks=True, **how))


def contents(directory):
    return {file: file.read_bytes() for file in directory.path.rglob("*") if file.is_file()}


def settings(directory, name=STORE):
    return tomllib.loads(directory.config_file(name).read_text())


def edit(directory, old, new):
    config = directory.config_file(STORE)
    config.write_text(config.read_text().replace(str(old), str(new)))


def test_only_a_copy_gives_up_the_backups(original):
    def outcome(directory, **options):
        relocate(directory, **options)
        found = read_incarnation(directory.secret_file)
        return "copied" if found.copied_at_ms else "restored" if found.restored_at_ms else "same"

    assert outcome(copy_of(original)) == "copied"
    moved = copy_of(original, "c")
    assert outcome(moved, is_moved=True) == "same"
    moved = ClusterDirectory(moved.path.rename(moved.path.parent / "d"))
    assert outcome(moved) == "same"
    near, far = copy_of(moved, "e"), copy_of(moved, "f")
    shutil.rmtree(moved.path)
    far.place_file.write_text(far.place_file.read_text().replace('"host": "', '"host": "other-'))
    assert (outcome(near), outcome(far)) == ("restored", "copied")


def test_only_paths_ports_and_the_secret_change(original):
    config = original.config_file(STORE)
    edit(original, f'"{original.data_dir(STORE)}"', f"'{original.data_dir(STORE)}/' # it's mine")
    edit(original, settings(original)["http_listen"], "[::]:9999")
    edits = f'# was "{original.path}"\r\nzone = """{original.path}-not # it"""\r\n'
    edits += "[options]\r\nbeat_ms=40"
    config.write_bytes(config.read_bytes() + edits.encode())
    before, copy = contents(original), copy_of(original, 'b "é😀')
    relocate(copy)

    new, described = settings(copy), copy.load()
    assert copy.config_file(STORE).read_bytes().endswith(edits.encode())
    assert "# it's mine" in copy.config_file(STORE).read_text()
    assert new["store_path"] == str(copy.data_dir(STORE))
    assert new["secret_file"] == str(copy.secret_file)
    assert new["data_listen"] == described.chunkservers[0].data_address
    assert new["metaservers"] == [described.metaservers[0].grpc_address]
    assert new["http_listen"].startswith("[::]:")
    assert new["http_listen"] != "[::]:9999"
    assert described.addresses().isdisjoint(original.load().addresses())
    assert copy.secret_file.read_text() != original.secret_file.read_text()
    assert contents(original) == before
    assert find_origin(copy) is find_origin(original) is None


def test_another_name_of_the_same_directory_is_no_copy(original):
    link = original.path.with_name("link")
    link.symlink_to(original.path)
    assert find_origin(ClusterDirectory(link)) is None


def test_a_store_and_a_secret_in_folders_named_like_ours_are_no_original(original, tmp_path):
    disk = ClusterDirectory(tmp_path / "disk")
    disk.make()
    original.data_dir(STORE).rename(disk.data_dir(STORE))
    edit(original, original.path, disk.path)
    assert find_origin(original) is None


@pytest.mark.parametrize("by_link", [False, True])
def test_a_store_outside_the_directory_is_not_shared(original, tmp_path, by_link):
    outside = original.data_dir(STORE).rename(tmp_path / "disk")
    if by_link:
        original.data_dir(STORE).symlink_to(outside)
    else:
        edit(original, original.data_dir(STORE), outside)
    copy = copy_of(original)
    before = contents(copy)
    with pytest.raises(ConflictError, match=f"both would use {outside}"):
        relocate(copy, is_moved=True)
    assert contents(copy) == before
    if by_link:
        with pytest.raises(ConflictError, match="may be the original's"):
            check_may_stop(copy, delete=True)

    shutil.rmtree(original.path)
    with pytest.raises(ConflictError, match="another copy may use") as refused:
        relocate(copy)
    assert "--moved" in refused.value.remedy
    relocate(copy, is_moved=True)
    renamed = ClusterDirectory(copy.path.rename(tmp_path / "c"))
    assert "was moved from" in relocate(renamed)[0]


def test_hard_links_and_half_a_copy_are_refused(original):
    with pytest.raises(ConflictError, match="is a hard link"):
        relocate(copy_of(original, copy_function=os.link))
    half = copy_of(original, "half")
    half.description_file.unlink()
    with pytest.raises(ConflictError, match=r"cluster\.json is missing"):
        relocate(half)


def test_a_relocation_that_was_cut_off_is_finished(original, monkeypatch):
    write = relocation.write_durably

    def fail_at_the_description(path, content):
        if path.name == "cluster.json":
            raise OSError
        write(path, content)

    copy = copy_of(original)
    with monkeypatch.context() as patch:
        patch.setattr(relocation, "write_durably", fail_at_the_description)
        with pytest.raises(OSError):  # noqa: PT011
            relocate(copy)
    assert find_origin(copy) is not None
    relocate(copy)
    assert settings(copy)["data_listen"] == copy.load().chunkservers[0].data_address
    assert copy.secret_file.read_text() != original.secret_file.read_text()


@pytest.mark.parametrize("in_use", [False, True])
def test_a_restored_backup_keeps_its_ports_unless_they_are_in_use(original, in_use):
    LocalCluster(original).describe(None, None, None)
    addresses = original.load().addresses()
    aside = ClusterDirectory(original.path.rename(original.path.with_name("aside")))
    restored = copy_of(aside, "a")
    with socket.create_server(split_address(min(addresses)) if in_use else ("127.0.0.1", 0)):
        relocate(restored)
    assert (restored.load().addresses() != addresses) is in_use
    assert find_origin(restored) is None


def test_the_agent_of_the_original_is_not_the_copys(original):
    agent = original.path / "agent"
    (agent / "records").mkdir(parents=True)
    (agent / "records" / "device.json").write_text("{}")
    (agent / "id").write_text("1234")
    command = [sys.executable, "-c", "import time; time.sleep(300)", "node_agent.worker"]
    processes = Processes(original)
    pid = processes.start("agent", [*command, "--config", str(original.config_file("agent"))])
    try:
        (agent / "lock").write_text(str(pid))
        copy = copy_of(original)
        assert LocalAgent(original, own=True).pid == pid
        assert LocalAgent(copy, own=True).stop() == []
        relocate(copy)
        assert [entry.name for entry in (copy.path / "agent").iterdir()] == ["id"]
        assert LocalAgent(copy, own=True).pid is None

        original.path.rename(original.path.with_name("aside"))
        assert stop_strays(copy_of(copy, "a")) == []
    finally:
        os.kill(pid, signal.SIGKILL)
        processes.pid("agent")  # reaps it


def test_a_copy_gets_its_own_share_server(original):
    server = LocalShareServer(original)
    server._write_config(LocalAgent(original).socket)
    copied_file = original.path / "share-server" / "mount" / "file"
    copied_file.parent.mkdir(parents=True)
    copied_file.touch()
    copy = copy_of(original)
    assert any("Shares keep their ports" in note for note in relocate(copy))
    new = settings(copy, "share-server")
    assert new["metaservers"] == [each.grpc_address for each in copy.load().metaservers]
    for key in ("secret_file", "agent_socket", "directory", "ready_file"):
        assert new[key].startswith(f"{copy.path}/")
    assert copied_file.exists()
    assert not (copy.path / "share-server").exists()


@pytest.mark.parametrize("kind", ["open", "created strict", "made strict"])
def test_a_copy_keeps_its_protections_and_its_sealed_secrets(original, kind):
    if kind == "created strict":
        write_file(original.secret_file, new_keyring(data_tls=True))
    old = Credential.load_for_server(original.secret_file)
    if kind == "made strict":
        old.update(new_keyring(data_tls=True))
    stored, copy = TransferSecrets(access_key_id="tenant"), original
    for name in "bc":
        relocate(copy := copy_of(copy, name))
    new = Credential.load_for_server(copy.secret_file)
    assert old.secret() not in new.keyring().secrets
    assert replace(new.keyring(), secrets=(old.secret(),), retired=()) == old.keyring()
    assert unseal(new, seal(old, stored)) == stored
    assert rank(read_file(copy.secret_file)) == rank(new.keyring())
    assert (len(copy.secret_file.read_text()) == 65) == (kind == "open")


def test_a_service_with_a_key_does_not_get_the_keyring(original):
    write_file(original.path / "node.key", Key("node", bytes(32), "certificate"))
    original.config_file("agent").write_text(f'secret_file = "{original.path}/node.key"')
    relocate(copy := copy_of(original))
    assert settings(copy, "agent")["secret_file"] == str(copy.path / "node.key")


@pytest.mark.parametrize("left_out", ["secret*", "secret.*"])
def test_a_strict_copy_without_its_keyring_is_refused(original, left_out):
    Credential.load_for_server(original.secret_file).update(keyring := new_keyring())
    record_protection(original.data_dir("metaserver-1"), keyring)
    copy = copy_of(original, ignore=shutil.ignore_patterns(left_out))
    before = contents(copy)
    with pytest.raises(ConfigError, match="would lose strict access"):
        relocate(copy)
    assert contents(copy) == before


def test_only_a_later_keyring_may_require_less(tmp_path):
    keyring = replace(new_keyring(data_tls=True), generation=5)
    record_protection(tmp_path, keyring)
    earlier, later = (replace(keyring, generation=n, data_tls=Adoption.USED) for n in (4, 6))
    record_protection(tmp_path, earlier)
    with pytest.raises(ConfigError, match="would lose TLS for data"):
        check_protection(tmp_path, earlier, tmp_path / "secret")
    check_protection(tmp_path, later, tmp_path / "secret")


def test_a_directory_in_its_place_is_judged_without_its_disks(original, monkeypatch):
    """Every command asks this, also while the disk of one server hangs."""
    asked = []
    for name in ("stat", "lstat"):
        real = getattr(os, name)
        monkeypatch.setattr(
            os, name, lambda path, real=real, **more: asked.append(path) or real(path, **more)
        )
    assert find_origin(original) is None
    assert asked
    assert [path for path in asked if str(original.path / "data") in str(path)] == []
