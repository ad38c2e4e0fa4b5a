"""The findings about acknowledged writes that are lost or in danger, and how to give them up."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping

from curve_py.base.chart import RECOVERING
from curve_py.base.command_text import command_text
from curve_py.base.types import uuid_text
from curve_py.errors import CurveError
from curve_py.proto import meta_pb2 as pb
from curve_py.rules.data_loss import one_copy_since
from curve_py.rules.health.findings import ABSENT, REVERT_NOTICE_HOURS, Draft, finding
from curve_py.rules.health.remedies import (
    Action,
    Advice,
    RemedyStep,
    do,
    if_decided,
    if_lost,
    investigate,
    otherwise,
    placed,
    run,
    step,
    wait,
)
from curve_py.rules.health.survey import Survey
from curve_py.rules.health.wording import about, copysets_of, counted, short_id, store_id

_REVERTED = "came back in an earlier state, as from an old disk snapshot"
_WENT_ON = (
    ". It served from that state before the revert was noticed, so the attachments of its volumes "
    "were ended. Its current disk lacks what they wrote meanwhile"
)
_RECOVER = run("copyset recover --accept-loss")


def loss_findings(survey: Survey) -> Iterator[Draft]:
    yield from (_majority_reverted(each, survey) for each in survey.stores if each.endangered_count)
    for store in survey.stores_up:
        yield from _lost_writes(store, survey)
    lost = {each.pool_id: each for each in survey.status.losses.lost}
    for pool, condition in survey.pool_conditions():
        if pool.id in lost:
            yield _lost_copysets(pool, lost[pool.id], survey)
        if condition.copysets_without_leader:
            yield _without_leader(pool, condition.copysets_without_leader, survey)
    yield from contradicted_metaservers(survey.nodes, survey.status.metadata_reverted)
    if survey.status.metadata_reverted:
        yield _metadata_reverted(survey)
    if trouble := survey.status.metadata_copy_trouble:
        yield finding(
            "metadata_copy_failing",
            "",
            "Too few stores have a current copy of the metadata, so the loss of all metaservers "
            f"could undo changes. {trouble}",
            do(investigate("check that chunkserver, or add larger stores if the copy is too big")),
        ).due_to(ABSENT, *_away(survey.stores))


def giving_up(store: pb.Chunkserver, survey: Survey) -> Advice:
    """The last remedy of every finding about a store that does not serve."""
    removal = run("chunkserver remove --lost", short_id(store))
    if store.store_id in survey.status.losses.irreplaceable_store_ids:
        note = "it may hold the only copy of some writes"
        silent = {each.store_id for each in survey.stores if each.state != pb.CHUNKSERVER_STATE_UP}
        if silent - {store.store_id}:
            note += ", so first try to bring the other chunkservers back"
        removal = run("chunkserver remove --lost --accept-loss", short_id(store), note=note)
    successor = (
        f"give its Pod an empty claim as in 'A dead disk' in {RECOVERING}, or if the whole "
        "node is lost, " + command_text("run `$operator replace-node {}`", store.server)
    )
    return if_lost([store_id(store)], removal, placed(None, successor))


def _lost_copysets(pool: pb.Pool, lost: pb.LossSummary.LostCopysets, survey: Survey) -> Draft:
    new_store = [] if survey.stores else [step(Action.ADD_CHUNKSERVER)]
    recovery = _await_survivors(survey) or _RECOVER
    return finding(
        "copysets_lost",
        pool.name,
        f"{copysets_of(lost.copyset_count, pool)} cannot go on, because too many of their replicas "
        f"are removed or incomplete. {_writes_in_danger(pool, lost, survey)}"
        "`curve copyset recover` names the volumes in danger.",
        if_lost(map(uuid_text, lost.store_ids), *new_store, recovery, disks="those replicas are"),
    )


def _writes_in_danger(pool: pb.Pool, lost: pb.LossSummary.LostCopysets, survey: Survey) -> str:
    """A sentence if a lost replica had gone on alone (R28)."""
    survivors = (
        s for each in survey.status.one_copies if each.pool_id == pool.id for s in each.survivors
    )
    times = [each.since_ms for each in survivors if each.store_id in lost.store_ids]
    if not times:
        return ""
    return f"The remaining replicas lack the writes {one_copy_since(min(times), survey.now_ms)}. "


def _without_leader(pool: pb.Pool, count: int, survey: Survey) -> Draft:
    stores = survey.stores_of(pool)
    remedies = [do(wait("until the other findings about their chunkservers are resolved"))]
    if stores and all(each.state == pb.CHUNKSERVER_STATE_UP for each in stores):
        links = (step(Action.REPAIR_NETWORK, "between them", store_id(each)) for each in stores)
        remedies.append(otherwise(*links))
    found = finding(
        "copysets_without_leader",
        pool.name,
        f"{copysets_of(count, pool)} have no leader. Their I/O waits, as do attaches that reach "
        "them.",
        *remedies,
        otherwise(investigate("see what `curve copyset recover` says about them")),
    )
    return found.due_to("copysets_lost", pool.name).due_to(ABSENT, *_away(stores))


def _away(stores: Iterable[pb.Chunkserver]) -> list[str]:
    return [store_id(each) for each in stores if each.state != pb.CHUNKSERVER_STATE_UP]


def _await_survivors(survey: Survey) -> RemedyStep | None:
    """A recovery compares all remaining replicas, so it cannot end while one of them is silent."""
    awaited = survey.status.losses.awaited_store_ids
    names = ", ".join(short_id(each) for each in survey.stores if each.store_id in awaited)
    if not names:
        return None
    return wait(f"until chunkserver {names} is up or removed, because a recovery needs its answer")


def _majority_reverted(chunkserver: pb.Chunkserver, survey: Survey) -> Draft:
    subject = store_id(chunkserver)
    # Old disks that have run together hold marks of each other. A current disk lacks such a mark,
    # and would count as reverted too if it met one of them.
    held = [store_id(each) for each in survey.stores if each.endangered_count]
    return about(
        chunkserver,
        "majority_reverted",
        f"{_REVERTED}. It does not serve, because {chunkserver.endangered_count} of its copysets "
        "may have no other replica with all acknowledged writes"
        + (_WENT_ON if chunkserver.went_on else ""),
        do(
            *(step(Action.PUT_BACK_DISK, "every chunkserver with this finding", s) for s in held),
            *(step(Action.START, "them", each) for each in held),
        ),
        if_lost(
            [subject],
            _await_survivors(survey)
            or run(
                "copyset recover --accept-loss", note="it continues with the newest replica left"
            ),
            disks="that disk is",
        ),
    ).causing(ABSENT)


def _lost_writes(chunkserver: pb.Chunkserver, survey: Survey) -> Iterator[Draft]:
    if chunkserver.contradicted_count:
        waiting = _await_survivors(survey)
        yield about(
            chunkserver,
            "replicas_contradicted",
            f"has stopped {counted(chunkserver.contradicted_count, 'replica')}, which may hold "
            "acknowledged writes that their peers lack. Their data is kept",
            if_decided("the history with more writes is to be kept", waiting or _RECOVER),
            if_decided(
                "that of this chunkserver is to be kept",
                waiting or run("copyset recover --accept-loss --keep", short_id(chunkserver)),
            ),
        ).causing(ABSENT)
    damaged = chunkserver.damaged_count - chunkserver.contradicted_count
    if damaged:
        found = about(
            chunkserver,
            "chunkserver_damaged",
            f"has {counted(damaged, 'damaged replica')}",
            do(wait("with the other chunkservers up, so that they can restore the data")),
            otherwise(investigate("check its disk", store_id(chunkserver))),
        )
        yield found.causing(ABSENT).due_to("store_reverted", found.subject)
    is_recent = survey.now_ms - chunkserver.reverted_at_ms < REVERT_NOTICE_HOURS * 3_600_000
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


def contradicted_metaservers(
    nodes: Mapping[str, pb.NodeStatus | CurveError], is_leader_behind: bool = False
) -> Iterator[Draft]:
    """Needs only the nodes' own status, so a client can use it when no leader answers."""
    for address in _contradicted(nodes):
        choices = [
            if_decided(
                "the majority's history is to be kept", run("metaserver recover --accept-loss")
            ),
            if_decided(
                "this metaserver's history is to be kept",
                run("metaserver recover --accept-loss --keep", address),
            ),
        ]
        yield finding(
            "metaserver_contradicted",
            address,
            f"Metaserver {address} takes part in nothing, because other metaservers have another "
            "history, as after a return to a disk snapshot. Its data is kept.",
            *(reversed(choices) if is_leader_behind else choices),
        )


def _contradicted(nodes: Mapping[str, pb.NodeStatus | CurveError]) -> list[str]:
    return [a for a, node in nodes.items() if isinstance(node, pb.NodeStatus) and node.contradicted]


def _metadata_reverted(survey: Survey) -> Draft:
    ahead = _contradicted(survey.nodes)
    running = [
        a for a, n in survey.nodes.items() if isinstance(n, pb.NodeStatus) and a not in ahead
    ]
    last_resort = step(Action.RESTORE_METADATA, "as in docs/guides/recovery.md, Reverted metadata")
    if ahead:
        last_resort = run("metaserver recover --accept-loss --keep", ahead[0])
    return finding(
        "metadata_reverted",
        "",
        "The metaservers have lost changes, as after a return to a disk snapshot. They refuse new "
        "ones. Attached volumes keep working.",
        do(
            *(step(Action.PUT_BACK_DISK, "each reverted metaserver", each) for each in running),
            *(step(Action.START, "all metaservers", each) for each in survey.nodes),
        ),
        if_lost(running, last_resort, disks="those disks are"),
    )
