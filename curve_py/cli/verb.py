"""What every verb does with its command line, before its function `run` gets the values."""

from __future__ import annotations

import contextlib
import inspect
import io
import json
import os
import re
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Annotated, Any, TypeVar

import typer
import typer.core
import typer.main

from curve_py.cli import repeat
from curve_py.cli.idle_options import idle_options
from curve_py.cli.options import (
    DirOption,
    IfNeededOption,
    MetaserversOption,
    SecretOption,
    YesOption,
)
from curve_py.cli.output import Output
from curve_py.cli.questions import QUESTIONS
from curve_py.cli.typed_values import reading_of
from curve_py.errors import CurveError
from curve_py.parsing.sizes import refuse_increment

# These replace a value, so "+2" must not pass for 2.
_REPLACING = frozenset({"update", "grow", "qos", "clone", "import", "restore", "schedule"})
_INCREMENT = re.compile(r"(?:--[\w-]+=)?(\+[0-9.].*)")

NamesArgument = Annotated[list[str], typer.Argument(metavar="NAME...", show_default=False)]
_Name = TypeVar("_Name", str, int)
_Run = TypeVar("_Run", bound=Callable[..., None])
_SHARED: dict[Callable[..., None], Callable[..., None]] = {}  # by `run`


class Verb(typer.core.TyperCommand):
    """Refuses a command line of which a part would have no effect, before anything has changed."""

    title = ""  # like "volume create"
    shared: Sequence[Any] = ()  # the options that `sharing` has added

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        if self.name in _REPLACING and not ctx.resilient_parsing:
            for found in filter(None, map(_INCREMENT.fullmatch, args)):
                refuse_increment(found[1])
        left: list[str] = super().parse_args(ctx, list(args))
        if not ctx.resilient_parsing:
            texts, _, given = self.make_parser(ctx).parse_args(list(args))
            for fault in idle_options(self.title, given, args, texts, ctx.params):
                ctx.fail(fault)
        return left

    def invoke(self, ctx: Any) -> Any:
        output = Output(bool(ctx.params.get("json")))
        for name, value in ctx.params.items():
            if isinstance(value, str) and (reading := reading_of(name, value)):
                output.note(reading)
        if ctx.params.get("if_needed"):
            values = {name: value for name, value in ctx.params.items() if _is_given(ctx, name)}
            repeat.check_names(self.title, values)
        if self.title in QUESTIONS:
            yes, question = ctx.params.pop("yes"), QUESTIONS[self.title](ctx.params)
            output.confirm(question, yes=yes or not question)
        ctx.obj = {each.name: ctx.params.pop(each.name) for each in self.shared}
        given = {name for name in ctx.params if _is_given(ctx, name)}
        ctx.params.pop("if_needed", None)
        if self.title.startswith("bench ") and not ctx.params.get("dir"):
            _forget_given_key()
        with repeat.command_line(given):
            return super().invoke(ctx)


def _is_given(ctx: Any, parameter: str) -> bool:
    source = ctx.get_parameter_source(parameter)
    return source is not None and source.name == "COMMANDLINE"


class _ClusterVerb(Verb):
    """Has --metaservers and --secret, which give the function `run` its `dir` and its key."""

    wants_running = True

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
        if self.wants_running:
            check_running(ClusterDirectory(ctx.params["dir"]))
        with acting_on(choice):
            return super().invoke(ctx)


def _forget_given_key() -> None:
    """A benchmark's own clusters have secrets of their own, also for its child processes."""
    from curve_py.client.discovery.resolve import ENV_SECRET  # not for a --help

    os.environ.pop(ENV_SECRET, None)


def _other_cluster(metaservers: MetaserversOption = None, secret: SecretOption = None) -> None:
    """Only declares the two options."""


def _asking(yes: YesOption = False) -> None:
    """Only declares the option."""


def _repeating(if_needed: IfNeededOption = False) -> None:
    """Only declares the option."""


def sharing(options: Callable[..., None]) -> Callable[[_Run], _Run]:
    """Gives a verb the parameters of `options`, after its argument. `ctx.obj` has their values."""

    def note(run: _Run) -> _Run:
        _SHARED[run] = options
        return run

    return note


def _command(name: str, run: Callable[..., None], kind: type[Verb]) -> Any:
    verb = typer.Typer(add_completion=False, rich_markup_mode=None)
    verb.command(name, cls=kind)(run)
    return typer.main.get_command(verb)


def command_of(noun: str, name: str, run: Callable[..., None], *, is_local: bool) -> Any:
    """The command that calls `run`. Unless it is local, a verb with `dir` can reach any cluster.

    That cluster must run, as far as this machine knows, unless the option is AnyDirOption.
    """
    directory = inspect.signature(run, eval_str=True).parameters.get("dir")
    if is_local or directory is None:
        command = _command(name, run, Verb)
    else:
        command = _command(name, run, _ClusterVerb)
        command.wants_running = directory.annotation is DirOption
        place = [each.name for each in command.params].index("dir") + 1
        command.params[place:place] = _command(name, _other_cluster, Verb).params
    if run in _SHARED:
        command.shared = command.params[1:1] = _command(name, _SHARED[run], Verb).params
    command.title = f"{noun} {name}".strip()
    if command.title in repeat.VERBS:
        command.params += _command(name, _repeating, Verb).params
    if command.title in QUESTIONS:
        command.params += _command(name, _asking, Verb).params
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
