"""The rule for losses (R21)."""

import itertools

import pytest

from curve_py.proto import common_pb2 as pb
from metaserver.domain.tables import Tables
from metaserver.features.chunkservers.records import Chunkserver, ChunkserverLife
from metaserver.features.pools.records import Copyset
from metaserver.features.replicas.records import Move, MoveReason, MoveStep
from metaserver.features.status.loss_summary import _summary
from metaserver.service.health import Health
from metaserver.service.losses import Evidence, Verdict

COPYSET = 1 << 32
STORES = [bytes([number + 1]) * 16 for number in range(5)]
REPORTS = {
    "w": {"role": pb.REPLICA_ROLE_CANDIDATE},
    "l": {"role": pb.REPLICA_ROLE_LEADER},
    "d": {"role": pb.REPLICA_ROLE_CANDIDATE, "damaged": True},
    "c": {"role": pb.REPLICA_ROLE_FOLLOWER, "damaged": True, "contradicted": True},
    "f": {"role": pb.REPLICA_ROLE_SYNCING},
}


def evidence_of(letters, move=None, awaited=()):
    """A letter per replica: whole, leader, damaged, contradicted, filling, silent, removed."""
    health, stores = Health(), {}
    for store_id, letter in zip(STORES, letters, strict=False):
        life = ChunkserverLife.REMOVED if letter == "r" else ChunkserverLife.IN_SERVICE
        stores[store_id] = Chunkserver(store_id, "", "", "", "", "", 0, 0, life)
        if letter in REPORTS:
            replica = pb.ReplicaReport(copyset_id=COPYSET, term=1, **REPORTS[letter])
            report = pb.StoreReport(replicas=[replica])
            if awaited and store_id == STORES[0]:
                report.unreadable.add(copyset_id=COPYSET, awaited_store_ids=awaited)
            health.record(store_id, 1, 0, report, 0, "")
    copysets = {COPYSET: Copyset(COPYSET, tuple(stores), STORES[0], 1)}
    return Evidence.frozen(Tables(stores, {}, copysets, {COPYSET: move} if move else {}), health)


@pytest.mark.parametrize("count", range(1, 6))
def test_a_removal_loses_data_if_some_majority_has_no_whole_replica(count):
    for others in itertools.product("wdsr", repeat=count - 1):
        letters = "s" + "".join(others)
        may_lose = any("w" not in each for each in itertools.combinations(letters, count // 2 + 1))
        assert bool(evidence_of(letters).discarded_by({STORES[0]})) == may_lose, letters


def test_a_leader_has_every_write_but_those_of_another_history():
    assert not evidence_of("slr").discarded_by({STORES[0]})
    assert evidence_of("clw").discarded_by({STORES[0]})


@pytest.mark.parametrize(
    ("letters", "usually", "if_awaited"),
    [
        ("lsw", Verdict.FREE, Verdict.CONSENT),
        ("ws", Verdict.FREE, Verdict.CONSENT),
        ("lfr", Verdict.ORDER, Verdict.CONSENT),
        ("ldr", Verdict.ORDER, Verdict.CONSENT),
        ("lwr", Verdict.ORDER, Verdict.CONSENT),
        ("lrw", Verdict.FREE, Verdict.FREE),
        ("wlw", Verdict.ORDER, Verdict.ORDER),  # only the leader's word counts
    ],
)
def test_the_verdict_on_the_second_replica_if_the_first_awaits_it(letters, usually, if_awaited):
    for awaited, expected in (((), usually), (STORES[1:2], if_awaited)):
        evidence = evidence_of(letters, awaited=awaited)
        copyset = evidence.tables.copysets[COPYSET]
        assert evidence.verdict(copyset, {STORES[1]}) is expected
        assert evidence.holds(copyset, {STORES[1]}) == (expected is Verdict.CONSENT)
        is_irreplaceable = STORES[1] in _summary(evidence, set()).irreplaceable_store_ids
        assert is_irreplaceable == (letters[1] == "s" and bool(awaited))


def test_a_replica_that_is_being_dropped_may_be_out_already():
    drop = Move(1, COPYSET, STORES[1], b"", MoveReason.COUNT, "", 0, 0, MoveStep.REMOVE)
    assert evidence_of("sw", drop).discarded_by({STORES[0]})


def test_only_a_copyset_that_no_returning_store_can_help_is_stuck():
    for letters in ("r", "d", "f", "rw", "dd", "rrw", "rdw", "ddw", "dds", "rfw", "clw"):
        assert list(evidence_of(letters).stuck()), letters
    for letters in ("s", "w", "sw", "dw", "ssw", "rsw", "dsw", "rww", "ffs", "rfs", "rrl"):
        assert not list(evidence_of(letters).stuck()), letters


def test_no_loss_is_accepted_while_a_silent_store_may_have_every_write():
    for letters, expected in {"rs": True, "rw": False, "rrs": False, "cws": False}.items():
        evidence = evidence_of(letters)
        assert evidence.may_be_whole(evidence.tables.copysets[COPYSET]) == expected, letters


def test_a_recovery_waits_for_a_silent_replica():
    waiting = dict.fromkeys(("cws", "rrs", "dds"), STORES[2:3])
    for letters, awaited in {**waiting, "cww": [], "rrw": [], "wws": [], "rs": []}.items():
        assert _summary(evidence_of(letters), set()).awaited_store_ids == awaited, letters


def test_a_store_that_has_lost_a_replica_no_longer_leads_it():
    health, led = Health(), pb.ReplicaReport(copyset_id=COPYSET, **REPORTS["l"])
    health.record(STORES[0], 1, 0, pb.StoreReport(replicas=[led]), 0, "")
    assert health.leader_of(COPYSET)
    health.record(STORES[0], 2, 0, pb.StoreReport(), 0, "")
    assert not health.leader_of(COPYSET)


def test_a_removal_marks_volumes_only_if_no_silent_store_can_undo_the_loss():
    for letters, expected in {"s": True, "srw": True, "sdw": True, "ssw": False}.items():
        evidence = evidence_of(letters)
        assert evidence.is_lost_with(evidence.tables.copysets[COPYSET], STORES[0]) == expected
    evidence = evidence_of("lsw", awaited=STORES[1:2])
    assert evidence.is_lost_with(evidence.tables.copysets[COPYSET], STORES[1])


def test_only_finished_replicas_of_one_history_vouch_for_snapshots():
    vouching = dict.fromkeys(("rrw", "rdw", "ddd"), True)
    for letters, expected in (vouching | dict.fromkeys(("r", "rrf", "rrs", "clw"), False)).items():
        evidence = evidence_of(letters)
        assert evidence.keeps_snapshots(evidence.tables.copysets[COPYSET]) == expected, letters


def alone_evidence(letters, awaited=()):
    """The first replica has gone on without the second (R28)."""
    move = Move(1, COPYSET, b"", STORES[1], MoveReason.RETURN, "", 0, 0, MoveStep.FILL, listed=True)
    evidence = evidence_of(letters, move, awaited)
    copyset = Copyset(COPYSET, (STORES[0],), STORES[0], 1, alone_since_ms=1)
    evidence.tables.copysets[COPYSET] = copyset
    return evidence, copyset


@pytest.mark.parametrize("stale", "wdfs")
def test_a_demoted_replica_does_not_stand_in_for_the_survivor(stale):
    evidence, copyset = alone_evidence("s" + stale)
    assert evidence.verdict(copyset, {STORES[0]}) is Verdict.CONSENT
    assert evidence.is_lost_with(copyset, STORES[0])
    for survivor in "rd":
        evidence, copyset = alone_evidence(survivor + stale)
        assert list(evidence.stuck())
        assert not evidence.can_go_on(copyset)
        assert not evidence.may_be_whole(copyset)


def test_the_survivor_needs_the_demoted_replica_only_for_sectors_that_it_cannot_read():
    for letters in ("ls", "ws"):
        for awaited, expected in (((), Verdict.FREE), (STORES[1:2], Verdict.CONSENT)):
            evidence, copyset = alone_evidence(letters, awaited)
            assert evidence.verdict(copyset, {STORES[1]}) is expected
    evidence, copyset = alone_evidence("wr")
    assert evidence.can_go_on_unasked(copyset)
