"""A damaged store is refused with its cause, stays untouched, and gets no advice to format it."""

from __future__ import annotations

import os
import select
import shutil
import uuid
from pathlib import Path

import pytest

from chunkserver import main as chunkserver
from curve_py.service.secret import create_secret
from metaserver.adapters.raft_node import open_native
from metaserver.domain import ports
from metaserver.entrypoints import main as metaserver

MIB = 1 << 20
NODE = uuid.UUID(int=1)


def cut(file, size):
    return lambda store: os.truncate(next(store.glob(file)), size)


def overwrite(file, byte, size=128 * 1024):
    def damage(store):
        with open(next(store.glob(file)), "r+b") as opened:
            opened.write(byte * size)

    return damage


def remove(*files):
    return lambda store: [next(store.glob(file)).unlink() for file in files]


def stamps(store):
    return {file.name: (file.stat().st_size, file.stat().st_ino) for file in store.iterdir()}


@pytest.mark.parametrize("has_identity", [True, False])
@pytest.mark.parametrize(
    ("damage", "cause"),
    [
        (cut("data", 0), "data: is truncated"),
        (cut("data", MIB), "data: is truncated"),
        (cut("data", 40 * MIB), "data: is truncated"),
        (cut("wal", 0), "wal: is truncated"),
        (cut("wal", 40 * MIB), "wal: is truncated"),
        (overwrite("data", b"\0"), "its beginning was erased"),
        (overwrite("data", b"\xff"), "superblock (both copies) at offset 0 is damaged"),
        (overwrite("wal", b"\0"), "no readable anchor"),
        (remove("data"), "no such file as STORE/data."),
        (remove("wal"), "no such file as STORE/wal."),
    ],
)
def test_a_chunkserver_names_the_damage(tmp_path, monkeypatch, capsys, damage, cause, has_identity):
    create_secret(tmp_path / "secret")
    store = tmp_path / "store"
    flags = [
        *("--secret-file", str(tmp_path / "secret"), "--store-path", str(store)),
        *("--data-listen", "127.0.0.1:0", "--admin-listen", "127.0.0.1:0"),
        *("--metaservers", "127.0.0.1:1", "--cluster-id", str(NODE), "--format-once"),
        *("--data-bytes", "64MiB", "--wal-bytes", "64MiB"),
    ]
    monkeypatch.setattr(chunkserver, "run_service", lambda *_: 0)
    monkeypatch.setattr(chunkserver, "report_lost", lambda *_: None)
    monkeypatch.setattr(chunkserver, "set_up_logging", lambda *_: None)
    monkeypatch.setattr(chunkserver.memory, "prepare", list)
    assert chunkserver.main(flags) == 0
    damage(store)
    if not has_identity:
        (store / "identity.json").unlink()
    before = stamps(store)

    assert chunkserver.main(flags) == 1
    said = capsys.readouterr().err.replace(str(store), "STORE")
    assert cause in said
    assert "format" not in said.replace("Do not format or delete this store", "")
    assert "Do not format" in said
    assert stamps(store) == before


def next_event(node, kind):
    while select.select([node.fileno()], [], [], 60)[0]:
        for event in node.poll(1):
            if isinstance(event, kind):
                return event
    raise AssertionError(f"no {kind.__name__}")


@pytest.fixture(scope="module")
def metaserver_store(module_directory) -> Path:
    """Of a lone metaserver whose snapshot has replaced the beginning of its log."""
    store = module_directory("metaserver")
    node = open_native(
        data_dir=store,
        node_id=NODE.bytes,
        listen="127.0.0.1:0",
        members=[(NODE.bytes, "127.0.0.1:1")],
        leaving=[],
        secret=bytes(32),
        bootstrap=True,
        rescue=False,
        join=False,
        wal_bytes=64 * MIB,
    )
    node.start()
    try:
        next_event(node, ports.Committed)
        for number in range(24):
            node.propose(b"x" * MIB)
            entry = next_event(node, ports.Committed)
            if number == 19:
                node.snapshot_begin(entry.index, entry.term)
                node.snapshot_write(b"state" * 100)
                node.snapshot_commit()
    finally:
        node.stop()
    return store


@pytest.mark.parametrize(
    ("damage", "cause"),
    [
        (cut("wal", 0), "wal: is truncated"),
        (cut("wal", 40 * MIB), "wal: is truncated"),
        (overwrite("wal", b"\0"), "no readable anchor"),
        (remove("wal"), "log `wal` is missing"),
        (cut("snapshot", 20), "snapshot is damaged or truncated"),
        (remove("snapshot"), "snapshot is missing"),
        (remove("snapshot", "state-*"), "snapshot is missing"),
        (cut("state-*", 20), "20 bytes do not match"),
        (remove("state-*"), "is missing, though"),
    ],
)
def test_a_metaserver_names_the_damage(
    tmp_path, metaserver_store, monkeypatch, capsys, damage, cause
):
    create_secret(tmp_path / "secret")
    store = shutil.copytree(metaserver_store, tmp_path / "store")
    config = tmp_path / "metaserver.toml"
    config.write_text(
        f'secret_file = "{tmp_path / "secret"}"\ndata_dir = "{store}"\nnode_id = "{NODE}"\n'
        'grpc_listen = "127.0.0.1:0"\npeer_listen = "127.0.0.1:0"\n'
        f'[[members]]\nnode_id = "{NODE}"\n'
        'grpc_address = "127.0.0.1:1"\npeer_address = "127.0.0.1:1"\n'
    )
    monkeypatch.setattr(metaserver, "set_up_logging", lambda *_: None)
    damage(store)
    before = stamps(store)

    assert metaserver.main(["--config", str(config)]) == 1
    said = capsys.readouterr().err
    assert cause in said
    assert "Do not delete the directory, and do not use --bootstrap" in said
    (store / "instance.json").unlink(missing_ok=True)  # it is written before the log is opened
    assert stamps(store) == before
