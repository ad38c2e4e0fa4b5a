"""The system tests that CI runs, as tests/in-ci.txt lists them with their seconds.

A system test that is not listed belongs to a slow part. CI therefore grows only by a decision, and
a unit test holds the sum of the seconds to SECONDS_MAX.
"""

from __future__ import annotations

import math
import re
from collections import Counter
from dataclasses import dataclass
from pathlib import Path
from xml.etree import ElementTree

from slow_tests import RefusedError

# Six workers need about a sixth of this. The builds, the other stages and lint take the rest of
# CI's 25 minutes.
SECONDS_MAX = 4000

_LINE = re.compile(r" *(\d+) +(tests/\S+\.py(::\w+)?) *")


@dataclass(frozen=True)
class Line:
    number: int  # from 0
    seconds: int
    test: str  # a file, or FILE::FUNCTION

    @property
    def file(self) -> str:
        return self.test.partition("::")[0]


class CiChoice:
    def __init__(self, root: Path) -> None:
        self._path = root / "tests/in-ci.txt"
        self._texts = self._path.read_text("utf-8-sig").splitlines()
        self.lines: list[Line] = []
        for number, text in enumerate(self._texts):
            if found := _LINE.fullmatch(text):
                self.lines.append(Line(number, int(found[1]), found[2]))
            elif text.strip() and not text.lstrip().startswith("#"):
                raise RefusedError(
                    f"line {number + 1} of {self._path} is wrong. "
                    "Write the seconds, and then tests/FILE.py or tests/FILE.py::FUNCTION."
                )

    def longest_first(self, folders: list[str]) -> list[str]:
        """pytest's arguments. A worker takes a whole file, and no long one should start last."""
        prefixes = tuple(f"tests/{folder}/" for folder in folders)
        lines = [line for line in self.lines if line.test.startswith(prefixes)]
        if not lines:
            raise RefusedError(f"{self._path} lists no test of {' or '.join(folders)}; add one")
        seconds: Counter[str] = Counter()
        for line in lines:
            seconds[line.file] += line.seconds
        return [line.test for line in sorted(lines, key=lambda line: -seconds[line.file])]

    def record_seconds(self, report: Path) -> None:
        """Takes them from a JUnit report. A line whose tests have not run keeps its number."""
        seconds: dict[str, float] = {}
        for case in ElementTree.parse(report).iter("testcase"):
            file = case.attrib["classname"].replace(".", "/") + ".py"
            function = case.attrib["name"].partition("[")[0]
            for test in (file, f"{file}::{function}"):
                seconds[test] = seconds.get(test, 0) + float(case.attrib["time"])
        for line in self.lines:
            if line.test in seconds:
                self._texts[line.number] = f"{math.ceil(seconds[line.test]):4} {line.test}"
        self._path.write_text("".join(f"{text}\n" for text in self._texts), "utf-8")
