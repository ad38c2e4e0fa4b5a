"""Suites: fio job files that say beside each job what is to be kept. Pure but for reading files.

A suite is a job file that plain fio runs; in comments that begin with "#:" it has what fio has no
word for (docs/reference/benchmarks.md): titles, sizes, and limits like `must mean_us/floor <= 1.7`.
Options whose value is a CURVE_* variable belong to the system that is measured and are replaced by
it. A list (NAME.list) names suites and scenarios. They are installed with the package.
"""

from __future__ import annotations

import os
import re
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from enum import StrEnum
from fnmatch import fnmatchcase
from importlib import resources
from pathlib import Path

from curve_py.errors import InvalidError, NotFoundError
from curve_py.parsing.sizes import format_size, parse_size
from curve_py.parsing.user_files import decode_text

FILE_BYTES_MAX = 1 << 20  # the size limit of a suite or list
LINES_MAX = 5000  # each job has a copy of the options before it
SCENARIO = "scenario:"
FLOOR, ENGINE, LOCAL, USED, RELEASE = "floor", "engine", "local", "used", "release"
SIDES = (FLOOR, ENGINE, LOCAL, USED, RELEASE)  # the baselines whose runs alternate with Curve's
EXT4 = "ext4"  # a file in ext4 on the volume's device
STOLEN, BACKFILLED = "stolen_percent", "backfilled_bytes"
HIGHER_IS_BETTER = frozenset({"iops", "mib_per_second", "tps"})
# These are the measures of a job. CPU time is also measured for each role of processes.
MEASURES = (
    "iops",
    "mib_per_second",
    *("mean_us", "p50_us", "p90_us", "p99_us", "p999_us", "max_us"),
    *("sync_mean_us", "*cpu_us_per_io", "cpu_us_per_mib"),
    *("other_cpu_percent", STOLEN, BACKFILLED),
    *("device_bytes_per_byte", "disk_bytes_per_byte"),
    *("wal_left_bytes", "drain_seconds", "drain_cpu_seconds", "cpu_drained_us_per_io"),
)
_GIB = 1024**3
_NUMBER = r"[0-9]*\.?[0-9]+"
_LIMIT = re.compile(rf"^([a-z0-9_]+)(?:/([a-z0-9_]+))?\s*(<=|>=)\s*({_NUMBER})$")
_OPERATIONS = {"randwrite": "write", "write": "write", "randread": "read", "read": "readers"}
_FLOOR_OPERATIONS = ("write", "read", "readers", "writers")


class IoPath(StrEnum):
    """How fio reaches a volume."""

    ENGINE = "engine"
    NBD = "nbd"
    DEVICE = "device"
    NVME = "nvme"


@dataclass(frozen=True, slots=True)
class Limit:
    """`measure`, or its ratio to `base`: one of SIDES or another measure."""

    measure: str
    base: str
    at_most: bool
    must: float | None = None
    goal: float | None = None

    def __str__(self) -> str:
        name = f"{self.measure}/{self.base}" if self.base else self.measure
        return f"{name} {'<=' if self.at_most else '>='}"

    def same_figure(self, other: Limit) -> bool:
        return (self.measure, self.base) == (other.measure, other.base)


@dataclass(slots=True)
class Job:
    name: str
    title: str = ""
    options: dict[str, str] = field(default_factory=dict)
    limits: list[Limit] = field(default_factory=list)
    seconds: float | None = None
    runs: int | None = None
    volumes: int = 1
    shared: bool = False  # the mode of its attachments; a baseline is always exclusive
    export: str = ""  # how the volume is reached: "" the path of the whole run, an IoPath, EXT4
    # engine: the same job on one volume, through the path of the whole run; local: on a local file
    beside: str = ""
    floor: str = ""  # operation of the floor; "" none
    floor_share: float = 1.0  # The floor's rate is multiplied by this.
    floor_seconds: float | None = None

    @property
    def writes(self) -> bool:
        return "write" in self.options["rw"] or self.options["rw"].endswith("rw")

    @property
    def depth(self) -> int:
        """Requests at once to one volume."""
        return _count(self.options.get("iodepth", "1")) * self.copies

    @property
    def copies(self) -> int:
        """fio jobs that use one volume at once."""
        return _count(self.options.get("numjobs", "1"))

    @property
    def block_bytes(self) -> int:
        return parse_size(self.options.get("bs", "4k"))

    @property
    def sides(self) -> list[str]:
        """The baselines that run beside this job."""
        return [side for side in (FLOOR if self.floor else "", self.beside) if side]


@dataclass(slots=True)
class Suite:
    name: str
    title: str = ""
    options: dict[str, str] = field(default_factory=dict)  # the options of all jobs
    jobs: list[Job] = field(default_factory=list)
    volume_bytes: int = _GIB
    store_bytes: int = 4 * _GIB
    wal_bytes: int = 0  # 0: what a store of that size gets by itself
    preallocation: str = "falloc"
    in_memory: bool = False  # the stores and the files of the floor are on tmpfs
    on_devices: bool = False  # the stores reach that memory through loop devices
    seconds: float = 5.0
    runs: int = 5


def parse_limit(text: str, *, goal: bool = False) -> Limit:
    """`mean_us/floor <= 1.7`. Raises InvalidError."""
    match = _LIMIT.match(text.strip())
    if match is None:
        raise InvalidError(
            f"'{text}' is not a limit.", "Write it like mean_us/floor <= 1.7, or iops >= 5000."
        )
    measure, base, sign, value = match.groups()
    number = float(value)
    limit = Limit(measure, base or "", sign == "<=")
    return replace(limit, goal=number) if goal else replace(limit, must=number)


def parse_given_limit(text: str) -> tuple[str, Limit]:
    """`JOB:MEASURE[/BASE]=VALUE`, as on the command line. The measure says which side is good."""
    job, colon, rest = text.partition(":")
    figure, equals, value = rest.partition("=")
    if not (job and colon and equals):
        raise InvalidError(
            f"'{text}' is not a limit.",
            "Write it like --limit randwrite-4k-1:mean_us=600 or randread-4k-32:iops/floor=0.9.",
        )
    sign = ">=" if figure.partition("/")[0] in HIGHER_IS_BETTER else "<="
    return job, parse_limit(f"{figure} {sign} {value}")


def check_figure(limit: Limit, measures: Sequence[str], sides: Sequence[str] = ()) -> None:
    """Raises InvalidError for what is never measured, which else is known only at the end."""
    for name, known in ((limit.measure, measures), (limit.base, [*measures, *sides])):
        if name and not any(fnmatchcase(name, one) for one in known):
            raise InvalidError(
                f"There is no {name} for a limit.", f"There are: {', '.join(known)}."
            )


def add_limit(limits: list[Limit], new: Limit) -> None:
    """Must and goal of one figure are one limit."""
    for number, old in enumerate(limits):
        if old.same_figure(new):
            must = old.must if new.must is None else new.must
            goal = old.goal if new.goal is None else new.goal
            limits[number] = replace(old, must=must, goal=goal)
            return
    limits.append(new)


def parse_suite(name: str, text: str) -> Suite:
    """Raises InvalidError with the line."""
    suite = Suite(name)
    job: Job | None = None
    options = suite.options
    for number, line in enumerate(text.splitlines(), 1):
        line = line.strip()
        try:
            if line.startswith("#:"):
                word, _, value = re.sub(r"\s", " ", line[2:]).strip().partition(" ")
                _direct(suite, job, word, value.strip())
            elif line.startswith("[") and line.endswith("]"):
                if line == "[global]":  # for the jobs that follow
                    job, options = None, suite.options
                else:
                    job = Job(line[1:-1], options=dict(suite.options))
                    suite.jobs.append(job)
                    options = job.options
            elif line and line[0] not in "#;":
                key, _, value = line.partition("=")
                options[key.strip()] = value.strip()
        except InvalidError as error:
            raise InvalidError(f"Suite {name}, line {number}: {error}") from None
    if not suite.jobs:
        raise InvalidError(f"Suite {name} has no job.")
    for one in suite.jobs:
        try:
            _complete(one)
        except InvalidError as error:
            raise InvalidError(f"Suite {name}, job {one.name}: {error}") from None
    return suite


def _direct(suite: Suite, job: Job | None, word: str, value: str) -> None:
    owner: Suite | Job = suite if job is None else job
    match word:
        case "title":
            owner.title = value
        case "seconds":
            owner.seconds = _positive(value)
        case "runs":
            owner.runs = _count(value)
        case "volume" | "wal" | "store" if job is None:
            setattr(suite, f"{word}_bytes", parse_size(value))
        case "preallocation" if job is None and value in ("falloc", "full"):
            suite.preallocation = value
        case "medium" if job is None and value in ("disk", "memory", "memory-devices"):
            suite.in_memory, suite.on_devices = value != "disk", value == "memory-devices"
        case "must" | "goal" if job is not None:
            add_limit(job.limits, parse_limit(value, goal=word == "goal"))
        case "volumes" if job is not None:
            job.volumes = _count(value)
        case "export" if job is not None and value in (
            IoPath.NBD,
            IoPath.NVME,
            IoPath.DEVICE,
            EXT4,
        ):
            job.export = value
        case "attachment" if job is not None and value in ("exclusive", "shared"):
            job.shared = value == "shared"
        case "beside" if job is not None and value in (ENGINE, LOCAL):
            job.beside = value
        case "floor" if job is not None and value.partition("/")[0] in _FLOOR_OPERATIONS:
            job.floor, _, divisor = value.partition("/")
            job.floor_share = 1 / _positive(divisor or "1")
        case "floor-seconds" if job is not None:
            job.floor_seconds = _positive(value)
        case _:
            raise InvalidError(f"'{word} {value}' is not known here.")


def _complete(job: Job) -> None:
    if "rw" not in job.options:
        raise InvalidError("rw= is missing.")
    if not (job.depth and job.block_bytes):
        raise InvalidError("bs= is 0.")
    if job.beside and (job.beside == LOCAL) != (job.export == EXT4):
        raise InvalidError("'beside local' needs 'export ext4', which takes no other 'beside'.")
    if job.export == EXT4 and (job.volumes > 1 or job.depth > job.copies):
        raise InvalidError("'export ext4' takes one volume and iodepth=1. Raise numjobs instead.")
    job.title = job.title or job.name
    job.floor = job.floor or ("" if job.beside else _OPERATIONS.get(job.options["rw"], ""))
    for limit in job.limits:
        check_figure(limit, MEASURES, job.sides)


def _count(text: str) -> int:
    if not (text.isdecimal() and int(text)):
        raise InvalidError(f"'{text}' is not a number from 1 on.")
    return int(text)


def _positive(text: str) -> float:
    if not (re.fullmatch(_NUMBER, text) and float(text)):
        raise InvalidError(f"'{text}' is not a number above 0.")
    return float(text)


# --- Where they are -------------------------------------------------------------------------------


def suite_directory() -> Path:
    """Returns the directory of the suites that the package ships."""
    return Path(str(resources.files("curve_py.bench"))) / "suites"


def suite_names(directory: Path) -> list[str]:
    return sorted(path.stem for path in directory.iterdir() if path.suffix in (".fio", ".list"))


def members(directory: Path, names: list[str]) -> list[str]:
    """Suite and scenario names, with lists replaced by what they name, and none twice."""
    found: list[str] = []
    seen: set[str] = set()
    waiting = names[::-1]
    while waiting:
        if (name := waiting.pop()) in seen:
            continue
        seen.add(name)
        listed = directory / f"{name}.list"
        if os.path.exists(listed):
            lines = [line.partition("#")[0].strip() for line in _read(listed, "list").splitlines()]
            waiting += filter(None, reversed(lines))
        else:
            found.append(name)
    return found


def load_suite(directory: Path, name: str) -> Suite:
    """One of the package, or a file by its path. Raises NotFoundError, InvalidError."""
    path = Path(name) if name.lower().endswith(".fio") else directory / f"{name}.fio"
    if not os.path.exists(path):
        raise NotFoundError(
            f"There is no suite {name}.",
            f"There are: {', '.join(suite_names(directory))}. Or name a file that ends in .fio.",
        )
    return parse_suite(path.stem, _read(path, "job file"))


def _read(path: Path, what: str) -> str:
    try:
        with path.open("rb") as file:
            content = file.read(FILE_BYTES_MAX + 1)
        if len(content) <= FILE_BYTES_MAX:
            text = decode_text(content)
            if len(text.splitlines()) <= LINES_MAX:
                return text
    except UnicodeDecodeError:
        raise InvalidError(
            f"{path} is not a {what}: it is not UTF-8.", "Save the file as UTF-8."
        ) from None
    except OSError as error:
        raise InvalidError(
            f"{path} cannot be read: {error.strerror}.", f"Name a readable {what}."
        ) from None
    raise InvalidError(
        f"{path} has more than {format_size(FILE_BYTES_MAX)} or {LINES_MAX:,} lines.",
        f"Split it, or name another {what}.",
    )
