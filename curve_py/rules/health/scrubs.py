"""The findings about corruption, and about scrubs that are late."""

from __future__ import annotations

from collections.abc import Iterator

from curve_py.parsing.durations import format_duration
from curve_py.proto import meta_pb2 as pb
from curve_py.rules.health.findings import Draft
from curve_py.rules.health.remedies import do, investigate, otherwise, placed, run, wait
from curve_py.rules.health.survey import Survey
from curve_py.rules.health.wording import about, counted, disk_replacement, in_its_log, store_id


def scrub_findings(survey: Survey) -> Iterator[Draft]:
    for store in survey.stores_up:
        yield from _scrub_delay(store)
        yield from _corruption(store)


def _scrub_delay(chunkserver: pb.Chunkserver) -> Iterator[Draft]:
    delay = chunkserver.scrub_delay
    if not delay.overdue_seconds:
        return
    interval = format_duration(delay.interval_seconds)
    late = format_duration(delay.overdue_seconds // 60 * 60)
    if delay.running:
        predicate = f"has not finished its scrub within the interval of {interval}"
        first = wait("for the scrub, which `curve scrub status` shows")
        more = "check whether its disk is too slow or too busy, and add chunkservers"
        check = placed(
            investigate(
                f"{more} or raise the store option scrub_interval_s", store_id(chunkserver)
            ),
            f"{more} (the chart's value chunkserver.replicas)",
        )
    else:
        predicate = f"has not begun a scrub within the interval of {interval}"
        first = run("scrub start --store", store_id(chunkserver))
        check = in_its_log("check its log and its clock", store_id(chunkserver))
    remedies = do(first), otherwise(check)
    yield about(chunkserver, "scrub_overdue", f"{predicate}, and is {late} late", *remedies)


def _corruption(chunkserver: pb.Chunkserver) -> Iterator[Draft]:
    found = chunkserver.scrub_findings
    scrub = run("scrub start --store", store_id(chunkserver))
    if found.repairs_failed:
        yield about(
            chunkserver,
            "corruption_not_repaired",
            f"could not repair {counted(found.repairs_failed, 'corrupt or unreadable sector')}",
            do(wait("until all chunkservers are up"), scrub),
            otherwise(in_its_log("heal the volumes that other findings or its log name")),
        )
    counts = ((found.damaged_sectors, "sector"), (found.damaged_pages, "map page"))
    if corrupt := [counted(n, f"corrupt or unreadable {noun}") for n, noun in counts if n]:
        yield about(
            chunkserver,
            "corruption_found",
            f"has found {' and '.join(corrupt)}",
            do(scrub, wait("for a clean pass")),
            otherwise(disk_replacement("the disk")),
        )
    if found.chunks_differ:
        yield about(
            chunkserver,
            "replicas_differ",
            f"has found {counted(found.chunks_differ, 'chunk')} whose replicas differ",
            do(
                in_its_log("check the memory of the host that its log names"),
                investigate("check the volume that it names with `curve volume check NAME`"),
                scrub,
            ),
        )
