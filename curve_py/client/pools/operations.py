"""The operations that list, create, change and delete pools."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from curve_py.base.types import uuid_text
from curve_py.client.core.calls import Operation, Rpc
from curve_py.client.core.requests import check_positive
from curve_py.errors import InvalidError, NotFoundError, UnsupportedError
from curve_py.proto import meta_pb2 as pb
from curve_py.proto.project_pb2 import ListProjectsRequest
from curve_py.records.by_name import record_from
from curve_py.records.pools import PoolInfo, majority_of
from curve_py.records.qos import QosLimits
from curve_py.rules.health.placement import placement_warning
from curve_py.rules.selection import Selection

_OPTIONAL: Final = (
    "provisionable_bytes",
    "used_bytes",
    "free_bytes",
    "disk_free_bytes",
    "raw_bytes_per_usable_byte",
)


def pools() -> Operation[list[PoolInfo]]:
    answer = yield Rpc("ListPools", pb.ListPoolsRequest())
    return [pool_info(message) for message in answer.pools]


def get_pool(name: str) -> Operation[PoolInfo]:
    for pool in (yield from pools()):
        if pool.name == name:
            return pool
    raise NotFoundError(f"There is no pool '{name}'.", "See: curve pool list")


def selection(pool: str, labels: Sequence[str] = ()) -> Operation[Selection]:
    """Looks the pool up, so that a mistyped filter does not look like an empty list."""
    return Selection((yield from get_pool(pool)) if pool else None, labels)


def create_pool(
    name: str,
    replica_count: int,
    copyset_count: int | None,
    failure_domain: str,
    auto_grow: bool | None,
    settings: pb.PoolSettings,
    locality: str | None = None,
    accept_risk: bool = False,
) -> Operation[PoolInfo]:
    check_positive("The number of replicas", replica_count)
    if copyset_count is not None:
        check_positive("The number of copysets", copyset_count)
    request = pb.CreatePoolRequest(
        name=name,
        copyset_count=copyset_count,
        replica_count=replica_count,
        failure_domain=failure_domain,
        auto_grow=auto_grow,
        locality=locality,
        accept_risk=accept_risk,
    )
    if any(value for _, value in settings.ListFields()):
        request.settings.CopyFrom(settings)
    return (yield from _send_settings(Rpc("CreatePool", request), settings))


def update_pool(
    name: str,
    settings: pb.PoolSettings,
    replica_count: int | None = None,
    failure_domain: str = "",
    accept_risk: bool = False,
    locality: str | None = None,
) -> Operation[PoolInfo]:
    if replica_count is not None:
        check_positive("The number of replicas", replica_count)
    if not (settings.ListFields() or replica_count or failure_domain or locality):
        raise InvalidError(
            "No setting was given.",
            "Give a replica count, a failure domain, a disk class, a quota, an overcommit, an "
            "I/O limit, a trash time or a locality.",
        )
    request = pb.UpdatePoolRequest(
        name=name,
        settings=settings,
        replica_count=replica_count,
        failure_domain=failure_domain,
        accept_risk=accept_risk,
        locality=locality,
    )
    return (yield from _send_settings(Rpc("UpdatePool", request), settings))


def _send_settings(call: Rpc, settings: pb.PoolSettings) -> Operation[PoolInfo]:
    """A metaserver of 0.6.0 ignores the settings that came later, and reports success."""
    limits = (*settings.default_qos.ListFields(), *settings.max_qos.ListFields())
    numbers = (settings.used_quota_bytes, settings.volume_quota, settings.min_replicas)
    is_new = any(numbers) or any(n for _, n in limits)
    if is_new:
        yield Rpc("ListProjects", ListProjectsRequest())  # It refuses this before anything changes.
    answer = yield call
    if is_new and not answer.settings.HasField("used_quota_bytes"):  # it took the lead meanwhile
        raise UnsupportedError(
            f"Pool '{answer.name}' did not get its used quota, volume quota, I/O limits or "
            "minimum of replicas, because the leading metaserver is too old for them. Its other "
            "settings are in force.",
            "Complete the upgrade, and then set them with `curve pool update`.",
        )
    return pool_info(answer)


def delete_pool(name: str) -> Operation[None]:
    yield Rpc("DeletePool", pb.DeletePoolRequest(name=name))


def grow_pool(name: str, copyset_count: int | None, auto_grow: bool | None) -> Operation[PoolInfo]:
    if copyset_count is not None:
        check_positive("The number of copysets", copyset_count)
    request = pb.GrowPoolRequest(name=name, copyset_count=copyset_count, auto_grow=auto_grow)
    answer = yield Rpc("GrowPool", request)
    return pool_info(answer)


def min_replicas_of(pool: pb.Pool) -> int:
    """The fewest replicas with which a copyset of the pool serves."""
    return pool.settings.min_replicas or majority_of(pool.replica_count)


def pool_info(message: pb.Pool) -> PoolInfo:
    return record_from(
        PoolInfo,
        message,
        pool_id=message.id,
        state=pb.PoolState.Name(message.state).removeprefix("POOL_STATE_").lower(),
        store_ids=tuple(uuid_text(store) for store in message.store_ids),
        placement_warning=placement_warning(message),
        disk_class=message.settings.disk_class,
        quota_bytes=message.settings.quota_bytes,
        used_quota_bytes=message.settings.used_quota_bytes,
        volume_quota=message.settings.volume_quota,
        default_qos=record_from(QosLimits, message.settings.default_qos),
        max_qos=record_from(QosLimits, message.settings.max_qos),
        overcommit_percent=message.settings.overcommit_percent,
        trash_seconds=message.settings.trash_seconds,
        replicas_fewest=message.replicas_fewest or message.replica_count,
        replicas_most=message.replicas_most or message.replica_count,
        min_replicas=min_replicas_of(message),
        locality=message.locality or "off",
        **{name: getattr(message, name) if message.HasField(name) else None for name in _OPTIONAL},
    )
