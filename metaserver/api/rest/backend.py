"""How the routes reach the cluster, on the leader and on a follower alike.

A route runs an operation of the library, which calls the leader over gRPC. A search that has no RPC
reads this metaserver's copy of the state. Invariant: that copy includes every change that was
answered before the request began. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Annotated

from fastapi import Depends, Request

from curve_py.access.credential import Credential
from curve_py.client.core.calls import Operation, Result, run_async
from curve_py.errors import CurveError, UnavailableError
from curve_py.proto import meta_pb2 as pb
from curve_py.service.meta_client import AsyncMetaClient
from metaserver.api.gatekeeper import RoleGatekeeper
from metaserver.api.rest.repeats import repeatable
from metaserver.domain.state import MetaState
from metaserver.service.replicator import Replicator

READ_SECONDS = 10.0
_POLL_SECONDS = 0.005


@dataclass(frozen=True, slots=True, repr=False)
class Backend:
    replicator: Replicator
    client: AsyncMetaClient
    metaservers: Sequence[str]  # gRPC addresses
    credential: Credential
    gatekeeper: RoleGatekeeper

    async def run(self, operation: Operation[Result]) -> Result:
        return await run_async(self.client, repeatable(operation))

    async def leader_status(self) -> pb.ClusterStatus:
        request = pb.GetClusterStatusRequest()
        status: pb.ClusterStatus = await self.client.call("GetClusterStatus", request, READ_SECONDS)
        return status

    async def current_state(self) -> MetaState:
        """Raises CurveError."""
        with contextlib.suppress(CurveError):
            return await self.replicator.read_barrier()
        return await self.state_as_of(await self.leader_status())

    async def state_as_of(self, status: pb.ClusterStatus) -> MetaState:
        """Waits until this metaserver has applied as much as the leader had. Raises CurveError."""
        for _ in range(int(READ_SECONDS / _POLL_SECONDS)):
            if self.replicator.applied_index >= status.leader.applied_index:
                return self.replicator.state
            await asyncio.sleep(_POLL_SECONDS)
        raise UnavailableError(
            "This metaserver has not caught up with its leader.", "Ask another metaserver."
        )


async def _backend(request: Request) -> Backend:
    backend: Backend = request.app.state.backend
    return backend


Cluster = Annotated[Backend, Depends(_backend)]
