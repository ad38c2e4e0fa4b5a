"""What every interface says about a volume or a snapshot that has lost data. Pure, any thread."""

from __future__ import annotations

from datetime import UTC, datetime

from curve_py.base.chart import curve_command

LOST_HEALTH = "data lost"  # of a volume's condition


def loss_cause(lost_at_ms: int) -> str:
    """Completes a sentence whose subject is the volume."""
    when = datetime.fromtimestamp(lost_at_ms // 1000, UTC)
    return (
        f"may lack acknowledged writes, because replicas were given up on {when:%Y-%m-%d} at "
        f"{when:%H:%M} UTC."
    )


def one_copy_since(since_ms: int, now_ms: int) -> str:
    """Like "since 2027-01-10 04:55:15 UTC (12 min)"."""
    when = datetime.fromtimestamp(since_ms // 1000, UTC)
    hours, minutes = divmod(max(0, now_ms - since_ms) // 60_000, 60)
    age = f"{hours} h {minutes} min" if hours else f"{minutes or 'under 1'} min"
    return f"since {when:%Y-%m-%d %H:%M:%S} UTC ({age})"


def loss_problem(name: str, lost_at_ms: int) -> str:
    command = curve_command("volume acknowledge-loss {} {}", name, lost_at_ms)
    return (
        f"It {loss_cause(lost_at_ms)} Go back to a whole snapshot or a backup, or check the data "
        f"and run `{command}`."
    )
