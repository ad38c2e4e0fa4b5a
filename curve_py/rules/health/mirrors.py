"""The findings of `curve health` about mirrors. Does no I/O; any thread."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from curve_py.base.command_text import command_text
from curve_py.parsing.durations import format_duration
from curve_py.proto.mirror_pb2 import Mirror, MirrorGap
from curve_py.rules.health.findings import Draft, finding
from curve_py.rules.health.remedies import Advice, do, if_decided, investigate, run


def mirror_findings(troubled: Iterable[Mirror]) -> Iterator[Draft]:
    for each in troubled:
        if each.state != "incomplete":
            yield _of_state(each)
        backups = [gap for gap in each.gaps if gap.kind == "backups"]
        others = [gap for gap in each.gaps if gap.kind != "backups"]
        for code, gaps in (("mirror_incomplete", others), ("mirror_backups_missing", backups)):
            if gaps:
                problems = " ".join(gap.problem for gap in gaps)
                remedies = dict.fromkeys(_closing(each.name, gap) for gap in gaps)
                message = f"Mirror '{each.name}' is incomplete. {problems}"
                yield finding(code, each.name, message, *remedies)


def _of_state(mirror: Mirror) -> Draft:
    name, remedy = mirror.name, mirror.remedy
    code, what = "mirror_split" if mirror.state == "split" else "mirror_stopped", "has stopped"
    if mirror.state == "failing":
        code, what = "mirror_failing", "has met an error"
    elif mirror.state == "unknown":
        code, what = "mirror_unknown", "has a lag that is not known"
        remedy = remedy or "wait until a worker has read its repository"
    elif mirror.state == "lagging":
        age = format_duration(-(-mirror.lag_ms // 1000))
        code, what = "mirror_lagging", f"has a standby whose data is {age} old"
        if not mirror.synced_at_ms:
            what = "has no complete round on a standby yet"
        remedy = remedy or (
            command_text(
                "See `curve mirror show {}` in both clusters. If rounds only take too long, "
                "raise the rate limit or lengthen the interval.",
                name,
            )
        )
    remedies = list(_choices(mirror)) or [
        do(investigate(remedy or command_text("see `curve mirror show {}`", name)))
    ]
    return finding(code, name, f"Mirror '{name}' {what}. {mirror.problem}".strip(), *remedies)


def _choices(mirror: Mirror) -> Iterator[Advice]:
    """Between the data of the two clusters."""
    if not (mirror.is_halted or mirror.state == "split"):
        return
    name, own = mirror.name, "this cluster's data is to count"
    resync = run("mirror resync", name, note="it keeps this cluster's data in snapshots")
    yield if_decided("the other cluster is a primary whose data is to count", resync)
    if not mirror.is_halted:
        if mirror.role != "standby":
            there = "resync the other cluster, or let a new one follow with --replace"
            yield if_decided(own, investigate(there))
    elif mirror.role == "standby":
        yield if_decided(own, run("mirror disable", name, note="it may be in mid-round"))
    else:
        yield if_decided(own, run("mirror promote --force", name))


def _closing(name: str, gap: MirrorGap) -> Advice:
    if gap.kind == "name":
        rename = run("volume rename", gap.volume, gap.free_name)
        return if_decided(f"this cluster's own '{gap.volume}' can have another name", rename)
    return do(investigate(gap.remedy, name))
