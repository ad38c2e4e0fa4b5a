"""The report of a restore of the metadata, as lines for people. Pure, any thread."""

from __future__ import annotations

from collections.abc import Iterator

from curve_py.proto import restore_pb2 as pb

STORES = "the stores"  # the source of a restore without a backup


def report_lines(report: pb.RestoreReport, source: str, dry_run: bool) -> Iterator[str]:
    """A copy is recent, so its time comes last and stands for the lines on later changes."""
    copies = [each for each in report.differences if each.kind == "copy_used"]
    skipped = ("copy_used", "possibly_undone") if copies else ()
    for each in (*(each for each in report.differences if each.kind not in skipped), *copies):
        yield f"{each.kind}: {each.text}"
        if each.remedy:
            yield f"    {each.remedy}"
    if report.omitted_count:
        yield f"The leading metaserver's log has {report.omitted_count} more differences."
    if report.already_restored:
        yield f"The cluster was restored from {source} before; this is the report of then."
    elif dry_run:
        yield "Nothing was restored. To restore, run the command without --dry-run."
    else:
        yield f"The metadata is restored from {source}. All attachments have ended."
        if source != STORES:
            yield "Repeat each resize since the backup, and then run `curve metadata backup`."
