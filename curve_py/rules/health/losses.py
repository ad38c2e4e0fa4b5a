"""The findings about acknowledged writes that are lost or in danger, and how to give them up."""

from __future__ import annotations

from collections.abc import Iterator

from curve_py.proto import meta_pb2 as pb
from curve_py.rules.health.findings import (
    REVERT_NOTICE_HOURS,
    Finding,
    finding,
)
from curve_py.rules.health.remedies import (
    Action,
    Remedy,
    do,
    if_decided,
    if_lost,
    investigate,
    otherwise,
    run,
    step,
    wait,
)
from curve_py.rules.health.survey import Survey
from curve_py.rules.health.wording import (
    about,
    copysets_of,
    counted,
    short_id,
    store_id,
)

_REVERTED = "came back in an earlier state, as from an old disk snapshot"


def loss_findings(survey: Survey) -> Iterator[Finding]:
    yield from (_majority_reverted(each) for each in survey.stores if each.endangered_count)
    for store in survey.stores_up:
        yield from _lost_writes(store, survey.now_ms)
    for pool, condition in survey.pool_conditions():
        if condition.copysets_without_leader:
            yield _without_leader(pool, condition.copysets_without_leader, survey)
    if survey.status.metadata_reverted:
        yield _metadata_reverted(survey)


def giving_up(store: pb.Chunkserver, survey: Survey) -> Remedy:
    """The last remedy of every finding about a store that does not serve."""
    return if_lost([store_id(store)], run("chunkserver remove --lost", short_id(store)))


def _without_leader(pool: pb.Pool, count: int, survey: Survey) -> Finding:
    absent = [each for each in survey.stores_of(pool) if each.state != pb.CHUNKSERVER_STATE_UP]
    return finding(
        "copysets_without_leader",
        pool.name,
        f"{copysets_of(count, pool)} have no leader. Their I/O waits, as do attaches that reach "
        "them.",
        do(wait("until their chunkservers are back, which the other findings name")),
        if_lost(
            map(store_id, absent),
            *(run("chunkserver remove --lost", short_id(each)) for each in absent),
            run("copyset recover --accept-loss"),
            disks="their disks are",
        ),
    )


def _majority_reverted(chunkserver: pb.Chunkserver) -> Finding:
    subject = store_id(chunkserver)
    return about(
        chunkserver,
        "majority_reverted",
        f"{_REVERTED}. It does not start, because {chunkserver.endangered_count} of its copysets "
        "may have no other replica with all acknowledged writes",
        do(
            step(Action.PUT_BACK_DISK, "the chunkserver", subject),
            step(Action.START, "it", subject),
        ),
        if_lost(
            [subject],
            run("copyset recover --accept-loss", note="it continues with the newest replica left"),
            disks="that disk is",
        ),
    )


def _lost_writes(chunkserver: pb.Chunkserver, now_ms: int) -> Iterator[Finding]:
    if chunkserver.contradicted_count:
        yield about(
            chunkserver,
            "replicas_contradicted",
            f"has stopped {chunkserver.contradicted_count} replicas, which hold acknowledged "
            "writes that their peers lack. Their data is kept",
            do(
                investigate(
                    "choose one of the two histories, as in 'A replica is contradicted' in "
                    "docs/guides/recovery.md"
                )
            ),
        )
    damaged = chunkserver.damaged_count - chunkserver.contradicted_count
    if damaged:
        yield about(
            chunkserver,
            "chunkserver_damaged",
            f"has {counted(damaged, 'damaged replica')}",
            do(wait("with the other chunkservers up, so that they can restore the data")),
            otherwise(investigate("check its disk", store_id(chunkserver))),
        )
    is_recent = now_ms - chunkserver.reverted_at_ms < REVERT_NOTICE_HOURS * 3_600_000
    if is_recent and damaged:
        yield about(
            chunkserver,
            "store_reverted",
            f"{_REVERTED}. Its replicas have no vote until they are rebuilt",
            do(wait("for the rebuild, with all other chunkservers up")),
        )
    elif is_recent:
        yield about(
            chunkserver,
            "store_was_reverted",
            f"{_REVERTED}, and its replicas were rebuilt",
            if_decided(
                "its disk was not restored from a snapshot or a copy",
                investigate("replace the disk, which loses writes that it reported as durable"),
            ),
        )


def _metadata_reverted(survey: Survey) -> Finding:
    addresses = [each.grpc_address for each in survey.status.leader.members if each.grpc_address]
    return finding(
        "metadata_reverted",
        "",
        "The metaservers have lost changes, as after a return to a disk snapshot. They refuse new "
        "ones. Attached volumes keep working.",
        do(
            *(step(Action.PUT_BACK_DISK, each, each) for each in addresses),
            *(step(Action.START, each, each) for each in addresses),
        ),
        if_lost(
            addresses,
            investigate(
                "back up the metadata, and restore that backup (docs/guides/recovery.md, "
                "Reverted metadata)"
            ),
            disks="those disks are",
        ),
    )
