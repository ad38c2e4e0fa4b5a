"""What `curve health` says about the cluster's security settings. Pure."""

from __future__ import annotations

from collections.abc import Iterator

from curve_py.parsing.durations import duration_words
from curve_py.records.security import SecurityStatus
from curve_py.rules.health.findings import AUTHORITY_WARNING_DAYS, Draft, finding
from curve_py.rules.health.remedies import do, if_decided, investigate, placed, run

_DAY_MS, _HOUR_MS, _MINUTE_MS = 86_400_000, 3_600_000, 60_000


def _about(left_ms: int) -> str:
    """Rounded up to whole days, hours or minutes."""
    unit_ms = next((each for each in (_DAY_MS, _HOUR_MS) if left_ms >= each), _MINUTE_MS)
    return duration_words((left_ms // unit_ms + 1) * unit_ms // 1000)


def security_findings(status: SecurityStatus, now_ms: int) -> Iterator[Draft]:
    if not status.strict:
        yield finding(
            "not_strict",
            "",
            "The cluster is not strict: anyone with its secret can reach every volume.",
            if_decided(
                "you want to require keys and TLS",
                investigate("set the chart's value security.strict=true")
                if status.managed
                else run("security strict"),
            ),
        )
    if status.steps and status.waits_for:
        message = f"A change of the security settings waits. {status.waits_for[0]}"
        remedy = do(investigate("see in `curve security status` what holds it up"))
        yield finding("security_change_waiting", "", message, remedy)
    left_ms = status.authority_expires_at_ms - now_ms
    days = left_ms // _DAY_MS
    if status.authority_expires_at_ms and days < AUTHORITY_WARNING_DAYS:
        leader_host = status.keyring_file.partition(":")[0]
        by_chart = "raise the chart's value security.caRotation"
        rotate = placed(
            run("security rotate-ca", host=leader_host, note="see docs/security.md"), by_chart
        )
        if status.managed:
            rotate = investigate(by_chart)
        when = "has expired, so" if days < 0 else f"expires within {_about(left_ms)}, and then"
        yield finding(
            "authority_expired" if days < 0 else "authority_expiring",
            "",
            f"The certificate authority {when} no key and no browser can call the servers.",
            do(rotate),
        )
