"""The node agent of a cluster directory: started when it is first needed, found again, stopped.

Owns: etc/agent.toml and the directory agent/ of the cluster's directory. Another agent (of a unit
file, of Kubernetes) is named by its socket, and is left alone. An agent whose holder was killed
("unattended") serves on, but has no successor when it ends: it is used while it has devices, and
another takes its place when it has none; so does one that was started without the rights that
devices need. Only its user, and root, may ask an agent anything. May block.
"""

from __future__ import annotations

import contextlib
import json
import os
import pwd
from collections.abc import Sequence
from pathlib import Path

from curve_py.access.credential import Credential
from curve_py.base.command_text import command_text
from curve_py.base.files import write_durably
from curve_py.client.agent import AgentClient
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.client.discovery.host_layout import Layout
from curve_py.client.discovery.resolve import (
    chosen_agent_socket,
    given_credential,
    given_key_file,
    is_in_file,
)
from curve_py.errors import (
    ConflictError,
    CurveError,
    CurveTimeoutError,
    InvalidError,
    UnavailableError,
    UnsupportedError,
)
from curve_py.local.borrowed_rights import SECRET_IDENTITY, check_may_direct, identity
from curve_py.local.processes import AGENT, AGENT_SECONDS, STOP_SECONDS, Processes, console_script
from curve_py.local.relocation import check_service_config
from curve_py.local.settings_files import read_settings, with_key
from curve_py.local.siblings import find_host_agent, find_siblings, record_cluster_id
from curve_py.parsing.user_files import expand_home, read_toml
from curve_py.service import memory

ENV_SOCKET = "CURVE_AGENT"
START_SECONDS = 30.0
_SOCKET_PATH_BYTES_MAX = 107
_ANSWER_SECONDS = 2.0
_WORKER_MODULE = b"node_agent.worker"


class LocalAgent:
    """The agent that the command talks to; `own`: the directory's, whatever CURVE_AGENT says."""

    def __init__(self, directory: ClusterDirectory, *, own: bool = False) -> None:
        given = "" if own else os.environ.get(ENV_SOCKET, chosen_agent_socket())
        if not (own or given or LocalAgent(directory, own=True).is_running):
            # The agent of the same cluster may have been started with another list of metaservers.
            if sibling := next(find_siblings(directory, _has_devices), None):
                directory = sibling
            elif may_make_devices():  # a host of the cluster gets no second agent
                given = find_host_agent(directory)
        self._directory = directory
        self._processes = Processes(directory)
        self._foreign = bool(given)
        self.socket = expand_home(given) if given else directory.path / "agent" / "agent.sock"

    @property
    def is_running(self) -> bool:
        return self._foreign or self.pid is not None

    @property
    def pid(self) -> int | None:
        """The pid of the agent's holder, or of a worker that has lost its holder. It is None if no
        agent runs or the pid is unknown.
        """
        if self._foreign:
            return None
        return self._processes.pid(AGENT) or self._worker_pid()

    @property
    def state(self) -> str:
        """up, unattended, down; "" when no agent belongs to the directory."""
        if self._foreign:
            try:
                with AgentClient(self.socket) as agent:
                    agent.list(seconds=_ANSWER_SECONDS)
            except CurveError:
                return "down"
            return "up"
        if self.pid is not None:
            return "unattended" if self.pid == self._worker_pid() else "up"
        return "down" if self._directory.config_file(AGENT).exists() else ""

    def client(self, *words: str) -> AgentClient:
        """Returns a client of the running agent, for the command `curve WORDS`.

        Raises UnavailableError if no agent runs, and ConflictError if it belongs to another user.
        """
        if not self.is_running:
            raise UnavailableError(
                f"No node agent runs for {self._directory.path}.",
                "It is started by: curve volume attach NAME",
            )
        self.check_ours(words)
        return AgentClient(self.socket)

    def check_key(self, volume: str) -> None:
        """Comes before a request that attaches or detaches the volume. Raises CurveError if the
        running agent would do for the command what the command's key may not.
        """
        given = given_credential()
        if given is None or self._has_key(given):
            return
        with AgentClient(self.socket) as agent:
            node_id = agent.list().node_id
        check_may_direct(self._directory, volume, node_id)

    def _has_key(self, given: Credential) -> bool:
        """Whether the agent has no rights beyond this credential. It needs no metaserver."""
        if identity(given) == SECRET_IDENTITY:
            return True
        config = self._directory.config_file(AGENT)
        if self._foreign:
            if self.socket.parent != Layout().agent_dir:
                return False
            config = Layout().settings_file(AGENT)
        try:
            return is_in_file(given, expand_home(read_toml(config)["secret_file"]))
        except (CurveError, KeyError, TypeError):
            return False

    def ensure(self, *words: str) -> AgentClient:
        """The same, started if there is none. Raises CurveError."""
        with self._alone():
            self._ensure(words)
        return self.client(*words)

    def _ensure(self, words: Sequence[str]) -> None:
        self._end_useless()
        if not self._foreign and not may_make_devices(self.pid):
            remedy = f"Run: {self.as_user('root', words)}"
            if os.geteuid() == 0:
                remedy = "Run it outside of the container, or in a privileged one."
            raise UnsupportedError("Block devices need root: CAP_SYS_ADMIN is missing.", remedy)
        if not self.is_running:
            self._start()

    def start_again(self) -> bool:
        """After a crash or a reboot, if there was one. Returns whether it was started."""
        with self._alone():
            return self._start_again()

    def _alone(self) -> contextlib.AbstractContextManager[None]:
        return contextlib.nullcontext() if self._foreign else self._processes.alone()

    def _start_again(self) -> bool:
        if self.is_running and not self._is_ours:
            return False
        self._end_useless()
        if self.is_running or self.waits_for:
            return False
        if not self._directory.config_file(AGENT).exists() or self._is_too_deep:  # it has never run
            return False
        self._start()
        return True

    @property
    def waits_for(self) -> str:
        """The command that starts an agent which is down, where this process has not the rights."""
        if self.state != "down" or self._foreign or may_make_devices():
            return ""
        return self.as_user("root", ("volume", "attach", "NAME"))

    def stop(self) -> list[str]:
        """Takes its devices away and ends it. Returns who ran. Raises ConflictError, and leaves it
        running, while a device is open, or when it is another user's.
        """
        if self._foreign or not self.is_running:
            return []
        self.check_ours(("down",))
        # One that does not answer is ended all the same, and so is a device that waits for the
        # cluster: the next one may be in use.
        unanswered = contextlib.suppress(UnavailableError, CurveTimeoutError)
        with unanswered, self.client() as agent:
            for device in agent.list().devices:
                with unanswered:
                    agent.detach(volume_id=device.volume_id, stays_persistent=True)
        with self._alone():
            return self._end(AGENT_SECONDS)

    def _end(self, seconds: float = STOP_SECONDS) -> list[str]:
        """The caller is alone: otherwise a missing record may be of a holder that just starts."""
        if self._processes.pid(AGENT) is None and (worker := self._worker_pid()) is not None:
            self._processes.record(AGENT, worker)
        return self._processes.stop([AGENT], seconds)

    def _worker_pid(self) -> int | None:
        """Reads the worker's pid from the file that the worker locks."""
        try:
            pid = int((self.socket.parent / "lock").read_text())
            command = Path(f"/proc/{pid}/cmdline").read_bytes()
        except (OSError, ValueError):
            return None
        is_worker = _WORKER_MODULE in command.split(b"\0")
        return pid if is_worker and self._processes.is_own(pid) else None

    @property
    def _owner(self) -> int:
        """Returns the user who may call the agent. The kernel denies other users its socket or the
        socket's folder.
        """
        try:
            return self.socket.stat().st_uid
        except PermissionError:
            return self.socket.parent.stat().st_uid
        except FileNotFoundError:  # it has just been started, or is gone
            return os.geteuid()

    @property
    def _is_ours(self) -> bool:
        return os.geteuid() in (0, self._owner)

    def check_ours(self, words: Sequence[str]) -> None:
        """Raises ConflictError that names process, user and command."""
        if self._is_ours:
            return
        try:
            user = pwd.getpwuid(self._owner).pw_name
        except KeyError:
            user = f"#{self._owner}"
        process = f"process {self.pid}" if self.pid else str(self.socket)
        raise ConflictError(
            f"The node agent ({process}) belongs to {user}, who alone may use it.",
            f"Run: {self.as_user(user, words)}",
        )

    def as_user(self, user: str, words: Sequence[str]) -> str:
        """The command line for another user, who has neither our PATH nor our home."""
        sudo = ["sudo"] if user == "root" else ["sudo", "-u", user]
        place = ["--dir", str(self._directory.path)]
        given = given_credential()
        if given and given.path and words[0] not in ("up", "down"):
            place += ["--secret", str(given.path)]
        if self._foreign:
            sudo.append(f"{ENV_SOCKET}={self.socket}")
        return command_text("{}", [*sudo, console_script("curve"), *words, *place])

    def _end_useless(self) -> None:
        """One that has no devices, and a successor that can do more."""
        if self._foreign or self.pid is None:
            return
        has_no_rights = may_make_devices() and not may_make_devices(self.pid)
        if self.state != "unattended" and not has_no_rights:
            return
        with self.client() as agent:
            if not agent.list().devices:
                self._end()

    @property
    def _is_too_deep(self) -> bool:
        """Its socket's path is longer than the kernel takes."""
        return len(os.fsencode(self.socket)) > _SOCKET_PATH_BYTES_MAX

    def _start(self) -> None:
        description = self._directory.load()
        if self._is_too_deep:
            raise InvalidError(
                f"The socket path {self.socket} is longer than {_SOCKET_PATH_BYTES_MAX} bytes.",
                "Use a cluster in a directory with a shorter path for devices.",
            )
        config = self._directory.config_file(AGENT)
        # The agent of `curve up` is one of the directory's services, and has their secret.
        key_file = given_key_file() if description.elsewhere else None
        is_new = not config.exists()
        if not is_new:
            check_service_config(self._directory, AGENT)
            if key_file:
                text = with_key(config, read_settings(config), "secret_file", str(key_file))
                write_durably(config, text)
        if is_new:
            addresses = [metaserver.grpc_address for metaserver in description.metaservers]
            config.write_text(
                f"secret_file = {json.dumps(str(key_file or self._directory.secret_file))}\n"
                f"directory = {json.dumps(str(self.socket.parent))}\n"
                f"metaservers = {json.dumps(addresses)}\n"
            )
        command = [console_script("curve-agent"), "--config", str(config)]
        try:
            self._processes.start_until_ready(
                AGENT, "The node agent", command, self.socket, START_SECONDS
            )
        except CurveError:
            if is_new:  # one that has never run is not started again by `curve up`
                config.unlink()
            raise
        record_cluster_id(self._directory)


def _has_devices(directory: ClusterDirectory) -> bool:
    try:
        with LocalAgent(directory, own=True).client() as agent:
            return bool(agent.list(seconds=_ANSWER_SECONDS).devices)
    except CurveError:
        return False


def may_make_devices(pid: int | None = None) -> bool:
    """Whether the process may create devices. It is assumed to if its rights cannot be read."""
    try:
        return memory.may_make_devices(pid)
    except OSError:
        return True
