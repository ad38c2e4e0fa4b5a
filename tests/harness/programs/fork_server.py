"""The process that imports Curve once, and forks itself for each request from forking.py.

It runs no code of the product beyond the imports, so it has no thread and no gRPC state that a fork
would break. It exits when its client closes the connection.
"""

from __future__ import annotations

import atexit
import contextlib
import ctypes
import fcntl
import gc
import importlib
import os
import pickle
import resource
import runpy
import signal
import socket
import struct
import sys
import threading
import time
import traceback
from pathlib import Path

from harness.programs import forking
from harness.programs.forking import libc

_PACKAGES = ("curve_py", "metaserver", "chunkserver", "csi_driver", "kube_operator", "node_agent")
# Few forks need these, and each import makes every fork dearer.
_LEFT_OUT = ("curve_py.bench", "curve_py.cli.bench", "kube_operator")
# These start other programs of Curve, so each gets a fork server as its own child.
_PARENTS = {
    "csi_driver.script",
    "csi_driver.share_server.script",
    "curve_py.cli.main",
    "metaserver.entrypoints.script",
    "node_agent.script",
}
_PR_SET_NAME, _PR_SET_MM, _PR_SET_MM_MAP = 15, 35, 14
_CLONE_NEWNS, _MS_REC, _MS_PRIVATE = 0x20000, 0x4000, 0x40000
_REQUEST_BYTES_MAX = 1 << 18
_DESCRIPTORS_MAX = 64
_ALL_DESCRIPTORS = 2**31 - 1

libc.sbrk.restype = libc.malloc.restype = ctypes.c_void_p


def _import_everything():
    gc.disable()
    for package in _PACKAGES:
        root = Path(importlib.import_module(package).__file__).parent
        for file in sorted(root.rglob("[a-z]*.py")):
            name = ".".join(file.relative_to(root.parent).with_suffix("").parts)
            if not name.startswith(_LEFT_OUT):
                importlib.import_module(name)
    gc.freeze()
    gc.enable()
    assert len(os.listdir("/proc/self/task")) == 1, "an import has started a thread"


def _serve(connection):
    """Never returns. The new process answers with its id, or not at all if the kernel refuses."""
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    while (request := socket.recv_fds(connection, _REQUEST_BYTES_MAX, _DESCRIPTORS_MAX))[0]:
        start, descriptors = pickle.loads(request[0]), request[1]
        if (middle := os.fork()) == 0:
            try:
                if os.fork() == 0:
                    connection.close()
                    _become(start, *descriptors)
            finally:
                os._exit(1)
        os.waitpid(middle, 0)  # the answer must not end before the client is the parent
        for each in descriptors:
            os.close(each)
    os._exit(0)


def _enter(surroundings, namespaces):
    for kind, wanted in zip(forking.NAMESPACES, namespaces, strict=True):
        if not os.path.samestat(os.fstat(wanted), os.stat(f"/proc/self/ns/{kind}")):
            _check(libc.setns(wanted, 0))
    if surroundings.has_private_mounts:
        _check(libc.unshare(_CLONE_NEWNS))
        _check(libc.mount(None, b"/", None, _MS_REC | _MS_PRIVATE, None))
    if surroundings.group_id is not None:
        os.setgid(surroundings.group_id)
    os.environ.clear()
    os.environ.update(surroundings.environment)
    time.tzset()


def _become(start, answer, network, mounts, *descriptors):
    """Does to this process what `subprocess` and a new interpreter would, and runs the program."""
    _enter(start.surroundings, (network, mounts))
    if start.process_group is None:
        os.setsid()
    else:
        os.setpgid(0, start.process_group)
    for kind, limit in zip(forking.LIMITS, start.limits, strict=True):
        resource.setrlimit(kind, limit)
    os.umask(start.umask)
    last = max(start.descriptors) + 1
    _keep_only({**dict(zip(start.descriptors, descriptors, strict=True)), last: answer})
    if start.module in _PARENTS:
        _start_own_server()
    os.chdir(start.directory)
    _show_in_proc(start)
    signal.signal(signal.SIGINT, signal.default_int_handler)
    os.write(last, str(os.getpid()).encode())
    os.close(last)
    _exit(_run(start))


def _check(result):
    if result != 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def _keep_only(descriptors):
    """Gives each descriptor the number that is its key, and closes all others."""
    above = max(descriptors) + 1
    copies = {number: fcntl.fcntl(old, fcntl.F_DUPFD, above) for number, old in descriptors.items()}
    os.closerange(0, above)
    for number, copy in copies.items():
        os.dup2(copy, number)
    os.closerange(above, _ALL_DESCRIPTORS)


def _start_own_server():
    ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
    if os.fork() == 0:
        ours.close()
        nothing = os.open(os.devnull, os.O_RDWR)
        _keep_only({0: nothing, 1: nothing, 2: nothing, 3: theirs.detach()})
        _serve(socket.socket(fileno=3))
    theirs.close()
    forking.enable(ours)


def _show_in_proc(start):
    """The product finds its processes by their command lines, and tools/test by their variables."""
    variables = [f"{key}={value}" for key, value in os.environ.items()]
    areas = []
    for words in (start.command, variables):
        text = b"".join(os.fsencode(word) + b"\0" for word in words)
        address = libc.malloc(len(text))
        ctypes.memmove(address, text, len(text))
        areas += [address, address + len(text)]
    # struct prctl_mm_map. The other addresses stay as they are; proc_pid_stat(5) numbers them.
    stat = dict(enumerate(Path("/proc/self/stat").read_text().rpartition(")")[2].split(), 3))
    segments = [int(stat[number]) for number in (26, 27, 45, 46, 47)]
    layout = struct.pack("12QIi", *segments, libc.sbrk(0), int(stat[28]), *areas, 0, 0, -1)
    _check(libc.prctl(_PR_SET_MM, _PR_SET_MM_MAP, layout, len(layout), 0))
    libc.prctl(_PR_SET_NAME, os.fsencode(Path(start.script or sys.executable).name), 0, 0, 0)


def _run(start):
    """Returns the program's exit code."""
    for number, name in enumerate(("stdin", "stdout", "stderr")):
        old = getattr(sys, name)
        buffering = 1 if name == "stderr" else -1
        new = os.fdopen(number, old.mode, buffering, old.encoding, old.errors, closefd=False)
        setattr(sys, name, new)
    sys.argv = [start.script, *start.arguments]
    try:
        if start.script:
            sys.exit(importlib.import_module(start.module).main())
        sys.modules.pop(start.module, None)
        runpy.run_module(start.module, run_name="__main__", alter_sys=True)
    except SystemExit as end:
        if isinstance(end.code, int | None):
            return end.code or 0
        print(end.code, file=sys.stderr)
        return 1
    except BaseException:
        traceback.print_exc()
        return 1
    return 0


def _exit(code):
    """Exits as Python does, but without taking all the modules apart."""
    threading._shutdown()
    atexit._run_exitfuncs()
    for stream in (sys.stdout, sys.stderr):
        with contextlib.suppress(OSError, ValueError):
            stream.flush()
    os._exit(code)


if __name__ == "__main__":
    _import_everything()
    _serve(socket.socket(fileno=os.dup(0)))
