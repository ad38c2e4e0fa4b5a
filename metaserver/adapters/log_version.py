"""Keeps a new form of a command out of the log until every metaserver can read it.

A metaserver stops at a command that it does not know, so during an upgrade one such command could
stop all followers. Versions: docs/formats/metaserver-log.md. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence

from curve_py.errors import ConflictError, CurveError
from curve_py.proto import meta_pb2 as pb
from curve_py.service.meta_client import AsyncMetaClient

LONG_NODE_NAMES = 2
SHARES = 3
GATEWAYS = 4
LOG_VERSION = GATEWAYS  # the newest that this program reads


async def require_of_all(addresses: Sequence[str], secret: bytes, version: int, what: str) -> None:
    """Raises ConflictError unless each metaserver says that it reads `version`."""
    client = AsyncMetaClient(addresses, secret)

    async def reads_it(address: str) -> bool:
        try:
            status = await client.ask(address, "GetNodeStatus", pb.GetNodeStatusRequest(), 1.0)
        except CurveError:
            return False
        return bool(status.log_version >= version)

    try:
        answers = await asyncio.gather(*map(reads_it, addresses))
    finally:
        await client.close()
    if not all(answers):
        raise ConflictError(
            f"{what} needs a recent version on all metaservers, and "
            f"{addresses[answers.index(False)]} is older or does not answer.",
            "Upgrade or start that metaserver, and try again.",
        )
