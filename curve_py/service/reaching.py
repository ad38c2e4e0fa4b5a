"""Tries TCP connections, to find out whether a firewall or a wrong MTU is in the way."""

from __future__ import annotations

import asyncio
import contextlib
import fcntl
import os
import socket
import struct
import termios
from collections.abc import Sequence

from curve_py.parsing.addresses import split_address

_SECONDS = 3.5  # enough for two repetitions of a lost SYN
# Longer than any Ethernet frame. An HTTP server answers it, and a gRPC server hangs up.
_LARGE = b"GET /healthz HTTP/1.1\r\nHost: curve\r\nPadding: " + 16_000 * b"x" + b"\r\n\r\n"


async def connection_failures(addresses: Sequence[str]) -> dict[str, str]:
    """The reason for each address that accepts no connection. It tries all at once."""
    reasons = await asyncio.gather(*map(_failure, addresses))
    return {address: why for address, why in zip(addresses, reasons, strict=True) if why}


async def lose_large_packets(addresses: Sequence[str]) -> list[str]:
    """The addresses that accept a connection, but acknowledge none of its full-sized packets."""
    are_lost = await asyncio.gather(*map(_loses_large_packets, addresses))
    return [address for address, is_lost in zip(addresses, are_lost, strict=True) if is_lost]


async def _loses_large_packets(address: str) -> bool:
    try:
        async with asyncio.timeout(_SECONDS):
            _, writer = await asyncio.open_connection(*split_address(address))
    except OSError:
        return False
    with contextlib.closing(writer), contextlib.suppress(OSError):
        own = writer.get_extra_info("socket").dup()
        with own:
            sent_bytes = own.send(_LARGE, socket.MSG_NOSIGNAL)
            for _ in range(int(_SECONDS * 20)):
                await asyncio.sleep(0.05)
                [unacknowledged] = struct.unpack("i", fcntl.ioctl(own, termios.TIOCOUTQ, bytes(4)))
                if unacknowledged < sent_bytes or writer.is_closing():
                    return False
            return True
    return False


async def _failure(address: str) -> str:
    try:
        async with asyncio.timeout(_SECONDS):
            _, writer = await asyncio.open_connection(*split_address(address))
    except TimeoutError:
        return "no answer"
    except OSError as error:
        return os.strerror(error.errno) if error.errno and error.errno > 0 else str(error)
    writer.close()
    return ""
