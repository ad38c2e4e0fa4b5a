"""Where the checkout is, and how another process finds the modules below tests/."""

from __future__ import annotations

import os
import sys
from pathlib import Path

TESTS = Path(__file__).resolve().parents[1]
ROOT = TESTS.parent
BUILD = Path(os.environ.get("CURVE_BUILD", ROOT / "build")).absolute()


def python_path() -> str:
    """The value of PYTHONPATH for a process that imports the harness."""
    return os.pathsep.join(filter(None, [str(TESTS), os.environ.get("PYTHONPATH")]))


def module_command(module: str, *python_options: str) -> list[str]:
    """The command line that runs a module below tests/ as a program."""
    python = [sys.executable, "-P", *python_options]
    return ["env", f"PYTHONPATH={python_path()}", *python, "-m", module]
