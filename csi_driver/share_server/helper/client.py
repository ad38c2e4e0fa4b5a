"""The share server's side of its helper process: the commands of this package, typed.

Every call raises MountError. Thread: the asyncio loop.
"""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence

from csi_driver.mounter.client import Mounter
from csi_driver.share_server.ganesha_version import GaneshaVersion
from csi_driver.share_server.helper.directories import Project
from csi_driver.share_server.paths import SharePaths
from curve_py.proto.share_pb2 import ShareAssignment

PROGRAM_MODULE = "csi_driver.share_server.helper.process"
# Commands on the volume wait as long as its device does, which the caller watches.
_UNLIMITED = math.inf
_START_SECONDS = 60.0


class Helper(Mounter):
    async def create_home(self, paths: SharePaths, floating_address: str) -> None:
        await self._call("create_home", home=str(paths.home), floating_address=floating_address)

    async def remove_home(self, paths: SharePaths) -> None:
        await self._call("remove_home", home=str(paths.home))

    # --- The volume -----------------------------------------------------------------------------

    async def has_quotas(self) -> bool:
        return bool(await self._call("has_quotas"))

    async def prepare_volume(
        self, paths: SharePaths, admitted: Sequence[str], dead: Sequence[str]
    ) -> list[str]:
        records: list[str] = await self._call(
            "prepare_volume", _UNLIMITED, home=str(paths.home), admitted=[*admitted], dead=[*dead]
        )
        return records

    async def read_clients(self, paths: SharePaths, admitted: Sequence[str]) -> list[str]:
        addresses: list[str] = await self._call(
            "read_clients", _UNLIMITED, home=str(paths.home), admitted=[*admitted]
        )
        return addresses

    async def read_device(self, device: str) -> None:
        await self._call("read_device", _UNLIMITED, device=device)

    async def check_volume(self, paths: SharePaths, device: str) -> None:
        await self._call("check_volume", _UNLIMITED, home=str(paths.home), device=device)

    # --- Ganesha --------------------------------------------------------------------------------

    async def ganesha_version(self, program: str) -> GaneshaVersion:
        return GaneshaVersion.parse(
            await self._call("ganesha_version", _UNLIMITED, program=program, seconds=_START_SECONDS)
        )

    async def start_ganesha(
        self,
        paths: SharePaths,
        program: str,
        share: ShareAssignment,
        device: str,
        epoch: int,
        text: str,
        grace_seconds: int,
    ) -> list[str]:
        corrected: list[str] = await self._call(
            "start_ganesha",
            _UNLIMITED,
            home=str(paths.home),
            program=program,
            share=share.name,
            device=device,
            epoch=epoch,
            configuration=text,
            grace_seconds=grace_seconds,
            seconds=_START_SECONDS,
        )
        return corrected

    async def reload_ganesha(self, paths: SharePaths, text: str, seconds: float) -> None:
        await self._call(
            "reload_ganesha", _UNLIMITED, home=str(paths.home), configuration=text, seconds=seconds
        )

    async def wait_for_ganesha(self, paths: SharePaths) -> str:
        return str(await self._call("wait_for_ganesha", _UNLIMITED, home=str(paths.home)))

    async def kill_ganesha(self, paths: SharePaths, seconds: float) -> bool:
        return bool(await self._call("kill_ganesha", home=str(paths.home), seconds=seconds))

    # --- Directories ----------------------------------------------------------------------------

    async def create_directories(
        self, paths: SharePaths, names: Mapping[int, str]
    ) -> dict[int, str]:
        return dict(
            await self._call(
                "create_directories", _UNLIMITED, home=str(paths.home), names=[*names.items()]
            )
        )

    async def set_limits(self, paths: SharePaths, sizes: Mapping[int, int]) -> None:
        await self._call("set_limits", _UNLIMITED, home=str(paths.home), sizes=[*sizes.items()])

    async def read_projects(self, paths: SharePaths) -> dict[int, Project]:
        rows = await self._call("read_projects", _UNLIMITED, home=str(paths.home))
        return {number: Project(*fields) for number, fields in rows}

    async def remove_directory(
        self, paths: SharePaths, number: int, name: str, seconds: float
    ) -> bool:
        return bool(
            await self._call(
                "remove_directory",
                _UNLIMITED,
                home=str(paths.home),
                number=number,
                name=name,
                seconds=seconds,
            )
        )
