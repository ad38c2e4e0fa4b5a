"""The findings of `curve health` about backups and loads. diagnosis.py adds them to the others.

Owns: the wording of each finding. Does no I/O; any thread.
"""

from __future__ import annotations

import time
from collections.abc import Iterator

from curve_py.proto import transfer_pb2 as pb
from curve_py.records.transfers import order_title
from curve_py.rules.health.findings import Draft, finding
from curve_py.rules.health.remedies import do, if_decided, investigate, otherwise, run, wait


def transfer_findings(summary: pb.TransferSummary) -> Iterator[Draft]:
    yield from map(_trouble, summary.troubled)
    orphaned = [_orphaned(each) for each in summary.orphaned.orders]
    yield from orphaned
    if count := summary.orphaned.omitted_count:
        message = f"{count} more schedules and backups wait for adoption."
        remedy = do(investigate("see `curve snapshot schedules`"))
        yield finding(orphaned[-1].code, "", message, remedy)
    for each in summary.damaged:
        where = (each.backup, "--from", each.url)
        yield finding(
            "backup_damaged",
            each.name,
            f"Backup '{each.name}' in {each.url} is damaged, so it cannot be restored in full. "
            "The next backup does not build on it.",
            do(
                run("backup verify", *where),
                investigate("bring back the objects that it names and verify again"),
            ),
            if_decided("they are gone", run("backup delete", *where)),
        )
    for late in summary.overdue:
        subject = f"Schedule '{late.schedule}' of volume '{late.volume_name}'"
        last = time.strftime("%Y-%m-%d %H:%M:%S UTC", time.gmtime(late.backed_up_at_ms / 1000))
        yield finding(
            "backup_overdue",
            late.volume_name,
            f"{subject if late.volume_name else 'The schedule of the metadata'} has finished no "
            f"backup {f'since {last}' if late.backed_up_at_ms else 'yet'}.",
            do(investigate("see `curve task list`")),
            if_decided(
                "backups only take too long",
                investigate("add workers, raise the rate limit or lengthen the interval"),
            ),
        )


def _orphaned(order: pb.BackupOrder) -> Draft:
    if order.task_id:
        end = run("task cancel", str(order.task_id))
    elif order.volume:
        end = run("snapshot unschedule", order.volume, order.schedule)
    else:
        end = run("metadata unschedule")
    if order.paused:
        what = f"sends nothing to {order.url}, because its key '{order.key}' was revoked"
    else:
        what = f"still backs up to {order.url}, and may stem from the revoked key '{order.key}'"
    return finding(
        "backup_paused" if order.paused else "backup_owner_unknown",
        order.volume,
        f"{order_title(order.volume, order.schedule, order.task_id)} {what}.",
        if_decided("you trust that repository", run("backup adopt", order.volume or "--metadata")),
        if_decided("you do not", end),
    )


def _trouble(transfer: pb.Transfer) -> Draft:
    has_failed, task = transfer.state == "failed", str(transfer.id)
    if transfer.kind == "load":
        code, give_up = "load", investigate("delete the volume")
        message = (
            f"Volume '{transfer.name}' cannot be loaded from {transfer.url}, so reads of its "
            f"missing parts {'fail' if has_failed else 'wait'}."
        )
    elif transfer.kind == "move":
        code, give_up = "move", run("task cancel", task)
        how = "has failed" if has_failed else "waits"
        message = f"The move of volume '{transfer.name}' to {transfer.url} {how}."
    elif transfer.kind == "flatten":
        code, give_up = "flatten", run("task cancel", task)
        message = f"The flattening of volume '{transfer.name}' waits."
    else:
        code, give_up = "backup", run("task cancel", task)
        name = "the metadata" if transfer.kind == "metadata" else f"'{transfer.name}'"
        message = (
            f"The backup of {name} to {transfer.url} {'has failed' if has_failed else 'waits'}."
        )
    mend = investigate(transfer.remedy or "remove the cause")
    remedies = [do(mend, wait("until it goes on by itself"))]
    if has_failed:
        remedies = [do(mend, run("task retry", task)), if_decided("it is not needed", give_up)]
    elif transfer.error_kind == "unauthenticated":
        remedies.append(otherwise(run("task retry", task, note="this gives it your credentials")))
    return finding(
        f"{code}_{transfer.state}",
        transfer.name,
        f"{message} {transfer.error}",
        *remedies,
    )
