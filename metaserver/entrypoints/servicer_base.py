"""What the parts of the servicer of curve.v1.MetaService share. Thread: the asyncio loop."""

from __future__ import annotations

from collections.abc import Sequence

from curve_py.proto.meta_pb2_grpc import MetaServiceServicer
from metaserver.adapters import log_version
from metaserver.bootstrap import Member
from metaserver.service.metaserver import Metaserver


class ServicerBase(MetaServiceServicer):
    def __init__(self, metaserver: Metaserver, members: Sequence[Member], secret: bytes) -> None:
        self._meta = metaserver
        self._replicator = metaserver.replicator
        self._members = members
        self._secret = secret

    async def _require_log_version(self, version: int, what: str) -> None:
        addresses = [member.grpc_address for member in self._members if not member.leaving]
        await log_version.require_of_all(addresses, self._secret, version, what)
