"""Runs `curve ... --json`, which keeps gRPC and native code out of a process that may use eventlet.

Invariants: no shell reads an argument; no value can be taken for an option; every command ends,
even if Cinder dies first. Any thread.
"""

from __future__ import annotations

import json
import os
import subprocess
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

Fields = dict[str, Any]  # an object of the JSON output

_TIMED_OUT = 124  # the exit code of timeout(1)


class CurveError(Exception):
    """A failure with one of Curve's error kinds, its cause, and a remedy for the operator."""

    def __init__(self, kind: str, message: str, remedy: str = "") -> None:
        super().__init__(f"{message} {remedy}".strip())
        self.kind = kind
        self.message = message


@dataclass(frozen=True)
class Command:
    metaservers: Sequence[str]
    key_file: str
    program: str = "curve"
    seconds: int = 120

    def run(self, verb: str, *arguments: str, seconds: int = 0, **options: object) -> Fields:
        """Blocks, and raises CurveError. An option that is True becomes a flag."""
        seconds = seconds or self.seconds
        options |= {"metaservers": ",".join(self.metaservers), "secret": self.key_file}
        line = [self.program, *verb.split(), "--json", *_option_words(options), "--", *arguments]
        done = subprocess.run(
            ["timeout", "--foreground", "--kill-after=5", str(seconds), *line],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            env={k: v for k, v in os.environ.items() if not k.startswith(("CURVE_", "PYTHON"))},
        )
        if done.returncode == _TIMED_OUT:
            raise CurveError(
                "timeout",
                f"`curve {verb}` did not finish in {seconds} s, and may still take effect.",
                "See: curve health",
            )
        try:
            answer: Fields = json.loads(done.stdout)
        except ValueError:
            said = done.stderr.decode(errors="replace").strip()[-500:]
            raise CurveError(
                "internal",
                f"`curve {verb}` ended with status {done.returncode} and no answer.",
                f"Check that curve_command names Curve 0.7.0 or later. {said}",
            ) from None
        if done.returncode:
            error = answer["error"]
            raise CurveError(error["kind"], error["message"], error["remedy"])
        return answer

    def find(self, noun: str, name: str) -> Fields | None:
        """The answer of `curve NOUN show NAME`, or None if there is no such thing."""
        try:
            return self.run(f"{noun} show", name)
        except CurveError as error:
            if error.kind != "not_found":
                raise
        return None


def _option_words(options: dict[str, object]) -> list[str]:
    words = []
    for name, value in options.items():
        flag = "--" + name.replace("_", "-")
        words.append(flag if value is True else f"{flag}={value}")
    return words
