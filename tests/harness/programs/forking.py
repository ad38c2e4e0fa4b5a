"""Makes `subprocess` start Curve's programs as forks of a process that has imported them.

Imports are most of what a short-lived server costs. After `enable`, this process hands each start
of such a program to a fork server (fork_server.py). The result is an ordinary child process with
the requested command line, environment and descriptors, so neither tests nor the product need to
know. A start that the fork server cannot imitate exactly is executed as usual.
"""

from __future__ import annotations

import contextlib
import ctypes
import functools
import inspect
import os
import pickle
import re
import resource
import socket
import subprocess
import sys
import threading
from dataclasses import dataclass
from pathlib import Path

from harness.paths import TESTS, module_command

SCRIPTS = {
    "curve": "curve_py.cli.main",
    "curve-agent": "node_agent.script",
    "curve-chunkserver": "chunkserver.script",
    "curve-csi": "csi_driver.script",
    "curve-exporter": "curve_py.programs.exporter.script",
    "curve-gateway": "curve_py.programs.gateway.script",
    "curve-metaserver": "metaserver.entrypoints.script",
    "curve-share-server": "csi_driver.share_server.script",
    "curve-worker": "curve_py.programs.worker.script",
}
MODULES = {
    "csi_driver.mounter.process",
    "csi_driver.share_server.helper.process",
    "curve_py.cli.main",
    "curve_py.programs.worker.child",
    "harness.loads.load_client",
    "node_agent.worker",
}
NAMESPACES = ("net", "mnt")
LIMITS = [getattr(resource, name) for name in dir(resource) if name.startswith("RLIMIT_")]

_SERVER = "harness.programs.fork_server"
_PR_SET_CHILD_SUBREAPER = 36
_READ_AT_START = re.compile(r"PYTHON(?!SAFEPATH|PATH)|LD_|LANG|LC_|GRPC_|OPENSSL_|MALLOC_")
_PRIVILEGES = re.compile(r"^(?:[UG]id|Cap\w+|Seccomp\w*|Cpus_allowed):.*", re.MULTILINE)
_UNSUPPORTED = ("executable", "preexec_fn", "shell", "uid", "gid", "gids")

libc = ctypes.CDLL(None, use_errno=True)
_execute = subprocess.Popen._execute_child
_signature = inspect.signature(_execute)


@dataclass
class Surroundings:
    """What a prefix such as `env` or `nsenter` can change for a program."""

    environment: dict[str, str]
    namespaces: dict[str, str]  # paths, by kind
    has_private_mounts: bool = False
    group_id: int | None = None


@dataclass
class Start:
    """A request to the fork server. It comes with these descriptors: a pipe for the answer, the
    network and mount namespaces, and those that the new process keeps.
    """

    command: list[str]  # as /proc shows it
    module: str
    script: str  # empty for `python -m`
    arguments: list[str]
    surroundings: Surroundings
    directory: str
    descriptors: list[int]  # their numbers in the new process
    process_group: int | None  # None asks for a new session
    umask: int
    limits: list[tuple[int, int]]


def enable(connection=None):
    """Without a connection to a fork server, the first program that is started creates one."""
    if os.environ.get("TEST_FORKS") != "0":
        client = _Client(connection)
        subprocess.Popen._execute_child = lambda *arguments: client.execute(*arguments)


@contextlib.contextmanager
def disabled():
    """For tests of how a program starts or exits."""
    before, subprocess.Popen._execute_child = subprocess.Popen._execute_child, _execute
    try:
        yield
    finally:
        subprocess.Popen._execute_child = before


def children_of(pid):
    """The children of a process, without its fork server."""
    found = []
    for children in Path(f"/proc/{pid}/task").glob("*/children"):
        for child in _read(children).split():
            if _SERVER not in _read(Path("/proc", child, "cmdline"), gone=_SERVER):
                found.append(int(child))
    return found


def _read(path, gone=""):
    try:
        return path.read_text(errors="replace")
    except (FileNotFoundError, ProcessLookupError):
        return gone


class _Client:
    def __init__(self, connection):
        if connection is not None:
            self._connection = connection
        self._environment = dict(os.environ)
        self._inherited = _inherited(self._environment)
        self._lock = threading.Lock()

    @functools.cached_property
    def _connection(self):
        ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
        with theirs:
            self._server = subprocess.Popen(
                module_command(_SERVER),
                stdin=theirs,
                stdout=subprocess.DEVNULL,
                env=self._environment,
                cwd="/",
            )
        return ours

    def execute(self, process, *arguments):
        """Takes the place of `Popen._execute_child`."""
        given = _signature.bind(process, *arguments).arguments
        if not (pid := self._fork(given)):
            return _execute(process, *arguments)
        process.pid, process._child_created = pid, True
        pipes = [given[pipe + end] for pipe in ("p2c", "c2p", "err") for end in ("read", "write")]
        return process._close_pipe_fds(*pipes)

    def _fork(self, given):
        """Returns the new process's id, or 0 if the program has to be executed."""
        if not isinstance(given["args"], list | tuple) or any(given[key] for key in _UNSUPPORTED):
            return 0
        variables = os.environ if given["env"] is None else given["env"]
        environment = {os.fsdecode(key): os.fsdecode(value) for key, value in variables.items()}
        namespaces = {kind: f"/proc/thread-self/ns/{kind}" for kind in NAMESPACES}
        surroundings = Surroundings(environment, namespaces)
        program = _program(_unwrap([os.fsdecode(word) for word in given["args"]], surroundings))
        if program is None or _inherited(environment) != self._inherited:
            return 0
        standard = enumerate(given[key] for key in ("p2cread", "c2pwrite", "errwrite"))
        descriptors = {number: number if ours == -1 else ours for number, ours in standard}
        descriptors |= {number: number for number in given["pass_fds"]}
        group = os.getpgrp() if given["process_group"] == -1 else given["process_group"]
        umask = int(re.search(r"Umask:\s+(\d+)", _own("status"))[1], 8)
        start = Start(
            *program,
            surroundings=surroundings,
            directory=os.path.abspath(given["cwd"] or "."),
            descriptors=list(descriptors),
            process_group=None if given["start_new_session"] else group,
            umask=umask if given["umask"] == -1 else given["umask"],
            limits=[resource.getrlimit(each) for each in LIMITS],
        )
        with self._lock, contextlib.ExitStack() as stack:
            entered = [stack.enter_context(open(path)).fileno() for path in namespaces.values()]
            return self._ask(pickle.dumps(start), [*entered, *descriptors.values()])

    def _ask(self, request, descriptors):
        # The fork server makes the new process an orphan, which the kernel gives to this one.
        libc.prctl(_PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
        reading, writing = os.pipe()
        try:
            with open(reading) as answer:
                with open(writing, "w"):
                    socket.send_fds(self._connection, [request], [writing, *descriptors])
                return int(answer.read() or 0)
        finally:
            libc.prctl(_PR_SET_CHILD_SUBREAPER, 0, 0, 0, 0)


def _own(name):
    return Path("/proc/thread-self", name).read_text()


def _inherited(environment):
    """What a fork gets from the fork server, although a child would get it from its parent."""
    return (
        os.getpid(),
        _own("cgroup"),
        _PRIVILEGES.findall(_own("status")),
        {key: value for key, value in environment.items() if _READ_AT_START.match(key)},
        set(environment.get("PYTHONPATH", "").split(os.pathsep)) - {"", str(TESTS)},
    )


def _unwrap(words, surroundings):
    """Applies the harness's usual prefixes to `surroundings`, and returns the other words."""
    namespaces = surroundings.namespaces
    while True:
        match words:
            case ["env", setting, *rest] if re.match(r"\w+=", setting):
                surroundings.environment.update([setting.split("=", 1)])
                words = ["env", *rest]
            case ["env", *rest]:
                words = rest
            case ["nsenter", network, "--", *rest] if network.startswith("--net="):
                namespaces["net"], words = network.removeprefix("--net="), rest
            case ["nsenter", "--mount", "--net", target, "--", *rest]:
                for kind in NAMESPACES:
                    namespaces[kind] = f"/proc/{target.removeprefix('--target=')}/ns/{kind}"
                words = rest
            case ["unshare", "--mount", "--propagation", "private", *rest]:
                surroundings.has_private_mounts, words = True, rest
            case ["setpriv", group, "--keep-groups", *rest] if group.startswith("--regid="):
                surroundings.group_id, words = int(group.removeprefix("--regid=")), rest
            case _:
                return words


def _program(words):
    """Returns the first four fields of `Start`, or None for a program that is not forked."""
    match words:
        case [sys.executable, "-m", module, *rest] | [sys.executable, "-P", "-m", module, *rest]:
            return (words, module, "", rest) if module in MODULES else None
        case [script, *rest] if Path(script).parent == Path(sys.executable).parent:
            module = SCRIPTS.get(Path(script).name)
            return module and ([sys.executable, *words], module, script, rest)
    return None
