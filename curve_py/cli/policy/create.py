"""curve policy create NAME."""

from __future__ import annotations

from dataclasses import asdict
from functools import partial

import typer

from curve_py.cli import repeat
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.policy import fields
from curve_py.cli.traits import places, sizes
from curve_py.cli.verb import verb
from curve_py.client import Cluster, PolicyInfo
from curve_py.client.policies.options import PolicyOptions, request_of
from curve_py.parsing.durations import format_duration


@verb(shared_options=fields.settings, repeatable=True, idle=[fields.ZONE_OF_INTERVAL])
def run(
    ctx: typer.Context,
    name: str,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Have the cluster take snapshots and backups of the selected volumes, also of future ones.

    Example: curve policy create nightly --namespace production --at 02:00 --backup-to offsite
    """
    called = f"Policy '{name}'"
    with Cluster.connect(dir) as cluster:
        policy, changed = repeat.create(
            called,
            partial(cluster.policies().create, name, **ctx.obj),
            partial(cluster.policies().get, name),
            partial(_traits, cluster, ctx.obj),
            remedy="See: curve policy update",
        )
        if not changed and (ctx.obj["backup_to"] or "").strip().lower().startswith("s3:"):
            # No answer has the stored credentials, so they are sent again.
            policy = cluster.policies().update(name, **ctx.obj)
    if policy.deletions:
        Output(json).warn(f"Warning: {policy.deletions.warning}")
    repeat.report(
        Output(json), called, changed, {"policy": asdict(policy)}, *fields.policy_lines(policy)
    )


def _traits(cluster: Cluster, options: PolicyOptions, found: PolicyInfo) -> repeat.Traits:
    from curve_py.backup.keys import read_key
    from curve_py.backup.location import is_name

    request = request_of(found.name, options, exists=False)
    wanted = {field.name: value for field, value in request.ListFields()}
    plan, key = found.backup, read_key(options.get("key_file"))

    def durations(present: int, field: str) -> tuple[object, object]:
        asked = format_duration(wanted[field]) if field in wanted else None
        return format_duration(present), asked

    # A name differs from its URL, because it brings its own credentials and key.
    present, asked = plan.url if plan else "", (options.get("backup_to") or "").strip()
    repository: tuple[object, object] = present, asked or None
    if not (is_name(present) or is_name(asked)):
        repository = places(cluster, present, asked or None)
    selection = {
        part: (set(getattr(found, part)), set(getattr(request.selector, part)))
        for part in ("pools", "namespaces", "labels")
    }
    return {
        **(selection if "selector" in wanted else {}),
        "cron line": (found.cron, wanted.get("cron")),
        "interval": durations(found.every_seconds, "every_seconds"),
        "time zone": (found.time_zone, wanted.get("time_zone")),
        "snapshots to keep": (found.keep, wanted.get("keep")),
        "repository": repository,
        "backups to keep": (plan and plan.keep, wanted.get("keep_backups")),
        "rate": sizes(plan.bytes_per_second if plan else 0, wanted.get("bytes_per_second")),
        "verification": durations(found.verify_every_seconds, "verify_every_seconds"),
        "key": (plan and plan.recipient, key and key.recipient),
    }
