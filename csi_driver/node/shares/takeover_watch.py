"""Shortens the grace period after a takeover, by making this node's NFS clients notice it.

A new server ends its grace period once every client has reclaimed its state, and all writers wait
until then. An idle client would notice only when it next renews its lease. So when the agent
reports a new generation of a mounted share, one statfs is sent. Nothing here is needed for
correctness, and nothing runs while no share is mounted. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import logging

from csi_driver.failures import CsiError
from csi_driver.mounter.client import Mounter, MountError
from csi_driver.node.shares.mounts import owner_of
from curve_py.client.agent import AsyncAgentClient
from curve_py.errors import CurveError

_log = logging.getLogger(__name__)

_POLL_SECONDS = 0.25
_STATFS_SECONDS = 20.0


class TakeoverWatch:
    def __init__(self, agent: AsyncAgentClient, mounter: Mounter) -> None:
        self._agent = agent
        self._mounter = mounter
        self._changed = asyncio.Event()
        self._changed.set()  # an earlier driver may have left mounts
        # By volume id. The kernel has one NFS client for a share, however many mounts use it.
        self._paths: dict[int, str] = {}  # the path of one of its mounts
        self._noticed: dict[int, int] = {}  # the server's generation that was last noticed
        self._asking: dict[int, asyncio.Task[None]] = {}

    def mounts_changed(self) -> None:
        """To be called after a share was mounted or unmounted."""
        self._changed.set()

    async def run(self) -> None:
        """Until cancelled."""
        async with asyncio.TaskGroup() as tasks:
            while True:
                if not self._paths:
                    await self._changed.wait()
                try:
                    await self._look(tasks)
                except (CurveError, CsiError) as error:
                    _log.debug("shares are looked at later", extra={"error": str(error)})
                    self._changed.set()
                await asyncio.sleep(_POLL_SECONDS)

    async def _look(self, tasks: asyncio.TaskGroup) -> None:
        if self._changed.is_set():
            self._changed.clear()
            await self._read_mounts()
        if not self._paths:
            return
        routes = (await self._agent.list()).shares
        generations = {each.volume_id: each.generation for each in routes if each.server_address}
        for share, path in self._paths.items():
            generation = generations.get(share)
            if generation is None or generation == self._noticed.get(share):
                continue
            if share not in self._asking:
                self._asking[share] = tasks.create_task(self._ask(share, path, generation))

    async def _read_mounts(self) -> None:
        paths: dict[int, str] = {}
        for mount in await self._mounter.mounts():
            if handle := owner_of(mount):
                paths.setdefault(handle.volume_id, mount.target)
        self._paths = paths
        self._noticed = {key: number for key, number in self._noticed.items() if key in paths}

    async def _ask(self, share: int, path: str, generation: int) -> None:
        try:
            await self._mounter.ask_nfs_server(path, _STATFS_SECONDS)
        except MountError as error:
            _log.info("a share does not answer", extra={"share": share, "error": error.message})
            if error.kind == "timeout":
                return  # the next look asks again
        finally:
            del self._asking[share]
        self._noticed[share] = generation
