"""What every verb does with its command line, before its function `run` gets the values."""

from __future__ import annotations

import contextlib
import functools
import inspect
import io
import json
import re
from collections.abc import Callable
from typing import Annotated, Any

import typer
import typer.core

from curve_py.cli.output import Output
from curve_py.cli.typed_values import reading_of
from curve_py.errors import CurveError
from curve_py.sizes import refuse_increment

# These replace a value, so "+2" must not pass for 2.
_REPLACING = frozenset({"update", "grow", "qos", "clone", "import", "restore", "schedule"})
_INCREMENT = re.compile(r"(?:--[\w-]+=)?(\+[0-9.].*)")
_TIME = re.compile(r"[-+]?([0-9.]|(inf|nan)$)")


class Verb(typer.core.TyperCommand):
    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        if self.name in _REPLACING and not ctx.resilient_parsing:
            for found in filter(None, map(_INCREMENT.fullmatch, args)):
                refuse_increment(found[1])
        if any(each.name == "timeout" and "--wait" in each.opts for each in self.params):
            followed = zip(args, [*args[1:], ""], strict=False)
            args = [word for word, then in followed if word != "--wait" or _TIME.match(then)]
        return super().parse_args(ctx, args)

    def invoke(self, ctx: Any) -> Any:
        output = Output(bool(ctx.params.get("json")))
        for name, value in ctx.params.items():
            if isinstance(value, str) and (reading := reading_of(name, value)):
                output.note(reading)
        return super().invoke(ctx)


def for_each_name(run: Callable[..., None]) -> Callable[..., None]:
    """Lets a verb take its first argument several times. It stops at the first error.

    With one name the JSON is that of `run`, and with several it is a list of those.
    """
    own = inspect.signature(run, eval_str=True)
    first, *others = own.parameters.values()
    kind = int if first.name == "task_id" else str

    @functools.wraps(run)
    def verb(**given: Any) -> None:
        names = list(dict.fromkeys(given.pop(first.name)))
        collects, printed = given["json"] and len(names) > 1, io.StringIO()
        with contextlib.redirect_stdout(printed) if collects else contextlib.nullcontext():
            for index, name in enumerate(names):
                try:
                    run(name, **given)
                except CurveError as error:
                    if done := ", ".join(map(str, names[:index])):
                        error.message += f" These were done before that: {done}."
                    raise
        if collects:
            results = [json.loads(line) for line in printed.getvalue().splitlines()]
            Output(as_json=True).result({"results": results})

    argument = typer.Argument(metavar="ID..." if kind is int else "NAME...", show_default=False)
    several = first.replace(annotation=Annotated[list[kind], argument])  # type: ignore[valid-type]
    verb.__signature__ = own.replace(parameters=[several, *others])  # type: ignore[attr-defined]
    return verb
