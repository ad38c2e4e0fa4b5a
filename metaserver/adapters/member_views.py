"""Asks the metaservers whether they are up, and what their files list. Thread: the asyncio loop."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence

from curve_py.access.credential import Credential
from curve_py.errors import CurveError
from curve_py.proto import membership_pb2 as pb
from curve_py.service.connection_options import OWN_CONNECTION
from curve_py.service.meta_client import AsyncMetaClient
from metaserver.features.members.records import Member, MemberView


async def ask_members(credential: Credential, members: Sequence[Member]) -> dict[bytes, MemberView]:
    """Returns the view of each metaserver that answers, by node id."""
    views: dict[bytes, MemberView] = {}

    async def ask(member: Member) -> None:
        try:
            view = await client.ask(member.grpc_address, "GetMemberView", pb.GetMemberViewRequest())
        except CurveError:
            pass
        else:  # by the id in the answer, because a replacement may have taken the address
            views[view.node_id] = MemberView(tuple(view.configured_ids), view.contradicted)

    addresses = [member.grpc_address for member in members]
    async with AsyncMetaClient(addresses, credential, OWN_CONNECTION) as client:
        await asyncio.gather(*map(ask, members))
    return views
