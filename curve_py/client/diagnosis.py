"""Turns the answers of the metaservers into the findings of `curve health`.

Owns: the conditions and the wording of each finding. The metaservers classify the copysets
(copyset_condition.py in the metaserver). A field that version 0.1.0 lacks must never cause a
finding. Does no I/O; any thread.
"""

from __future__ import annotations

import time
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from curve_py.client.feature_states import feature_findings
from curve_py.client.findings import (
    NEARLY_FULL_PERCENT,
    REVERT_NOTICE_HOURS,
    Finding,
    HealthReport,
    finding,
    report_of,
)
from curve_py.client.gateway_diagnosis import gateway_findings
from curve_py.client.gateway_records import GatewayList
from curve_py.client.mirror_diagnosis import mirror_findings
from curve_py.client.placement_warning import placement_cause, placement_remedy
from curve_py.client.records import metaserver_info
from curve_py.client.security_diagnosis import security_findings
from curve_py.client.security_operations import SecurityStatus
from curve_py.client.share_diagnosis import share_findings
from curve_py.client.share_records import ShareList
from curve_py.client.snapshot_diagnosis import snapshot_findings
from curve_py.client.stall_diagnosis import stall_findings
from curve_py.client.transfer_diagnosis import transfer_findings
from curve_py.durations import format_duration
from curve_py.errors import CurveError, CurveTimeoutError, UnavailableError
from curve_py.memory_budget import MemoryBudget, tightest_budgets
from curve_py.proto import common_pb2
from curve_py.proto import meta_pb2 as pb
from curve_py.sizes import format_size
from curve_py.types import copyset_text, uuid_text
from curve_py.version import UNREPORTED_VERSION

# A store of version 0.1.0 does not say that it is full. It refuses writes at about 98 %.
_RELEASE_FULL_PERCENT = 97
_STALLED_SECONDS = 300
_NAMES_MAX = 5
_SILENT = (UnavailableError, CurveTimeoutError)
_WITHOUT_METASERVERS = "I/O does not need them, but nothing can be attached, changed or rebuilt."
_REVERTED = "came back in an earlier state, as from an old disk snapshot"
_ADD_SPACE = "Add a chunkserver, delete volumes, or run fstrim where files were deleted."


@dataclass(frozen=True, slots=True)
class Survey:
    """What the metaservers answered (health.py)."""

    status: pb.ClusterStatus
    nodes: Mapping[str, pb.NodeStatus | CurveError] = field(default_factory=dict)  # by address
    idle_tasks: Sequence[pb.Task] = ()  # the running moves, if none has copied anything lately
    copysets: Sequence[pb.Copyset] = ()  # of the pools that have a full store, if they came in time
    scrubs: Mapping[bytes, common_pb2.ScrubStatus] = field(default_factory=dict)  # of 0.1.0
    shares: ShareList = field(default_factory=ShareList)  # if the cluster has any
    gateways: GatewayList = field(default_factory=GatewayList)  # likewise
    security: SecurityStatus | None = None  # if the metaservers know it


def diagnose(survey: Survey) -> HealthReport:
    status = survey.status
    found = [*_metaservers(survey), *_copysets(status), *_recovery(survey), *_versions(survey)]
    budgets = _memory_budgets(status)
    for chunkserver in status.chunkservers:
        if chunkserver.life == pb.CHUNKSERVER_LIFE_REMOVED:
            continue
        if chunkserver.endangered_count:
            found.append(_majority_reverted(chunkserver))
            continue
        if chunkserver.maintenance_until_ms:
            found.append(_in_maintenance(chunkserver))
            if chunkserver.state == pb.CHUNKSERVER_STATE_DOWN:
                continue
        if chunkserver.state != pb.CHUNKSERVER_STATE_UP:
            found.append(_not_up(chunkserver))
            continue
        found += _lost_writes(chunkserver)
        found += _store(chunkserver)
        found += _memory(chunkserver, budgets.get(chunkserver.store_id))
        found += _scrub_delay(chunkserver)
        found += _corruption(chunkserver, survey.scrubs.get(chunkserver.store_id))
    for pool in status.pools:
        found += _pool_space(pool, survey)
        found += _pool_layout(pool)
        found += _pool_settings(pool)
    machines = {each.server for each in status.chunkservers}
    found += share_findings(survey.shares, is_one_machine=len(machines) == 1)
    found += gateway_findings(survey.gateways, is_one_machine=len(machines) == 1)
    found += stall_findings(status)
    found += snapshot_findings(status.snapshots)
    found += transfer_findings(status.transfers)
    found += mirror_findings(status.troubled_mirrors)
    if survey.security:
        found += security_findings(survey.security, time.time_ns() // 1_000_000)
    found += feature_findings(survey)
    found += (finding("service_copy", c.name, c.refusal, c.remedy) for c in status.copies)
    found += map(_foreign, status.foreign_chunkservers)
    found += map(_long_migration, status.long_migrations)
    if status.metadata_reverted:
        found.append(_metadata_reverted())
    if not (status.pools or status.foreign_chunkservers):
        remedy = "Start all chunkservers, then run `curve pool create`."
        found.append(finding("no_pool", "", "The cluster has no pool.", remedy))
    return report_of(found)


def is_early(status: pb.ClusterStatus) -> bool:
    """Whether the leader is so new that it has not heard every chunkserver yet."""
    return any(
        each.state == pb.CHUNKSERVER_STATE_UNSPECIFIED and each.life != pb.CHUNKSERVER_LIFE_REMOVED
        for each in status.chunkservers
    )


def is_full(chunkserver: pb.Chunkserver) -> bool:
    if chunkserver.state != pb.CHUNKSERVER_STATE_UP:
        return False
    return chunkserver.usage.full or (
        not chunkserver.version and _percent(chunkserver) >= _RELEASE_FULL_PERCENT
    )


# --- Metaservers --------------------------------------------------------------------------------


def not_served(error: CurveError, nodes: Mapping[str, pb.NodeStatus | CurveError]) -> Finding:
    """Explains why a request failed with `error`, given what each metaserver said afterwards."""
    silent = [address for address, node in nodes.items() if isinstance(node, _SILENT)]
    refusals = [n for n in (error, *nodes.values()) if isinstance(n, CurveError)]
    if refusal := next((each for each in refusals if not isinstance(each, _SILENT)), None):
        remedy = refusal.remedy or "See the log of the metaservers."
        return finding("metaservers_refuse", "", refusal.message, remedy)
    if len(silent) == len(nodes):
        return finding(
            "metaservers_unreachable",
            "",
            f"No metaserver answers: {_some(silent)}. {_WITHOUT_METASERVERS}",
            "Start the metaservers (on one machine: `curve up`), or check their addresses and the "
            "network.",
        )
    detail = f"no answer from {_some(silent)}" if silent else "they answer, but no leader does"
    return finding(
        "metaservers_no_quorum",
        "",
        f"The metaservers have no quorum: {detail}. {_WITHOUT_METASERVERS}",
        "Start a majority of the metaservers, and check that they reach each other's peer address.",
    )


def _metaservers(survey: Survey) -> Iterator[Finding]:
    for member in map(metaserver_info, survey.status.leader.members):
        address = member.grpc_address or member.node_id
        node = survey.nodes.get(address)
        if isinstance(node, CurveError) and member.state != "leaving":
            why = "does not answer" if isinstance(node, _SILENT) else f"refuses: {node.message}"
            yield finding(
                "metaserver_down",
                address,
                f"Metaserver {address} {why.rstrip('.')}.",
                "Start it, or check its log, clock and network. If its disk is lost, replace it.",
            )
        elif member.state not in ("leader", "follower"):
            yield finding(
                "metaserver_changing",
                address,
                f"Metaserver {address} is {member.state}.",
                "Wait. If it lasts, check that all metaservers have the same list of members.",
            )
        elif isinstance(node, pb.NodeStatus) and not node.leader_node_id:
            yield finding(
                "metaserver_cut_off",
                address,
                f"Metaserver {address} runs, but knows no leader.",
                "Check that it and the other metaservers reach each other's peer address.",
            )


def _versions(survey: Survey) -> Iterator[Finding]:
    running: defaultdict[str, list[str]] = defaultdict(list)
    for address, node in survey.nodes.items():
        if isinstance(node, pb.NodeStatus):
            running[node.version or UNREPORTED_VERSION].append(f"metaserver {address}")
    if survey.status.leader.version:  # an older leader drops the versions of chunkservers
        for each in survey.status.chunkservers:
            if each.state == pb.CHUNKSERVER_STATE_UP:
                version = each.version or UNREPORTED_VERSION
                running[version].append(f"chunkserver {each.data_address}")
    if len(running) > 1:
        parts = (f"{version} on {_some(names)}" for version, names in sorted(running.items()))
        yield finding(
            "mixed_versions",
            "",
            f"The servers run different versions: {'; '.join(parts)}.",
            "Finish the upgrade: restart the older metaservers, then the older chunkservers, one "
            "at a time.",
        )


# --- Chunkservers -------------------------------------------------------------------------------


def _about(chunkserver: pb.Chunkserver, code: str, predicate: str, remedy: str) -> Finding:
    message = f"Chunkserver {chunkserver.data_address} on {chunkserver.server} {predicate}."
    return finding(code, uuid_text(chunkserver.store_id), message, remedy)


def _short_id(chunkserver: pb.Chunkserver) -> str:
    return uuid_text(chunkserver.store_id)[:8]


def _majority_reverted(chunkserver: pb.Chunkserver) -> Finding:
    return _about(
        chunkserver,
        "majority_reverted",
        f"{_REVERTED}. It does not start, because {chunkserver.endangered_count} of its copysets "
        "may have no other replica with all acknowledged writes",
        "Start it with its current disk. If that is gone, run `curve copyset recover "
        "--accept-loss`, which continues with the newest replica that is left.",
    )


def _lost_writes(chunkserver: pb.Chunkserver) -> Iterator[Finding]:
    if chunkserver.contradicted_count:
        yield _about(
            chunkserver,
            "replicas_contradicted",
            f"has stopped {chunkserver.contradicted_count} replicas, which hold acknowledged "
            "writes that their peers lack. Their data is kept",
            "Choose one of the two histories, as in 'A replica is contradicted' in "
            "docs/guides/recovery.md.",
        )
    damaged = chunkserver.damaged_count - chunkserver.contradicted_count
    if damaged:
        yield _about(
            chunkserver,
            "chunkserver_damaged",
            f"has {_count(damaged, 'damaged replica')}",
            "Keep the other chunkservers up, so that they can restore the data. Check its disk.",
        )
    is_recent = time.time() - chunkserver.reverted_at_ms / 1000 < REVERT_NOTICE_HOURS * 3600
    if is_recent and damaged:
        yield _about(
            chunkserver,
            "store_reverted",
            f"{_REVERTED}. Its replicas have no vote until they are rebuilt",
            "Keep the other chunkservers running, and start those that are down.",
        )
    elif is_recent:
        yield _about(
            chunkserver,
            "store_was_reverted",
            f"{_REVERTED}, and its replicas were rebuilt",
            "If its disk was not restored from a snapshot or a copy, the disk loses writes that it "
            "has reported as durable. Replace it then.",
        )


def _in_maintenance(chunkserver: pb.Chunkserver) -> Finding:
    until = time.strftime("%F %T %Z", time.localtime(chunkserver.maintenance_until_ms / 1000))
    down = "down and " if chunkserver.state == pb.CHUNKSERVER_STATE_DOWN else ""
    return _about(
        chunkserver,
        "chunkserver_maintenance",
        f"is {down}in maintenance until {until}",
        "When the work is done and it is up, run "
        f"`curve chunkserver maintenance off {_short_id(chunkserver)}`.",
    )


def _metadata_reverted() -> Finding:
    return finding(
        "metadata_reverted",
        "",
        "The metaservers have lost changes, as after a return to a disk snapshot. They refuse new "
        "ones. Attached volumes keep working.",
        "Start them with their current disks. If those are gone, run `curve metadata backup`, and "
        "restore that backup (docs/guides/recovery.md, Reverted metadata).",
    )


def _long_migration(name: str) -> Finding:
    return finding(
        "migration_unfinished",
        name,
        f"Two hosts can still write volume '{name}', long after its live migration began.",
        f"Detach or unexport it on the host without the guest. See: curve volume show {name}",
    )


def _foreign(address: str) -> Finding:
    return finding(
        "chunkserver_foreign",
        address,
        f"The chunkserver {address} is refused, because it holds data that these metaservers do "
        "not know. They were probably bootstrapped anew. The data is unchanged.",
        "Bring the earlier metaservers back, or restore the metadata (docs/guides/recovery.md). If "
        "the data is not needed, format the store.",
    )


def _not_up(chunkserver: pb.Chunkserver) -> Finding:
    remove = f"`curve chunkserver remove --lost {_short_id(chunkserver)}`"
    restart = f"Start it, or check its log, clock and network. If its disk is lost, run {remove}."
    match chunkserver.state:
        case pb.CHUNKSERVER_STATE_FAILED:
            predicate = f"is out of service: {chunkserver.failure.rstrip('.')}"
            remedy = f"Check its disk. Restart it if the fault is gone; else run {remove} and "
            return _about(
                chunkserver, "chunkserver_failed", predicate, remedy + "replace the disk."
            )
        case pb.CHUNKSERVER_STATE_GONE:
            predicate = "is gone: it has been silent for too long, and counts as lost"
            return _about(chunkserver, "chunkserver_gone", predicate, restart)
        case pb.CHUNKSERVER_STATE_DOWN:
            return _about(chunkserver, "chunkserver_down", "is down", restart)
    predicate = "has not reported to the new leader of the metaservers yet"
    return _about(chunkserver, "chunkserver_unknown", predicate, "Ask again in five seconds.")


def _percent(chunkserver: pb.Chunkserver) -> int:
    usage = chunkserver.usage
    if not usage.capacity_bytes:
        return 0
    return min(100, 100 * (usage.used_bytes + usage.reserved_bytes) // usage.capacity_bytes)


def _store(chunkserver: pb.Chunkserver) -> Iterator[Finding]:
    percent = _percent(chunkserver)
    if is_full(chunkserver):
        yield _about(chunkserver, "store_full", "is full", _ADD_SPACE)
    elif percent >= NEARLY_FULL_PERCENT:
        yield _about(chunkserver, "store_nearly_full", f"is {percent} % full", _ADD_SPACE)
    if obstacle := chunkserver.growth_obstacle:
        remedy = "Remove that obstacle, and run `curve disk grow` on its host or restart it."
        yield _about(chunkserver, "store_not_grown", f"has not grown: {obstacle}", remedy)


def _memory_budgets(status: pb.ClusterStatus) -> dict[bytes, MemoryBudget]:
    up = (each for each in status.chunkservers if each.state == pb.CHUNKSERVER_STATE_UP)
    return tightest_budgets({each.store_id: (each.capacity_bytes, each.memory) for each in up})


def _memory(chunkserver: pb.Chunkserver, budget: MemoryBudget | None) -> Iterator[Finding]:
    if budget is None or not (budget.is_low or budget.is_too_small):
        return
    place = "within the limit of its cgroup" if budget.is_cgroup else "on its host"
    if others := budget.chunkserver_count - 1:
        place += f", together with {_count(others, 'other chunkserver')}"
    predicate = (
        f"can get {format_size(budget.available_bytes)} of memory {place}. Of that, "
        f"{format_size(budget.used_bytes)} is in use. Under load, the present data needs "
        f"{format_size(budget.needed_bytes)}, and the full capacity "
        f"{format_size(budget.needed_full_bytes)}"
    )
    more = (
        "Raise the limit (chunkserver.resources in the chart, MemoryMax in systemd)"
        if budget.is_cgroup
        else "Add memory to the host or move other programs away"
    )
    remedy = (
        f"{more}, or add chunkservers on other hosts so that this store holds less "
        "(docs/guides/sizing.md, Memory)."
    )
    code = "memory_low" if budget.is_low else "memory_too_small"
    yield _about(chunkserver, code, predicate, remedy)


def _scrub_delay(chunkserver: pb.Chunkserver) -> Iterator[Finding]:
    delay = chunkserver.scrub_delay
    if not delay.overdue_seconds:
        return
    interval = format_duration(delay.interval_seconds)
    late = format_duration(delay.overdue_seconds // 60 * 60)
    if delay.running:
        predicate = f"has not finished its scrub within the interval of {interval}"
        remedy = (
            "`curve scrub status` shows the progress. Unless the chunkserver was down, its disk is "
            "too slow or too busy: check it, add chunkservers, or raise the store option "
            "scrub_interval_s."
        )
    else:
        predicate = f"has not begun a scrub within the interval of {interval}"
        store = uuid_text(chunkserver.store_id)
        remedy = f"Run `curve scrub start --store {store}`, and check its log and its clock."
    yield _about(chunkserver, "scrub_overdue", f"{predicate}, and is {late} late", remedy)


def _corruption(
    chunkserver: pb.Chunkserver, of_release: common_pb2.ScrubStatus | None
) -> Iterator[Finding]:
    found = of_release or chunkserver.scrub_findings
    scrub = f"`curve scrub start --store {uuid_text(chunkserver.store_id)}`"
    if found.repairs_failed:
        yield _about(
            chunkserver,
            "corruption_not_repaired",
            f"could not repair {_count(found.repairs_failed, 'corrupt sector')}",
            f"Bring all chunkservers up, then run {scrub}. If that fails too, its log names the "
            "volumes to restore from a backup.",
        )
    counts = ((found.damaged_sectors, "corrupt sector"), (found.damaged_pages, "corrupt map page"))
    if corrupt := [_count(count, noun) for count, noun in counts if count]:
        yield _about(
            chunkserver,
            "corruption_found",
            f"has found {' and '.join(corrupt)}",
            f"Run {scrub}; a clean pass clears this finding. If it returns, replace the disk.",
        )
    if found.chunks_differ:
        yield _about(
            chunkserver,
            "replicas_differ",
            f"has found {_count(found.chunks_differ, 'chunk')} whose replicas differ",
            "Its log names the volume and the store that differed. Check that host's memory, run "
            f"`curve volume check NAME`, then {scrub}.",
        )


# --- Copysets and pools -------------------------------------------------------------------------


def _copysets(status: pb.ClusterStatus) -> Iterator[Finding]:
    if is_early(status):
        return
    pools = {pool.id: pool for pool in status.pools}
    conditions = status.pool_conditions or [  # version 0.1.0 counts only the whole cluster
        pb.PoolCondition(
            pool_id=status.pools[0].id if len(pools) == 1 else 0,
            copysets_degraded=status.copysets_degraded,
            copysets_at_risk=status.copysets_at_risk,
            copysets_without_leader=status.copysets_total - status.copysets_with_leader,
        )
    ]
    for condition in conditions:
        pool = pools.get(condition.pool_id, pb.Pool(copyset_count=status.copysets_total))
        among = f"of {pool.copyset_count} copysets" + (pool.name and f" of pool '{pool.name}'")
        if count := condition.copysets_without_leader:
            yield finding(
                "copysets_without_leader",
                pool.name,
                f"{count} {among} have no leader. Their I/O waits, as do attaches that reach them.",
                "Start the chunkservers that are down. If their disks are lost, see "
                "`curve copyset recover --help`.",
            )
        if count := condition.copysets_at_risk:
            yield finding(
                "copysets_at_risk",
                pool.name,
                f"{count} {among} are at risk: they cannot bear another failure.",
                "Stop no other chunkserver until the missing replicas are back or rebuilt.",
            )
        if count := condition.copysets_degraded:
            yield finding(
                "copysets_degraded",
                pool.name,
                f"{count} {among} are degraded.",
                "Start or replace the chunkservers that are not up. `curve task list` shows the "
                "rebuild.",
            )


def _recovery(survey: Survey) -> Iterator[Finding]:
    for note in survey.status.recovery.notes:
        yield finding(
            "recovery_stalled",
            "",
            note[:1].upper() + note[1:],
            "Remove that obstacle, and recovery continues by itself. See `curve task list`.",
        )
    started_before_ms = 1000 * (time.time() - _STALLED_SECONDS)
    stalled = [task for task in survey.idle_tasks if task.started_at_ms < started_before_ms]
    if stalled:
        names = _some([copyset_text(task.copyset_id) for task in stalled])
        yield finding(
            "recovery_stalled",
            "",
            f"The moves of these copysets began more than {_STALLED_SECONDS // 60} minutes ago, "
            f"and copy nothing: {names}.",
            "`curve task list` shows what each move waits for.",
        )


def _pool_space(pool: pb.Pool, survey: Survey) -> Iterator[Finding]:
    members = set(pool.store_ids)
    stores = [
        each
        for each in survey.status.chunkservers
        if each.store_id in members and each.state == pb.CHUNKSERVER_STATE_UP
    ]
    full = {each.store_id for each in stores if is_full(each)}
    copysets = [each for each in survey.copysets if each.pool_id == pool.id]
    refusing = sum(_refuses(each, full) for each in copysets)
    percent = 100 if full else max(map(_percent, stores), default=0)
    purge = " `curve trash purge` frees the space of deleted volumes." if pool.trash_count else ""
    if refusing or (not copysets and 2 * len(full) > pool.replica_count):
        yield finding(
            "pool_full",
            pool.name,
            f"Pool '{pool.name}' is full: {refusing or 'some'} of its {pool.copyset_count} "
            "copysets refuse writes that need new space.",
            "Delete volumes or snapshots, add a chunkserver, or run `curve volume headroom NAME` "
            "and then delete files on that volume and run fstrim." + purge,
        )
    elif percent >= NEARLY_FULL_PERCENT:
        message = f"Pool '{pool.name}' is nearly full: its fullest store is at {percent} %."
        yield finding("pool_nearly_full", pool.name, message, _ADD_SPACE + purge)


def _refuses(copyset: pb.Copyset, full: set[bytes]) -> bool:
    """Whether a majority of its replicas is up, but no majority has space."""
    up = {each.store_id for each in copyset.replicas if each.state == pb.CHUNKSERVER_STATE_UP}
    return len(up - full) <= len(copyset.replicas) // 2 < len(up)


def _pool_layout(pool: pb.Pool) -> Iterator[Finding]:
    if pool.state == pb.POOL_STATE_FORMING or pool.copysets_forming:
        yield finding(
            "pool_forming",
            pool.name,
            f"Pool '{pool.name}' is growing: {pool.copysets_forming} copysets are not formed yet."
            if pool.copysets_forming
            else f"Pool '{pool.name}' is not formed yet.",
            "Wait. If it lasts, check that its chunkservers are up and that the metaservers reach "
            "their admin addresses.",
        )
    # A pool that was created on one machine was promised no more than different chunkservers.
    if pool.failure_domain in ("server", "zone") and (cause := placement_cause(pool)):
        message = f"In pool '{pool.name}', {cause}"
        yield finding("failure_domain_shared", pool.name, message, placement_remedy(pool))


def _pool_settings(pool: pb.Pool) -> Iterator[Finding]:
    if 0 < pool.replicas_fewest < pool.replica_count:
        yield finding(
            "replicas_missing",
            pool.name,
            f"Pool '{pool.name}' is to have {pool.replica_count} replicas, and some copysets still "
            f"have {pool.replicas_fewest}.",
            "The replicas are added by themselves. `curve task list` shows the progress.",
        )
    taken, left = pool.provisioned_bytes, pool.provisionable_bytes
    if pool.HasField("provisionable_bytes") and 100 * taken >= NEARLY_FULL_PERCENT * (taken + left):
        yield finding(
            "pool_near_limit",
            pool.name,
            f"Pool '{pool.name}' has {format_size(taken)} of volumes, and its limits admit "
            f"{format_size(left) if left else 'no'} more.",
            "Delete volumes, or raise the limit with `curve pool update`.",
        )
    if pool.replicas_misplaced:
        yield finding(
            "replicas_misplaced",
            pool.name,
            f"Pool '{pool.name}' has {_count(pool.replicas_misplaced, 'replica')} on disks whose "
            f"class is not {pool.settings.disk_class}.",
            "They move by themselves if enough disks of that class are up and have free space. "
            "See `curve task list`.",
        )


def _count(count: int, noun: str) -> str:
    return f"{count} {noun}{'' if count == 1 else 's'}"


def _some(names: Sequence[str]) -> str:
    more = len(names) - _NAMES_MAX
    return ", ".join(names[:_NAMES_MAX]) + (f" and {more} more" if more > 0 else "")
