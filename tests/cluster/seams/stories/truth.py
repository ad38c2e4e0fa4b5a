"""Compares a health report with what the story has really done to the cluster (checks 2 and 4).

Health lags behind the truth, so `objections` lists what is wrong now, and the story waits until
nothing is. A claim that was never true cannot come from that lag, and fails the story at once.
Every code has a `@claim`, so its author must decide which faults of a story justify it.
"""

from __future__ import annotations

import functools
import re
from collections.abc import Callable, Iterator

from cluster.seams.servers import host_of
from cluster.seams.stories.faults import Fillers
from cluster.seams.stories.losses import Losses
from cluster.seams.stories.machines import CHUNKSERVER, METASERVER, Defect, Machine, Machines
from cluster.seams.stories.users import Users
from cluster.seams.world import World

from curve_py.client import Finding, HealthReport
from curve_py.service.crashes import LOOP_CRASHES

_BAD_DISK = {Defect.DISK_HANGS, Defect.DISK_FAILS, Defect.DISK_FULL}
_NO_LEADER = ("metaservers_unreachable", "metaservers_no_quorum", "metaserver_leader_unreachable")
_COPYSET_STATES = ("copysets_without_leader", "copysets_at_risk", "copysets_degraded")
_FROM_SILENCE = ("chunkserver_down", "chunkserver_gone", "recovery_stalled", *_COPYSET_STATES)
_FROM_SILENCE += ("one_copy", "only_copy_down")

Claim = Callable[["Truth", Finding], object]
CLAIMS: dict[str, Claim] = {}


def claim(*codes: str) -> Callable[[Claim], Claim]:
    """The function says whether a finding with one of these codes is true now."""

    def register(function: Claim) -> Claim:
        CLAIMS.update(dict.fromkeys(codes, function))
        return function

    return register


class Truth:
    """The truth at one moment. Only the placement of replicas is taken from the cluster."""

    def __init__(self, world: World) -> None:
        self.world = world
        self.servers: Machines = world.servers

    def objections(self, report: HealthReport) -> Iterator[str]:
        for each in self.servers.members():
            if not (each.is_stopped or each.past_defects):
                self.servers.pid(each.name)  # fails if a sound server has exited
        has_leader = not any(each.code in _NO_LEADER for each in report.findings)
        if has_leader:
            yield from self._unheard(report)
        # A leader that hears no store cannot know more, and says that it shows only its own view.
        is_blind = any(
            f.code == "chunkservers_unheard" and _is_cut_off(self, f) for f in report.findings
        )
        for each in report.findings + report.notices:
            if is_blind and each.code in _FROM_SILENCE:
                continue
            if each.cause_code and not _follows(self, each, report):
                yield f"{each.code} does not follow from {each.cause_code}: {each.message}"
            if not CLAIMS[each.code](self, each):
                yield f"{each.code} is false: {each.message}"
        for machine in self.servers.members("" if has_leader else METASERVER):
            if self.servers.is_out(machine) and not any(
                _names(f, machine) for f in report.findings
            ):
                yield f"no finding names {machine.name}"
        if has_leader and not is_blind:
            yield from self._omissions(report)
            yield from self._unexplained_waits(report)

    def _unheard(self, report: HealthReport) -> Iterator[str]:
        """A verdict that is older than the start of a chunkserver says nothing about it."""
        pids = set()
        for each in self.world.client.chunkservers():
            if each.life != "removed":
                self.servers[each.data_address].id = each.store_id
            if each.state == "up":
                pids.add(each.pid)
        for machine in self.servers.members(CHUNKSERVER):
            if not machine.id:
                yield f"the new {machine.name} has not registered"
            elif not report.findings and self.servers.local.processes.pid(machine.name) not in pids:
                yield f"health is OK without a report of {machine.name}"

    def _omissions(self, report: HealthReport) -> Iterator[str]:
        found = {(each.code, each.subject) for each in report.findings}
        members = self.servers.members(CHUNKSERVER)
        is_full = self.world.part(Fillers) and not any(
            m.past_defects or m.is_stopped for m in members
        )
        if is_full and not any(code in ("store_full", "store_nearly_full") for code, _ in found):
            yield "no finding names a full store"
        for pool in self.world.pools:
            is_reported = ("copysets_without_leader", pool.name) in found
            if not is_reported and self.copyset_counts("copysets_without_leader", pool.name)[0]:
                yield f"no finding says that the I/O of pool {pool.name} waits"

    def _unexplained_waits(self, report: HealthReport) -> Iterator[str]:
        """The claims check that these findings are true, including the cause that they give."""
        found = {(each.code, each.subject) for each in report.findings}
        for user in self.world.part(Users):
            name, pool = user.record.name, getattr(user.record, "volume", user.record).pool.name
            causes = {("io_slow", name), ("io_hangs", name), ("copysets_without_leader", pool)}
            if user.is_waiting and not found & causes:
                yield f"no finding says what the request to {name} waits for"

    def has(self, finding: Finding, defects: set[Defect]) -> bool:
        """Whether the finding's subject has one of the defects. It must have had one."""
        machine = self.servers[finding.subject]
        assert machine.past_defects & defects, f"{finding.code} was never true: {finding.message}"
        return bool(machine.defects & defects)

    def is_doubtful(self, machine: Machine) -> bool:
        """A reverted server works or waits, depending on its peers."""
        return self.servers.is_out(machine) or Defect.REVERTED in machine.defects

    @functools.cached_property
    def copysets(self) -> dict[str, list[list[set[Machine]]]]:
        """The possible sets of voters of each copyset, by pool.

        A copyset also lists stores that may have no vote: a removed one, and the ends of a move.
        """
        client, servers = self.world.client, self.servers
        members, moves = set(servers.members()), client.tasks().running
        pool_names = {pool.id: pool.name for pool in self.world.pools}
        found: dict[str, list[list[set[Machine]]]] = {name: [] for name in pool_names.values()}
        # Reverted metaservers may have forgotten that one of two replicas has gone on alone.
        forget = any(Defect.REVERTED in each.defects for each in servers.members(METASERVER))
        tied = {pool.id for pool in self.world.pools if pool.breaks_ties and forget}
        for copyset in client.copysets():
            listed = {servers[each.data_address] for each in copyset.replicas}
            possible = [listed, listed & members]
            if copyset.copyset_id >> 32 in tied:
                possible += [{each} for each in listed]
            for move in (each for each in moves if each.copyset == copyset.name):
                ends = filter(None, (move.source_address, move.target_address))
                possible += [listed - {servers[each]} for each in ends]
            found[pool_names[copyset.copyset_id >> 32]].append(possible)
        return found

    def copyset_counts(self, code: str, pool_name: str) -> range:
        """How many copysets of the pool the finding may count."""
        wanted = next(each.replica_count for each in self.world.pools if each.name == pool_name)

        def counts(replicas: set[Machine], is_missing: Callable[[Machine], bool]) -> bool:
            working = sum(not is_missing(each) for each in replicas)
            majority = len(replicas) // 2 + 1
            return {
                "copysets_without_leader": working < majority,
                "copysets_at_risk": working < majority or working == majority < wanted,
                "copysets_degraded": working < max(wanted, majority),
            }[code]

        least, most = 0, 0
        for possible in self.copysets[pool_name]:
            least += all(counts(voters, self.servers.is_out) for voters in possible)
            most += any(counts(voters, self.is_doubtful) for voters in possible)
        return range(least, most + 1)


def _names(finding: Finding, machine: Machine) -> bool:
    if finding.code in _NO_LEADER:
        return any(address in finding.message for address in machine.addresses)
    return bool(finding.subject) and finding.subject in (machine.id, *machine.addresses)


def _follows(truth: Truth, finding: Finding, report: HealthReport) -> bool:
    """The claim of the cause checks that it is true. A server's cause must be about that server."""
    roots = {(each.code, each.subject) for each in report.findings if not each.cause_code}
    assert (finding.cause_code, finding.cause_subject) in roots, f"no cause for: {finding}"
    if finding.code not in ("chunkserver_down", "chunkserver_gone"):
        return True
    own = (finding.subject, host_of(truth.servers[finding.subject].name))
    return finding.cause_code == "chunkservers_unheard" or finding.cause_subject in own


def _copyset_count(finding: Finding) -> int:
    return int(re.search(r"(\d+) of \d+ copysets", finding.message)[1])


@claim("not_strict")
def _is_always_true(truth: Truth, finding: Finding) -> bool:
    return True


@claim(
    *("address_lost", "clock_skew", "mixed_versions", "service_copy", "chunkserver_foreign"),
    *("authority_expired", "authority_expiring", "security_change_waiting", "metaservers_refuse"),
    *("checkpoint_full", "checkpoint_nearly_full", "limit_near", "pool_near_limit", "no_pool"),
    *("memory_low", "memory_too_small", "metaserver_crowded", "chunkserver_maintenance"),
    *("store_copy_on_write", "store_not_grown", "scrub_overdue", "replicas_differ"),
    *("disk_shared", "failure_domain_shared", "replicas_misplaced", "quota_near", "quota_reached"),
)
def _no_fault_sets_it_up(truth: Truth, finding: Finding) -> bool:
    raise AssertionError(f"no fault of a story justifies {finding.code}: {finding.message}")


@claim(
    *("device_lost", "device_missing", "device_not_served", "exporter_silent"),
    *("share_not_served", "share_nearly_full", "share_warning", "share_sizes_not_enforced"),
    *("share_mounts_stranded", "shares_cannot_move", "gateway_down", "migration_unfinished"),
    *("export_not_served", "export_cannot_move", "export_path_unused", "export_standby_used"),
    *("export_nqn_shared", "export_host_lost", "load_failed", "load_waiting", "schedule_failing"),
    *("policy_uncovered", "policy_failing", "policy_late", "policy_verify_failed"),
    *("policy_paused", "policy_empty", "backup_failed", "backup_waiting", "backup_paused"),
    *("backup_owner_unknown", "backup_damaged", "backup_overdue", "move_failed", "move_waiting"),
    "flatten_waiting",
    *("mirror_split", "mirror_stopped", "mirror_failing", "mirror_unknown", "mirror_incomplete"),
    *("mirror_backups_missing", "mirror_lagging", "node_replacement_waits", "node_unfit"),
    "pod_refused",
    *("data_on_managed_nodes", "declaration_not_applied", "mount_broken"),
    *("metaservers_lost", "server_pod_down", "node_cannot_mount", "file_system_damaged"),
)
def _no_fault_strikes_its_subject(truth: Truth, finding: Finding) -> bool:
    """The faults strike only servers, and only after the tasks of the verbs have ended."""
    raise AssertionError(f"no fault of a story justifies {finding.code}: {finding.message}")


@claim("host_down")
def _all_its_servers_are_silent(truth: Truth, finding: Finding) -> bool:
    servers = [each for each in truth.servers.members() if host_of(each.name) == finding.subject]
    silent = [m for m in servers if Defect.CUT_OFF in m.defects or not truth.servers.runs(m.name)]
    return len(silent) == len(servers) > 1


@claim("health_unknown", "chunkserver_unknown", "pool_forming", "feature_off")
def _must_pass(truth: Truth, finding: Finding) -> bool:
    return False


@claim("crash_loop")
def _was_killed_often(truth: Truth, finding: Finding) -> bool:
    """The story's operator restarts a server by killing it."""
    return truth.servers[finding.subject].start_count >= LOOP_CRASHES


@claim("metaservers_at_risk", "pool_cannot_fail_over")
def _are_two(truth: Truth, finding: Finding) -> bool:
    return len(truth.servers.members(METASERVER)) == 2


@claim("metaservers_unreachable")
def _all_metaservers_are_out(truth: Truth, finding: Finding) -> bool:
    return all(map(truth.servers.is_out, truth.servers.members(METASERVER)))


@claim("metaservers_no_quorum")
def _most_metaservers_are_out(truth: Truth, finding: Finding) -> bool:
    members = truth.servers.members(METASERVER)
    return 2 * sum(map(truth.is_doubtful, members)) >= len(members)


@claim("metaserver_down", "chunkserver_down", "chunkserver_gone")
def _is_silent(truth: Truth, finding: Finding) -> bool:
    """A server that can still report its bad disk must not be called silent."""
    machine = truth.servers[finding.subject]
    return Defect.CUT_OFF in machine.defects or not truth.servers.runs(machine.name)


@claim("metaserver_cut_off", "metaserver_leader_unreachable", "chunkserver_cut_off", "link_bad")
def _is_cut_off(truth: Truth, finding: Finding) -> bool:
    return Defect.CUT_OFF in truth.servers[finding.subject].defects


@claim("copysets_cut_off")
def _a_store_is_cut_off(truth: Truth, finding: Finding) -> bool:
    return any(Defect.CUT_OFF in each.defects for each in truth.servers.members(CHUNKSERVER))


@claim("clock_unconfirmed")
def _lacks_witnesses(truth: Truth, finding: Finding) -> bool:
    servers = [*truth.servers.members(CHUNKSERVER), *truth.servers.members(METASERVER)]
    return any(map(truth.servers.is_out, servers))


@claim("chunkservers_unheard")
def _no_store_reaches_the_leader(truth: Truth, finding: Finding) -> bool:
    stores = truth.servers.members(CHUNKSERVER)
    return _is_cut_off(truth, finding) or all(map(truth.servers.is_out, stores))


@claim("metaserver_changing", "metaserver_lagging", "replicas_lagging")
def _is_catching_up(truth: Truth, finding: Finding) -> bool:
    return truth.is_doubtful(truth.servers[finding.subject])


@claim("disk_slow")
def _is_slow(truth: Truth, finding: Finding) -> bool:
    return Defect.DISK_HANGS in truth.servers[finding.subject].defects


@claim("chunkserver_failed", "metaserver_snapshot_failing")
def _has_a_bad_disk(truth: Truth, finding: Finding) -> bool:
    return truth.has(finding, _BAD_DISK)


@claim("metadata_copy_failing")
def _a_server_has_a_defect(truth: Truth, finding: Finding) -> bool:
    return any(each.defects for each in truth.servers.members())


@claim("metaserver_disk_low")
def _lacks_space(truth: Truth, finding: Finding) -> bool:
    return truth.has(finding, {Defect.DISK_FULL})


@claim("corruption_found", "corruption_not_repaired")
def _cannot_read(truth: Truth, finding: Finding) -> bool:
    return truth.has(finding, {Defect.DISK_FAILS}) and "unreadable" in finding.message


@claim("sectors_lost", "sectors_unavailable")
def _some_disk_cannot_read(truth: Truth, finding: Finding) -> bool:
    return any(Defect.DISK_FAILS in each.defects for each in truth.servers.members())


@claim("chunkserver_disk_fault", "metaserver_disk_fault")
def _names_the_bad_disk(truth: Truth, finding: Finding) -> bool:
    path = str(truth.servers[finding.subject].data)
    return truth.has(finding, _BAD_DISK) and path in finding.message


@claim("store_reverted", "majority_reverted", "chunkserver_damaged")
def _is_reverted(truth: Truth, finding: Finding) -> bool:
    return truth.has(finding, {Defect.REVERTED})


@claim("store_was_reverted")
def _was_reverted(truth: Truth, finding: Finding) -> bool:
    return Defect.REVERTED in truth.servers[finding.subject].past_defects


@claim("metadata_reverted", "metaserver_contradicted")
def _most_metaservers_are_behind(truth: Truth, finding: Finding) -> bool:
    members = truth.servers.members(METASERVER)
    behind = [each for each in members if each.past_defects & {Defect.REVERTED, Defect.DATA_GONE}]
    return 2 * len(behind) > len(members)


@claim(*_COPYSET_STATES)
def _has_the_right_count(truth: Truth, finding: Finding) -> bool:
    return _copyset_count(finding) in truth.copyset_counts(finding.code, finding.subject)


@claim("copysets_lost")
def _lost_disks_had_a_majority(truth: Truth, finding: Finding) -> bool:
    lost_count = sum(
        any(2 * sum(Defect.DATA_GONE in m.defects for m in each) >= len(each) for each in possible)
        for possible in truth.copysets[finding.subject]
    )
    return _copyset_count(finding) <= lost_count


@claim("replicas_contradicted")
def _most_replicas_were_reverted(truth: Truth, finding: Finding) -> bool:
    return sum(Defect.REVERTED in m.past_defects for m in truth.servers.members(CHUNKSERVER)) > 1


@claim("one_copy")
def _lacks_its_second_replica(truth: Truth, finding: Finding) -> bool:
    return _copyset_count(finding) <= truth.copyset_counts("copysets_degraded", finding.subject)[-1]


@claim("only_copy_down")
def _survivor_is_out(truth: Truth, finding: Finding) -> bool:
    return truth.is_doubtful(truth.servers[finding.subject])


@claim("replicas_missing")
def _lacks_replicas(truth: Truth, finding: Finding) -> bool:
    return truth.copyset_counts("copysets_degraded", finding.subject)[-1] > 0


@claim("recovery_stalled")
def _recovery_has_an_obstacle(truth: Truth, finding: Finding) -> bool:
    degraded = (truth.copyset_counts("copysets_degraded", pool)[-1] for pool in truth.copysets)
    return any(degraded) or bool(truth.world.part(Fillers))


@claim("io_slow", "io_hangs")
def _a_user_waits(truth: Truth, finding: Finding) -> bool:
    is_cut = any(Defect.CUT_OFF in each.defects for each in truth.servers.members(CHUNKSERVER))
    if finding.remedies[0].steps[0].action == "repair_network" and not is_cut:
        return False
    if "lack free space" in finding.message and not truth.world.part(Fillers).existed:
        return False
    stores = [each for each in truth.servers.ever.values() if each.role == CHUNKSERVER]
    if "disk is suspected" in finding.message and not any(
        each.past_defects or each.is_stopped for each in stores
    ):
        return False
    users = truth.world.part(Users)
    return any(each.record.name == finding.subject and each.is_waiting for each in users)


@claim("pool_full", "pool_nearly_full", "store_full", "store_nearly_full", "rebuild_would_not_fit")
def _is_filled(truth: Truth, finding: Finding) -> bool:
    return bool(truth.world.part(Fillers))


@claim("data_lost")
def _may_have_lost_writes(truth: Truth, finding: Finding) -> bool:
    losses = truth.world.part(Losses)
    named = [each for each in truth.world.volumes if finding.subject in (each.name, "")]
    if not named:  # The model has no volumes in the trash, and none that only fill a pool.
        return bool(losses.accepted or losses.unwitnessed_count)
    return any(each in losses.accepted or losses.is_exposed(each) for each in named)


@claim("snapshot_damaged")
def _was_given_up(truth: Truth, finding: Finding) -> bool:
    snapshots = truth.world.snapshots
    named = [each for each in snapshots if finding.subject in (each.name, "")]
    return any(each in truth.world.part(Losses).accepted for each in named)
