"""A cluster with default settings loses all its metaservers, and has only its stores."""

from __future__ import annotations

import json
import os
import tempfile
from pathlib import Path

import pytest
from harness.metadata_copies import CopyingCluster
from harness.models.volume import MIB, Model

from curve_py.client import Cluster
from curve_py.errors import CurveError
from curve_py.proto.meta_pb2 import GetVolumeRequest


class Site(CopyingCluster):
    def restore(self, *options):
        """The subjects of the report, by kind."""
        found = {}
        for each in self.curve("metadata", "restore", *options)["differences"]:
            found.setdefault(each["kind"], set()).add(each["subject"])
        return found

    def volume_id(self, name):
        with self.local.client(self.description) as client:
            return client.call("GetVolume", GetVolumeRequest(name=name)).id


@pytest.fixture
def site():
    with tempfile.TemporaryDirectory(prefix="curve-test-") as directory:
        made = Site(Path(directory))
        try:
            yield made
        finally:
            made.run("down")


def test_names_sizes_snapshots_policies_and_revocations_outlast_two_losses(site, tmp_path):
    site.up("--strict", "--metaservers", "1")
    keys = {name: tmp_path / name for name in ("ada", "eve")}
    for name, path in keys.items():
        site.curve("key", "create", name, "--role", "admin", "--output", str(path))
    with Cluster.connect(site.directory, secret=keys["ada"]) as client:
        model = Model(client)
        for name in ("ledger", "doomed"):
            model.create(name)
            model.scribble(name)
        model.snapshot("ledger@monday")
        model.scribble("ledger")
        client.volumes().create("unused", 5 * MIB)
        site.curve("policy", "create", "nightly", "--all", "--at", "02:00", "--keep", "3")
        site.await_copy(client)
        client.volumes().resize("unused", 7 * MIB)
        site.curve("key", "revoke", "eve")
        site.await_copy(client)
        assert not any(b"ledger" in data for data in site.roots())
        assert "live cluster" in site.run("metadata", "restore").stdout

        site.lose_metaservers()
        tried = site.run("metadata", "restore", "--dry-run", json=False).stdout
        assert "copy_used" in tried
        assert "possibly_undone" not in tried
        assert "curve metadata restore" in site.run("health").stdout
        report = site.restore()
        assert {"copy_used", "possibly_undone"} <= report.keys()
        assert "volume_recovered" not in report
        model.verify("ledger", "ledger@monday", "doomed")
        assert client.volumes().get("unused").size_bytes == 7 * MIB
        assert [each["name"] for each in site.curve("policy", "list")["policies"]] == ["nightly"]

        model.delete("doomed")
        model.create("later")
        model.scribble("later")
        site.curve("security", "rotate-secret")
        site.await_copy(client)
        site.lose_metaservers()
        site.crash(*(each.name for each in site.description.chunkservers))
        assert "volume_recovered" not in site.restore()
        model.verify("ledger", "ledger@monday", "later")
        names = {each.name for each in client.volumes().list() if "mark" not in each.name}
        assert names == {"ledger", "unused", "later"}
    with pytest.raises(CurveError, match="revoked"):  # noqa: SIM117
        with Cluster.connect(site.directory, secret=keys["eve"]) as revoked:
            revoked.volumes().get("ledger")


def test_without_a_readable_copy_the_volumes_come_back_and_a_guess_can_be_corrected(site):
    site.up("--metaservers", "1")
    with site.connect() as client:
        model = Model(client)
        client.volumes().create("plain", 4 * MIB)
        model.content["plain"] = bytearray(4 * MIB)
        model.create("striped")
        for name in model.content:
            model.write(name, 0, 4 * MIB)
        ids = {name: site.volume_id(name) for name in ("plain", "striped")}
        site.await_copy(client)
        site.lose_metaservers()
        for path, records in zip(site.data_files(), site.records(), strict=True):
            with path.open("r+b") as file:
                for at in records:
                    os.pwrite(file.fileno(), b"rotten", at + 120)
                os.fsync(file.fileno())
        assert "need --from" in json.dumps(site.run("metadata", "restore", "name").stdout)

        report = site.restore("--timeout", "16", "--stripes", f"{ids['striped']}=128KiB:4")
        assert {"no_copy", "pool_recovered"} <= report.keys()
        site.await_copy(client, pool=report["pool_recovered"].pop())
        site.lose_metaservers()
        assert "copy_used" in site.restore("--stripes", f"{ids['striped']}=64KiB:4")
        for name, volume_id in ids.items():
            with client.volumes().open(f"recovered-{volume_id}") as volume:
                is_equal = volume.read(0, len(model.content[name])) == model.content[name]
            assert is_equal, name
