"""The share server of a cluster directory: started when it is first needed, found again, stopped.

Owns: etc/share-server.toml of the cluster's directory. The server mounts its shares through the
node agent (agent.py), so it starts after the agent and stops before it. It needs root. May block.
"""

from __future__ import annotations

import contextlib
import json
import os
import shutil
import time
from collections.abc import Iterator, Sequence
from pathlib import Path

from curve_py.client import Cluster
from curve_py.client.agent import AgentClient
from curve_py.client.core.attachment import FENCE_SECONDS
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.errors import CurveError, UnsupportedError
from curve_py.linux.distribution import install_remedy
from curve_py.local.agent import LocalAgent, may_make_devices
from curve_py.local.processes import AGENT_SECONDS, SHARE_SERVER, Processes, console_script
from curve_py.local.relocation import check_service_config
from curve_py.local.share_files import ready_file, unmount_shares
from curve_py.parsing.user_files import read_toml
from curve_py.proto.meta_pb2 import UnpublishVolumeRequest

START_SECONDS = 30.0
_STOP_SECONDS = 3  # for moving its shares; on one machine, there is usually no other server
_GANESHA = "ganesha.nfsd"


class LocalShareServer:
    """The share server of one directory of `curve up`."""

    def __init__(self, directory: ClusterDirectory) -> None:
        self._directory = directory
        self._processes = Processes(directory)
        self._config = directory.config_file(SHARE_SERVER)
        self._ready_file = ready_file(directory)

    @property
    def pid(self) -> int | None:
        return self._processes.pid(SHARE_SERVER)

    @property
    def state(self) -> str:
        """up, down; "" when the directory has never had a share server."""
        if self.pid is not None:
            return "up"
        return "down" if self._config.exists() else ""

    @property
    def waits_for(self) -> str:
        """The command that starts a server which is down, if this process lacks the rights."""
        if self.state != "down" or may_make_devices():
            return ""
        return LocalAgent(self._directory).as_user("root", ("up",))

    def ensure(self, *words: str) -> bool:
        """Starts the agent and the server for the command `curve WORDS`, unless the server runs.
        Returns whether it was started. Raises CurveError.
        """
        if self.pid is not None:
            return False
        agent = LocalAgent(self._directory)
        self._check_machine(agent, words)
        agent.ensure(*words).close()
        with self._processes.alone():
            if self.pid is not None:
                return False
            self._start(agent.socket)
        return True

    def start_again(self) -> bool:
        """After a stop, a crash or a reboot, if there was one. Returns whether it was started."""
        return self.state == "down" and may_make_devices() and self.ensure("up")

    def wait_serving(self) -> None:
        """Waits until the shares are served again. Raises CurveError for one that is not."""
        deadline = time.monotonic() + START_SECONDS
        with Cluster.connect(self._directory.path) as cluster:
            for share in cluster.shares().list().shares:
                cluster.shares().wait(share.name, max(1, round(deadline - time.monotonic())))

    def stop(self) -> list[str]:
        """Returns the names of the processes that ran. Raises ConflictError for another user's."""
        if not self.state:
            return []
        agent = LocalAgent(self._directory, own=True)
        if self.pid is not None or agent.is_running:
            agent.check_ours(("down",))
        stopped = self._processes.stop([SHARE_SERVER], AGENT_SECONDS)
        unmount_shares(self._directory)
        return stopped

    @contextlib.contextmanager
    def released(self, name: str, agent: AgentClient) -> Iterator[None]:
        """Keeps this server off the volume during the block, if it is a share that the server has.
        The server cannot give up one share alone, so it stops meanwhile. Raises CurveError.
        """
        was_running = self.pid is not None
        if not (self.state and self._has_share(name, agent.list().node_id)):
            yield
            return
        try:
            self.stop()
            agent.detach(volume_name=name)  # a killed server has left its device
            with Cluster.connect(self._directory.path) as cluster:
                request = UnpublishVolumeRequest(
                    volume_id=cluster.volumes().get(name).volume_id, node_id=agent.list().node_id
                )
                cluster.client.call("UnpublishVolume", request, FENCE_SECONDS)
            yield
        finally:
            if was_running:
                self.ensure("up")

    def _has_share(self, name: str, node_id: str) -> bool:
        with Cluster.connect(self._directory.path) as cluster:
            volume = cluster.volumes().get(name)
        return volume.is_share and any(each.node_id == node_id for each in volume.publications)

    def _check_machine(self, agent: LocalAgent, words: Sequence[str]) -> None:
        """Raises UnsupportedError that names everything which this machine lacks."""
        settings = read_toml(self._config) if self._config.exists() else {}
        usual_names = {settings.get("ganesha", _GANESHA): _GANESHA, "mkfs.xfs": "mkfs.xfs"}
        missing = [program for program in usual_names if not _find_program(program)]
        remedies = []
        if missing:
            remedies.append(install_remedy(*(usual_names[program] for program in missing)))
        if not may_make_devices():
            missing.append("root (CAP_SYS_ADMIN)")
            step = f"run: {agent.as_user('root', words)}"
            if os.geteuid() == 0:
                step = "run the command outside of the container, or in a privileged one."
            remedies.append(f"then {step}" if remedies else f"R{step[1:]}")
        if missing:
            raise UnsupportedError(
                f"A share server cannot start here: it needs {' and '.join(missing)}.",
                "; ".join(remedies),
            )

    def _start(self, agent_socket: Path) -> None:
        is_new = not self._config.exists()
        if is_new:
            self._write_config(agent_socket)
        else:
            check_service_config(self._directory, SHARE_SERVER)
        command = [console_script("curve-share-server"), "--config", str(self._config)]
        try:
            self._processes.start_until_ready(
                SHARE_SERVER, "The share server", command, self._ready_file, START_SECONDS
            )
        except CurveError:
            if is_new:  # `curve up` does not start a server that has never run
                self._config.unlink()
            raise

    def _write_config(self, agent_socket: Path) -> None:
        directory = self._directory
        settings = {
            "secret_file": str(directory.secret_file),
            "metaservers": [each.grpc_address for each in directory.load().metaservers],
            "agent_socket": str(agent_socket),
            "directory": str(directory.path / SHARE_SERVER),
            "ready_file": str(self._ready_file),
            "stop_seconds": _STOP_SECONDS,
            "ganesha": _find_program(_GANESHA) or _GANESHA,  # `sudo curve up` has another PATH
        }
        lines = (f"{key} = {json.dumps(v, ensure_ascii=False)}\n" for key, v in settings.items())
        self._config.write_text("".join(lines))


def _find_program(name: str) -> str | None:
    """Also looks where root's PATH would, because an ordinary user is told to use sudo."""
    found = shutil.which(name)
    if found is None and os.geteuid() != 0:
        found = shutil.which(name, path="/usr/local/sbin:/usr/sbin:/sbin")
    return found and os.path.abspath(found)
