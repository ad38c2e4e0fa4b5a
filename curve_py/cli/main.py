"""The console script `curve`: runs a verb (tree.py), and says how an error ends it.

Invariants: an error is one sentence and a remedy, never a trace, and the exit code is 1 (2 for a
wrong command line, and from `curve health`, whose 1 means WARN). Loads nothing by itself, so that
Ctrl-C is quiet from the beginning.
"""

from __future__ import annotations

import gc
import os
import sys

from curve_py.base.launch import load

_WRONG_COMMAND_LINE = 2
_HEALTH_ERROR = 2  # not declared by the verb, because it also holds if loading the verb fails


def main(arguments: list[str] | None = None) -> int:
    """Runs one command; returns the exit code."""
    given = sys.argv[1:] if arguments is None else arguments
    tree = load("curve_py.cli.tree")
    from typer import TyperException

    from curve_py.cli.completion import answer_shell
    from curve_py.cli.output import PROGRAM, Output
    from curve_py.errors import CurveError, InvalidError

    if (instruction := os.environ.get("_CURVE_COMPLETE", "")).startswith("complete_"):
        answer_shell(instruction, lambda: tree.app(given, prog_name=PROGRAM))
    output = Output(as_json="--json" in given)
    failed = _HEALTH_ERROR if given[:1] == ["health"] else 1
    for argument in given:
        if not _is_utf8(argument):
            shown = os.fsencode(argument).decode(errors="backslashreplace")
            output.error(InvalidError(f"'{shown}' is not UTF-8.", "Write it in UTF-8."))
            return _WRONG_COMMAND_LINE
    try:
        # With --json, this function reports a wrong command line, because Typer prints no JSON.
        code = tree.app(given, prog_name=PROGRAM, standalone_mode=not output.as_json)
        return code if isinstance(code, int) else 0
    except TyperException as error:
        verb = getattr(getattr(error, "ctx", None), "command_path", PROGRAM)
        sentence = error.format_message().rstrip(".")
        output.error(InvalidError(f"{sentence}.", f"See: {verb} --help"))
        return _WRONG_COMMAND_LINE
    except SystemExit as end:  # Typer has printed what there is to say
        return end.code if isinstance(end.code, int) else int(end.code is not None)
    except CurveError as error:
        output.error(error)
        return failed
    except BrokenPipeError:
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        return failed
    except (OSError, MemoryError) as error:
        output.error(error)
        return failed
    finally:
        if arguments is None:
            gc.freeze()  # the process exits, so a search for garbage would be wasted


def _is_utf8(argument: str) -> bool:
    try:
        argument.encode()
    except UnicodeEncodeError:
        return False
    return True


if __name__ == "__main__":
    sys.exit(main())
