"""Creates or changes a pool, as the chart's Job does after every install and upgrade. Blocks."""

from __future__ import annotations

import logging
import time

from curve_py.client.pools.operations import min_replicas_of
from curve_py.errors import CurveError, ExistsError, InvalidError, UnsupportedError
from curve_py.proto import meta_pb2 as pb
from curve_py.rules.pool_settings import ACCEPT_RISK, are_in_force
from curve_py.service.meta_client import MetaClient

# A chunkserver that comes later than this gets its share of the replicas by rebalancing.
_STRAGGLER_SECONDS = 60.0
_log = logging.getLogger(__name__)


def create_first_pool(
    client: MetaClient,
    request: pb.CreatePoolRequest,
    chunkserver_count: int,
    seconds: float,
) -> None:
    """An existing pool gets only the settings that the request names. Raises the last CurveError
    when `seconds` are over.
    """
    deadline = time.monotonic() + seconds
    stragglers_deadline = None
    while True:
        try:
            status = client.call("GetClusterStatus", pb.GetClusterStatusRequest(), 10.0)
            if pool := next((each for each in status.pools if each.name == request.name), None):
                _apply_settings(client, pool, request.settings)
                _apply_counts(client, pool, request)
                _apply_locality(client, pool, request.locality)
                return
            up = sum(server.state == pb.CHUNKSERVER_STATE_UP for server in status.chunkservers)
            stragglers_deadline = stragglers_deadline or time.monotonic() + _STRAGGLER_SECONDS
            if up >= chunkserver_count or time.monotonic() > min(stragglers_deadline, deadline):
                request.ClearField("header")  # A refused request id would be refused again.
                _check_min_replicas(client.call("CreatePool", request), request.settings)
                _log.info("created the pool", extra={"pool": request.name})
                return
        except ExistsError:
            return
        except CurveError as error:
            if error.remedy == ACCEPT_RISK:
                remedy = "Correct the pool's `replicas`, or set its `acceptRisk`."
                raise InvalidError(error.message, remedy) from None
            if isinstance(error, InvalidError) or time.monotonic() > deadline:
                raise
            _log.warning(error.message, extra={"remedy": error.remedy})
        time.sleep(1)


def _apply_settings(client: MetaClient, pool: pb.Pool, wanted: pb.PoolSettings) -> None:
    settings = pb.PoolSettings()
    settings.CopyFrom(wanted)
    settings.ClearField("min_replicas")  # It changes together with the replica count.
    if not are_in_force(settings, pool):
        client.call("UpdatePool", pb.UpdatePoolRequest(name=pool.name, settings=settings))
        _log.info("changed the pool's settings", extra={"pool": pool.name})


def _apply_locality(client: MetaClient, pool: pb.Pool, locality: str) -> None:
    if locality not in ("", pool.locality):
        client.call("UpdatePool", pb.UpdatePoolRequest(name=pool.name, locality=locality))
        _log.info("changed the pool's locality", extra={"pool": pool.name})


def _check_min_replicas(pool: pb.Pool, wanted: pb.PoolSettings) -> None:
    """A metaserver of 0.6.0 ignores the setting, and reports success."""
    if wanted.min_replicas not in (0, min_replicas_of(pool)):
        raise UnsupportedError(
            f"The leading metaserver is too old for `minReplicas` of the pool '{pool.name}'.",
            "Complete the upgrade first.",
        )


def _apply_counts(client: MetaClient, pool: pb.Pool, wanted: pb.CreatePoolRequest) -> None:
    if 0 < wanted.replica_count < pool.replica_count and not wanted.accept_risk:
        raise InvalidError(
            f"The pool '{pool.name}' has {pool.replica_count} replicas, and the values ask for "
            f"{wanted.replica_count}.",
            "Correct its `replicas`, or set its `acceptRisk` to drop replicas.",
        )
    min_replicas = wanted.settings.min_replicas
    has_minimum = min_replicas in (0, min_replicas_of(pool))
    if wanted.replica_count not in (0, pool.replica_count) or not has_minimum:
        update = pb.UpdatePoolRequest(
            name=pool.name,
            replica_count=wanted.replica_count,
            failure_domain=wanted.failure_domain,
            accept_risk=wanted.accept_risk,
        )
        if min_replicas:
            update.settings.min_replicas = min_replicas
        _check_min_replicas(client.call("UpdatePool", update), wanted.settings)
        _log.info("changed the pool's replica count", extra={"pool": pool.name})
    if wanted.copyset_count > pool.copyset_count:
        client.call(
            "GrowPool", pb.GrowPoolRequest(name=pool.name, copyset_count=wanted.copyset_count)
        )
    elif 0 < wanted.copyset_count < pool.copyset_count:
        _log.warning("a pool keeps its copysets", extra={"copysets": pool.copyset_count})
