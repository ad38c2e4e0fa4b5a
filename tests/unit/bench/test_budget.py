"""What perf says, by class of work."""

from __future__ import annotations

from curve_py.bench.budget import OWN, classify, count, samples
from curve_py.bench.report import Result, Sample, budget_rows

SCRIPT = """\
curve-chunkserv   101.500000:
    ffffffff8a000010 tcp_ack
    ffffffff8a000020 net_rx_action
    ffffffff8a000030 tcp_sendmsg
    ffffffff8a000040 io_issue_sqe

swapper   101.600000:
    ffffffff8a000050 pv_native_safe_halt
    ffffffff8a000060 do_idle

fio   101.700000:
        55d0c0de0001 io_u_queued_complete
        55d0c0de0002 [unknown]

fio   109.000000:
        55d0c0de0001 io_u_queued_complete
"""


def test_samples_are_counted_by_class_within_the_span() -> None:
    found = list(samples(SCRIPT.splitlines(keepends=True)))
    assert [(program, at) for program, at, _ in found] == [
        ("curve-chunkserv", 101.5),
        ("swapper", 101.6),
        ("fio", 101.7),
        ("fio", 109.0),
    ]
    assert count(found, 101, 102) == {"sending, to the receiver's socket": 1, f"{OWN} fio": 1}


def test_the_first_class_that_fits_a_function_of_the_chain_counts() -> None:
    flush = [(1 << 63, "schedule"), (1 << 63, "blkdev_issue_flush"), (1 << 63, "io_wq_worker")]
    assert classify("iou-wrk-7", flush) == "the disk: writes, reads, flushes, their ends"
    assert classify("x", [(1 << 63, "schedule"), (1 << 63, "io_cqring_wait")]).startswith("sleep")


def test_a_budget_stands_beside_the_floors() -> None:
    result = Result("s", "j", "t", [Sample({}, budget={"a": 3.0}), Sample({}, budget={"a": 5.0})])
    assert budget_rows(result) == [("a", "", "4.00 us", ""), ("all", "", "4.00 us", "")]
    result.beside["floor"] = [Sample({}, budget={"a": 1.0, "b": 2.0})]
    assert budget_rows(result) == [
        ("a", "1.00 us", "4.00 us", "+3.00 us"),
        ("b", "2.00 us", "0.00 us", "-2.00 us"),
        ("all", "3.00 us", "4.00 us", "+1.00 us"),
    ]
