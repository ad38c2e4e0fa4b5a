"""A restore trusts neither of two replicas until a leader has confirmed both (R28)."""

import asyncio
from dataclasses import replace
from types import SimpleNamespace

import pytest
from unit.metaserver.restore.scene import COUNT, FIRST, NOW_MS, A, B, C, D, Scene

from curve_py.proto import common_pb2 as pb
from metaserver.domain import machine, ties
from metaserver.domain.log_version import LOG_0_6, LOG_0_7
from metaserver.domain.ports import ChangeOutcome
from metaserver.domain.results import Refusal
from metaserver.domain.survey import SeenReplica, SeenStore, Survey
from metaserver.features.chunkservers.commands.lives import RemoveChunkserver
from metaserver.features.pools.records import PoolSettings
from metaserver.features.replicas.commands import StartMove
from metaserver.features.replicas.doubts import Doubts
from metaserver.features.replicas.records import FORCED_TERMS, MoveReason, MoveStep, Tie
from metaserver.service.health import Health
from metaserver.service.losses import Evidence, Verdict

VOTER, LEARNER = SeenReplica(2), SeenReplica(2, can_vote=False)
BOTH = {A: SeenReplica(2, voters=(A, B)), B: VOTER}
ALONE = {A: SeenReplica(4, voters=(A,), learners=(B,)), B: LEARNER}
# The pool's count, its minimum and its tables, as the backup has them.
BACKUPS = {
    "both": (2, 1, (A, B)),
    "the survivor alone": (2, 1, (A,)),
    "the other alone": (2, 1, (B,)),
    "before the setting": (2, 0, (A, B)),
    "of three replicas": (3, 0, (A, B, C)),
    "of one replica": (1, 0, (B,)),
}


class Pair(Scene):
    """All copysets have the same replicas."""

    def __init__(self, backup, seen, down=(), log_version=LOG_0_7):
        super().__init__()
        count, least, table = backup
        self.backup.raise_log_version(log_version)
        pool, settings = self.backup.pools[1], PoolSettings(min_replicas=least)
        self.backup.pools[1] = replace(pool, replica_count=count, settings=settings, unformed=())
        for i, copyset in self.backup.copysets.items():
            self.backup.copysets[i] = replace(copyset, replicas=table, preferred_leader=table[0])
        self.seen, self.up = seen, [each for each in self.up if each not in down]

    def survey(self):
        stores = {
            store: SeenStore(
                self.backup.chunkservers[store],
                dict.fromkeys(self.voters, self.seen[store]) if store in self.seen else {},
            )
            for store in self.up
        }
        is_led = any(each.voters for each in self.seen.values())
        return Survey(stores, self.contents if is_led else {})


def health_with(store, role, term):
    health, replica = Health(), pb.ReplicaReport(copyset_id=FIRST, role=role, term=term)
    health.record(store, 1, 0, pb.StoreReport(replicas=[replica]), 0, "")
    return health


@pytest.mark.parametrize("backup", BACKUPS)
@pytest.mark.parametrize("stale", [VOTER, LEARNER])
def test_a_restore_does_not_trust_its_copy(backup, stale):
    state, kinds = Pair(BACKUPS[backup], {B: stale}, down=[A]).restored()
    copyset = state.copysets[FIRST]
    assert "copysets_without_leader" in kinds
    assert ties.tie_pool_ids(state) == [1]
    (other,) = set(copyset.replicas) - {B}
    assert not ties.may_go_on(state, B, Tie(FIRST, 2, other))
    evidence = Evidence.live(state, health_with(B, pb.REPLICA_ROLE_CANDIDATE, 2))
    assert evidence.verdict(copyset, {other}) is Verdict.CONSENT
    assert not evidence.can_go_on(copyset)


@pytest.mark.parametrize("backup", BACKUPS)
def test_a_demoted_replica_is_kept_and_returns(backup):
    state, _ = Pair(BACKUPS[backup], ALONE).restored()
    copyset, move = state.copysets[FIRST], state.moves[FIRST]
    assert (copyset.replicas, copyset.doubted, copyset.alone_since_ms) == ((A,), True, NOW_MS)
    assert (move.reason, move.step, move.source) == (MoveReason.RETURN, MoveStep.FILL, b"")
    assert state.members_of(copyset) == (A, B)
    assert state.pools[1].replica_count >= 2


@pytest.mark.parametrize("backup", BACKUPS)
def test_two_voters_are_doubted_although_they_have_a_leader(backup):
    state, _ = Pair(BACKUPS[backup], BOTH).restored()
    assert (state.copysets[FIRST].replicas, state.copysets[FIRST].doubted) == ((A, B), True)
    assert state.pools[1].has_doubts


@pytest.mark.parametrize(
    "seen",
    [
        {A: SeenReplica(2, voters=(A, B, C)), B: VOTER, C: VOTER},
        {A: SeenReplica(FORCED_TERMS, voters=(A,), learners=(B,)), B: LEARNER},
        {B: VOTER},
    ],
)
def test_a_pool_of_three_is_not_doubted(seen):
    state, _ = Pair(BACKUPS["of three replicas"], seen, down={A, B, C} - seen.keys()).restored()
    assert (ties.tie_pool_ids(state), state.moves, state.copysets[FIRST].doubted) == ([], {}, False)
    assert len(state.copysets[FIRST].replicas) == 3


def test_a_pool_that_has_got_a_third_replica_breaks_no_ties():
    seen = {A: SeenReplica(2, voters=(A, B, C)), B: VOTER, C: VOTER}
    state, _ = Pair(BACKUPS["both"], seen).restored()
    assert (state.pools[1].replica_count, ties.tie_pool_ids(state)) == (3, [])


@pytest.mark.parametrize("lacks_copy", [False, True])
def test_only_a_copy_on_the_stores_shows_that_the_cluster_was_too_old_for_ties(lacks_copy):
    pair = Pair(BACKUPS["before the setting"], {B: VOTER}, down=[A], log_version=LOG_0_6)
    state, _ = pair.restored(lacks_copy=lacks_copy)
    assert state.copysets[FIRST].doubted == lacks_copy
    assert state.log_version == (LOG_0_7 if lacks_copy else LOG_0_6)


def test_a_store_that_was_removed_as_lost_breaks_no_tie():
    state = Pair(BACKUPS["both"], BOTH).backup
    assert ties.may_go_on(state, A, Tie(FIRST, 2, B))
    machine.execute(state, RemoveChunkserver(b"", A, lost=True))
    assert not ties.may_go_on(state, A, Tie(FIRST, 2, B))


class Leader:
    """Store A as the duty sees it. It leads the first copyset, and only that one is doubted."""

    def __init__(self, voters, learners=(), term=5, reported_term=5):
        self.state, _ = Pair(BACKUPS["both"], {B: VOTER}, down=[A]).restored()
        for i in range(FIRST + 1, FIRST + COUNT):
            self.state.copysets[i] = replace(self.state.copysets[i], doubted=False)
        self.outcome = ChangeOutcome(True, A, "", voters, learners)
        self.term, self.can_renew = term, True
        replicator = SimpleNamespace(state=self.state, submit=self.submit)
        self.duty = Doubts(replicator, self, health_with(A, pb.REPLICA_ROLE_LEADER, reported_term))

    async def submit(self, command):
        return machine.execute(self.state, command)

    async def change_members(self, *_):
        return self.outcome

    async def obey_ties(self, address, store, orders):
        passed = [each.copyset_id for each in orders if self.term > each.term]
        self.term += self.can_renew and any(each.term == self.term for each in orders)
        return passed

    def copyset_after(self, passes):
        for _ in range(passes):
            asyncio.run(self.duty._one_pass())
        return self.state.copysets[FIRST]


def test_the_doubt_ends_only_in_a_later_term():
    leader = Leader((B, A))
    leader.can_renew = False
    assert leader.copyset_after(3).doubted
    move = StartMove(FIRST, B, D, MoveReason.BALANCE, "", 0, 0)
    assert isinstance(machine.execute(leader.state, move), Refusal)
    leader.can_renew = True
    assert not leader.copyset_after(2).doubted
    assert (leader.term, leader.state.pools[1].has_doubts) == (6, False)
    assert ties.may_go_on(leader.state, A, Tie(FIRST, 6, B))


def test_an_old_heartbeat_does_not_pass_for_the_first_term():
    assert Leader((A, B), reported_term=4).copyset_after(3).doubted


def test_the_doubt_lasts_while_a_third_could_be_promoted():
    assert Leader((A, B), learners=(C,)).copyset_after(3).doubted


def test_a_survivor_that_returns_corrects_the_table():
    leader = Leader((A,), learners=(B,))
    copyset = leader.copyset_after(3)
    assert (copyset.replicas, copyset.doubted) == ((A,), True)
    assert leader.state.moves[FIRST].target == B


def test_a_pool_has_no_doubts_after_a_recovery_has_ended_the_last():
    leader = Leader((A,))
    leader.state.copysets[FIRST] = replace(leader.state.copysets[FIRST], doubted=False)
    leader.copyset_after(1)
    assert not leader.state.pools[1].has_doubts
