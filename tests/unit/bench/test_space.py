"""What a suite fills fits into its stores, and all of it on the disk. Nothing is started."""

from __future__ import annotations

import contextlib
import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from chunkserver.settings import ChunkserverSettings
from curve_py.bench import fio, scenarios
from curve_py.bench.measure import Bench, Settings
from curve_py.bench.space import disk_bytes, store_bytes
from curve_py.bench.suites import load_suite, parse_suite, suite_directory
from curve_py.cli.main import main
from metaserver.features.transfers.room import LOAD_FILL_PERCENT_MAX

from bench.features import backups

GIB = 1024**3
SUITES = sorted(path.stem for path in suite_directory().glob("*.fio"))


class Counting:
    """Makes nothing, and knows what it would have made."""

    filled = 0

    @contextlib.contextmanager
    def volumes(self, count: int, size_bytes: int) -> Iterator[list[str]]:
        self.filled += count * size_bytes
        yield [str(number) for number in range(count)]

    @contextlib.contextmanager
    def reach(self, volumes: list[str], export: str, shared: bool = False) -> Iterator[None]:
        yield


@pytest.mark.parametrize("volume_bytes", [None, 1 << 20, 300 << 20, 4 * GIB, 50 * GIB])
@pytest.mark.parametrize("name", SUITES)
def test_what_is_filled_fits_into_the_stores(
    name: str, volume_bytes: int | None, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(fio, "run", lambda *_: None)
    monkeypatch.setattr(Bench, "_job", lambda *_: None)
    suite, system = load_suite(suite_directory(), name), Counting()
    settings = Settings(volume_bytes=volume_bytes, drain=False)
    nothing: Any = lambda *_: None  # noqa: E731
    Bench(system, None, Path(), settings, nothing, nothing).suite(suite, nothing)  # type: ignore[arg-type]
    assert 0 < system.filled < store_bytes(suite, settings.volume_of(suite))


def test_logs_and_the_files_of_the_floor_need_room_too() -> None:
    text = "#: volume 8GiB\n#: store 16GiB\n#: wal {wal}GiB\n[a]\nrw=randwrite\n#: floor {floor}\n"

    def needed(wal: int, floor: str, with_floor: bool = True) -> float:
        suite = parse_suite("s", text.format(wal=wal, floor=floor))
        return disk_bytes(suite, suite.volume_bytes, with_floor) / GIB

    stores = needed(4, "write", False)
    assert 3 * (16 + 4) < stores < 3 * (16 + 4) + 1
    assert needed(6, "write", False) == stores + 3 * 2
    assert needed(4, "write") == stores + 3 * 8
    assert needed(4, "writers/3") == pytest.approx(stores + 8, abs=0.01)
    assert needed(4, "readers") == pytest.approx(stores + 8, abs=0.01)


@pytest.mark.parametrize("options", [["--floor"], ["--volume-size", "12GiB"]])
def test_a_disk_that_is_too_small_is_noticed_before_the_first_step(
    options: list[str], monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.delattr("curve_py.cli.bench.run.temporary_cluster")
    monkeypatch.setattr(scenarios, "measure", None)
    usage = shutil._ntuple_diskusage(252 * GIB, 207 * GIB, 45 * GIB)
    monkeypatch.setattr(shutil, "disk_usage", lambda _: usage)
    assert main(["bench", "run", "targets", *options]) == 1
    said = capsys.readouterr().err
    assert "has 45 GiB free" in said
    assert "TMPDIR" in said


@pytest.mark.parametrize("volume_gib", [1, 10, 16 * 1024])
def test_the_restore_of_the_backup_benchmark_fits_under_the_limit_for_loads(volume_gib):
    metadata_percent = 3  # rounded up
    headroom_percent = ChunkserverSettings.model_fields["headroom_percent"].default
    usable_percent = 100 - metadata_percent - headroom_percent
    usable_bytes = backups._store_bytes(volume_gib * GIB) * usable_percent // 100
    assert usable_bytes * LOAD_FILL_PERCENT_MAX // 100 > volume_gib * GIB
