"""Policies on a leader with virtual time. tests/cluster/test_protection.py has real backups."""

import asyncio
import zoneinfo
from dataclasses import replace

import pytest
from harness.commands.core import snapshot as saved
from harness.models.snapshot_leader import SnapshotLeader
from harness.virtual.clock import advance

from curve_py.access.key import Role
from curve_py.backup.named import AWS_VARIABLES
from curve_py.base import clock
from curve_py.client.policies.options import request_of
from curve_py.errors import ConflictError, CurveError, ForbiddenError, InvalidError
from curve_py.proto.policy_pb2 import ListProtectionRequest
from curve_py.rules.health.policies import policy_findings
from metaserver.domain.machine import apply, execute
from metaserver.domain.state import MetaState
from metaserver.domain.state_file import restore
from metaserver.features.access.commands import CreateKey, RevokeKey
from metaserver.features.access.records import KeyRecord
from metaserver.features.backups.commands.owners import AdoptBackups
from metaserver.features.mirrors.sightings import Sightings
from metaserver.features.policies.changes import ended_protection, policy_deletions, wanted_policy
from metaserver.features.policies.commands.policies import (
    DeletePolicy,
    PausePolicy,
    RunPolicy,
    SetPolicy,
)
from metaserver.features.policies.duties import PolicyKeeper
from metaserver.features.policies.protection import Protection
from metaserver.features.policies.troubles import all_troubles
from metaserver.features.pools.commands import UpdatePool
from metaserver.features.pools.records import PoolSettings
from metaserver.features.repositories.commands import DeleteRepository, PutRepository
from metaserver.features.restore.reconciling.transfers import delay_schedules
from metaserver.features.snapshots.commands.schedules import UpdateSchedules
from metaserver.features.snapshots.commands.snapshots import (
    BeginSnapshots,
    FinishSnapshots,
    NewSnapshot,
)
from metaserver.features.snapshots.records import Schedule
from metaserver.features.status.rpc import _transfer_summary
from metaserver.features.transfers.commands import ReportTransfer
from metaserver.features.transfers.records import Owner, Progress, Remote
from metaserver.features.transfers.workers import Workers
from metaserver.features.trash.commands import RestoreVolume
from metaserver.features.volumes.commands.labelling import LabelVolume
from metaserver.features.volumes.commands.lifecycle import CreateVolume, DeleteVolume
from metaserver.service.acting_key import acting_key

DAY = 86400
REMOTE = Remote("s3://bucket", "sealed", recipient="age1" + 58 * "q")
NIGHTLY = {"at": "02:00", "time_zone": "Asia/Tokyo"}
TENANT = KeyRecord("tenant", Role.ADMIN, (bytes(32),), 1, pool="a")


class PolicyLeader(SnapshotLeader):
    def __init__(self, group):
        super().__init__(group)
        self.replicator.duties.append(PolicyKeeper(self.replicator).run)

    async def do(self, kind, *fields, **named):
        await self.meta.change(kind(self.request(), *fields, **named))
        await asyncio.sleep(3)

    async def put(self, name="p", to=None, key=None, **options):
        token = acting_key.set(key)
        try:
            await self.do(SetPolicy, wanted_policy(self.state, request_of(name, options, None), to))
        finally:
            acting_key.reset(token)

    async def night(self, count=1):
        advance(count * DAY - 3)
        await asyncio.sleep(3)

    async def end_backups(self, **progress):
        """Returns whether each of them was to be verified."""
        tasks = [each for each in self.state.transfers.open.values() if each.is_active]
        for task in tasks:
            report = task.transfer_id, task.run, Progress(**progress), True
            await self.meta.change(ReportTransfer(clock.now_ms(), *report))
        return [task.verify for task in tasks]

    def taken(self):
        """The name of each snapshot's volume."""
        names = (self.state.volumes[i].name for i in self.state.snapshots.listed_ids)
        return "".join(sorted(name.partition("@")[0] for name in names))

    def workers(self):
        return Workers(self.replicator, self.health, None)

    async def findings(self):
        assert not _transfer_summary(self.state, self.workers()).troubled
        found = list(policy_findings(await all_troubles(self.state, self.workers())))
        self.said = " ".join(each.message for each in found)
        return [each.code for each in found]

    def page(self, **fields):
        sightings = Sightings(self.replicator, self.workers(), lambda: 0)
        judge = Protection(self.state, self.workers(), sightings, ())
        return judge.page(ListProtectionRequest(**fields))


@pytest.fixture
async def leader(group):
    made = PolicyLeader(group)
    await made.start()
    for name in "ab":
        await made.pool(name)
        await made.volume(name, name)
    advance(DAY - clock.now() % DAY)
    yield made
    assert saved(restore([saved(made.state)])) == saved(made.state)
    await made.close()


async def test_it_runs_at_its_time_and_makes_up_missed_runs_once(leader, group, monkeypatch):
    await leader.put(pools="a", keep=3, **NIGHTLY)
    advance(17 * 3600 - 10)
    await asyncio.sleep(3)
    assert leader.taken() == ""
    await asyncio.sleep(9)
    await leader.lead_anew()
    await leader.volume("c", "a")
    await asyncio.sleep(3)
    assert leader.taken() == "a"
    await leader.night(5)
    assert leader.taken() == "aac"
    await leader.night()
    await leader.night()
    assert (leader.taken(), await leader.findings()) == ("aaaccc", [])

    monkeypatch.delattr(zoneinfo, "ZoneInfo")  # a follower needs no time zones
    follower = MetaState()
    for entry in filter(None, (entry for _, entry in group.log)):
        apply(follower, entry)
    assert saved(follower) == saved(leader.state)


@pytest.mark.parametrize("times", [NIGHTLY, {"every": "1d"}])
async def test_a_run_that_a_wrong_clock_has_planned_is_planned_again(leader, monkeypatch, times):
    await leader.put(all_volumes=True, **times)
    right_ns = clock.source.time_ns
    with monkeypatch.context() as patch:
        patch.setattr(clock.source, "time_ns", lambda: right_ns() + 30 * DAY * 10**9)
        await asyncio.sleep(5)
    await asyncio.sleep(5)
    serial = leader.state.policies["p"].runs.serial
    await leader.night()
    assert leader.state.policies["p"].runs.serial > serial


async def test_a_selector_may_precede_its_volumes_unless_nothing_can_meet_it(leader):
    await leader.put(labels="env=prod,tier=db", **NIGHTLY)
    assert await leader.findings() == []
    with pytest.raises(InvalidError, match="No volume can meet both"):
        await leader.put(labels="env=prod,env=stage")


async def test_leaving_a_policy_deletes_nothing(leader):
    claim = (("kubernetes.claim", "production/db"),)
    await leader.do(CreateVolume, 1, "c", "a", 1 << 30, 1 << 24, 1, labels=claim)
    await leader.put(to=REMOTE, namespaces="production", keep=1, keep_backups=30, **NIGHTLY)
    await leader.night()
    before = leader.state.policies["p"]
    await leader.put(labels="tier=gold")
    assert leader.state.policies["p"].backup == before.backup
    assert await leader.findings() == ["policy_empty"]
    await leader.do(LabelVolume, "b", 0, (("tier", "gold"),))
    await leader.night()
    await leader.do(DeletePolicy, "p")
    await leader.night()
    assert leader.taken() == "bc"
    assert not leader.state.snapshots.scheduled
    assert not leader.state.transfers.open


async def test_a_paused_policy_takes_and_deletes_nothing_and_keeps_its_settings(leader):
    await leader.put(to=REMOTE, pools="a", keep=2, keep_backups=30, **NIGHTLY)
    await leader.put("other", pools="b", keep=1, **NIGHTLY)
    await leader.night()
    await leader.end_backups()
    await leader.night()
    before = leader.state.policies["p"]
    await leader.do(PausePolicy, clock.now_ms(), "p", True)
    assert not leader.state.transfers.open  # its end would have deleted backups
    await leader.put(keep=1)
    await leader.lead_anew()
    await leader.night(3)
    assert (leader.taken(), await leader.findings()) == ("aab", ["policy_paused"])
    assert "curve policy resume p" in leader.said
    assert [each.state for each in (await leader.page()).volumes] == ["failing", "snapshots_only"]
    with pytest.raises(ConflictError, match="paused"):
        await leader.do(RunPolicy, 1, "p")
    await leader.do(PausePolicy, clock.now_ms(), "p", False)
    assert leader.state.policies["p"].backup == before.backup
    assert (len(await leader.end_backups()), await leader.findings()) == (1, [])


async def test_settings_that_were_out_of_use_come_back(leader):
    backups = {"keep_backups": 30, "rate": "1MiB", "verify_every": "7d"}
    await leader.put(to=REMOTE, pools="a", keep=1, **backups, **NIGHTLY)
    before = leader.state.policies["p"]
    await leader.put(no_backup=True, every="1h")
    await leader.put(keep=1, no_backup=True)
    assert not leader.state.policies["p"].ended_backup.secrets
    await leader.put(to=REMOTE, at="02:00")
    after = leader.state.policies["p"]
    assert replace(after, revision=before.revision, runs=before.runs) == before
    await leader.put(no_backup=True)
    await leader.put(to=replace(REMOTE, recipient=""), no_encryption=True, keep_backups=2)
    backup = leader.state.policies["p"].backup
    assert (backup.recipient, backup.keep) == ("", 2)


async def test_a_change_says_what_the_next_run_deletes(leader):
    async def change(**options):
        before = leader.state.policies.get("p")
        await leader.put(**options)
        found = await policy_deletions(leader.state, before, leader.state.policies["p"])
        return found.warning if found else ""

    assert not await change(to=REMOTE, all_volumes=True, keep=5, keep_backups=9, **NIGHTLY)
    for _ in range(3):
        await leader.night()
        await leader.end_backups()
    for harmless in ({"keep": 4}, {"keep_backups": 10}, {"at": "02:01"}, {"pools": "a"}):
        assert not await change(**harmless)
    assert await change(keep=2, keep_backups=8) == (
        "The next run will delete 2 snapshots and up to 3 backups of 1 volume."
    )
    returning = await change(all_volumes=True)
    assert "delete 2 snapshots of 1 volume. If s3://bucket has earlier backups" in returning
    await leader.night()
    await leader.end_backups()
    assert leader.taken() == "aabb"


async def test_a_corrected_selector_loses_nothing_unless_the_retention_has_fallen(leader):
    async def change(**options):
        before = leader.state.policies["p"]
        after = wanted_policy(leader.state, request_of("p", options, None), None)
        found = await policy_deletions(leader.state, before, after)
        said = await ended_protection(leader.state, before, after)
        await leader.put(**options)
        return " ".join([*said, found.warning] if found else said)

    await leader.put(to=REMOTE, pools="a", keep=2, keep_backups=9, **NIGHTLY)
    for _ in range(3):
        await leader.night()
        await leader.end_backups()
    assert "no longer protect 1 volume" in await change(labels="tier=glod")
    assert not await change(pools="a")
    await change(labels="tier=glod")
    assert await change(keep_backups=3) == (
        "If it selects 1 former volume again, it will keep only the newest 3 backups of each."
    )


@pytest.mark.parametrize(
    ("remote", "command"),
    [
        (REMOTE, "`curve policy update p --backup-to s3://bucket --key-file FILE`"),
        (Remote("r", repository="r"), "`curve repository update r --credentials`"),
    ],
)
async def test_refused_credentials_are_renewed_where_they_are_stored(leader, remote, command):
    await leader.do(PutRepository, at_ms=1, name="r", url="s3://bucket", create=True)
    await leader.put(to=remote, pools="a", **NIGHTLY)
    for remedy in (f"Check the credentials ({AWS_VARIABLES}).", "Create the bucket."):
        await leader.night()
        await leader.end_backups(error="No.", remedy=remedy)
        assert await leader.findings() == ["policy_failing"]
        assert (command in leader.said) == ("credentials" in remedy)


async def test_a_volumes_own_schedule_is_given_again_to_renew_its_credentials(leader):
    await leader.do(
        UpdateSchedules, clock.now_ms(), "a", 0, (Schedule("s", DAY, 2, backup=REMOTE),)
    )
    await leader.night()
    await leader.end_backups(error="No.", remedy=f"Set {AWS_VARIABLES}.")
    [failing] = (await leader.page(state="failing")).volumes
    assert "schedule a --name s --every 1d --keep 2 --backup-to s3://bucket --key" in failing.reason


async def test_a_schedule_that_lags_behind_its_policy_sends_and_deletes_nothing(leader):
    await leader.put(to=REMOTE, pools="a", keep=1, **NIGHTLY)
    await leader.night()
    await leader.end_backups(error="No.")
    state = restore([saved(leader.state)])
    execute(state, BeginSnapshots(7, 1, (NewSnapshot("a", 0, "s"),), schedule="policy:p"))
    execute(state, SetPolicy(b"", replace(state.policies["p"], keep=9)))
    execute(state, FinishSnapshots(b"", 7))
    assert len(state.snapshots.listed_ids) == 2
    assert state.transfers.open == leader.state.transfers.open


@pytest.mark.parametrize("to", [None, REMOTE])
async def test_a_keys_policy_never_leaves_its_pool(leader, to):
    await leader.do(CreateKey, TENANT)
    await leader.put("root", pools="b", every="300d")
    with pytest.raises(ForbiddenError):
        await leader.put("root", to=REMOTE, key=TENANT)
    await leader.put(to=to, key=TENANT, all_volumes=True, **NIGHTLY)
    await leader.night()
    await leader.do(RevokeKey, 5, "tenant", forget=True)
    await leader.do(CreateKey, replace(TENANT, pool="", created_at_ms=9))
    await leader.night()
    assert (leader.taken(), await leader.end_backups()) == ("a", [])
    assert await leader.findings() == ["policy_paused"]
    with pytest.raises(ConflictError):
        await leader.do(RunPolicy, 1, "p")
    await leader.do(AdoptBackups, Owner(), key="tenant")
    assert (leader.taken(), len(await leader.end_backups())) == ("aa", bool(to))
    with pytest.raises(InvalidError, match="no other pool"):
        await leader.put(pools="b")


async def test_what_returns_from_the_trash_or_a_restore_waits_for_the_next_run(leader):
    await leader.do(UpdatePool, "a", PoolSettings(trash_seconds=9 * DAY), ("trash_seconds",))
    await leader.put(to=REMOTE, pools="a", **NIGHTLY)
    await leader.do(DeleteVolume, "a", 0, False, trash_at_ms=clock.now_ms())
    await leader.night()
    await leader.night()
    await leader.do(RestoreVolume, "a", 0, "", clock.now_ms())
    assert (leader.taken(), await leader.findings()) == ("", [])
    list(delay_schedules(leader.state, clock.now_ms()))
    await leader.night()
    assert leader.taken() == ""
    await leader.night()
    assert leader.taken() == "a"


async def test_policies_and_own_schedules_share_a_volumes_limits(leader):
    full = (Schedule("own", 300 * DAY, 250),)
    await leader.put(all_volumes=True, **NIGHTLY)
    await leader.do(UpdateSchedules, clock.now_ms(), "a", 0, full)
    await leader.night()
    assert (leader.taken(), await leader.findings()) == ("b", ["policy_uncovered"])
    for change in ({"put": full}, {"remove": ("policy:p",)}):
        with pytest.raises(CurveError, match="polic"):
            await leader.do(UpdateSchedules, 1, "b", 0, **change)
    await leader.do(UpdateSchedules, 1, "a", 0, remove=("own",))
    await leader.put("greedy", all_volumes=True, every="1d", keep=250)
    await leader.do(RunPolicy, 1, "p")
    assert leader.taken() == "abb"


async def test_a_pools_repository_gets_no_other_volume(leader):
    await leader.do(PutRepository, at_ms=1, name="r", url="s3://bucket", pool="a", create=True)
    await leader.put(to=Remote("r", repository="r"), all_volumes=True, **NIGHTLY)
    with pytest.raises(ConflictError, match="policy 'p'"):
        await leader.do(DeleteRepository, "r")
    await leader.night()
    assert (leader.taken(), await leader.findings()) == ("a", ["policy_uncovered"])


async def test_many_volumes_give_one_finding(leader):
    for number in range(30):
        await leader.volume(f"v{number}", "a")
    await leader.put(to=REMOTE, all_volumes=True, **NIGHTLY)
    await leader.night()
    assert await leader.findings() == []
    await leader.night()
    assert await leader.findings() == ["policy_late"]
    await leader.end_backups(error="The bucket is gone.")
    assert await leader.findings() == ["policy_failing"]
    assert "and 29 more. The bucket is gone." in leader.said
    await leader.do(RunPolicy, 1, "p")
    await leader.end_backups()
    assert await leader.findings() == []


async def test_a_verification_is_periodic_and_repeated_until_it_passes(leader):
    await leader.put(to=REMOTE, pools="a", verify_every="2d", **NIGHTLY)
    failed = ["policy_verify_failed"]
    for report, is_asked, findings in [
        ({"verdict": "intact"}, True, []),
        ({}, False, []),
        ({}, True, failed),  # an old worker ignores the order
        ({"verdict": "damaged", "error": "Corrupt."}, True, failed),
        ({"verdict": "intact"}, True, []),
    ]:
        await leader.night()
        assert await leader.end_backups(**report) == [is_asked]
        assert await leader.findings() == findings


async def test_the_list_pages_with_unprotected_volumes_first(leader):
    await leader.put(to=REMOTE, pools="a", **NIGHTLY)
    await leader.do(UpdateSchedules, clock.now_ms(), "b", 0, (Schedule("own", DAY, 1),))
    await leader.night()
    await leader.end_backups()
    leader.state.counters.next_volume_id = 2 * 10**15  # as after a restore
    await leader.volume("c", "a")
    await leader.volume("d", "b")
    await asyncio.sleep(3)
    first = await leader.page(limit=3)
    assert first.next < 2**53
    last = await leader.page(limit=2, after=first.next)
    assert [(each.name, each.state) for each in (*first.volumes, *last.volumes)] == [
        ("d", "unprotected"),
        ("b", "snapshots_only"),
        ("c", "pending"),
        ("a", "protected"),
    ]
    assert last.volumes[0].backup_at_ms == last.volumes[0].snapshot_at_ms > last.next == 0


@pytest.mark.parametrize(
    "options",
    [
        {"at": "2:00"},
        {"all_volumes": True},
        {"pools": "typo", "at": "2:00"},
        {"pools": "a", "namespaces": [""], "at": "2:00"},
        {"namespaces": "prod-*", "at": "2:00"},
        {"labels": "env in (a,b)", "at": "2:00"},
        {"pools": "a", "every": "1d", "time_zone": "Asia/Tokyo"},
        {"pools": "a", "every": "1d", "verify_every": "7d"},
    ],
)
async def test_a_mistake_is_refused_with_a_remedy(leader, options):
    with pytest.raises(CurveError) as refused:
        await leader.put(**options)
    assert refused.value.remedy
