"""The findings of `curve health` about backups and loads. diagnosis.py adds them to the others.

Owns: the wording of each finding. Does no I/O; any thread.
"""

from __future__ import annotations

import shlex
import time
from collections.abc import Iterator

from curve_py.client.findings import Finding, finding
from curve_py.client.transfer_records import BackupOrder, backup_orders
from curve_py.proto import transfer_pb2 as pb


def transfer_findings(summary: pb.TransferSummary) -> Iterator[Finding]:
    yield from map(_trouble, summary.troubled)
    orphaned = [_orphaned(each) for each in backup_orders(summary.orphaned).orders]
    yield from orphaned
    if count := summary.orphaned.omitted_count:
        message = f"{count} more schedules and backups wait for adoption."
        yield finding(orphaned[-1].code, "", message, "See: curve snapshot schedules")
    for each in summary.damaged:
        where = f"{each.backup} --from {shlex.quote(each.url)}"
        yield finding(
            "backup_damaged",
            each.name,
            f"Backup '{each.name}' in {each.url} is damaged, so it cannot be restored in full.",
            "The next backup does not build on it. Bring back the objects that `curve backup "
            f"verify {where}` names and verify again, or run `curve backup delete {where}`.",
        )
    for late in summary.overdue:
        subject = f"Schedule '{late.schedule}' of volume '{late.volume_name}'"
        last = time.strftime("%Y-%m-%d %H:%M:%S UTC", time.gmtime(late.backed_up_at_ms / 1000))
        yield finding(
            "backup_overdue",
            late.volume_name,
            f"{subject if late.volume_name else 'The schedule of the metadata'} has finished no "
            f"backup {f'since {last}' if late.backed_up_at_ms else 'yet'}.",
            "See `curve task list`. If backups only take too long, add workers, raise the rate "
            "limit or lengthen the interval.",
        )


def _orphaned(order: BackupOrder) -> Finding:
    if order.task_id:
        end = f"task cancel {order.task_id}"
    elif order.volume:
        end = f"snapshot unschedule {order.volume} {order.schedule}"
    else:
        end = "metadata unschedule"
    if order.paused:
        what = f"sends nothing to {order.url}, because its key '{order.key}' was revoked"
    else:
        what = f"still backs up to {order.url}, and may stem from the revoked key '{order.key}'"
    return finding(
        "backup_paused" if order.paused else "backup_owner_unknown",
        order.volume,
        f"{order.title} {what}.",
        f"If you trust that repository, run `curve backup adopt {order.volume or '--metadata'}`. "
        f"Otherwise, run `curve {end}`.",
    )


def _trouble(transfer: pb.Transfer) -> Finding:
    has_failed, retry = transfer.state == "failed", f"`curve task retry {transfer.id}`"
    if transfer.kind == "load":
        code, give_up = "load", "delete the volume"
        message = (
            f"Volume '{transfer.name}' cannot be loaded from {transfer.url}, so reads of its "
            f"missing parts {'fail' if has_failed else 'wait'}."
        )
    else:
        code, give_up = "backup", f"`curve task cancel {transfer.id}`"
        name = "the metadata" if transfer.kind == "metadata" else f"'{transfer.name}'"
        message = (
            f"The backup of {name} to {transfer.url} {'has failed' if has_failed else 'waits'}."
        )
    then = "It goes on by itself."
    if has_failed:
        then = f"Then run {retry}, or {give_up}."
    elif transfer.error_kind == "unauthenticated":
        then = f"{retry} gives it your credentials."
    return finding(
        f"{code}_{transfer.state}",
        transfer.name,
        f"{message} {transfer.error}",
        f"{transfer.remedy} {then}".strip(),
    )
