"""Everything that the command prints, through one object: for people, or JSON with --json.

Invariants: with --json standard output is exactly one JSON object; errors for people go to standard
error as one sentence and a remedy. Field names are documented in docs/reference/cli.md. Text that
other users have stored is printed without its control characters. Rich is loaded only for bars: it
takes long.
"""

from __future__ import annotations

import contextlib
import json
import os
import select
import shutil
import sys
import tempfile
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import IO, Any

from curve_py.base.host_errors import explain
from curve_py.cli.tables import table_lines
from curve_py.errors import CurveError, InvalidError

PROGRAM = "curve"

_SPOOL_BYTES = 1 << 20


def printable(text: str) -> str:
    """The text with an escape, as in Python, for each character that could control a terminal."""
    if text.isprintable():
        return text
    return "".join(each if each.isprintable() else repr(each)[1:-1] for each in text)


def _listed(value: object) -> list[object]:
    if not isinstance(value, Iterator):
        raise TypeError(f"A {type(value).__name__} has no form in JSON.")
    return list(value)


def _json_text(data: Mapping[str, Any]) -> str:
    text = json.dumps(data, ensure_ascii=False, default=_listed)
    if text.isprintable():
        return text
    return "".join(each if each.isprintable() else json.dumps(each)[1:-1] for each in text)


class LongList:
    """A result whose list may not fit into memory. Lines for people are printed as they come. JSON
    waits in a temporary file, so that an error on the way is still the only object printed.
    """

    def __init__(self, field: str, spool: IO[str] | None) -> None:
        self._field, self._spool = field, spool
        self._separator = ""

    def add(self, item: Mapping[str, Any], line: str) -> None:
        if self._spool is None:
            print(printable(line))
        else:
            self._spool.write(self._separator + _json_text(item))
            self._separator = ", "

    def finish(self, data: Mapping[str, Any]) -> None:
        """`data` has the other fields of the JSON object."""
        if self._spool is not None:
            text = _json_text({**data, self._field: []})
            sys.stdout.write(text.removesuffix("]}"))
            self._spool.seek(0)
            shutil.copyfileobj(self._spool, sys.stdout)
            print("]}")
        sys.stdout.flush()


class Output:
    """One per command."""

    def __init__(self, as_json: bool = False, wide: bool = False) -> None:
        self.as_json, self._wide = as_json, wide
        self._has_table = False
        for stream in ("stdout", "stderr"):
            if getattr(sys, stream) is None:  # the caller has closed it, and wants no output
                setattr(sys, stream, open(os.devnull, "w"))  # noqa: SIM115

    def result(self, data: Mapping[str, Any], *sentences: str) -> None:
        """The result of a verb: `data` with --json, the sentences without, a line each."""
        if self.as_json:
            print(_json_text(data), flush=True)
        else:
            for sentence in sentences:
                print(printable(sentence), flush=True)

    def table(
        self,
        data: Mapping[str, Any],
        columns: Sequence[str],
        rows: Iterable[Sequence[object]],
        empty: str = "",
        title: str = "",
    ) -> None:
        """A list: `data` with --json, a table without. tables.py explains the columns.

        A pipe gets all columns, and each row on one line. A long list gives generators for `rows`
        and in `data`, so that only the form that is printed gets computed.
        """
        if self.as_json:
            self.result(data)
            return
        cells = [[printable(str(cell)) for cell in row] for row in rows]
        if not cells and empty:
            self.result(data, empty)
            return
        width = shutil.get_terminal_size().columns if sys.stdout.isatty() else None
        lines = table_lines(columns, cells, width, wide=self._wide or width is None)
        if self._has_table:
            self.result(data, "")  # an empty line separates two tables
        if title:
            self.result(data, title)
        self.result(data, *lines)
        self._has_table = True

    @contextlib.contextmanager
    def long_list(self, field: str) -> Iterator[LongList]:
        """A result that is given item by item; `field` names the list in JSON."""
        with tempfile.SpooledTemporaryFile(_SPOOL_BYTES, "w+", encoding="utf-8") as spool:
            yield LongList(field, spool if self.as_json else None)

    def note(self, sentence: str) -> None:
        """Something on the way; not part of the result."""
        if not self.as_json:
            self.warn(sentence)

    def warn(self, sentence: str) -> None:
        """A note that is printed with --json too."""
        print(printable(sentence), file=sys.stderr, flush=True)

    def asks(self, *, yes: bool) -> bool:
        """Only a person at a terminal gets a question."""
        is_terminal = bool(sys.stdin and sys.stdin.isatty() and sys.stdout.isatty())
        return is_terminal and not (yes or self.as_json)

    def confirm(self, question: str, *, yes: bool) -> None:
        """Raises InvalidError unless the answer is yes. The change that follows must name its
        object by id, or assume what the question has stated (service/premises.py).
        """
        if not self.asks(yes=yes):
            return
        print(f"{printable(question)} [y/N] ", end="", flush=True)
        if sys.stdin.readline().strip().lower() not in ("y", "yes"):
            raise InvalidError("Nothing was changed.", "Answer y, or add --yes.")

    def pause(self, seconds: float) -> None:
        """Waits between two results of a verb that keeps running. Raises BrokenPipeError as soon as
        the reader of standard output has gone.
        """
        reader = select.poll()
        reader.register(sys.stdout.fileno(), 0)  # poll reports a closed pipe with any mask
        if reader.poll(1000 * seconds):
            raise BrokenPipeError

    def error(self, error: CurveError | OSError | MemoryError) -> None:
        """One sentence and the remedy; with --json also as an object."""
        error = explain(error)
        try:
            if self.as_json:
                fields = {"kind": str(error.kind), "message": error.message, "remedy": error.remedy}
                print(_json_text({"error": fields}))
            sys.stdout.flush()
        except OSError:  # the disk is full, and Python would flush again at exit
            os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        for sentence in filter(None, (error.message, error.remedy)):
            self.warn(f"{PROGRAM}: {sentence}")

    @contextlib.contextmanager
    def progress(self, *, of_bytes: bool = False) -> Iterator[Callable[[str, int, int], None]]:
        """A bar per step of long work: call the value with (step, done, total)."""
        if self.as_json or not sys.stderr.isatty():
            yield lambda step, done, total: None
            return
        from rich.console import Console
        from rich.progress import (
            BarColumn,
            DownloadColumn,
            MofNCompleteColumn,
            Progress,
            SpinnerColumn,
            TextColumn,
            TimeRemainingColumn,
        )

        columns = (
            SpinnerColumn(finished_text="✓"),
            TextColumn("{task.description}"),
            BarColumn(bar_width=24),
            *(
                (DownloadColumn(binary_units=True), TimeRemainingColumn())
                if of_bytes
                else (MofNCompleteColumn(),)
            ),
        )
        # Lines for the terminal appear above the bars, and those for a pipe stay in the pipe.
        console, above = Console(stderr=True), sys.stdout.isatty()
        with Progress(*columns, console=console, redirect_stdout=above) as bars:
            tasks: dict[str, Any] = {}

            def update(step: str, done: int, total: int) -> None:
                if step not in tasks:
                    tasks[step] = bars.add_task(step, total=total)
                bars.update(tasks[step], completed=done, total=total)

            yield update
