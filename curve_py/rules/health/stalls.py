"""The findings about I/O that waits, and about chunkservers that work badly. Does no I/O."""

from __future__ import annotations

from collections.abc import Iterator

from curve_py.base.types import copyset_text, uuid_text
from curve_py.proto import meta_pb2 as pb
from curve_py.rules.health.findings import ABSENT, HUNG_REQUEST_SECONDS, Draft, finding
from curve_py.rules.health.remedies import (
    Action,
    Advice,
    RemedyStep,
    do,
    investigate,
    otherwise,
    step,
    wait,
)
from curve_py.rules.health.space import is_used_up, refuses, short_of_space
from curve_py.rules.health.survey import Survey
from curve_py.rules.health.wording import called, disk_replacement, store_id

_RETURNS = wait("up to ten minutes for its leadership to return")
_LINKS = (pb.STALL_SUSPECT_LINK, pb.STALL_SUSPECT_OWN_LINK)


def stall_findings(survey: Survey) -> Iterator[Draft]:
    status = survey.status
    full = {each.store_id for each in status.chunkservers if is_used_up(each)}
    short = {each.id for each in survey.copysets if refuses(each, full)}
    stores = {each.store_id: each for each in status.chunkservers}
    pools = {pool.id: pool.store_ids for pool in status.pools}
    for each in status.stalls:
        seconds = each.stall.waited_ms // 1000
        pool_id = each.stall.copyset_id >> 32
        members = pools.get(pool_id, ())
        away = [i for i in members if i in stores and stores[i].state != pb.CHUNKSERVER_STATE_UP]
        store = stores.get(each.stall.store_id)
        cause, remedies = _suspicion(each.stall, store, has_outage=bool(away))
        if lacks_space := each.stall.copyset_id in short and each.stall.suspect not in _LINKS:
            cause = "Its stores lack free space."
            remedies = [do(wait("until the stores that other findings name have space again"))]
        # A client never goes back to a lower term. If it has met reverted stores, it may know a
        # higher one than their current disks have.
        is_led = not away and status.copysets_with_leader == status.copysets_total
        if is_led and not lacks_space and each.stall.suspect == pb.STALL_SUSPECT_NO_LEADER:
            remedies.append(otherwise(step(Action.REATTACH, "the volume", each.volume_name)))
        found = finding(
            "io_hangs" if seconds >= HUNG_REQUEST_SECONDS else "io_slow",
            each.volume_name,
            f"A request to volume '{each.volume_name}' from {each.holder or 'a client'} has waited "
            f"{seconds} s for copyset {copyset_text(each.stall.copyset_id)}. {cause}",
            *remedies,
        )
        if lacks_space:
            found = short_of_space(found, [p for p in status.pools if p.id == pool_id])
        elif each.stall.suspect in (pb.STALL_SUSPECT_NO_LEADER, pb.STALL_SUSPECT_OWN_LINK):
            found = found.due_to(ABSENT, *map(uuid_text, away))
        yield found.due_to(ABSENT, uuid_text(each.stall.store_id))
    up = (each for each in status.chunkservers if each.state == pb.CHUNKSERVER_STATE_UP)
    yield from (_unfit(each) for each in up if each.HasField("unfitness"))


def _repair_link(ends: str, subject: str = "") -> RemedyStep:
    return step(Action.REPAIR_NETWORK, f"between {ends}", subject)


def _suspicion(
    stall: pb.Stall, store: pb.Chunkserver | None, *, has_outage: bool
) -> tuple[str, list[Advice]]:
    if stall.suspect == pb.STALL_SUSPECT_OWN_LINK and has_outage:
        return (
            "The client misses several chunkservers, and some of the pool's are not up.",
            [
                do(wait("until the chunkservers that other findings name are back")),
                otherwise(_repair_link("the client's host and the chunkservers")),
            ],
        )
    if stall.suspect == pb.STALL_SUSPECT_OWN_LINK:
        return (
            "The client reaches several of its chunkservers badly, so its own link is suspected.",
            [do(_repair_link("the client's host and the chunkservers"))],
        )
    # The client may still take a store for the leader that has stopped or restarted since.
    leads = store is not None and store.state == pb.CHUNKSERVER_STATE_UP and store.leader_count
    if stall.suspect == pb.STALL_SUSPECT_NO_LEADER or store is None or not leads:
        return (
            "The client finds no leader.",
            [
                do(wait("until the chunkservers that other findings name are back")),
                otherwise(_repair_link("the chunkservers")),
            ],
        )
    if stall.suspect == pb.STALL_SUSPECT_LINK:
        return (
            f"The link to its leader, {called(store)}, is suspected.",
            [do(_repair_link(f"the client's host and {store.server}", store_id(store)))],
        )
    return (
        f"The link to its leader, {called(store)}, is well. That disk is suspected, or the "
        "followers' disks and links.",
        [
            do(wait("until other findings are resolved, such as a waiting load")),
            otherwise(
                investigate(
                    "check those disks with `iostat -x` and `dmesg`, and look for overload with "
                    "`curve top`"
                )
            ),
        ],
    )


def _unfit(store: pb.Chunkserver) -> Draft:
    subject, found = uuid_text(store.store_id), store.unfitness
    if found.cause == "disk":
        return finding(
            "disk_slow",
            subject,
            f"The disk of {called(store)} takes at least {found.read_us / 1000:.0f} ms for a "
            f"read, and those of its peers {found.peer_read_us / 1000:.1f} ms. Other replicas "
            "lead in its place where they can.",
            do(
                step(Action.REPAIR_DISK, "the disk (see `smartctl` and `dmesg`)", subject), _RETURNS
            ),
            otherwise(disk_replacement("it", subject)),
        )
    sign = (
        f"Clients reach {called(store)} much worse than its peers"
        if found.cause == "link"
        else f"The peers of {called(store)} have lost contact with it again and again"
    )
    return finding(
        "link_bad",
        subject,
        f"{sign}. Other replicas lead in its place where they can.",
        do(_repair_link(f"{store.server} and the other hosts", subject), _RETURNS),
    )
