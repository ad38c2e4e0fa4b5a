"""Keeps a new form of a command out of the log until every metaserver can read it.

A metaserver stops at a command that it does not know, so during an upgrade one such command could
stop all followers. Versions: docs/formats/metaserver-log.md. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Sequence

from curve_py.access.credential import Credential
from curve_py.errors import ConflictError, CurveError
from curve_py.proto import meta_pb2 as pb
from curve_py.service.meta_client import AsyncMetaClient
from metaserver.domain.roster import Member

LONG_NODE_NAMES = 2
SHARES = 3
GATEWAYS = 4
SNAPSHOTS = 5  # and the agreement on features, and pools that grow
TRANSFERS = 6
QOS = 7
ADMINISTRATION = 8  # events, the trash, limits of pools, maintenance, the list of metaservers
KEYS = 9
GUARDS = 10
LOG_VERSION = GUARDS  # the newest that this program reads


async def ask_all(
    addresses: Sequence[str], credential: Credential, leaving: Collection[str] = ()
) -> dict[str, int | None]:
    """The newest version that each metaserver reads; None if it does not answer.

    A metaserver that is `leaving` is left out if it does not answer, because it need not return.
    """
    addresses = list(addresses)  # the caller's list may change meanwhile
    client = AsyncMetaClient(addresses, credential)

    async def ask(address: str) -> int | None:
        try:
            status = await client.ask(address, "GetNodeStatus", pb.GetNodeStatusRequest(), 1.0)
        except CurveError:
            return None
        return int(status.log_version)

    try:
        versions = await asyncio.gather(*map(ask, addresses))
    finally:
        await client.close()
    return {
        address: version
        for address, version in zip(addresses, versions, strict=True)
        if version is not None or address not in leaving
    }


async def ask_members(members: Sequence[Member], credential: Credential) -> dict[str, int | None]:
    addresses = [member.grpc_address for member in members]
    staying = {member.grpc_address for member in members if not member.leaving}
    return await ask_all(addresses, credential, set(addresses) - staying)


async def require_of_all(
    addresses: Sequence[str], credential: Credential, version: int, what: str
) -> None:
    """Raises ConflictError unless each metaserver says that it reads `version`."""
    for address, newest in (await ask_all(addresses, credential)).items():
        if newest is None or newest < version:
            raise ConflictError(
                f"{what} needs a recent version on all metaservers, and {address} is older or "
                "does not answer.",
                "Upgrade or start that metaserver, and try again.",
            )
