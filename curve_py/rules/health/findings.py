"""The vocabulary of `curve health`: severities, the codes of findings, and the report.

Invariant: a released code keeps its meaning. docs/reference/health.md is generated from `CODES`.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum
from itertools import groupby, islice

from curve_py.base.types import CLOCK_SKEW_MS
from curve_py.rules.health.remedies import Advice, Remedy

NEARLY_FULL_PERCENT = 85
AUTHORITY_WARNING_DAYS = 30
REVERT_NOTICE_HOURS = 24
SLOW_REQUEST_SECONDS = 3
LONG_MIGRATION_SECONDS = 3600
HUNG_REQUEST_SECONDS = 30
UNREACHED_SECONDS = 6  # a stopped chunkserver counts as down before that
LAGGING_SECONDS = 20
FINDINGS_PER_CODE_MAX = 500  # so that a report fits into one message
MIRROR_LAG_INTERVALS, MIRROR_GRACE_SECONDS = 3, 15
ABSENT = "absent"  # the effect of a finding whose server does not serve all its replicas


class Severity(StrEnum):
    """The verdict on a cluster, and the weight of one finding."""

    OK = "OK"
    WARN = "WARN"  # I/O works, and something needs attention
    ERROR = "ERROR"  # some I/O or management fails or waits now


_WARN, _ERROR = Severity.WARN, Severity.ERROR

# The severity and the meaning of each code. A report lists those of one severity in this order.
CODES: dict[str, tuple[Severity, str]] = {
    "metaservers_lost": (_ERROR, "On Kubernetes, most or all metaservers lack their data."),
    "metaservers_unreachable": (_ERROR, "No metaserver answers."),
    "metaservers_no_quorum": (_ERROR, "Some metaservers answer, but no leader serves requests."),
    "metaserver_leader_unreachable": (
        _ERROR,
        "The metaservers have a leader, but it does not answer this machine.",
    ),
    "metaservers_refuse": (
        _ERROR,
        "The metaservers refuse: the secret or clock differs, or a restore is pending.",
    ),
    "chunkservers_unheard": (
        _ERROR,
        "The leading metaserver hears no chunkserver. All have stopped, or it is cut off.",
    ),
    "majority_reverted": (
        _ERROR,
        "A store is in an earlier state and does not serve, because writes could be lost.",
    ),
    "replicas_contradicted": (
        _ERROR,
        "Replicas have stopped, because their peers contradict what they have committed.",
    ),
    "metaserver_contradicted": (
        _ERROR,
        "The metaservers have two histories, and an operator must choose one.",
    ),
    "copysets_lost": (
        _ERROR,
        "Copysets have lost their majority for good, and wait for an operator.",
    ),
    "only_copy_down": (
        _ERROR,
        "The one of two replicas that went on alone does not serve, so I/O waits for it.",
    ),
    "copysets_without_leader": (_ERROR, "Copysets have no leader, so their I/O waits."),
    "copysets_cut_off": (
        _ERROR,
        "Copysets run out of the leading metaserver's reach, so attaches wait.",
    ),
    "io_hangs": (_ERROR, f"A request to a volume has waited for {HUNG_REQUEST_SECONDS} s or more."),
    "pool_full": (_ERROR, "Copysets of the pool refuse writes that need new space."),
    "sectors_lost": (_ERROR, "No replica has some sectors of a volume, so reads of them fail."),
    "sectors_unavailable": (_ERROR, "Reads of corrupt sectors wait for a replica that is away."),
    "corruption_not_repaired": (_ERROR, "No replica could supply a corrupt sector."),
    "share_not_served": (_ERROR, "No server serves a share, so its clients wait."),
    "export_not_served": (_ERROR, "No gateway serves an NVMe/TCP export, so its hosts wait."),
    "device_lost": (_ERROR, "A block device has lost its volume, so all its I/O fails."),
    "mount_broken": (_ERROR, "A Pod's mount has shut down, turned read-only or gone stale."),
    "file_system_damaged": (_ERROR, "A Pod cannot mount a volume until it is repaired."),
    "load_failed": (_ERROR, "A volume's source has changed or is corrupt, so some reads fail."),
    "load_waiting": (_ERROR, "A volume cannot be loaded at present, so some reads wait."),
    "metadata_reverted": (_ERROR, "The metaservers are in an earlier state, and refuse changes."),
    "chunkserver_foreign": (
        _ERROR,
        "A chunkserver is refused, because other metaservers with this cluster id gave it data.",
    ),
    "health_unknown": (_WARN, "Some evidence could not be collected, so findings may be missing."),
    "io_slow": (_WARN, f"A request to a volume has waited for {SLOW_REQUEST_SECONDS} s or more."),
    "device_missing": (_WARN, "A persistent volume has not come back after its agent's start."),
    "device_not_served": (_WARN, "The agent of a device is silent, or has not taken it up again."),
    "exporter_silent": (_WARN, "The NBD, NVMe/TCP or vhost-user exporter of a volume is silent."),
    "address_lost": (_WARN, "The host that runs the command lacks the address of its servers."),
    "crash_loop": (_WARN, "A server, an agent, a gateway or a worker has failed repeatedly."),
    "migration_unfinished": (
        _WARN,
        f"A live migration has left a volume with two writers for {LONG_MIGRATION_SECONDS // 60} "
        "minutes.",
    ),
    "service_copy": (
        _WARN,
        "A second copy of a service runs, as on a cloned host, and is refused.",
    ),
    "host_down": (_WARN, "Several services of a host are silent, and none is heard."),
    "metaserver_down": (_WARN, "A metaserver does not answer."),
    "metaserver_cut_off": (_WARN, "A metaserver answers, but knows no leader."),
    "metaserver_lagging": (
        _WARN,
        f"A metaserver has lacked an entry of the leader's log for {LAGGING_SECONDS} s.",
    ),
    "metaserver_snapshot_failing": (
        _WARN,
        "A metaserver cannot write its snapshot, so its log will fill up.",
    ),
    "metadata_copy_failing": (_WARN, "Too few stores have a current copy of the metadata."),
    "metaserver_disk_low": (_WARN, "A metaserver's file system has under 10 % and 512 MiB free."),
    "metaserver_crowded": (_WARN, "A metaserver's connections are near their limit."),
    "clock_skew": (_WARN, f"A clock is {CLOCK_SKEW_MS // 1000} s or more off the leader's."),
    "clock_unconfirmed": (
        _WARN,
        "Expired volumes stay in the trash, because the leader's clock may be wrong.",
    ),
    "metaserver_changing": (_WARN, "A metaserver is joining, catching up or leaving."),
    "metaservers_at_risk": (_WARN, "The loss of one host would end the metaservers' quorum."),
    "pool_cannot_fail_over": (
        _WARN,
        "A host or zone with one of two replicas has at least half of the metaservers.",
    ),
    "metaserver_disk_fault": (_WARN, "A metaserver's disk hangs, fails or has vanished."),
    "chunkserver_disk_fault": (_WARN, "A chunkserver's disk hangs, fails or has vanished."),
    "chunkserver_failed": (_WARN, "A store has taken itself out of service."),
    "chunkserver_gone": (
        _WARN,
        "A chunkserver has been silent for so long that its replicas are rebuilt elsewhere.",
    ),
    "chunkserver_down": (_WARN, "A chunkserver has sent no heartbeat for 5 s."),
    "chunkserver_cut_off": (
        _WARN,
        "A chunkserver runs, but is cut off from peers or from the leading metaserver.",
    ),
    "replicas_lagging": (
        _WARN,
        f"Replicas on a chunkserver have lacked an entry of their log for {LAGGING_SECONDS} s.",
    ),
    "disk_slow": (_WARN, "A store's disk is much slower than its peers', so it does not lead."),
    "link_bad": (_WARN, "Clients or peers reach a chunkserver badly, so it does not lead."),
    "chunkserver_maintenance": (_WARN, "A chunkserver is in maintenance, and may be stopped."),
    "chunkserver_unknown": (
        _WARN,
        "A new or overloaded leader has not heard a chunkserver yet. For these few seconds, "
        "copysets are not judged.",
    ),
    "store_reverted": (_WARN, "A store came back in an earlier state, and is being rebuilt."),
    "chunkserver_damaged": (
        _WARN,
        "Replicas on a chunkserver may have lost writes, and wait for their peers to restore them.",
    ),
    "one_copy": (_WARN, "One of two replicas has gone on alone, so new writes are on one disk."),
    "copysets_at_risk": (
        _WARN,
        "Degraded copysets have at most a bare majority left, or no leader.",
    ),
    "copysets_degraded": (
        _WARN,
        "Copysets have fewer healthy replicas than their pool wants, or no leader.",
    ),
    "recovery_stalled": (_WARN, "Replicas should move, and cannot or make no progress."),
    "pod_refused": (
        _WARN,
        "Kubernetes refuses a Pod of the chart, or would refuse a server's next one.",
    ),
    "node_replacement_waits": (
        _WARN,
        "The servers of a Kubernetes node that is gone or about to go cannot be replaced yet.",
    ),
    "data_on_managed_nodes": (
        _WARN,
        "Servers keep their data on the disks of Kubernetes nodes that a program replaces.",
    ),
    "declaration_not_applied": (_WARN, "A repository or a policy differs from the chart's values."),
    "node_unfit": (_WARN, "A Kubernetes node lacks something that Curve needs to run there."),
    "node_cannot_mount": (
        _WARN,
        "The leader does not hear a ready Kubernetes node's plugin or agent.",
    ),
    "server_pod_down": (_WARN, "No leader answers, and a server's Pod is missing or cannot run."),
    "store_copy_on_write": (_WARN, "A store's data file is on Btrfs with copy-on-write."),
    "store_full": (_WARN, "A store refuses writes that need new space."),
    "authority_expired": (
        _ERROR,
        "The cluster's CA has expired, so clients with keys are shut out.",
    ),
    "pool_nearly_full": (_WARN, f"A store of the pool is at least {NEARLY_FULL_PERCENT} % full."),
    "store_nearly_full": (_WARN, f"A store is at least {NEARLY_FULL_PERCENT} % full."),
    "rebuild_would_not_fit": (
        _WARN,
        "A pool lacks the space to rebuild its largest failure domain on the others.",
    ),
    "checkpoint_full": (
        _WARN,
        "A store has no space for the records of more volumes and snapshots.",
    ),
    "checkpoint_nearly_full": (
        _WARN,
        f"A store has used {NEARLY_FULL_PERCENT} % of its space for such records.",
    ),
    "memory_low": (_WARN, "A chunkserver will soon need more memory than it can get."),
    "pool_near_limit": (
        _WARN,
        f"The volumes' sizes have reached {NEARLY_FULL_PERCENT} % of the pool's quota or of its "
        "limit of overcommitment.",
    ),
    "quota_near": (_WARN, f"A project or pool has used {NEARLY_FULL_PERCENT} % of a quota."),
    "quota_reached": (
        _WARN,
        "A project or pool has reached its quota of used space, so snapshots are refused.",
    ),
    "limit_near": (_WARN, "A count, such as that of a volume's snapshots, is near its limit."),
    "corruption_found": (_WARN, "Scrub or a read has found corrupt or unreadable data on a store."),
    "replicas_differ": (_WARN, "Scrub has found replicas that differ despite valid checksums."),
    "scrub_overdue": (_WARN, "A store's scrub has not finished or not begun within its interval."),
    "failure_domain_shared": (
        _WARN,
        "Replicas share a server or a zone, although their pool was created to keep them apart.",
    ),
    "disk_shared": (_WARN, "Copysets have two replicas on one disk."),
    "replicas_missing": (_WARN, "Copysets have fewer replicas than their pool is set to."),
    "replicas_misplaced": (_WARN, "Replicas are on disks of another class than their pool's."),
    "share_nearly_full": (
        _WARN,
        f"A share has used at least {NEARLY_FULL_PERCENT} % of its space or of its inodes.",
    ),
    "share_warning": (_WARN, "A share's server reports a fault that does not stop the share."),
    "share_sizes_not_enforced": (
        _WARN,
        "A share has directories with enforced sizes, and its server has no XFS quotas.",
    ),
    "share_mounts_stranded": (_WARN, "Mounts have not followed a share's move in the last hour."),
    "shares_cannot_move": (_WARN, "Only one share server is up, so no other can take over."),
    "gateway_down": (_WARN, "A registered NVMe/TCP gateway has stopped or misses its heartbeats."),
    "export_cannot_move": (_WARN, "An export has no standby gateway that could take over."),
    "export_path_unused": (_WARN, "A host is connected to only some gateways of an export."),
    "export_standby_used": (_WARN, "A host without multipath sends I/O to a standby gateway."),
    "export_nqn_shared": (_WARN, "Two machines with one host NQN keep disconnecting each other."),
    "export_host_lost": (_WARN, "A host lost its last path with a gateway, and has not returned."),
    "data_lost": (_WARN, "A volume may have lost writes, and its owner has not acknowledged that."),
    "snapshot_damaged": (_WARN, "A forced reconfiguration has lost a part of a snapshot."),
    "schedule_failing": (_WARN, "The last run of a snapshot schedule has failed."),
    "policy_uncovered": (_WARN, "A policy selects volumes to which it cannot give its schedule."),
    "policy_failing": (_WARN, "Snapshots or backups of a policy have failed, or wait."),
    "policy_late": (_WARN, "A policy's backups were not finished by its next run."),
    "policy_verify_failed": (_WARN, "A policy's last verification of a backup did not pass."),
    "policy_paused": (_WARN, "A user has paused a policy, or the key that owns it was revoked."),
    "policy_empty": (_WARN, "A policy has run, and selects none of the cluster's volumes."),
    "backup_failed": (_WARN, "A backup has failed, and was not retried, replaced or cancelled."),
    "backup_waiting": (_WARN, "A backup waits for its repository or for a worker."),
    "flatten_waiting": (_WARN, "A clone's flattening waits for space or for lost sectors."),
    "move_failed": (_WARN, "A volume's move to another pool has failed. The volume is unharmed."),
    "move_waiting": (_WARN, "A volume's move to another pool waits, for example for space."),
    "backup_paused": (_WARN, "The key that ordered a schedule or a backup was revoked."),
    "backup_owner_unknown": (
        _WARN,
        "A schedule or a backup has no recorded owner, and a revoked key could have ordered it.",
    ),
    "backup_damaged": (_WARN, "A backup needs an object that is missing or corrupt."),
    "backup_overdue": (_WARN, "A schedule has finished no backup for two intervals."),
    "mirror_split": (_WARN, "Both sides of a mirror are primaries, so it has stopped."),
    "mirror_stopped": (_WARN, "A mirror has stopped, and waits for an operator."),
    "mirror_failing": (_WARN, "A mirror's worker has met an error, and tries again."),
    "mirror_unknown": (_WARN, "The age of a standby's data is not known."),
    "mirror_incomplete": (_WARN, "A promotion would not give the primary's volumes and names."),
    "mirror_backups_missing": (_WARN, "A volume's schedule or policy does not follow a switch."),
    "mirror_lagging": (
        _WARN,
        f"A standby's data is older than {MIRROR_LAG_INTERVALS} intervals and "
        f"{MIRROR_GRACE_SECONDS} s, or the standby has no complete round, or takes no more.",
    ),
    "pool_forming": (_WARN, "A chunkserver has not created its replicas of a new or growing pool."),
    "no_pool": (_WARN, "The cluster has no pool, so no volume can be created."),
    "mixed_versions": (_WARN, "The servers run different versions."),
    "authority_expiring": (
        _WARN,
        f"The cluster's CA expires within {AUTHORITY_WARNING_DAYS} days.",
    ),
    "security_change_waiting": (_WARN, "A server or a client holds up a change of the keyring."),
    "store_was_reverted": (
        Severity.OK,
        f"A store came back in an earlier state within {REVERT_NOTICE_HOURS} hours, and was "
        "rebuilt. This is a notice.",
    ),
    "memory_too_small": (
        Severity.OK,
        "A chunkserver has enough memory now, but not for its full store. This is a notice.",
    ),
    "store_not_grown": (
        Severity.OK,
        "A store is smaller than its device or its settings allow. This is a notice.",
    ),
    "not_strict": (Severity.OK, "The cluster is open. This is a notice, and not a finding."),
    "feature_off": (Severity.OK, "An upgrade can be completed. A notice."),
}


@dataclass(frozen=True, slots=True)
class Finding:
    """One thing that needs attention. Programs match `code`; the sentences may change."""

    code: str
    severity: Severity
    subject: str  # a store id, a name, a metaserver's address; "": the cluster
    message: str
    remedy: str  # the sentences of `remedies`
    remedies: tuple[Remedy, ...] = ()  # alternatives, the harmless one first
    cause_code: str = ""  # of the finding that explains it
    cause_subject: str = ""


@dataclass(frozen=True, slots=True)
class Draft:
    """A finding as a rule states it, before its cause is chosen and its remedies are worded."""

    code: str
    subject: str
    message: str
    remedies: tuple[Advice, ...]
    causes: tuple[tuple[str, str], ...] = ()  # each a code or an effect, and its subject
    effect: str = ""  # a name under which other rules refer to it, whatever its code

    def due_to(self, code: str, *subjects: str) -> Draft:
        """Adds possible causes. An earlier one is preferred, and none may lead back here."""
        return replace(self, causes=(*self.causes, *((code, each) for each in subjects)))

    def causing(self, effect: str) -> Draft:
        return replace(self, effect=effect)


@dataclass(frozen=True, slots=True)
class HealthReport:
    health: Severity  # that of the worst finding
    findings: tuple[Finding, ...]  # the worst first
    notices: tuple[Finding, ...] = ()  # worth knowing, but without weight for the verdict


def finding(code: str, subject: str, message: str, *remedies: Advice) -> Draft:
    return Draft(code, subject, message, remedies)


def by_cause(findings: Sequence[Finding]) -> list[list[Finding]]:
    """Each cause followed by its consequences, in the order of the worst finding of each list."""
    groups: dict[object, list[Finding]] = {}
    named = {(each.cause_code, each.cause_subject) for each in findings}
    for index, each in enumerate(findings):
        if each.cause_code:
            groups.setdefault((each.cause_code, each.cause_subject), []).append(each)
        else:
            key = (each.code, each.subject)
            groups.setdefault(key if key in named else index, []).insert(0, each)
            named.discard(key)
    return list(groups.values())


def report_of(findings: Iterable[Finding]) -> HealthReport:
    order = {code: index for index, code in enumerate(CODES)}  # a later leader may have more
    ordered = sorted(findings, key=lambda f: (f.severity is not _ERROR, order.get(f.code, 0)))
    groups = groupby(ordered, key=lambda each: each.code)
    ordered = [each for _, group in groups for each in islice(group, FINDINGS_PER_CODE_MAX)]
    found = tuple(each for each in ordered if each.severity is not Severity.OK)
    notices = tuple(each for each in ordered if each.severity is Severity.OK)
    return HealthReport(found[0].severity if found else Severity.OK, found, notices)
