"""What every verb does with its command line, before its function `run` gets the values.

This module knows no verb. Each verb declares what it needs in its own file: the decorator `verb`
holds what concerns the whole command, and a parameter's `Annotated` type may carry these marks:

    Completes  the kind of name that Tab offers (completion.py)
    ReadAs     the kind of value, for a note on how it was read (typed_values.py)
    NameForm   the names that --if-needed may count as gone (repeat.py)
    Takes      an exception to the rules for repeated and empty values (idle_options.py)
    Reaches    the clusters that --dir and its alternatives may name (options.py)
"""

from __future__ import annotations

import contextlib
import inspect
import io
import json
import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Annotated, Any, TypeVar

import typer
import typer.core
import typer.main

from curve_py.cli import completion, repeat
from curve_py.cli.idle_options import Idle, Takes, idle_options
from curve_py.cli.options import (
    IfNeededOption,
    MetaserversOption,
    Reaches,
    SecretOption,
    YesOption,
)
from curve_py.cli.output import Output
from curve_py.cli.typed_values import ReadAs, reading_of
from curve_py.errors import CurveError
from curve_py.parsing.sizes import refuse_increment

_INCREMENT = re.compile(r"(?:--[\w-]+=)?(\+[0-9.].*)")

NamesArgument = Annotated[list[str], typer.Argument(metavar="NAME...", show_default=False)]
_Name = TypeVar("_Name", str, int)
_Mark = TypeVar("_Mark")
_Run = TypeVar("_Run", bound=Callable[..., None])


@dataclass(frozen=True, kw_only=True)
class verb:  # in lower case, because it is used as a decorator
    """Declares what holds for a whole verb. A `run` without the decorator has these defaults."""

    # The verb creates or deletes something, and gets the option --if-needed (repeat.py).
    repeatable: bool = False
    # The verb replaces values, so "+2" must not pass for 2.
    refuses_increments: bool = False
    # The combinations in which an option has no effect, and is refused.
    idle: Sequence[Idle] = ()
    # The verb gets the option --yes, and asks this before `run` starts. The function gets the
    # values of all parameters, and returns "" if they destroy nothing. A verb that must first look
    # its object up, such as `volume delete`, declares --yes and asks by itself instead.
    question: Callable[[Mapping[str, Any]], str] | None = None
    # The verb gets this function's parameters after its argument. `ctx.obj` has their values.
    shared_options: Callable[..., None] | None = None

    def __call__(self, run: _Run) -> _Run:
        vars(run)["declared"] = self
        return run


class Command(typer.core.TyperCommand):
    """Refuses a command line of which a part would have no effect, before anything has changed."""

    declared: verb
    marks: Mapping[str, Sequence[object]]  # by parameter
    shared: Sequence[Any] = ()  # the parameters that `shared_options` has added

    def marked(self, kind: type[_Mark]) -> dict[str, _Mark]:
        """The marks of this kind, by the name of their parameter."""
        return _marked(self.marks, kind)

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        if self.declared.refuses_increments and not ctx.resilient_parsing:
            for found in filter(None, map(_INCREMENT.fullmatch, args)):
                refuse_increment(found[1])
        left: list[str] = super().parse_args(ctx, list(args))
        if not ctx.resilient_parsing:
            texts, _, given = self.make_parser(ctx).parse_args(list(args))
            rules, takes = self.declared.idle, self.marked(Takes)
            for fault in idle_options(rules, takes, given, args, texts, ctx.params):
                ctx.fail(fault)
        return left

    def invoke(self, ctx: Any) -> Any:
        output = Output(bool(ctx.params.get("json")))
        kinds = self.marked(ReadAs)
        for name, value in ctx.params.items():
            if name in kinds and value and (reading := reading_of(kinds[name], value)):
                output.note(reading)
        if ctx.params.get("if_needed"):
            for name, form in self.marked(repeat.NameForm).items():
                if _is_given(ctx, name):
                    form.check(ctx.params[name])
        if self.declared.question:
            yes, question = ctx.params.pop("yes"), self.declared.question(ctx.params)
            output.confirm(question, yes=yes or not question)
        ctx.obj = {each.name: ctx.params.pop(each.name) for each in self.shared}
        given = {name for name in ctx.params if _is_given(ctx, name)}
        ctx.params.pop("if_needed", None)
        with repeat.command_line(given):
            return super().invoke(ctx)


def _is_given(ctx: Any, parameter: str) -> bool:
    source = ctx.get_parameter_source(parameter)
    return source is not None and source.name == "COMMANDLINE"


class _ClusterCommand(Command):
    """Has --metaservers and --secret, which give the function `run` its `dir` and its key."""

    def invoke(self, ctx: Any) -> Any:
        from curve_py.client.discovery.directory import ClusterDirectory  # not for a --help
        from curve_py.client.discovery.resolve import acting_on, choose
        from curve_py.local.elsewhere import directory_for
        from curve_py.local.running import check_running

        listed = ctx.params.pop("metaservers") or None
        choice = choose(ctx.params["dir"], listed, ctx.params.pop("secret"))
        if choice.addresses:
            ctx.params["dir"] = directory_for(choice.addresses).path
            choice = replace(choice, directory=ctx.params["dir"])
        if Reaches.RUNNING_CLUSTER in self.marks["dir"]:
            check_running(ClusterDirectory(ctx.params["dir"]))
        with acting_on(choice):
            return super().invoke(ctx)


def _other_cluster(metaservers: MetaserversOption = None, secret: SecretOption = None) -> None:
    """Only declares the two options."""


def _asking(yes: YesOption = False) -> None:
    """Only declares the option."""


def _repeating(if_needed: IfNeededOption = False) -> None:
    """Only declares the option."""


def _marks_of(function: Callable[..., None]) -> dict[str, Sequence[object]]:
    """The metadata of each parameter's `Annotated` type."""
    parameters = inspect.signature(function, eval_str=True).parameters
    return {name: getattr(each.annotation, "__metadata__", ()) for name, each in parameters.items()}


def _marked(marks: Mapping[str, Sequence[object]], kind: type[_Mark]) -> dict[str, _Mark]:
    found = {}
    for parameter, own_marks in marks.items():
        for mark in own_marks:
            if isinstance(mark, kind):
                found[parameter] = mark
    return found


def _command(name: str, run: Callable[..., None], kind: type[Command] = Command) -> Any:
    app = typer.Typer(add_completion=False, rich_markup_mode=None)
    app.command(name, cls=kind)(run)
    return typer.main.get_command(app)


def command_of(name: str, run: Callable[..., None]) -> Any:
    """The command that calls `run`, with all that its decorator and its marks declare."""
    declared: verb = getattr(run, "declared", verb())
    marks = _marks_of(run)
    if _marked(marks, Reaches):
        command = _command(name, run, _ClusterCommand)
        place = [each.name for each in command.params].index("dir") + 1
        command.params[place:place] = _command(name, _other_cluster).params
    else:
        command = _command(name, run)
    if declared.shared_options:
        command.shared = command.params[1:1] = _command(name, declared.shared_options).params
        marks |= _marks_of(declared.shared_options)
    if declared.repeatable:
        command.params += _command(name, _repeating).params
    if declared.question:
        command.params += _command(name, _asking).params
    command.declared, command.marks = declared, marks
    completion.add_to(command.params, command.marked(completion.Completes))
    return command


def for_each(names: Sequence[_Name], act: Callable[[_Name], None], *, as_json: bool) -> None:
    """Acts once on each name, and stops at the first error.

    With one name the JSON is that of `act`, and with several it is a list of those.
    """
    assert not isinstance(names, str), "each letter would be taken for a name"
    names = list(dict.fromkeys(names))
    collects, printed = as_json and len(names) > 1, io.StringIO()
    with contextlib.redirect_stdout(printed) if collects else contextlib.nullcontext():
        for index, name in enumerate(names):
            try:
                act(name)
            except CurveError as error:
                if done := ", ".join(map(str, names[:index])):
                    error.message += f" These were done before that: {done}."
                if left := ", ".join(map(str, names[index + 1 :])):
                    error.message += f" These were not tried: {left}."
                raise
    if collects:
        results = [json.loads(line) for line in printed.getvalue().splitlines()]
        changes = [each["changed"] for each in results if "changed" in each]
        summary = {"changed": any(changes)} if changes else {}
        Output(as_json=True).result({"results": results, **summary})
