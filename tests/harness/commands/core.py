"""Commands that give a state machine its chunkservers, a pool and volumes."""

from __future__ import annotations

from typing import Any

from metaserver.domain import machine
from metaserver.domain.codec import encode_command
from metaserver.domain.command import Command
from metaserver.domain.state import MetaState
from metaserver.domain.state_file import Capture
from metaserver.features.attachments.commands.attaching import AttachVolume
from metaserver.features.attachments.records import AttachMode
from metaserver.features.chunkservers.commands.lives import RegisterChunkserver
from metaserver.features.pools.commands import CreatePool
from metaserver.features.pools.records import FailureDomain
from metaserver.features.volumes.commands.lifecycle import CreateVolume

STORES = [bytes([n]) * 16 for n in (1, 2, 3)]
SPARE = bytes([4]) * 16


def register(store_id: bytes, port: int = 7000) -> RegisterChunkserver:
    return RegisterChunkserver(
        store_id, f"127.0.0.1:{port}", "127.0.0.1:1", "", "z", "s", 1 << 40, 5
    )


def pool_command(request_id: bytes = b"p" * 16, copysets: int = 4) -> CreatePool:
    rows = tuple((i % 3, (i + 1) % 3, (i + 2) % 3) for i in range(copysets))
    return CreatePool(request_id, 7, "default", 3, FailureDomain.CHUNKSERVER, tuple(STORES), rows)


def create(name: str, number: int, size: int = 1 << 30) -> CreateVolume:
    return CreateVolume(number.to_bytes(16, "big"), 9, name, "default", size, 1 << 24, 1)


def attach(
    name: str, number: int, mode: AttachMode = AttachMode.EXCLUSIVE, refuse: bool = False
) -> AttachVolume:
    holder = f"holder-{number}"
    return AttachVolume(number.to_bytes(16, "big"), 9, name, 0, mode, holder, refuse)


def run(state: MetaState, command: Command) -> Any:
    return machine.apply(state, encode_command(command))


def snapshot(state: MetaState) -> bytes:
    return b"".join(Capture(state).slices())
