"""Builds the commands that Curve prints for a person to paste into a shell.

Hosts, nodes and files may have any name. Invariant: a value stays one word of text, which the shell
does not interpret and which the program does not take for an option. No other code puts a value
into a printed command, and tests/unit/test_command_text.py checks that. Pure.
"""

from __future__ import annotations

import re
import shlex

_OPTION = re.compile(r"--[a-z-]+ \Z")
_FLAGS = re.compile(r"( --[a-z-]+)*")


def command_text(template: str, *values: object) -> str:
    """Puts the values in place of each `{}`, as in command_text("curve host remove {}", name).

    The template is a command, or a sentence with commands between backticks or at its end. A list
    stands for several words, which may be options. If a value may begin with a dash, write it
    before the command's flags, and not between them.
    """
    text, *pieces = template.split("{}")
    for value, piece in zip(values, pieces, strict=True):
        word = shlex.join(map(str, value if isinstance(value, list) else [value]))
        looks_like_option = isinstance(value, str) and value.startswith("-") and text.endswith(" ")
        if not looks_like_option:
            text += word + piece
        elif _OPTION.search(text):
            text = f"{text.rstrip()}={word}{piece}"
        else:
            flags = _FLAGS.match(piece)
            assert flags is not None
            text = f"{text.rstrip()}{flags[0]} -- {word}{piece[flags.end() :]}"
    return text
