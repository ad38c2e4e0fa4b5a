"""Moves that can wait: to the right disk class, to more failure domains, and for balance."""

from __future__ import annotations

from metaserver.domain.health_view import StoreState
from metaserver.features.pools.records import FailureDomain
from metaserver.features.replicas.records import MoveReason
from metaserver.features.replicas.scheduler.balance import Balance
from metaserver.features.replicas.scheduler.board import Store
from metaserver.features.replicas.scheduler.decisions import CHUNKSERVER
from metaserver.features.replicas.scheduler.draft import LOOKS_MAX, Draft


def is_calm(draft: Draft) -> bool:
    """No repair, no maintenance, and no chunkserver silent that may come back."""
    return not draft.urgent and all(
        (store.view.state is StoreState.UP and not store.is_in_maintenance)
        or store.view.state.is_lost
        for store in draft.board.stores.values()
        if not store.chunkserver.is_removed
    )


def follow_classes(draft: Draft) -> None:
    """Moves replicas off the stores that lack the disk class of their pool."""
    board = draft.board
    if not board.classes:
        return
    misplaced = {}
    for store in board.usable:
        for copyset_id in board.held[store.store_id]:
            if copyset_id not in board.moving and not board.has_class(copyset_id, store):
                misplaced[copyset_id] = store
    for position, copyset_id in enumerate(draft.in_turn(misplaced)):
        if draft.looks >= LOOKS_MAX:
            draft.estimate(len(misplaced) - position if draft.running else 0)
            return
        if board.may_leave(copyset_id, misplaced[copyset_id]):
            _move_to_class(draft, copyset_id, misplaced[copyset_id])


def _move_to_class(draft: Draft, copyset_id: int, source: Store) -> None:
    board, pool = draft.board, draft.tables.pools[copyset_id >> 32]
    draft.looks += len(board.usable)
    candidates = board.candidates(copyset_id, source.store_id, draft.limits.full_percent)
    trusted = (store for store in candidates if not store.doubted)
    target = board.best_target(copyset_id, source.store_id, trusted, draft.limits.full_percent)
    why = f"pool '{pool.name}' is limited to the disk class '{pool.settings.disk_class}'"
    if target is None:
        draft.note(
            f"{why}, and no chunkserver of it can take a replica: add one", copyset_id, CHUNKSERVER
        )
    else:
        draft.start(copyset_id, source, target, MoveReason.CLASS, why)


def widen(draft: Draft) -> None:
    """Those that are in fewer places than they can be."""
    looked = found = 0
    narrow = _narrow(draft)
    roomy = [s for s in draft.board.usable if s.percent <= draft.limits.full_percent]
    zones, servers = {store.zone for store in roomy}, {store.server for store in roomy}
    hopeful = {c for c in narrow if draft.board.can_widen(c, zones, servers)}
    for copyset_id in narrow.keys() - hopeful:
        _note_shared(draft, copyset_id, narrow[copyset_id])
    for copyset_id in draft.in_turn(hopeful):
        if draft.looks >= LOOKS_MAX:
            break
        looked += 1
        if _widen_one(draft, copyset_id):
            found += 1
        else:
            _note_shared(draft, copyset_id, narrow[copyset_id])
    if found:
        draft.estimate(len(hopeful) - looked)
    _part_disks(draft)


def separate(draft: Draft) -> None:
    """Copysets that break their pool's rule (R26) wait for no failure elsewhere in the cluster."""
    board = draft.board
    spare = {}
    for pool_id, pool in draft.tables.pools.items():
        level = pool.failure_domain
        if level is FailureDomain.CHUNKSERVER or pool.replica_count <= 1:
            continue
        domains = {store.domains[level] for store in board.usable_for(pool_id)}
        if domains:
            spare[pool_id] = (level, domains)
    crowded = []
    for copyset_id, members in board.members.items() if spare else ():
        if copyset_id >> 32 in spare and copyset_id not in board.moving:
            level, domains = spare[copyset_id >> 32]
            used = {board.stores[store_id].domains[level] for store_id in members}
            if len(used) < len(members) and not domains <= used:
                crowded.append(copyset_id)
    for copyset_id in draft.in_turn(crowded):
        if draft.looks < LOOKS_MAX and not board.member_in_maintenance(copyset_id):
            _widen_one(draft, copyset_id)


def _part_disks(draft: Draft) -> None:
    """Replicas can be on one disk if they were placed before that was known."""
    board, limits = draft.board, draft.limits
    sharing = {s.store_id: s for s in board.usable if s.chunkserver.shared_disk}
    doubled = {}
    for store_id, store in sharing.items():
        for copyset_id in board.held[store_id]:
            if copyset_id in board.moving:
                continue
            sharing_count = sum(member in sharing for member in board.members[copyset_id])
            if sharing_count > 1 and board.shares_disk(copyset_id, store):
                doubled[copyset_id] = store
    for copyset_id in draft.in_turn(doubled):
        if draft.looks >= LOOKS_MAX:
            return
        draft.looks += len(board.usable)
        source = doubled[copyset_id].store_id
        spread = board.spread_of(board.members[copyset_id])
        fitting = (
            store
            for store in board.candidates(copyset_id, source, limits.fill_percent)
            if not store.doubted and board.spread_with(copyset_id, source, store.store_id) >= spread
        )
        target = board.best_target(copyset_id, source, fitting, limits.full_percent)
        if target is not None and board.is_whole(copyset_id):
            why = "two of its replicas are on one disk"
            draft.start(copyset_id, doubled[copyset_id], target, MoveReason.DOMAIN, why)


def _note_shared(draft: Draft, copyset_id: int, domain: FailureDomain) -> None:
    if draft.board.shares_domain(copyset_id, domain):
        draft.note(
            f"two replicas are in one {domain.value}, and in no other {domain.value} is a "
            "chunkserver that could take one",
            copyset_id,
            CHUNKSERVER,
        )


def _narrow(draft: Draft) -> dict[int, FailureDomain]:
    """By copyset: the domain that its replicas are not to share."""
    zone_of = {store_id: store.zone for store_id, store in draft.board.stores.items()}
    numbers: dict[tuple[str, str], int] = {}  # compared faster than names
    server_of = {
        store_id: numbers.setdefault(store.server, len(numbers))
        for store_id, store in draft.board.stores.items()
    }
    narrow = {}
    least = {}  # zones and servers, by pool
    for pool_id, pool in draft.tables.pools.items():
        zones, servers = draft.board.widest_spread(pool.replica_count, pool_id)
        if pool.failure_domain is FailureDomain.ZONE:
            zones = pool.replica_count
        if pool.failure_domain is not FailureDomain.CHUNKSERVER:
            servers = pool.replica_count
        least[pool_id] = (zones, servers)
    for copyset_id, members in draft.board.members.items():
        zones, servers = least[copyset_id >> 32]
        if (
            len({server_of[store_id] for store_id in members}) < servers
            or (zones > 1 and len({zone_of[store_id] for store_id in members}) < zones)
        ) and copyset_id not in draft.board.moving:
            narrow[copyset_id] = draft.tables.pools[copyset_id >> 32].failure_domain
    return narrow


def _widen_one(draft: Draft, copyset_id: int) -> bool:
    if not draft.board.is_whole(copyset_id):
        return False
    draft.looks += len(draft.board.usable) * len(draft.board.members[copyset_id])
    best = draft.board.spread_of(draft.board.members[copyset_id])
    found: tuple[Store, Store] | None = None
    level = draft.tables.pools[copyset_id >> 32].failure_domain
    is_urgent = draft.board.shares_domain(copyset_id, level)
    percent_max = draft.limits.full_percent if is_urgent else draft.limits.fill_percent
    for store_id in draft.board.members[copyset_id]:
        candidates = draft.board.candidates(copyset_id, store_id, percent_max)
        trusted = (store for store in candidates if not store.doubted)
        full = draft.limits.full_percent
        target = draft.board.best_target(copyset_id, store_id, trusted, full)
        if target is None:
            continue
        spread = draft.board.spread_with(copyset_id, store_id, target.store_id)
        if spread > best:
            best, found = spread, (draft.board.stores[store_id], target)
    if found is None:
        return False
    why = "its replicas are in fewer zones or servers than they can be"
    return draft.start(copyset_id, *found, MoveReason.DOMAIN, why)


def balance_replicas(draft: Draft) -> None:
    at_once = draft.per_store_max(MoveReason.BALANCE)
    balance = Balance(draft.board, draft.rng, draft.limits.fill_percent, at_once)
    while draft.running < draft.running_max(MoveReason.BALANCE):
        found = balance.next()
        if found is None:
            if balance.waits:
                break
            return
        copyset_id, source, target = found
        why = (
            f"{source.name} has {source.load} replicas, {target.name} {target.load} for its "
            "capacity"
        )
        draft.start(copyset_id, source, target, MoveReason.BALANCE, why)
        balance.moved(source, target)
    draft.estimate(balance.surplus())
