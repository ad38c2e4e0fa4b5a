"""How a service's console script gets to its `main`. Imports nothing that is large."""

from __future__ import annotations

import gc
import importlib


def launch(module: str) -> int:
    """Imports `module` and calls its `main`; returns the exit code.

    What is imported stays for ever, so the garbage collector does not look at it: meanwhile that
    would be a quarter of the time (docs/performance.md).
    """
    gc.disable()
    main = importlib.import_module(module).main
    gc.freeze()
    gc.enable()
    code: int = main()
    return code
