"""Creates the pool `default`, as the chart's Job does after every install and upgrade. Blocks."""

from __future__ import annotations

import logging
import time

from curve_py.errors import CurveError, ExistsError, InvalidError
from curve_py.proto import meta_pb2 as pb
from curve_py.service.meta_client import MetaClient

POOL_NAME = "default"
# A chunkserver that comes later than this gets its share of the replicas by rebalancing.
_STRAGGLER_SECONDS = 60.0
_log = logging.getLogger(__name__)


def create_first_pool(
    client: MetaClient, request: pb.CreatePoolRequest, chunkserver_count: int, seconds: float
) -> None:
    """Leaves an existing pool alone. Raises the last CurveError when `seconds` are over."""
    deadline = time.monotonic() + seconds
    stragglers_deadline = None
    while True:
        try:
            status = client.call("GetClusterStatus", pb.GetClusterStatusRequest(), 10.0)
            if any(pool.name == request.name for pool in status.pools):
                return
            up = sum(server.state == pb.CHUNKSERVER_STATE_UP for server in status.chunkservers)
            stragglers_deadline = stragglers_deadline or time.monotonic() + _STRAGGLER_SECONDS
            if up >= chunkserver_count or time.monotonic() > min(stragglers_deadline, deadline):
                request.ClearField("header")  # A refused request id would be refused again.
                client.call("CreatePool", request)
                _log.info("created the pool", extra={"pool": request.name})
                return
        except ExistsError:
            return
        except CurveError as error:
            if isinstance(error, InvalidError) or time.monotonic() > deadline:
                raise
            _log.warning(error.message, extra={"remedy": error.remedy})
        time.sleep(1)
