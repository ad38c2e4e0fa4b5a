"""With --no-serve, a server creates its store and exits, although no other server runs."""

from __future__ import annotations

import json
import secrets
import subprocess
import uuid

import pytest

from curve_py.local.ports import free_addresses
from curve_py.local.processes import clean_environment, console_script


@pytest.fixture
def start(tmp_path):
    (secret := tmp_path / "secret").touch(mode=0o600)
    secret.write_text(secrets.token_hex(32))

    def run(server, *flags, **environment):
        command = [console_script(f"curve-{server}"), f"--secret-file={secret}", "--no-serve"]
        environment |= clean_environment()
        return subprocess.run([*command, *flags], env=environment, capture_output=True, text=True)

    return run


def test_a_founding_metaserver_creates_its_log_once(start, tmp_path):
    free = iter(free_addresses(6))
    members = [
        {"node_id": str(uuid.uuid4()), "grpc_address": grpc, "peer_address": peer}
        for grpc, peer in zip(free, free, strict=True)
    ]
    flags = [f"--data-dir={tmp_path}/meta", f"--node-id={members[0]['node_id']}"]
    flags += ["--grpc-listen", members[0]["grpc_address"], "--wal-bytes=64MiB"]
    flags += ["--peer-listen", members[0]["peer_address"]]

    def run(*more):
        return start("metaserver", *flags, *more, CURVE_MEMBERS=json.dumps(members))

    assert "give --bootstrap" in run().stderr
    assert (done := run("--bootstrap")).returncode == 0, done.stderr
    assert (tmp_path / "meta/wal").exists()
    assert "was started before" in run("--bootstrap").stderr


def test_a_chunkserver_formats_its_store_once(start, tmp_path):
    data, admin, metaserver = free_addresses(3)
    flags = [f"--store-path={tmp_path}/store", f"--cluster-id={uuid.uuid4()}", "--data-bytes=64MiB"]
    flags += [f"--data-listen={data}", f"--admin-listen={admin}", f"--metaservers={metaserver}"]
    assert "give --format" in start("chunkserver", *flags).stderr
    runs = [start("chunkserver", *flags, "--format-once") for _ in range(2)]
    assert [(run.returncode, "formatted" in run.stderr) for run in runs] == [(0, True), (0, False)]
