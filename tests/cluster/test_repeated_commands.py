"""Scripts with --if-needed run twice on a real cluster."""

from __future__ import annotations

import base64
import hashlib
import io
import json
import os
import sys
import zlib
from dataclasses import replace

import pytest
from harness.cluster import RunningCluster
from harness.image_server import ImageServer

from curve_py.cli import origins
from curve_py.cli.main import main
from curve_py.proto.meta_pb2 import RegisterNodeRequest


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    running = RunningCluster(tmp_path_factory.mktemp("repeated") / "cluster", "256MiB")
    try:
        running.start(metaservers=1, chunkservers=1)
        yield running
    finally:
        running.remove()


class Script:
    def __init__(self, capsys):
        self._capsys = capsys

    def run(self, line, code=0):
        self._capsys.readouterr()
        found = main([*line.split(), "--json"])
        printed = self._capsys.readouterr()
        assert found == code, (line, printed)
        return json.loads(printed.out)

    def twice(self, *lines):
        """Runs all lines, and then all again."""
        for changed in (True, False):
            for line in lines:
                assert self.run(f"{line} --if-needed")["changed"] is changed, line

    def fails(self, line, kind, text=""):
        error = self.run(f"{line} --if-needed", 1)["error"]
        assert (error["kind"], text in error["message"]) == (kind, True), error

    def differs(self, line, text):
        self.fails(line, "exists", text)


@pytest.fixture
def script(site, capsys, monkeypatch, tmp_path):
    monkeypatch.setenv("CURVE_DIR", str(site.directory))
    monkeypatch.chdir(tmp_path)
    return Script(capsys)


POOL = "--replicas 1 --copysets 2 --accept-risk"


def test_a_set_up_and_its_removal(script, tmp_path):
    (tmp_path / "disk.raw").write_bytes(b"image" * 4096)
    (tmp_path / "other.raw").write_bytes(b"other" * 4096)
    script.twice(
        f"pool create fast {POOL} --quota 1GiB --trash-time 1d",
        "volume create db 10MB --pool fast --label tier=gold --stripe-count 2",
        "volume create log 4MiB --encrypted",
        "volume create web 4MiB",
        "snapshot create db@one",
        "snapshot create db@two log@two",
        "volume clone db@one copy --label tier=tin",
        "volume clone db@one far --pool default",
        "volume import image disk.raw",
        f"volume import pinned disk.raw --sha256 {hashlib.sha256(b'image' * 4096).hexdigest()}",
        "backup keygen age.key",
        "repository create safe ./backups --key-file age.key",
        "backup create db@one --to safe --full",
        "backup create db@two --to safe",
        "backup restore db@one back --from safe --wait",
        "policy create nightly --label tier=silver --at 02:00 --backup-to safe --keep 3",
        "snapshot schedule web --every 7d --keep 2",
        "metadata schedule --to safe --every 7d",
        f"volume export web --nbd unix:{tmp_path}/nbd",
        "mirror enable image --to ./mirrors --every 1h",
    )
    assert script.run("volume create db 10MB", 1)["error"]["kind"] == "exists"
    assert not script.run("volume create db 10MB --if-needed")["changed"]
    assert not script.run("backup restore db back --from safe --if-needed")["changed"]
    assert not script.run("pool create fast --if-needed")["changed"]
    assert script.run("snapshot schedule web --every 7d --keep 3")["changed"]
    assert script.run("mirror enable image --rate 1MiB/s")["changed"]
    for line, text in {
        "volume create web 8MiB --pool fast": "size: 4 MiB, not 8 MiB; pool: default, not fast",
        "volume create db 10MB --label tier=tin": "label tier: gold, not tin",
        "volume create db 10MB --stripe-count 1": "stripe count: 2, not 1",
        "volume create web 4MiB --encrypted": "encryption: no, not yes",
        "volume clone db@one copy --label tier=gold": "label tier: tin, not gold",
        "volume clone db@two copy": "source: db@one, not db@two",
        "volume clone db@two far": "source: db@one, not db@two",
        "volume clone db@one web": "source: none that is recorded, not db@one",
        "volume import image other.raw": "other.raw",
        f"volume import pinned disk.raw --sha256 {'0' * 64}": f", not {'0' * 64}",
        f"volume import image disk.raw --sha256 {'0' * 64}": "checked digest: none",
        "volume import web disk.raw": "source: none",
        "backup restore db@two back --from safe": "not db@two",
        "backup restore db@one image --from safe": "disk.raw, not db@one",
        "snapshot create db@one log@one": "members: db@one, not db@one and log@one",
        "snapshot create db@one log@two": "one point in time: no",
        "pool create fast --replicas 3 --quota 2GiB": "replicas: 1, not 3; quota: 1 GiB, not 2 GiB",
        "policy create nightly --all --keep 4": "labels: tier=silver, not none; snapshots to keep",
        "repository create safe ./elsewhere": "not ./elsewhere",
        f"volume export web --nbd unix:{tmp_path}/nbd --read-only": "mode: exclusive",
    }.items():
        script.differs(line, text)
    script.fails("snapshot create typo@one", "not_found")
    script.fails("backup delete db@one --from ./typo", "not_found")
    script.fails("backup delete db@one --from typo", "not_found")
    script.fails("volume delete web", "conflict")
    script.twice(
        "mirror disable image --force",
        "volume unexport web",
        "metadata unschedule",
        "snapshot unschedule web 7d",
        "policy delete nightly",
        "backup delete db@one --from safe",
        "snapshot delete db@one db@never",
        "volume delete web",
        "volume delete copy",
        "trash purge copy",
    )
    script.twice("repository delete safe")
    for line in ("gateway unexport web", "gateway remove g", "volume detach web", "share delete s"):
        assert not script.run(f"{line} --if-needed")["changed"]
    assert script.run("volume delete web", 1)["error"]["kind"] == "not_found"
    results = script.run("volume delete web log --if-needed")
    assert [each["changed"] for each in results["results"]] == [False, True]
    assert results["changed"]


def test_names_that_were_used_before(script, site):
    script.twice(f"pool create kept {POOL} --trash-time 1d", "volume create a 4MiB --pool kept")
    script.twice("snapshot create a@s", "volume delete a")
    script.twice("trash restore a")
    script.twice("volume delete a")
    script.twice("volume create a 8MiB")
    script.differs("snapshot create a@s", "the id of volume 'a'")
    script.fails("trash restore a", "exists")
    script.fails("trash restore never", "not_found")
    script.twice("trash restore a --as b")
    script.differs("trash restore never --as b", "nothing shows that it was 'never'")
    script.differs("trash restore a", "nothing shows that it was 'a'")
    script.twice("volume delete b")
    script.fails("volume delete b --skip-trash", "conflict", "is in the trash")
    script.twice("trash purge b")
    assert not script.run("volume delete b --skip-trash --if-needed")["changed"]
    script.fails("volume delete a,b", "invalid", "not a valid name")
    with site.connect() as cluster:
        cluster.client.call("RegisterNode", RegisterNodeRequest(node_id="n1", zone="z"))
    script.twice("volume publish a --node n1")
    script.twice("volume unpublish a --node n1")
    script.twice(f"pool create empty {POOL}")
    script.twice("pool delete empty")


@pytest.fixture(params=["record", "task"])
def evidence(request, monkeypatch):
    """With "task", the command sees its volumes as a cluster of 0.6.0 reports them."""
    if request.param == "task":
        real = origins._origin_of
        monkeypatch.setattr(origins, "_origin_of", lambda c, v: real(c, replace(v, origin=None)))
    return request.param


def test_a_later_snapshot_or_backup_of_the_same_name_is_another_source(script, evidence):
    v, backups = evidence, "--from ./backups"
    script.twice(f"pool create {v} {POOL}", f"volume create {v} 4MiB", f"snapshot create {v}@s")
    backup = f"backup create {v}@s --to ./backups"
    copies = (
        f"volume clone {v}@s {v}-near",
        f"volume clone {v}@s {v}-far --pool {v}",
        f"backup restore {v}@s {v}-back {backups} --wait",
    )
    script.twice(backup, *copies)
    script.run(f"volume flatten {v}-far")
    if evidence == "record":
        script.run(f"volume flatten {v}-near")
        script.run(f"volume move {v}-near --pool {v}")
        origin = script.run(f"volume show {v}-near")["volume"]["origin"]
        assert (origin["kind"], origin["source"]) == ("clone", f"{v}@s")
    script.twice(f"backup delete {v}@s {backups}")
    script.twice(backup)
    script.differs(copies[2], "differs in backup")
    script.twice(f"snapshot delete {v}@s")
    assert not script.run(f"{copies[0]} --if-needed")["changed"]
    script.twice(f"snapshot create {v}@s")
    for line in copies[:2]:
        script.differs(line, f"an earlier {v}@s")


def test_an_image_that_has_changed_is_another_source(script, evidence, tmp_path):
    image, old = tmp_path / "disk.raw", b"A" * 8192
    image.write_bytes(old)
    digest = f"--sha256 {hashlib.sha256(old).hexdigest()}"
    with ImageServer(tmp_path) as server:
        plain, checked = (f"volume import {evidence}-{name} disk.raw" for name in "ab")
        remote = f"volume import {evidence}-c {server.url}/disk.raw --wait"
        script.twice(plain, f"{checked} {digest}", remote)
        script.differs(f"{plain} --format vmdk", "format")
        image.write_bytes(old)
        assert not script.run(f"{checked} --if-needed")["changed"]
        image.write_bytes(b"B" * 8192)
        for line in (plain, checked, remote):
            script.differs(line, "may have changed")
    image.unlink()
    assert not script.run(f"{checked} {digest} --if-needed")["changed"]


def test_a_replaced_nvme_key_is_refused(script, tmp_path):
    def write_key():
        key = os.urandom(32)
        text = base64.b64encode(key + zlib.crc32(key).to_bytes(4, "little")).decode()
        (tmp_path / "host.key").touch(0o600)
        (tmp_path / "host.key").write_text(f"DHHC-1:00:{text}:")

    host = "--allow-host nqn.2014-08.org.example:host --host-key host.key"
    export = f"volume export keyed --nvme tcp:127.0.0.1:0 {host}"
    write_key()
    script.twice("volume create keyed 4MiB", export)
    script.differs(f"{export} --metrics 127.0.0.1:1", "port of /metrics")
    write_key()
    script.differs(export, "having these keys: no")
    script.twice("volume unexport keyed")


def test_new_s3_credentials_are_applied(script, minio, monkeypatch):
    bucket = minio.new_bucket()
    monkeypatch.setenv("AWS_ENDPOINT_URL", minio.endpoint)
    create = f"repository create offsite s3://{bucket}/named"
    policy = f"policy create s3 --label s3 --every 7d --backup-to s3://{bucket}/policy"
    script.twice(create, policy)
    minio.change_secret()
    for line in (create, policy):
        script.run(f"{line} --if-needed", 1)
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", minio.secret_key)
    script.twice(create)
    script.run("backup list --from offsite")
    assert not script.run(f"{policy} --if-needed")["changed"]
    monkeypatch.setenv("AWS_ENDPOINT_URL", minio.endpoint.replace("127.0.0.1", "localhost"))
    for line in (create, policy):
        script.differs(line, "localhost")


def test_nobody_is_asked_about_what_is_gone(script, monkeypatch, capsys):
    script.twice("volume create asked 4MiB", "snapshot create asked@s")
    terminal = io.StringIO("n\n")
    terminal.isatty = lambda: True
    monkeypatch.setattr(sys, "stdin", terminal)
    monkeypatch.setattr(sys.stdout, "isatty", lambda: True)
    assert main(["snapshot", "delete", "asked@gone", "--if-needed"]) == 0
    assert main(["snapshot", "delete", "asked@gone", "asked@s", "--if-needed"]) == 1
    assert capsys.readouterr().out.endswith("changed.\nDelete asked@s for good? [y/N] ")


def test_keys_and_what_they_may_not_see(script, site, tmp_path, monkeypatch):
    script.fails(f"volume delete v --dir {tmp_path}/typo", "not_found")
    create = "key create team --role provisioner --pool own --output"
    script.twice(f"pool create own {POOL}", "volume create v 4MiB", "snapshot create v@s")
    script.twice(f"{create} old.key")
    script.differs(f"{create} lost.key", "being in lost.key: no")
    script.differs("key create team --role admin --output old.key", "role: provisioner")
    script.twice("key revoke team")
    script.twice("key revoke team --forget")
    script.twice(f"{create} new.key")
    script.differs(f"{create} old.key", "being in old.key: no")
    address = site.description.metaservers[0].grpc_address
    monkeypatch.delenv("CURVE_DIR")
    for line in ("volume delete v", "snapshot delete v@s", "pool delete default"):
        script.fails(f"{line} --metaservers {address} --secret new.key", "forbidden")
