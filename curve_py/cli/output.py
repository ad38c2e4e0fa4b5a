"""Everything that the command prints, through one object: for people, or JSON with --json.

Invariants: with --json standard output is exactly one JSON object; errors for people go to standard
error as one sentence and a remedy. Field names are documented in docs/reference/cli.md. Rich is
loaded only for tables and bars: it takes long.
"""

from __future__ import annotations

import contextlib
import json
import os
import select
import shutil
import sys
import tempfile
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import IO, Any

from curve_py.errors import CurveError
from curve_py.host_errors import explain

PROGRAM = "curve"

_SPOOL_BYTES = 1 << 20


class LongList:
    """A result whose list may not fit into memory. Lines for people are printed as they come. JSON
    waits in a temporary file, so that an error on the way is still the only object printed.
    """

    def __init__(self, field: str, spool: IO[str] | None) -> None:
        self._field, self._spool = field, spool
        self._separator = ""

    def add(self, item: Mapping[str, Any], line: str) -> None:
        if self._spool is None:
            print(line)
        else:
            self._spool.write(self._separator + json.dumps(item, ensure_ascii=False))
            self._separator = ", "

    def finish(self, data: Mapping[str, Any]) -> None:
        """`data` has the other fields of the JSON object."""
        if self._spool is not None:
            text = json.dumps({**data, self._field: []}, ensure_ascii=False)
            sys.stdout.write(text.removesuffix("]}"))
            self._spool.seek(0)
            shutil.copyfileobj(self._spool, sys.stdout)
            print("]}")
        sys.stdout.flush()


class Output:
    """One per command."""

    def __init__(self, as_json: bool = False) -> None:
        self.as_json = as_json
        for stream in ("stdout", "stderr"):
            if getattr(sys, stream) is None:  # closed by the caller, who wants nothing
                setattr(sys, stream, open(os.devnull, "w"))  # noqa: SIM115

    def result(self, data: Mapping[str, Any], *sentences: str) -> None:
        """The result of a verb: `data` with --json, the sentences without."""
        if self.as_json:
            print(json.dumps(data, ensure_ascii=False), flush=True)
        else:
            for sentence in sentences:
                print(sentence, flush=True)

    def table(
        self,
        data: Mapping[str, Any],
        columns: Sequence[str],
        rows: Sequence[Sequence[object]],
        empty: str = "",
        title: str = "",
    ) -> None:
        """A list: `data` with --json, a table without. Columns that start with # are numbers."""
        if self.as_json:
            self.result(data)
            return
        if not rows and empty:
            self.result(data, empty)
            return
        from rich.console import Console
        from rich.table import Table
        from rich.text import Text

        table = Table(title=title or None, title_justify="left", header_style="bold")
        for column in columns:
            table.add_column(
                column.removeprefix("#"),
                justify="right" if column.startswith("#") else "left",
                overflow="fold",
            )
        for row in rows:
            table.add_row(*(Text(str(cell)) for cell in row))
        # Into a pipe nothing is folded.
        width = None if sys.stdout.isatty() else 240
        Console(highlight=False, soft_wrap=True, width=width).print(table)

    @contextlib.contextmanager
    def long_list(self, field: str) -> Iterator[LongList]:
        """A result that is given item by item; `field` names the list in JSON."""
        with tempfile.SpooledTemporaryFile(_SPOOL_BYTES, "w+", encoding="utf-8") as spool:
            yield LongList(field, spool if self.as_json else None)

    def note(self, sentence: str) -> None:
        """Something on the way; not part of the result."""
        if not self.as_json:
            print(sentence, file=sys.stderr, flush=True)

    def pause(self, seconds: float) -> None:
        """Between two results of a verb that goes on. Raises BrokenPipeError as soon as nobody can
        read them any more.
        """
        reader = select.poll()
        reader.register(sys.stdout.fileno(), 0)  # what is wrong with it is told unasked
        if reader.poll(1000 * seconds):
            raise BrokenPipeError

    def error(self, error: CurveError | OSError | MemoryError) -> None:
        """One sentence and the remedy; with --json also as an object."""
        error = explain(error)
        try:
            if self.as_json:
                fields = {"kind": str(error.kind), "message": error.message, "remedy": error.remedy}
                print(json.dumps({"error": fields}, ensure_ascii=False))
            sys.stdout.flush()
        except OSError:  # a full disk: the end of the process would try again
            os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        for sentence in filter(None, (error.message, error.remedy)):
            print(f"{PROGRAM}: {sentence}", file=sys.stderr, flush=True)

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
