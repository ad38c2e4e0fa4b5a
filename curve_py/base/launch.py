"""How Curve's programs start.

A service starts by its console script, which is `main` in the `script.py` beside it. That function
only calls `launch`, so the service's code is imported here. The `curve` command imports its verbs
with `load`. Imports take most of a program's start-up time, so this module uses only small parts
of the standard library.
"""

from __future__ import annotations

import gc
import importlib
import os
import signal
import threading
from types import ModuleType


def load(name: str) -> ModuleType:
    """Imports a module whose objects stay until the process exits.

    The garbage collector is suspended meanwhile and never looks at these objects afterwards, which
    saves a fifth to a quarter of the time. Ctrl-C during the import ends the process without a
    traceback, because there is nothing to clean up yet.
    """
    if threading.current_thread() is not threading.main_thread():
        return importlib.import_module(name)
    handler = signal.getsignal(signal.SIGINT)
    if handler != signal.SIG_IGN:
        signal.signal(signal.SIGINT, signal.SIG_DFL)
    gc.disable()
    try:
        return importlib.import_module(name)
    finally:
        gc.freeze()
        gc.enable()
        signal.signal(signal.SIGINT, handler)


def launch(module: str) -> int:
    """Loads a service's module and runs its `main`. Returns the exit code."""
    # Without this, a child that runs as `python -m` imports from the current directory first.
    os.environ["PYTHONSAFEPATH"] = "1"
    os.umask(0o077)  # A file that other users must read gets its mode where it is created.
    code: int = load(module).main()
    return code
