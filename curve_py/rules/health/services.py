"""The findings about services: copies, strangers, crash loops, exporters, other versions."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator

from curve_py.base.chart import RECOVERING
from curve_py.base.command_text import command_text
from curve_py.base.types import CRASH_LOOP_SECONDS, uuid_text
from curve_py.proto import meta_pb2 as pb
from curve_py.proto.health_pb2 import CrashLoop, SilentExporter
from curve_py.rules.health.findings import Draft, finding
from curve_py.rules.health.remedies import (
    Action,
    after_plan,
    do,
    if_decided,
    investigate,
    placed,
    run,
    step,
    wait,
)
from curve_py.rules.health.survey import Survey
from curve_py.rules.health.wording import some


def service_findings(survey: Survey) -> Iterator[Draft]:
    for copy in survey.status.copies:
        yield finding("service_copy", copy.name, copy.refusal, do(investigate(copy.remedy)))
    yield from map(_foreign, survey.status.foreign_chunkservers)
    for loop in survey.status.crash_loops:
        yield _removed(survey, loop) or _crash_loop(survey, loop)
    yield from map(_silent_exporter, survey.status.silent_exporters)
    yield from _versions(survey)


def _removed(survey: Survey, loop: CrashLoop) -> Draft | None:
    """A removed server exits at each start, and no repair changes that."""
    members = {uuid_text(each.node_id) for each in survey.status.leader.members}
    gone = (c for c in survey.status.chunkservers if c.life == pb.CHUNKSERVER_LIFE_REMOVED)
    if loop.service == "metaserver" and members and loop.name not in members:
        fate, unit = "was removed from the cluster, or never added", "curve-metaserver"
    elif loop.service == "chunkserver" and any(uuid_text(c.store_id) == loop.name for c in gone):
        fate, unit = "was removed from the cluster", "curve-chunkserver@NUMBER"
    else:
        return None
    return finding(
        "crash_loop",
        loop.name,
        f"The {loop.service} {loop.name} on {loop.hostname} {fate}, but is started again and "
        "again.",
        do(
            placed(
                investigate(
                    f"run `{command_text('systemctl disable --now {}', unit)}` on {loop.hostname}",
                    loop.name,
                ),
                f"replace the server of the Pod {loop.hostname} as in {RECOVERING}",
            )
        ),
    )


def lost_address(hostname: str, address: str) -> Draft:
    """Only the host itself can find this (curve_py/host/lost_addresses.py)."""
    move = placed(
        investigate("run `curve host move NEW` here, with the address that `ip addr` shows"), ""
    )
    return finding(
        "address_lost",
        address,
        f"This host, {hostname}, no longer has {address}, so its servers cannot listen.",
        do(investigate("give the host that address again")),
        if_decided("its address has changed for good", move),
    )


def _crash_loop(survey: Survey, loop: CrashLoop) -> Draft:
    metaservers = {uuid_text(m.node_id): m.grpc_address for m in survey.status.leader.members}
    stores = {uuid_text(each.store_id): each.data_address for each in survey.stores}
    subject = metaservers.get(loop.name) or loop.name
    is_named = loop.service in ("metaserver", "chunkserver", "gateway")
    name = f" {stores.get(subject, subject)}" if is_named else ""
    verb, cause = "crashed", ""
    if loop.exit_error:
        verb, cause = "failed", f" Its last error was: {loop.exit_error.rstrip('.')}."
    return finding(
        "crash_loop",
        subject,
        f"The {loop.service}{name} on {loop.hostname} has {verb} {loop.crash_count} times within "
        f"{CRASH_LOOP_SECONDS // 60} minutes.{cause}",
        do(
            placed(
                investigate("remove the cause, which its log or the kernel's log names", subject),
                "remove the cause, which `$kubectl logs --previous $pod` or the Pod's events name",
            ),
            wait("until it has run for as long as its last three crashes took"),
        ),
        if_decided("the cause is removed", step(Action.RESTART, "it to reset the count", subject)),
    )


def _silent_exporter(exporter: SilentExporter) -> Draft:
    name = exporter.volume_name
    where = f" on {exporter.host}" if exporter.host else ""
    return finding(
        "exporter_silent",
        name,
        f"Volume '{name}' is attached by {exporter.holder}{where}, which is silent. Its clients "
        "may be waiting.",
        do(investigate("repeat `curve volume export` on that host, or repair its network")),
        if_decided(
            "the export is not needed",
            run("volume detach", name, "--attachment", str(exporter.attachment_id)),
        ),
    ).due_to("host_down", exporter.host)


def _foreign(address: str) -> Draft:
    back = "bring the earlier metaservers back, or restore the metadata"
    return finding(
        "chunkserver_foreign",
        address,
        f"The chunkserver {address} is refused, because it holds data that these metaservers do "
        "not know. They were probably bootstrapped anew. The data is unchanged.",
        do(placed(investigate(f"{back} (docs/guides/recovery.md)"), f"{back} ({RECOVERING})")),
        if_decided(
            "the data is not needed",
            placed(
                investigate("format the store"),
                f"give its Pod an empty claim as in 'A dead disk' in {RECOVERING}",
            ),
        ),
    )


def _versions(survey: Survey) -> Iterator[Draft]:
    running: defaultdict[str, list[str]] = defaultdict(list)
    for address, node in survey.nodes.items():
        if isinstance(node, pb.NodeStatus):
            running[node.version].append(f"metaserver {address}")
    for each in survey.status.chunkservers:
        if each.state == pb.CHUNKSERVER_STATE_UP:
            running[each.version].append(f"chunkserver {each.data_address}")
    if len(running) > 1:
        parts = (f"{version} on {some(names)}" for version, names in sorted(running.items()))
        upgrade = placed(
            investigate(
                "install the newest of these versions on all hosts, then run `curve upgrade` "
                "(docs/guides/upgrading.md has the steps for other setups)"
            ),
            "see in `$kubectl logs deployment/${name}-operator` what the upgrade waits for",
        )
        remedies = after_plan(survey.status.operator_report.plans.rollout, do(upgrade))
        message = f"The servers run different versions: {'; '.join(parts)}."
        yield finding("mixed_versions", "", message, *remedies)
