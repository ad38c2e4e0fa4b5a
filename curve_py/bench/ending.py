"""Runs the child processes of a benchmark so that none is left, however the benchmark ends."""

from __future__ import annotations

import contextlib
import shlex
import signal
import subprocess
from collections.abc import Callable, Iterator, Sequence
from typing import Any

from curve_py.base.signals import ENDING_SIGNALS
from curve_py.errors import ConfigError, CurveError, CurveTimeoutError


@contextlib.contextmanager
def child_process(command: Sequence[str], **options: Any) -> Iterator[subprocess.Popen[str]]:
    """A program whose output is piped as text, and which is gone afterwards: killed, unless it
    has ended. `options`: of Popen. Main thread. Raises ConfigError: it cannot be started.
    """
    with contextlib.ExitStack() as stack:
        with _signals_put_off():  # an exception out of Popen() leaves a child that nobody knows of
            try:
                child = subprocess.Popen(
                    command,
                    stdin=subprocess.DEVNULL,
                    stdout=subprocess.PIPE,
                    stderr=subprocess.PIPE,
                    text=True,
                    **options,
                )
            except OSError as error:
                raise ConfigError(f"{command[0]} cannot be started: {error.strerror}.") from None
            stack.enter_context(child)
            stack.callback(child.kill)
        yield child


def run_program(
    command: Sequence[str],
    seconds: float,
    started: Callable[[int], None] = lambda _: None,
    **options: Any,
) -> subprocess.CompletedProcess[str]:
    """A `child_process` to its end; `started` gets its pid. Raises CurveTimeoutError: it has not
    ended within `seconds`.
    """
    with child_process(command, **options) as child:
        started(child.pid)
        try:
            output, errors = child.communicate(timeout=seconds)
        except subprocess.TimeoutExpired:
            raise CurveTimeoutError(
                f"`{shlex.join(command)}` did not end within {seconds:.0f} s."
            ) from None
    return subprocess.CompletedProcess(command, child.returncode, output, errors)


def output_of(command: Sequence[str], seconds: float = 300.0, **options: Any) -> str:
    """Runs a program that must succeed. Raises CurveError with its last lines if it fails."""
    done = run_program(command, seconds, **options)
    if done.returncode != 0:
        said = " | ".join((done.stderr.strip() or done.stdout.strip()).splitlines()[-2:])
        raise CurveError(f"`{shlex.join(command)}` ended with {done.returncode}: {said}")
    return done.stdout


@contextlib.contextmanager
def _signals_put_off() -> Iterator[None]:
    """By handlers, not by the mask: a child would inherit that, and another thread would take the
    signal.
    """
    came: list[int] = []
    before = {
        number: signal.signal(number, lambda number, _: came.append(number))
        for number in (signal.SIGINT, *ENDING_SIGNALS)
        if callable(signal.getsignal(number))
    }
    try:
        yield
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)
        if came:
            signal.raise_signal(came[0])
