"""The findings of `curve health` about shares. diagnosis.py adds them to the others.

Owns: the conditions and the wording of each finding. Does no I/O; any thread.
"""

from __future__ import annotations

from collections.abc import Iterator

from curve_py.base.command_text import command_text
from curve_py.records.shares import ShareInfo, ShareList, ShareUsage
from curve_py.rules.health.findings import NEARLY_FULL_PERCENT, Draft, finding
from curve_py.rules.health.remedies import do, if_decided, investigate, placed, run
from curve_py.rules.health.wording import in_its_log


def share_findings(listed: ShareList, *, is_one_machine: bool) -> Iterator[Draft]:
    """A cluster on one machine cannot outlive that machine, so one share server is enough there."""
    servers = listed.servers_up
    for share in listed.shares:
        if share.problem:
            first = in_its_log(
                command_text(
                    "See `curve share show {}` and the log of its share server", share.name
                )
            )
            if not servers:
                hosts = ", ".join(each.node_id for each in listed.servers[:5]) or "their hosts"
                first = placed(
                    investigate(
                        "start the share server with `curve up`, as root"
                        if is_one_machine
                        else f"run `systemctl start curve-share-server` on {hosts}"
                    ),
                    "check the chart's value shares.enabled, and `$kubectl describe pod -l "
                    "app.kubernetes.io/component=share-server`",
                )
            message = f"Share '{share.name}' is not being served. {share.problem}"
            yield finding("share_not_served", share.name, message, do(first))
        if share.warning:
            message = f"The server of share '{share.name}' reports a fault. {share.warning}"
            remedy = f"See the log of the share server on {share.server}."
            yield finding("share_warning", share.name, message, do(in_its_log(remedy)))
        if share.stranded_mounts:
            yield finding(
                "share_mounts_stranded",
                share.name,
                f"Share '{share.name}' has moved to another server. Its mounts on "
                f"{', '.join(share.stranded_mounts[:5])} use the previous address, so they hang.",
                do(
                    run("share show", share.name),
                    placed(
                        investigate("on those machines, run `umount -f -l` and the shown command"),
                        "$text (for a claim, delete the Pods that use it there instead)",
                    ),
                ),
            )
        if share.usage:
            yield from _space(share, share.usage)
    if listed.shares and len(servers) == 1 and not is_one_machine:
        yield finding(
            "shares_cannot_move",
            "",
            f"Only the share server on {servers[0].node_id} is up, so no other can take over.",
            do(
                placed(
                    investigate("start a share server on a second host; see `curve share list`"),
                    "get a share server to run on a second node (the chart's value "
                    "shares.replicas, and `$kubectl get pods -o wide -l "
                    "app.kubernetes.io/component=share-server`)",
                )
            ),
        ).due_to("host_down", *(each.node_id for each in listed.servers))


def _space(share: ShareInfo, usage: ShareUsage) -> Iterator[Draft]:
    percent = 100 * (usage.total_bytes - usage.available_bytes) // usage.total_bytes
    inode_percent = 100 * usage.used_inodes // max(1, usage.total_inodes)
    if max(percent, inode_percent) >= NEARLY_FULL_PERCENT:
        used = f"{percent} % of its space"
        if inode_percent > percent:
            used = f"{inode_percent} % of its inodes"
        yield finding(
            "share_nearly_full",
            share.name,
            f"Share '{share.name}' has used {used}.",
            do(
                investigate(
                    command_text(
                        "grow it through its claim, or with `curve share resize {} SIZE`",
                        share.name,
                    )
                )
            ),
            if_decided("some files are not needed", investigate("delete them")),
        )
    if not usage.enforces_sizes and any(each.enforce_size for each in share.directories):
        yield finding(
            "share_sizes_not_enforced",
            share.name,
            f"The directories of share '{share.name}' can outgrow their sizes, because the kernel "
            f"of {share.server} has no XFS quotas.",
            do(investigate("run the share servers on kernels that have CONFIG_XFS_QUOTA")),
        )
