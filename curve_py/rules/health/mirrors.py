"""The findings of `curve health` about mirrors. Does no I/O; any thread."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from curve_py.durations import format_duration
from curve_py.proto.mirror_pb2 import Mirror
from curve_py.rules.health.findings import Finding, finding
from curve_py.rules.health.remedies import do, investigate


def mirror_findings(troubled: Iterable[Mirror]) -> Iterator[Finding]:
    for each in troubled:
        what, remedy = "has stopped", each.remedy
        if each.state == "lagging":
            age = format_duration(each.lag_ms // 1000)
            what = f"has a standby whose data is {age} old"
            if not each.synced_at_ms:
                what = "has no complete round on a standby yet"
            remedy = remedy or (
                f"See `curve mirror show {each.name}` in both clusters. If rounds only take too "
                "long, raise the rate limit or lengthen the interval."
            )
        code = f"mirror_{each.state}" if each.state in ("lagging", "split") else "mirror_stopped"
        yield finding(
            code,
            each.name,
            f"Mirror '{each.name}' {what}. {each.problem}".strip(),
            do(investigate(remedy or f"see `curve mirror show {each.name}`")),
        )
