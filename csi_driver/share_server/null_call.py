"""Asks an NFS server on this node whether it answers, with the NULL procedure (RFC 5531).

Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import contextlib
import struct

_LAST_FRAGMENT = 1 << 31
_ID = 1
# Id, CALL, RPC version, the NFS program, version 4, procedure 0, and two empty authenticators.
_CALL = struct.pack(">11I", _LAST_FRAGMENT | 40, _ID, 0, 2, 100003, 4, 0, 0, 0, 0, 0)
# Id, REPLY, MSG_ACCEPTED, an empty authenticator, SUCCESS.
_REPLY = struct.pack(">7I", _LAST_FRAGMENT | 24, _ID, 1, 0, 0, 0, 0)


async def answers(port: int, seconds: float) -> bool:
    with contextlib.suppress(OSError, EOFError):
        async with asyncio.timeout(seconds):
            reader, writer = await asyncio.open_connection("127.0.0.1", port)
            with contextlib.closing(writer):
                writer.write(_CALL)
                return await reader.readexactly(len(_REPLY)) == _REPLY
    return False
