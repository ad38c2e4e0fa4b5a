"""Tells an operator that a pool's replicas share a disk, a server or a zone, and what to do."""

from __future__ import annotations

from collections.abc import Sequence

from curve_py.proto import meta_pb2 as pb
from curve_py.rules.health.findings import Draft, finding
from curve_py.rules.health.remedies import Action, Advice, do, otherwise, step, wait
from curve_py.rules.health.wording import some


def placement_warning(pool: pb.Pool) -> str:
    """Whole sentences; "" when the replicas of every copyset are apart."""
    cause, remedy = placement_cause(pool), placement_remedy(pool)
    return f"{cause} {remedy.worded(remedy.steps).text}" if cause else ""


def placement_cause(pool: pb.Pool) -> str:
    sentences = []
    if pool.copysets_sharing_server:
        sentences.append(
            _cause(pool, pool.copysets_sharing_server, "on one server", pool.shared_servers)
        )
    if pool.copysets_sharing_zone:
        sentences.append(_cause(pool, pool.copysets_sharing_zone, "in one zone", pool.shared_zones))
    return " ".join(sentences)


def _cause(pool: pb.Pool, count: int, place: str, names: Sequence[str]) -> str:
    shown = some(names)
    return (
        f"{count} of {pool.copyset_count} copysets have two or more replicas {place} ({shown}), "
        "and depend on it."
    )


def placement_remedy(pool: pb.Pool) -> Advice:
    # A new zone brings a new server with it.
    if pool.copysets_sharing_zone and pool.zone_count < pool.replica_count:
        missing = pool.replica_count - pool.zone_count
        where = f"in {missing} more zone"
    elif pool.server_count < pool.replica_count:
        missing = pool.replica_count - pool.server_count
        where = f"on {missing} more server"
    else:
        return do(
            wait(
                "while the replicas move apart by themselves, which needs their chunkservers up "
                "and free space on the others; see `curve task list`"
            )
        )
    plural = "s" if missing > 1 else ""
    if pool.settings.disk_class:
        where = f"of class {pool.settings.disk_class} {where}"
    return do(
        step(Action.ADD_CHUNKSERVER, f"{where}{plural}", pool.name),
        wait("while the replicas move apart by themselves"),
    )


def disk_shared(shared: pb.SharedDisks) -> Draft:
    name = shared.pool_name
    return finding(
        "disk_shared",
        name,
        f"In pool '{name}', {shared.copyset_count} copysets have two or more replicas on one disk "
        f"({some(shared.disks)}), and depend on it.",
        do(wait("while the replicas move apart by themselves, which `curve task list` shows")),
        otherwise(step(Action.ADD_CHUNKSERVER, "on another disk", name)),
    )
