"""Asks the kernel to remove a device, and explains a refusal.

Invariant: a detach without force fails no I/O. It is refused while requests stay in flight, because
the kernel would wait for them. No caller waits for the kernel without a limit. Thread: the asyncio
loop.
"""

from __future__ import annotations

import asyncio
import os

from curve_py.base.command_text import command_text
from curve_py.errors import BusyError, ConflictError, CurveTimeoutError
from curve_py.linux.device_users import describe_users
from curve_py.linux.luks.mappings import find_mappings
from curve_py.proto import agent_pb2 as pb
from node_agent.served import Served

_PATIENCE_SECONDS = 3.0  # the kernel's own refusal takes one second
_KERNEL_SECONDS = 25.0  # less than a client waits for the agent
_UNSEEN = (
    "The agent cannot see its holder, which may be a process outside the agent's container, a "
    "mount namespace without a process, or a driver of the kernel."
)


async def remove_device(served: Served, force: bool) -> None:
    """Raises ConflictError if the device is in use, unless forced, and CurveTimeoutError. Before
    forcing a device, the caller fails its I/O.

    A request may begin after the check for requests in flight, and stall. The call into the kernel
    then stays behind in `served.removal`, as it does after the time limit.
    """
    try:
        async with asyncio.timeout(_KERNEL_SECONDS):
            await _remove(served, force)
    except BusyError:
        raise await _open_error(served) from None
    except TimeoutError:
        raise CurveTimeoutError(
            f"The kernel has not removed {served.device} within {_KERNEL_SECONDS:g} s.",
            "The device fails all I/O. See the kernel's log for blocked tasks, and detach it again."
            if force
            else "Try again; or detach it by force.",
        ) from None


async def _remove(served: Served, force: bool) -> None:
    checks_io = not force and served.state == pb.DEVICE_STATE_SERVING
    if checks_io:
        await _refuse_if_in_flight(served)
    if served.removal is not None:
        await _wait(served, served.removal, checks_io)
    detach = asyncio.to_thread(served.kind.detach, served.record, force, served.export)
    served.removal = call = asyncio.create_task(detach)
    # asyncio would log the exception of a call that stayed behind.
    call.add_done_callback(lambda done: done.cancelled() or done.exception())
    await _wait(served, call, checks_io)
    call.result()


async def _wait(served: Served, call: asyncio.Task[None], checks_io: bool) -> None:
    while not call.done():
        _, pending = await asyncio.wait({call}, timeout=_PATIENCE_SECONDS)
        if pending and checks_io:
            await _refuse_if_in_flight(served)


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
            command_text("Unmount it, and run: curve volume detach {}", name),
        )
    return ConflictError(
        f"{served.device} of volume '{name}' is open. {users or _UNSEEN}",
        "Unmount it and stop what holds it; or detach it by force, and its users get errors.",
    )
