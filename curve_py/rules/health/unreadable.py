"""The findings about sectors that no replica supplies (R11), and about accepted losses (R21)."""

from __future__ import annotations

from collections.abc import Iterator

from curve_py.proto import meta_pb2 as pb
from curve_py.rules.data_loss import loss_cause
from curve_py.rules.health.findings import Draft, finding
from curve_py.rules.health.remedies import Advice, do, if_decided, investigate, otherwise, run, wait
from curve_py.rules.health.wording import called, some


def unreadable_findings(status: pb.ClusterStatus) -> Iterator[Draft]:
    for each in status.unreadable:
        ranges = [f"{r.size_bytes} bytes at offset {r.offset_bytes}" for r in each.ranges]
        sectors = f"sectors of {_owner(each)}: {', '.join(ranges)}"
        if each.lost:
            yield finding(
                "sectors_lost",
                each.name,
                f"No replica has these {sectors}. Reads and backups of them fail, and merges and "
                "flattenings stop at them.",
                _healing(each),
            )
            continue
        awaited = [called(c) for c in status.chunkservers if c.store_id in each.awaited_store_ids]
        cause = f"{some(awaited)}, which may have them" if awaited else "the disks to try again"
        yield finding(
            "sectors_unavailable",
            each.name,
            f"No replica has supplied these {sectors}. Reads of them wait for {cause}.",
            do(wait("until all their replicas are up and have caught up")),
            if_decided("their content is not needed", *_healing(each).steps),
            otherwise(investigate("see 'Lost sectors' in docs/guides/failures.md")),
        )


def data_loss_findings(losses: pb.DataLosses) -> Iterator[Draft]:
    for each in losses.volumes:
        yield finding(
            "data_lost",
            each.name,
            f"Volume '{each.name}' {loss_cause(each.lost_at_ms)}",
            do(investigate("check its data, or roll it back to a whole snapshot")),
            if_decided(
                "its data can stay as it is",
                run("volume acknowledge-loss", each.name, str(each.lost_at_ms)),
            ),
        )
    if unnamed_count := losses.count - len(losses.volumes):
        message = f"{unnamed_count} more volumes may lack acknowledged writes."
        yield finding("data_lost", "", message, do(investigate("see `curve volume list`")))


def _owner(sectors: pb.UnreadableSectors) -> str:
    kind = "snapshot" if sectors.is_snapshot else "volume"
    where = " in the trash" if sectors.is_trashed else ""
    return f"{'the internal ' if sectors.is_hidden else ''}{kind} '{sectors.name}'{where}"


def _healing(sectors: pb.UnreadableSectors) -> Advice:
    if sectors.is_hidden:
        return do(investigate("heal the volumes that other findings name, or delete its clones"))
    if sectors.is_snapshot or sectors.is_trashed:
        return do(investigate("copy what you still need from it, and delete it for good"))
    return do(investigate("overwrite or discard these ranges, or restore the volume from a backup"))
