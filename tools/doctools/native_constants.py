"""Reads integer constants from the C++ sources, so that the manual needs no compiler.

It understands `constexpr` definitions that consist of integer literals, arithmetic, shifts, and
other constants of the same file or of native/base/types.h. Anything else is an error.
"""

from __future__ import annotations

import ast
import operator
import re
from collections.abc import Callable

from doctools import ROOT
from doctools.markdown import UndocumentedError

_COMMON_FILE = "base/types.h"
_COMMENT = re.compile(r"//.*")
_STATEMENT = re.compile(r"\bconstexpr\b[^;]*;")
_LITERAL = re.compile(r"\b(\d[\d']*)[uUlL]*\b")
_OPERATORS: dict[type[ast.operator], Callable[[int, int], int]] = {
    ast.Add: operator.add,
    ast.Sub: operator.sub,
    ast.Mult: operator.mul,
    ast.Div: operator.floordiv,
    ast.LShift: operator.lshift,
}


def constant(file: str, name: str) -> int:
    """The value of `name` in `file`, which is a path below native/. Raises UndocumentedError."""
    definitions = _definitions(file, name)
    if len(definitions) != 1:
        raise _unreadable(file, name)
    text = _LITERAL.sub(lambda found: found[1].replace("'", ""), definitions[0])
    try:
        expression = ast.parse(f"({text})", mode="eval").body
    except SyntaxError:
        raise _unreadable(file, name) from None
    return _evaluate(expression, file, name)


def _definitions(file: str, name: str) -> list[str]:
    path = ROOT / "native" / file
    source = _COMMENT.sub("", path.read_text("utf-8")) if path.exists() else ""
    return re.findall(rf"\b{name}\s*=([^,;]+)", "".join(_STATEMENT.findall(source)))


def _evaluate(node: ast.expr, file: str, name: str) -> int:
    match node:
        case ast.Constant(value=int(value)):
            return value
        case ast.Name(id=other):
            return constant(file if _definitions(file, other) else _COMMON_FILE, other)
        case ast.BinOp(left=left, op=op, right=right) if type(op) in _OPERATORS:
            return _OPERATORS[type(op)](_evaluate(left, file, name), _evaluate(right, file, name))
    raise _unreadable(file, name)


def _unreadable(file: str, name: str) -> UndocumentedError:
    return UndocumentedError(
        f"native/{file} has no single integer constant {name}. "
        "Correct its name or its file in tools/doctools/limit_values.py."
    )
