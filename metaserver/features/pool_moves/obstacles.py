"""What keeps a volume from moving to a pool. Pure; the commands depend on it (R16).

A move is refused for a lasting obstacle. It may take hours, so the same rules are asked again
before the switch, and the move then waits.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from curve_py.access.key import Role
from curve_py.base.command_text import command_text
from curve_py.base.types import POLICY_MARK
from metaserver.domain import policies, quotas, repositories
from metaserver.domain.key_scope import reaches
from metaserver.domain.log_version import LOG_0_7
from metaserver.domain.pool_moves import move_of, snapshots_of
from metaserver.domain.projects import check_may_use
from metaserver.domain.results import Reason, RefusedError
from metaserver.domain.state import MetaState
from metaserver.features.policies.records import Policy
from metaserver.features.pools.records import Pool
from metaserver.features.snapshots.chains import CHAIN_SNAPSHOTS_MAX
from metaserver.features.transfers.records import Transfer
from metaserver.features.volumes.records import Volume, check_intact, data_id, freeing, moves_in


def check_movable(state: MetaState, volume: Volume, pool: Pool) -> None:
    """Raises RefusedError."""
    check_may_use(state, volume.name, pool)
    for cause, remedy in _lasting(state, volume, pool):
        message = f"Volume '{volume.name}' cannot move to pool '{pool.name}', because {cause}."
        raise RefusedError(Reason.CONFLICT, message, remedy)
    for snapshot in snapshots_of(state, volume.volume_id):
        check_intact(snapshot)
    for schedule in volume.schedules:
        if schedule.backup and schedule.backup.repository and not schedule.policy:
            named = repositories.need_repository(state, schedule.backup.repository)
            repositories.check_pools(named, [pool.name])
    quotas.admit(state, quotas.Addition(volume.name, pool, volume.size_bytes, present=volume))


def _lasting(state: MetaState, volume: Volume, pool: Pool) -> Iterator[tuple[str, str]]:
    there = replace(volume, pool_id=pool.pool_id)
    if volume.mirror:
        name = volume.mirror.name
        leave = command_text("curve mirror disable {} --volume {}", name, volume.name)
        yield f"it is in mirror '{name}'", f"Take it out with `{leave}`, and add it afterwards."
    if load := state.load_of(volume.volume_id):
        yield (
            "it is still loading",
            command_text("Wait for that: curve task wait {}", load.transfer_id),
        )
    if (count := len(snapshots_of(state, volume.volume_id))) > CHAIN_SNAPSHOTS_MAX:
        yield (
            f"its {count} snapshots would form one chain there",
            f"Delete snapshots until at most {CHAIN_SNAPSHOTS_MAX} are left.",
        )
    for attachment in volume.attachments:
        if (key := state.keys.get(attachment.key)) and key.pool:
            yield (
                f"{attachment.holder} uses it with the key '{key.name}', which is limited to pool "
                f"'{key.pool}'",
                "Give that client a key without a pool. "
                f"Or: {freeing(state.nodes, volume, attachment)}.",
            )
    for node_id in _barred_nodes(state, there):
        yield (
            f"it is published to node {node_id}, which has no valid key for that pool",
            "Give that node a key without a pool, or stop what uses the volume there.",
        )
    for schedule in volume.schedules:
        owner = schedule.backup.owner if schedule.backup and not schedule.policy else None
        if owner and (key := state.keys.get(owner.key)) and not reaches(state, key, there):
            yield (
                f"its schedule '{schedule.name}' sends backups for the key '{key.name}', which is "
                f"limited to {key.scope}",
                command_text(
                    "Remove that schedule, and add it again with your own key: curve snapshot "
                    "unschedule {} {}",
                    volume.name,
                    schedule.name,
                ),
            )
    if state.log_version >= LOG_0_7:  # the leader asks for consent instead (protection.py)
        return
    for policy in lost_policies(state, volume, pool):
        yield (
            f"policy '{policy.name}' would no longer protect it there",
            f"Change that policy, or create one for pool '{pool.name}'. "
            + command_text("See: curve policy show {}", policy.name),
        )


def _barred_nodes(state: MetaState, volume: Volume) -> list[str]:
    """A node uses NFS and NVMe without an attachment of its own, so it would keep its access."""
    share = state.shares.get(volume.volume_id)
    node_ids = {each.node_id for each in volume.publications}
    node_ids.update(each.node_id for each in (share.clients if share else ()))
    keys = [key for key in state.keys.values() if key.role is Role.NODE and key.subject in node_ids]
    admitted = {key.subject for key in keys if key.public_keys and reaches(state, key, volume)}
    return sorted({key.subject for key in keys} - admitted)


def lost_policies(state: MetaState, volume: Volume, pool: Pool) -> list[Policy]:
    """A policy of the new pool replaces one of the old pool, if it backs up where that one did."""
    there = replace(volume, pool_id=pool.pool_id)

    def covers(policy: Policy, placed: Volume) -> bool:
        limit = policy.backup and repositories.limit_for(state, policy.backup.repository, placed)
        return not limit and policies.selects(state, policy, placed)

    running = [each for each in state.policies.values() if not policies.is_stopped(state, each)]
    gained = [each for each in running if covers(each, there) and not covers(each, volume)]
    lost = []
    for policy in state.policies.values():
        applies_now = volume.schedule(POLICY_MARK + policy.name) or covers(policy, volume)
        is_replaced = any(new.backup or not policy.backup for new in gained)
        if applies_now and not covers(policy, there) and not is_replaced:
            lost.append(policy)
    return lost


def check_switchable(state: MetaState, transfer: Transfer) -> None:
    """Raises RefusedError."""
    volume, move = state.volumes[transfer.volume_id], move_of(transfer)
    check_movable(state, volume, state.pools[state.volumes[move.target_id].pool_id])
    for record in (volume, *snapshots_of(state, volume.volume_id)):
        if state.is_busy(record.volume_id):
            message = f"A snapshot, clone or rollback of '{record.name}' has not finished yet."
            raise RefusedError(Reason.CONFLICT, message, "See: curve health")
        for reader in record.attachments if record.snapshot else ():
            if reader.holder != transfer.holder:
                raise RefusedError(
                    Reason.CONFLICT,
                    f"Snapshot '{record.name}' is attached by {reader.holder}.",
                    f"Wait until that has read it. Or: {freeing(state.nodes, record, reader)}.",
                )
    # A restore of the metadata would take that copy for the volume.
    for number in range(volume.moves + 1, moves_in(move.target_id)):
        if deletion := state.deletions.get(data_id(volume.volume_id, number)):
            pool = state.pools[deletion.pool_id].name
            raise RefusedError(
                Reason.CONFLICT,
                f"The copy of an earlier move is still being deleted in pool '{pool}'.",
                "Start the chunkservers of that pool. See: curve health",
            )
