"""The ledger: a committed text file with the latest result of each part, one on a line.

Several runs may write it at once, and a commit may read it at any time, so a writer locks its
folder and replaces the whole file.
"""

from __future__ import annotations

import fcntl
import os
from collections.abc import Callable, Collection
from dataclasses import dataclass
from pathlib import Path

from slow_tests import RefusedError

_HEADER = """\
# The latest result of each part of the slow tests. Only tools/test writes this file; commit it.
# part result ended version commit digest seconds
"""


@dataclass(frozen=True)
class Result:
    part: str
    has_passed: bool
    ended: str  # ISO 8601 in UTC, so that the text sorts as the time does
    version: str  # the version under development in the commit
    commit: str
    digest: str  # of the files that the part covers
    seconds: int

    def __str__(self) -> str:
        word = "passed" if self.has_passed else "failed"
        fields = word, self.ended, self.version, self.commit, self.digest, str(self.seconds)
        return f"{self.part:<52} {' '.join(fields)}"


class Ledger:
    def __init__(self, folder: Path) -> None:
        self._path = folder / "ledger.txt"

    def read(self) -> dict[str, Result]:
        """Of several lines for one part, as a merge leaves them, a failure or the latest counts."""
        lines = self._path.read_text().splitlines() if self._path.exists() else []
        results = []
        for number, line in enumerate(lines, 1):
            match line.split():
                case [] | ["#", *_]:
                    pass
                case [
                    part,
                    "passed" | "failed" as word,
                    ended,
                    version,
                    commit,
                    digest,
                    seconds,
                ] if seconds.isdecimal():
                    has_passed = word == "passed"
                    results.append(
                        Result(part, has_passed, ended, version, commit, digest, int(seconds))
                    )
                case _:
                    raise RefusedError(
                        f"line {number} of {self._path} is not a result. "
                        "Restore the file with git; only tools/test may write it."
                    )
        results.sort(key=lambda each: (not each.has_passed, each.ended))
        return {each.part: each for each in results}

    def record(self, result: Result) -> None:
        self._change(lambda results: {**results, result.part: result})

    def keep_only(self, parts: Collection[str]) -> None:
        self._change(lambda results: {name: results[name] for name in results if name in parts})

    def _change(self, change: Callable[[dict[str, Result]], dict[str, Result]]) -> None:
        self._path.parent.mkdir(parents=True, exist_ok=True)
        folder = os.open(self._path.parent, os.O_RDONLY)
        try:
            fcntl.flock(folder, fcntl.LOCK_EX)
            results = change(self.read())
            new = self._path.with_suffix(".new")
            new.write_text(_HEADER + "".join(f"{results[name]}\n" for name in sorted(results)))
            new.replace(self._path)
        finally:
            os.close(folder)
