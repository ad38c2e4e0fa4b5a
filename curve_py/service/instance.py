"""Tells a service's process apart from a copy that has the same files, host name and addresses.

A process runs at a *place*: the kernel's boot id, and something that only one process can have
during that boot, such as a locked directory. A successor at the same place is therefore never a
copy. The leader of the metaservers judges all other cases (metaserver/service/instances.py).

Owns: `instance.json`, which keeps the last place and the leader's verdict. A service runs also if
that file cannot be read or written. Thread: the asyncio loop; the constructor blocks.
"""

from __future__ import annotations

import asyncio
import contextlib
import hashlib
import json
import logging
import os
import socket
from enum import StrEnum
from pathlib import Path

from curve_py.base import supervisor
from curve_py.base.backoff import jittered
from curve_py.base.files import write_durably
from curve_py.base.types import new_uuid
from curve_py.errors import CurveError
from curve_py.proto import common_pb2 as pb
from curve_py.proto.meta_pb2 import HoldNameRequest, HoldNameResponse
from curve_py.service.crashes import OWN_CRASHES
from curve_py.service.meta_client import AsyncMetaClient

_log = logging.getLogger(__name__)

INSTANCE_FILE = "instance.json"
_RETRY_SECONDS = 1.0
_CALL_SECONDS = 30.0
_ASK_SECONDS = 2.0


class Service(StrEnum):
    METASERVER = "metaserver"
    CHUNKSERVER = "chunkserver"
    AGENT = "agent"
    CSI_NODE = "csi-node"
    SHARE_SERVER = "share-server"
    GATEWAY = "gateway"
    WORKER = "worker"


def boot_id() -> str:
    """Empty where /proc/sys is hidden."""
    try:
        return Path("/proc/sys/kernel/random/boot_id").read_text().strip()
    except OSError:
        return ""


def place_of(path: Path, detail: str = "") -> str:
    """Names the file itself, so that a rename or a bind mount keeps the place."""
    with contextlib.suppress(OSError):
        found = path.stat()
        detail = f"{found.st_dev} {found.st_ino} {detail}"
    return hashlib.sha256(os.fsencode(detail)).hexdigest()[:16]


class Instance:
    """This process, as one of possibly several that run as `service` under `name`."""

    def __init__(
        self, service: Service, name: str, place: str, directory: Path | None, agent_id: str = ""
    ) -> None:
        self.message = pb.ServiceInstance(
            service=service,
            name=name,
            agent_id=agent_id,
            boot_id=boot_id(),
            place=place,
            process_id=new_uuid(),
            hostname=socket.gethostname(),
            pid=os.getpid(),
            crash_count=OWN_CRASHES.in_loop(),
            exit_error=OWN_CRASHES.exit_error(),
        )
        # Whether the directory was copied during this boot, from one that is still there.
        self.is_beside_original = False
        self._path = directory.absolute() / INSTANCE_FILE if directory else None
        self._saved = self._refusal = ""
        if self._path is not None:
            with contextlib.suppress(OSError, ValueError, KeyError, TypeError):
                self._saved = self._path.read_text()
                self._recall(json.loads(self._saved))
        self._save()

    @property
    def is_copy(self) -> bool:
        return self.message.standing == pb.STANDING_COPY

    def attach_to(self, client: AsyncMetaClient) -> asyncio.Task[None]:
        """Names this instance in all calls of `client`. The task keeps the name until cancelled."""
        client.instance = self.message
        return supervisor.keep(self._hold, client)

    async def wait_for_name(self, client: AsyncMetaClient, stop: asyncio.Event) -> None:
        """For a server that must also start while no leader answers, unless it is a known copy."""

        async def ask(address: str) -> HoldNameResponse | None:
            request = HoldNameRequest(header=pb.RequestHeader(instance=self.message))
            with contextlib.suppress(CurveError):
                answer: HoldNameResponse = await client.ask(
                    address, "HoldName", request, _ASK_SECONDS
                )
                return answer
            return None

        while self.message.standing != pb.STANDING_HOLDER and not stop.is_set():
            answers = await asyncio.gather(*map(ask, client.metaservers))
            answer = next(filter(None, answers), None)
            if answer is not None:
                await self._take(answer)
            if not (answer.refusal if answer else self.is_copy):
                return
            await supervisor.wait_for(stop, _RETRY_SECONDS)

    async def _hold(self, client: AsyncMetaClient) -> None:
        while True:
            self.message.crash_count = OWN_CRASHES.in_loop()
            self.message.exit_error = OWN_CRASHES.exit_error()
            try:
                answer = await client.call("HoldName", HoldNameRequest(), _CALL_SECONDS)
            except CurveError:  # the metaservers are away or older; other calls report that
                await asyncio.sleep(jittered(3 * _RETRY_SECONDS))
            else:
                await self._take(answer)
                await asyncio.sleep(answer.again_ms / 1000)

    async def _take(self, answer: HoldNameResponse) -> None:
        if answer.refusal != self._refusal:
            self._refusal = answer.refusal
            if answer.refusal:
                _log.warning(answer.refusal, extra={"remedy": answer.remedy, "file": self._path})
            else:
                _log.info("the metaservers have admitted this process")
        if answer.standing != self.message.standing:
            self.message.standing = answer.standing
            await asyncio.to_thread(self._save)

    def _recall(self, last: dict[str, str]) -> None:
        own = self.message
        is_rebooted = last["boot_id"] != own.boot_id
        is_moved = not is_rebooted and last["place"] != own.place
        self.is_beside_original = is_moved and place_of(Path(last["directory"])) == last["place"]
        if (last["name"], last["agent_id"]) != (own.name, own.agent_id):
            return
        own.MergeFrom(pb.ServiceInstance(standing=last["standing"]))
        if self.is_copy:
            _log.warning(
                "this service was refused as a second copy, and waits for the metaservers' consent",
                extra={"remedy": f"If the original is gone for good, delete {self._path}."},
            )
        elif is_rebooted or is_moved:
            own.standing = pb.STANDING_REBOOTED if is_rebooted else pb.STANDING_MOVED

    def _save(self) -> None:
        if self._path is None:
            return
        own = self.message
        fields = {key: getattr(own, key) for key in ("name", "agent_id", "boot_id", "place")}
        fields |= {"directory": str(self._path.parent), "standing": pb.Standing.Name(own.standing)}
        if (text := json.dumps(fields)) != self._saved:
            try:
                write_durably(self._path, text)
                self._saved = text
            except OSError as error:
                _log.warning("the instance is not recorded", extra={"error": str(error)})
