"""Lets a caller use a named repository's bucket without learning the credentials.

The leader signs one request at a time, and the data goes straight between the caller and S3. Only
an admin of all pools gets a signed upload, because some servers let an unsigned header turn that
into a copy of any object. The leader writes the small marks of other callers itself.
Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import re
from typing import TYPE_CHECKING

from curve_py.access.credential import Credential
from curve_py.access.key import Role
from curve_py.backup.named import repository_remedy
from curve_py.errors import ConflictError, InvalidError
from curve_py.proto.repository_pb2 import UseRepositoryRequest
from metaserver.adapters.sealing import unseal
from metaserver.domain.key_scope import forbid
from metaserver.domain.state import MetaState
from metaserver.features.access.records import KeyRecord
from metaserver.features.repositories.records import NamedRepository

if TYPE_CHECKING:
    from curve_py.backup.objects import InBucket

_KEY = re.compile(r"((?!\.\.?(/|$))[A-Za-z0-9._@-]+(/|$))+")
_KEY_CHARACTERS_MAX = _MARK_BYTES_MAX = 1024
_OPEN_MAX = 16
_OF_VIEWERS = {
    "get": r"curve-repository\.json|backups/.*",
    "list": r"(backups|renamed|chains|data)/.*",
}
_OF_PROVISIONERS = {
    "get": r"curve-repository\.json|(backups|data|mirrors)/.*",
    "list": r"(backups|renamed|chains|data|mirrors|claims/volumes)/.*",
    "delete": r"(backups|chains|data|mirrors|claims/volumes)/.*",
    "mark": r"backups/[^/]+/[^/]+/(deleting|damaged|reader-[^/]+)",
}


def permitted_objects(_: MetaState, key: KeyRecord, request: UseRepositoryRequest) -> None:
    patterns = _OF_VIEWERS if key.role is Role.VIEWER else _OF_PROVISIONERS
    if request.action not in patterns or not re.fullmatch(patterns[request.action], request.key):
        forbid(key, f"{request.action:.10} {request.key!r:.200} in a repository")


class Signer:
    def __init__(self) -> None:
        self._open: dict[NamedRepository, InBucket] = {}
        self._opening = asyncio.Lock()

    async def serve(
        self, credential: Credential, repository: NamedRepository, request: UseRepositoryRequest
    ) -> str:
        """Returns the signed URL, or nothing for a mark. Raises CurveError."""
        # Most metaservers never need these, and they are slow to import.
        from curve_py.backup.location import parse_location
        from curve_py.backup.objects import InBucket
        from metaserver.adapters.repository_calls import off_loop

        if len(request.key) > _KEY_CHARACTERS_MAX or not _KEY.fullmatch(request.key):
            raise InvalidError(f"{request.key!r:.200} names no object of a repository.")
        if len(request.data) > _MARK_BYTES_MAX:
            raise InvalidError(f"A mark has at most {_MARK_BYTES_MAX} bytes.")
        if request.url != repository.url or not repository.secrets:
            message = f"Repository '{repository.name}' was changed meanwhile."
            raise ConflictError(message, "Repeat the command.")
        async with self._opening:
            if repository not in self._open:
                place, found = (
                    parse_location(repository.url),
                    unseal(credential, repository.secrets),
                )
                remedy = repository_remedy(repository.name, repository.managed_by)
                self._open[repository] = await off_loop(
                    lambda: InBucket(place, found, None, remedy)
                )
                self._open = dict(list(self._open.items())[-_OPEN_MAX:])
            objects = self._open[repository]
        if request.action != "mark":
            return objects.signed_url(
                request.action, request.key, request.continuation, request.after
            )
        await off_loop(lambda: objects.put(request.key, request.data))
        return ""
