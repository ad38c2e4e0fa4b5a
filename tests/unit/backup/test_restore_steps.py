"""A restore reads each pack once, and a backup does not wait for one index after the other."""

import threading
from collections import Counter
from types import SimpleNamespace

import pytest
from harness.models.backup_history import BLOCK, FAR, MIB, History
from harness.wait import eventually

from curve_py.backup.reader import BackupReader
from curve_py.proto import transfer_pb2 as pb
from curve_py.transfers.jobs.loader import LoadJob
from curve_py.transfers.jobs.stalls import Turns


@pytest.fixture
def chain(tmp_path):
    """Later packs have a few blocks within each pack of the first backup."""
    history = History(tmp_path / "repository")
    history.pack_bytes = 8 * MIB
    history.back_up(history.snapshot([*range(256), FAR]))
    for first in (2, 4):
        history.back_up(history.snapshot(range(first, 256, 48), [40 + first]))
    return history


def reader_of(history):
    backup = history.repository.find(history.snapshots[-1].name)
    return BackupReader(history.repository, backup, history.repository.manifest(backup), None)


def blocks_in(pieces):
    return {
        (offset + at) // BLOCK: bytes(data[at : at + BLOCK])
        for offset, data in pieces
        for at in range(0, len(data), BLOCK)
    }


def test_restores_read_each_pack_once(chain, tmp_path, monkeypatch):
    kind, reads, written = type(chain.repository.objects), [], []
    get = kind.get
    monkeypatch.setattr(kind, "get", lambda *a: (reads.append(a[1]), get(*a))[1])
    chain.catalog.restore_to_file("disk@s3", tmp_path / "image")
    base = SimpleNamespace(write=lambda *piece: written.append(piece), close=lambda: None)
    job = LoadJob(pb.TransferAssignment(), Turns(8), lambda: reader_of(chain), lambda: (base, "1"))
    job.thread.start()
    eventually(job.report, holds=lambda report: report.ended)
    job.stop()
    job.thread.join()
    assert list(Counter(key for key in reads if key.endswith(".pack")).values()) == [2] * 5
    assert blocks_in(written) == chain.snapshots[-1].blocks


@pytest.mark.parametrize("step_bytes", [BLOCK, 8 * MIB])
@pytest.mark.long
def test_a_restore_can_resume_after_each_step(chain, step_bytes):
    reader, done, wanted = reader_of(chain), {}, chain.snapshots[-1].blocks
    for step in reader.steps(0, step_bytes):
        done |= blocks_in(reader.pieces(step, reader.size_bytes))
        kept = {block: data for block, data in done.items() if block * BLOCK < step.done_bytes}
        for later in reader.steps(step.done_bytes):
            kept |= blocks_in(reader.pieces(later, reader.size_bytes))
        assert kept == wanted


def test_a_volume_gets_whole_windows_where_few_packs_alternate(tmp_path):
    history = History(tmp_path)
    history.back_up(history.snapshot([*range(64), 80, FAR]))
    history.back_up(history.snapshot(range(0, 64, 2), [63]))
    reader = reader_of(history)
    steps = list(reader.steps(0, 2 * MIB, for_volume=True))
    pieces = [piece for step in steps for piece in reader.pieces(step, reader.size_bytes)]
    assert [len(data) // BLOCK for _, data in pieces] == [16, 16, 16, 15, 1, 1]
    assert [step.done_bytes for step in steps[:3]] == [2 * MIB, 5 * MIB, FAR * BLOCK]
    assert blocks_in(pieces) == history.snapshots[-1].blocks


def test_a_corrupt_frame_loses_only_its_own_blocks(chain, tmp_path):
    [pack] = chain.files("000003-*/*.pack")
    pack.write_bytes(b"rot" + pack.read_bytes()[3:])
    lost = chain.catalog.restore_to_file("disk@s3", tmp_path / "image", skip_damaged=True)
    assert lost == [(4 * BLOCK, BLOCK)]
    with open(tmp_path / "image", "rb") as image:
        wanted = chain.snapshots[-1].blocks | {4: bytes(BLOCK)}
        assert image.read(96 * BLOCK) == b"".join(wanted.get(b, bytes(BLOCK)) for b in range(96))


def test_the_indexes_of_several_segments_travel_at_once(tmp_path, monkeypatch):
    history, both = History(tmp_path), threading.Barrier(2, timeout=30)
    kind = type(history.repository.objects)

    def meeting(request):
        def call(objects, key, *arguments, **options):
            if key.endswith(".index"):
                both.wait()
            return request(objects, key, *arguments, **options)

        return call

    monkeypatch.setattr(kind, "put", meeting(kind.put))
    monkeypatch.setattr(kind, "get", meeting(kind.get))
    for _ in range(2):
        history.back_up(history.snapshot([0, FAR]))
    assert len(list(reader_of(history).steps())) == 2
