"""Asks the kernel to remove a device, and explains a refusal.

Invariant: a detach without force fails no I/O. It is refused while requests stay in flight, because
the kernel would wait for them. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import os

from curve_py.errors import BusyError, ConflictError
from curve_py.linux.device_users import describe_users
from curve_py.luks.mappings import find_mappings
from curve_py.proto import agent_pb2 as pb
from node_agent.served import Served

_PATIENCE_SECONDS = 3.0  # the kernel's own refusal takes one second
_UNSEEN = (
    "The agent cannot see its holder, which may be a process outside the agent's container, a "
    "mount namespace without a process, or a driver of the kernel."
)


async def remove_device(served: Served, force: bool) -> None:
    """Raises ConflictError if the device is in use, unless forced.

    A request may begin after the check for requests in flight, and stall. The call into the kernel
    then stays behind in `served.removal`. Before forcing such a device, the caller fails its I/O.
    """
    if served.removal is not None and served.removal_waits():
        if not force:
            raise await _in_flight_error(served)
        await asyncio.wait({served.removal})
    kind = served.kind
    checks_io = not force and served.state == pb.DEVICE_STATE_SERVING
    if checks_io:
        await _refuse_if_in_flight(served)
    call = asyncio.create_task(asyncio.to_thread(kind.detach, served.record, force, served.export))
    if checks_io and kind.detach_waits_for_io:
        served.removal = call
        # asyncio would log the exception of a call that stayed behind.
        call.add_done_callback(lambda done: done.cancelled() or done.exception())
        while not call.done():
            _, pending = await asyncio.wait({call}, timeout=_PATIENCE_SECONDS)
            if pending:
                await _refuse_if_in_flight(served)
    try:
        await call
    except BusyError:
        raise await _open_error(served) from None


async def _refuse_if_in_flight(served: Served) -> None:
    if await asyncio.to_thread(served.kind.has_io, served.export):
        raise await _in_flight_error(served)


async def _users(served: Served) -> str:
    return await asyncio.to_thread(describe_users, os.makedev(*served.numbers))


async def _in_flight_error(served: Served) -> ConflictError:
    return ConflictError(
        f"{served.device} is in use: requests are in flight. {await _users(served)}".strip(),
        "Stop its user; or detach it by force.",
    )


async def _open_error(served: Served) -> ConflictError:
    name, users = served.record.volume_name, await _users(served)
    if await asyncio.to_thread(find_mappings, served.record.volume_uuid):
        return ConflictError(
            f"{served.device} of volume '{name}' is open: it is decrypted. {users}".strip(),
            f"Unmount it, and run: curve volume detach {name}",
        )
    return ConflictError(
        f"{served.device} of volume '{name}' is open. {users or _UNSEEN}",
        "Unmount it and stop what holds it; or detach it by force, and its users get errors.",
    )
