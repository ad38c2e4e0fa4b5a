"""Making a store, and what it keeps beside its data: the native one, on real files."""

from __future__ import annotations

import json
import os
import subprocess
from contextlib import closing
from pathlib import Path

import pytest
from harness.wait import eventually

from chunkserver import main
from chunkserver.ports import NativeStore
from chunkserver.reopening import ChunkserverFiles
from chunkserver.settings import ChunkserverSettings
from chunkserver.store import format_store, open_store
from curve_py.access.credential import Credential
from curve_py.errors import CorruptError, NotFoundError
from curve_py.service.secret import create_secret

_DATA_BYTES = 64 * 1024**2


def _settings(tmp_path: Path, preallocation: str = "falloc") -> ChunkserverSettings:
    create_secret(tmp_path / "secret")
    return ChunkserverSettings(
        secret_file=tmp_path / "secret",
        store_path=tmp_path / "store",
        data_listen="127.0.0.1:0",
        admin_listen="127.0.0.1:0",
        metaservers=["127.0.0.1:3"],
        format=True,
        cluster_id="6f1c4c2e-0000-4000-8000-000000000001",
        data_bytes=_DATA_BYTES,
        wal_bytes=64 * 1024**2,
        preallocation=preallocation,
    )


@pytest.mark.parametrize("preallocation", ["falloc", "full"])
def test_full_preallocation_writes_all_of_the_data_once(tmp_path: Path, preallocation: str) -> None:
    data = tmp_path / "store" / "data"
    data.parent.mkdir()
    data.write_bytes(b"left here before" * (_DATA_BYTES // 16))
    assert len(format_store(_settings(tmp_path, preallocation))) == 16
    left = data.read_bytes().count(b"left here before")
    assert left == 0 if preallocation == "full" else left > _DATA_BYTES // 16 // 2


def _unwritten_bytes(data: Path) -> int:
    command = ["/usr/sbin/filefrag", "-v", "-b1024", data]
    listing = subprocess.run(command, capture_output=True, text=True, check=False).stdout
    extents = [line.split(":") for line in listing.splitlines() if "unwritten" in line]
    return 1024 * sum(int(fields[3]) for fields in extents)


def _start_with_checkpoint(store: NativeStore) -> None:
    store.start()
    store.checkpoint()
    eventually(lambda: store.status()["counters"]["checkpoints"])


@pytest.mark.parametrize(
    ("formatted", "opened", "had_fault"),
    [
        ("falloc", "background", False),  # as after an upgrade
        ("background", "falloc", False),
        ("background", "background", True),  # the zeros may have filled a thin disk
    ],
)
def test_only_a_new_store_writes_its_file_in_the_background(
    tmp_path: Path, formatted: str, opened: str, had_fault: bool
) -> None:
    """The new store starts last, so the other one has had enough time to write as well."""
    other = _settings(tmp_path, formatted)
    new = other.model_copy(update={"preallocation": "background", "store_path": tmp_path / "new"})
    format_store(other)
    format_store(new)
    before = _unwritten_bytes(new.data)
    if not before:
        pytest.skip("This file system shows no unwritten extents.")
    other = other.model_copy(update={"preallocation": opened})
    credential = Credential.of(bytes(32))
    other_store = open_store(other, credential)
    if had_fault:
        files = ChunkserverFiles(other, credential, other_store)
        files.close(other_store)
        other_store = files.open()
    with closing(other_store), closing(open_store(new, credential)) as new_store:
        _start_with_checkpoint(other_store)
        _start_with_checkpoint(new_store)
        eventually(lambda: _unwritten_bytes(new.data) < before // 8, "the zeros")
        assert _unwritten_bytes(other.data) > before - 1024**2  # less than one write of zeros


def test_a_file_of_holes_gets_its_space(tmp_path: Path) -> None:
    """As an earlier attempt may leave it, or a copy: a store must not run out of space later."""
    data = tmp_path / "store" / "data"
    data.parent.mkdir()
    data.touch()
    os.truncate(data, _DATA_BYTES)
    format_store(_settings(tmp_path))
    assert data.stat().st_blocks * 512 >= _DATA_BYTES


def test_who_was_removed_is_not_heard_after_a_restart_either(tmp_path: Path) -> None:
    settings = _settings(tmp_path)
    here, gone = b"\x01" * 16, b"\x02" * 16
    format_store(settings)
    for peers in ([(here, "127.0.0.1:1"), (gone, "127.0.0.1:2")], [(here, "127.0.0.1:1")]):
        store = open_store(settings, Credential.of(bytes(32)))
        store.set_peers(peers)
        store.stop()
    known = json.loads((settings.store_path / "peers.json").read_text())
    assert known == {here.hex(): "127.0.0.1:1", gone.hex(): ""}


def test_where_no_store_ever_was_the_way_to_one_is_named(tmp_path: Path) -> None:
    settings = _settings(tmp_path)
    with pytest.raises(NotFoundError, match="There is no store in") as missing:
        open_store(settings, Credential.of(bytes(32)))
    assert "--format" in missing.value.remedy


def test_a_store_is_made_once(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Whoever starts it by itself: a formatting that was cut off is done again, nothing else."""
    create_secret(tmp_path / "secret")
    store = tmp_path / "store"
    config = tmp_path / "chunkserver.toml"
    config.write_text(
        f'secret_file = "{tmp_path / "secret"}"\nstore_path = "{store}"\n'
        'data_listen = "127.0.0.1:0"\nadmin_listen = "127.0.0.1:0"\nmetaservers = ["127.0.0.1:1"]\n'
        'cluster_id = "6f1c4c2e-0000-4000-8000-000000000001"\nformat_once = true\n'
        'data_bytes = "64MiB"\nwal_bytes = "64MiB"\n'
    )
    reported: list[CorruptError] = []
    monkeypatch.setattr(main, "run_service", lambda *_: 0)
    monkeypatch.setattr(main, "report_lost", lambda *damage: reported.append(damage[-1]))
    monkeypatch.setattr(main.memory, "prepare", list)

    def start() -> int:
        return main.main(["--config", str(config)])

    store.mkdir()
    (store / "wal").write_bytes(b"\0" * 5_000_000)  # there was no more space
    assert start() == 0
    made = (store / "identity.json").read_text()
    assert start() == 0
    assert (store / "identity.json").read_text() == made
    with open(store / "data", "r+b") as data:
        data.write(b"\xff" * 128 * 1024)  # both superblocks
    assert start() != 0
    assert len(reported) == 1
    (store / "data").unlink()
    assert start() != 0
    assert not (store / "data").exists()
