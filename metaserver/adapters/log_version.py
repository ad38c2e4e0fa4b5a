"""Asks the metaservers which version of the log they read. Thread: the asyncio loop."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence

from curve_py.access.credential import Credential
from curve_py.errors import CurveError
from curve_py.proto import meta_pb2 as pb
from curve_py.service.meta_client import AsyncMetaClient
from metaserver.domain.log_version import NEWEST
from metaserver.features.members.records import Member

LOG_VERSION = NEWEST  # what this program answers


async def ask_members(members: Sequence[Member], credential: Credential) -> dict[str, int | None]:
    """The newest version that each metaserver reads, by address; None if it does not answer.

    A metaserver that is leaving is left out if it does not answer, because it need not return.
    """
    addresses = [member.grpc_address for member in members]
    staying = {member.grpc_address for member in members if not member.leaving}

    async def ask(address: str) -> int | None:
        try:
            status = await client.ask(address, "GetNodeStatus", pb.GetNodeStatusRequest(), 1.0)
        except CurveError:
            return None
        return int(status.log_version)

    async with AsyncMetaClient(addresses, credential) as client:
        versions = await asyncio.gather(*map(ask, addresses))
    return {
        address: version
        for address, version in zip(addresses, versions, strict=True)
        if version is not None or address in staying
    }
