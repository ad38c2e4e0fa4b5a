"""The findings of `curve health` about NVMe/TCP gateways. diagnosis.py adds them to the others.

Owns: the conditions and the wording of each finding. Does no I/O; any thread.
"""

from __future__ import annotations

from collections.abc import Iterator

from curve_py.records.gateways import ExportInfo, ExportPathInfo, GatewayList
from curve_py.rules.health.findings import Draft, finding
from curve_py.rules.health.remedies import (
    Action,
    Advice,
    do,
    if_decided,
    investigate,
    placed,
    run,
    step,
)
from curve_py.rules.health.wording import in_their_logs


def gateway_findings(listed: GatewayList, *, is_one_machine: bool) -> Iterator[Draft]:
    """A cluster on one machine cannot outlive that machine, so one gateway is enough there."""
    for gateway in listed.gateways:
        if gateway.state == "down":
            yield finding(
                "gateway_down",
                gateway.name,
                f"Gateway {gateway.name} ({gateway.address}) is down.",
                do(step(Action.START, "it", gateway.name)),
                if_decided("it is gone for good", run("gateway remove", gateway.name)),
            ).due_to("host_down", gateway.name)
    for export in listed.exports:
        if export.problem:
            yield finding(
                "export_not_served",
                export.name,
                f"The export of '{export.name}' is not being served. {export.problem}",
                do(
                    run("gateway show", export.name),
                    in_their_logs("see the logs of its gateways", "gateway"),
                ),
            )
            continue
        if export.lost_hosts:
            yield _lost_host(export)
        if export.rival_hosts:
            yield _shared_nqn(export)
        if used := [path for path in export.paths if path.misdirected_hosts]:
            yield _standby_used(export, used[0])
        if len(export.paths) > 1 or not (export.pinned or is_one_machine):
            yield from _redundancy(export)


def _lost_host(export: ExportInfo) -> Draft:
    first, *others = export.lost_hosts
    return finding(
        "export_host_lost",
        export.name,
        f"Host {first} used '{export.name}' until a gateway went down, and has no path to it now. "
        "Its I/O waits or fails, unless it was disconnected on purpose meanwhile."
        + (f" Other hosts in that state: {len(others)}." if others else ""),
        _reconnect(export),
    )


def _shared_nqn(export: ExportInfo) -> Draft:
    rivals = export.rival_hosts[0]
    return finding(
        "export_nqn_shared",
        export.name,
        f"{' and '.join(rivals.addresses)} both use '{export.name}' as host {rivals.nqn}. Each "
        "disconnects the other, so their I/O keeps pausing, and both have that host's access.",
        do(
            investigate(
                "disconnect one of them, and write a new NQN from `nvme gen-hostnqn` to its "
                "/etc/nvme/hostnqn; if both are one machine, connect it to each gateway only once"
            )
        ),
    )


def _standby_used(export: ExportInfo, path: ExportPathInfo) -> Draft:
    return finding(
        "export_standby_used",
        export.name,
        f"Host {path.misdirected_hosts[0]} sends I/O for '{export.name}' to the standby gateway "
        f"{path.gateway}, where it fails. That host does not use native NVMe multipath.",
        do(investigate("boot it with nvme_core.multipath=Y")),
        if_decided(
            "it cannot have multipath, and must do without failover",
            run("gateway move", export.name, "--gateway", path.gateway),
        ),
    )


def _reconnect(export: ExportInfo) -> Advice:
    return do(
        run("gateway show", export.name),
        investigate("check that host's network and run the shown commands there"),
    )


def _redundancy(export: ExportInfo) -> Iterator[Draft]:
    usable = [path for path in export.paths if path.state not in ("down", "failed")]
    if len(usable) < 2:
        yield finding(
            "export_cannot_move",
            export.name,
            f"The export of '{export.name}' has no standby gateway that could take over.",
            do(
                run("gateway show", export.name),
                placed(
                    investigate("start a second gateway"),
                    "$text (the chart's value gateways.replicas)",
                ),
            ),
        ).due_to("gateway_down", *(path.gateway for path in export.paths))
    elif export.ready:
        hosts = {host for path in usable for host in path.connected_hosts}
        for path in usable:
            if missing := hosts.difference(path.connected_hosts):
                effect = "Its I/O waits while that gateway is active."
                if path.state == "active":
                    effect = "That gateway is the active one, so the host's I/O is waiting now."
                yield finding(
                    "export_path_unused",
                    export.name,
                    f"Host {min(missing)} uses '{export.name}', but is not connected to gateway "
                    f"{path.gateway}. {effect}",
                    _reconnect(export),
                )
