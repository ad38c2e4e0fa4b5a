"""The findings about a count or a quota that is near its limit (docs/reference/limits.md)."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from curve_py.base.types import CLONES_END_AT
from curve_py.parsing.sizes import format_size
from curve_py.proto import meta_pb2 as pb
from curve_py.rules.health.findings import Draft, finding
from curve_py.rules.health.remedies import do, if_decided, investigate, otherwise, run

_DELETE_SNAPSHOTS = "delete those that are not needed (`curve snapshot list`)"
# By kind: the subject's noun, what is counted, and what makes room.
_KINDS = {
    "snapshots": ("Volume", "snapshots", _DELETE_SNAPSHOTS),
    "clone_snapshots": ("Volume", "snapshots, with those of its sources", _DELETE_SNAPSHOTS),
    "layers": (
        "Volume",
        "layers, with deleted snapshots that clones share. "
        f"Clones cannot take the last {CLONES_END_AT}",
        "add space to its pool, so that the cluster can flatten those clones, or delete "
        "clones or snapshots for good",
    ),
    "share_directories": ("Share", "directories", "give new claims a class with another share"),
    "share_publications": ("Share", "publications", "give new claims a class with another share"),
    "mirror_volumes": ("Mirror", "volumes", "put further volumes into another mirror"),
    "gateway_exports": ("Gateway", "exports", "start more gateways, and move exports to them"),
    "repository_keys": ("Repository", "private keys", "send new backups to a new repository"),
    "shares": ("", "shares", "delete some, or hand out small claims as directories of one share"),
    "policies": ("", "policies", "delete some, and let one policy select more volumes"),
    "mirrors": ("", "mirrors", "put several volumes into one mirror"),
    "repositories": ("", "named repositories", "delete those that are not used"),
    "keys": ("", "keys", "revoke those that are not used"),
    "gateways": ("", "gateways", "remove those that are gone with `curve gateway remove NAME`"),
}


def limit_findings(near_limits: Iterable[pb.NearLimit]) -> Iterator[Draft]:
    for near in near_limits:
        if near.kind.partition(":")[0] in ("project", "pool"):
            yield _quota_finding(near)
            continue
        unknown = ("The object", near.kind, "upgrade this program for advice")
        noun, counted, advice = _KINDS.get(near.kind, unknown)
        owner = f"{noun} '{near.subject}'" if near.subject else "The cluster"
        remedies = [do(investigate(advice))]
        if near.kind == "clone_snapshots":
            flatten = run("volume flatten", near.subject)
            remedies.insert(0, if_decided("its pool has space for a copy of its data", flatten))
        message = f"{owner} has {near.used:,} of at most {near.limit:,} {counted}."
        yield finding("limit_near", near.subject or near.kind, message, *remedies)


def _quota_finding(near: pb.NearLimit) -> Draft:
    """The kind names the tenant and the quota's option, as in "project:used-quota"."""
    tenant, _, option = near.kind.partition(":")
    figures = f"{format_size(near.used)} of its quota of {format_size(near.limit)}"
    code, use, unneeded = "quota_near", f"has provisioned {figures}", "volumes"
    if option == "volume-quota":
        use = f"has {near.used:,} of at most {near.limit:,} volumes"
    elif option == "used-quota":
        use, unneeded = f"uses {figures}", "snapshots, volumes or volumes in the trash"
        if near.used >= near.limit:
            code = "quota_reached"
            use += ", so new volumes and snapshots are refused, also scheduled ones"
    update = "`curve pool update`" if tenant == "pool" else "`curve project update`"
    return finding(
        code,
        near.subject,
        f"{tenant.capitalize()} '{near.subject}' {use}.",
        if_decided(f"some {unneeded} are not needed", investigate("delete them")),
        otherwise(investigate(f"raise --{option} with {update}")),
    )
