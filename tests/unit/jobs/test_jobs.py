"""A worker and its loads outlast fences, absent metaservers and outdated orders."""

import threading
from types import SimpleNamespace

import pytest
from harness.wait import eventually

from curve_py.base.types import BLOCK_BYTES
from curve_py.errors import FencedError, UnavailableError
from curve_py.proto import transfer_pb2 as pb
from curve_py.transfers.jobs.loader import LoadJob
from curve_py.transfers.jobs.runner import JobRunner
from curve_py.transfers.jobs.stalls import Turns
from curve_py.transfers.sources.file import open_file


class MemoryBase:
    def __init__(self, is_fenced):
        self.is_fenced, self.is_closed, self.written = is_fenced, False, {}

    def write(self, offset, buffer):
        if self.is_fenced:
            raise FencedError("The attachment has ended.")
        self.written[offset] = bytes(buffer)

    def close(self):
        self.is_closed = True


def test_a_fenced_load_attaches_again_and_finishes(tmp_path):
    (image := tmp_path / "image").write_bytes(data := b"x" * BLOCK_BYTES)
    fenced, fresh = MemoryBase(is_fenced=True), MemoryBase(is_fenced=False)
    bases = iter([fenced, fresh])
    job = LoadJob(
        pb.TransferAssignment(), Turns(1), lambda: open_file(str(image)), lambda: (next(bases), "1")
    )
    job.thread.start()
    try:
        report = eventually(job.report, holds=lambda report: report.ended)
    finally:
        job.stop()
        job.thread.join()
    assert (report.error, fresh.written) == ("", {0: data})
    assert (fenced.is_closed, fresh.is_closed) == (True, True)


def test_a_load_releases_a_source_that_a_fetch_opens_at_its_end(tmp_path):
    (image := tmp_path / "image").write_bytes(b"x" * BLOCK_BYTES)
    opening, may_open, released = (threading.Event() for _ in range(3))

    def open_source():
        opening.set()
        may_open.wait()
        source = open_file(str(image))
        source.release = released.set
        return source

    job = LoadJob(pb.TransferAssignment(), Turns(1), open_source, lambda: (MemoryBase(False), "1"))
    job.want(0)
    opening.wait()
    job.stop(cancelled=True)
    job.thread.start()
    job.thread.join(0.2)  # lets it get as far as it can
    may_open.set()
    job.thread.join()
    assert released.is_set()


def problems_after(*answers):
    """Runs a worker whose heartbeats get these answers, and returns its problem after each."""
    left, problems, stop = list(answers), [], threading.Event()

    def call(method, request, seconds):
        problems.append(runner.problem)
        answer = pb.WorkerHeartbeatResponse() if request.leaving else left.pop(0)
        if not left:
            stop.set()
        if isinstance(answer, Exception):
            raise answer
        return answer

    runner = JobRunner(SimpleNamespace(call=call), lambda _: pytest.fail("no job was ordered"))
    runner.run(stop)
    return problems[1:]


def test_a_worker_logs_an_outage_once_and_goes_on(caplog, monkeypatch):
    monkeypatch.setattr("curve_py.transfers.jobs.runner._RETRY_SECONDS", 0)
    caplog.set_level("INFO", "curve_py.transfers.jobs.runner")
    away = UnavailableError("No leader.")
    assert problems_after(away, away, pb.WorkerHeartbeatResponse()) == ["No leader."] * 2 + [""]
    assert caplog.messages.count("no answer from the metaservers") == 1


def test_a_worker_ignores_a_wanted_range_of_a_load_that_it_does_not_run():
    orders = pb.WorkerHeartbeatResponse(wanted=[pb.WantedRange(transfer_id=7)])
    assert problems_after(orders) == [""]
