"""Chooses the preferred leaders: away from stores in maintenance, and in equal shares."""

from __future__ import annotations

from collections import Counter

from metaserver.features.replicas.scheduler.balance import overworked
from metaserver.features.replicas.scheduler.decisions import NewLeader
from metaserver.features.replicas.scheduler.draft import Draft


def move_leaders_away(draft: Draft) -> None:
    """From the stores in maintenance. Afterwards, balance_leaders gives them a share again."""
    board = draft.board
    resting = {i for i, store in board.stores.items() if store.is_in_maintenance}
    if not resting:
        return
    unfit = {i for i, store in board.stores.items() if store.view.unfit}
    led = Counter(copyset.preferred_leader for copyset in draft.tables.copysets.values())
    for copyset_id in sorted({c for store_id in resting for c in draft.tables.held[store_id]}):
        view = draft.health.copyset(copyset_id)
        preferred = draft.tables.copysets[copyset_id].preferred_leader
        leaving = preferred if preferred in resting else view.leader
        heirs = (view.healthy - resting - unfit) or view.healthy - resting
        if leaving is None or leaving not in resting or preferred in heirs:
            continue
        why = f"{board.stores[leaving].name} is in maintenance"
        if copyset_id in board.moving or draft.tables.unformed_for(copyset_id) or not heirs:
            draft.note(f"{why}, and no other replica can take its leadership yet", copyset_id)
            continue
        heir = min(heirs, key=lambda store_id: (led[store_id], store_id))
        led[heir] += 1
        draft.decisions.append(NewLeader(copyset_id, heir, why))


def balance_leaders(draft: Draft) -> None:
    """By the wishes, not by who leads at the moment: replicas follow their wish themselves."""
    led = draft.led()
    for _ in range(draft.limits.leader_changes_max):
        found = overworked(draft.board, led)
        if found is None:
            return
        copyset_id, leader, heir = found
        why = (
            f"{leader.name} is to lead {len(led[leader.store_id])} of its {leader.load} "
            f"copysets, {heir.name} {len(led[heir.store_id])} of {heir.load}"
        )
        del led[leader.store_id][copyset_id]
        led[heir.store_id][copyset_id] = None
        draft.decisions.append(NewLeader(copyset_id, heir.store_id, why))
