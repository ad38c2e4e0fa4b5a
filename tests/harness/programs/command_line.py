"""Runs the `curve` command inside the test's process, where it costs a few milliseconds."""

from __future__ import annotations

import asyncio
import contextlib
import gc
import os
import signal
import subprocess
import sys
import tempfile
import threading
from unittest import mock

from curve_py.cli.main import main
from curve_py.local.processes import console_script

# These handle signals, or start services that must outlive the command.
_NEED_A_PROCESS = (
    *("up", "init", "join", "upgrade", "bench", "internal", "host move", "disk"),
    *("volume attach", "volume export", "share create", "metaserver", "metadata restore"),
)


def run_curve(*arguments, variables=None, prefix=(), seconds=150.0):
    """Returns what `subprocess.run` would. `variables` are added to the environment.

    The standard streams and the environment belong to the whole process, so a command from another
    thread gets a process of its own. So does one with a `prefix`, which is a program that runs it.
    """
    words = [str(each) for each in arguments]
    variables = {key: str(value) for key, value in (variables or {}).items()}
    is_main = threading.current_thread() is threading.main_thread()
    needs_process = prefix or " ".join(words).startswith(_NEED_A_PROCESS)
    if is_main and not needs_process and asyncio._get_running_loop() is None:
        return _run_here(words, variables, seconds)
    return subprocess.run(
        [*prefix, console_script("curve"), *words],
        env=os.environ | variables,
        cwd="/",
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=seconds,
        check=False,
    )


def _run_here(words, variables, seconds):
    command = ["curve", *words]
    with (
        open(os.devnull) as stdin,
        tempfile.TemporaryFile("w+") as stdout,
        tempfile.TemporaryFile("w+") as stderr,
        mock.patch.multiple(sys, argv=command, stdin=stdin, stdout=stdout, stderr=stderr),
        _environment(variables),
        _time_limit(command, seconds),
    ):
        code = main()
        gc.unfreeze()  # the command expects to exit soon, and has frozen the test's garbage too
        stdout.seek(0)
        stderr.seek(0)
        return subprocess.CompletedProcess(command, code, stdout.read(), stderr.read())


@contextlib.contextmanager
def _environment(variables):
    """Unlike `mock.patch.dict`, this never empties the environment under other threads."""
    before = dict(os.environ)
    os.environ.update(variables)
    try:
        yield
    finally:
        for key, _ in os.environ.items() - before.items():
            if key in before:
                os.environ[key] = before[key]
            else:
                del os.environ[key]


@contextlib.contextmanager
def _time_limit(command, seconds):
    def expire(*_):
        raise subprocess.TimeoutExpired(command, seconds)

    if signal.getitimer(signal.ITIMER_REAL)[0]:  # the test has set a limit of its own
        yield
        return
    handler = signal.signal(signal.SIGALRM, expire)
    signal.setitimer(signal.ITIMER_REAL, seconds)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)
        signal.signal(signal.SIGALRM, handler)
