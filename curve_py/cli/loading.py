"""Modules are loaded when they are needed, since loading them is most of what a command costs."""

from __future__ import annotations

import gc
import importlib
import signal
import threading
from typing import Any


def load(name: str) -> Any:
    """The module. Nothing is there to be ended in order yet: Ctrl-C just ends the process."""
    if threading.current_thread() is not threading.main_thread():
        return importlib.import_module(name)
    before = signal.signal(signal.SIGINT, signal.SIG_DFL)
    gc.disable()  # an import leaves little garbage, and looking for it takes a fifth of the time
    try:
        return importlib.import_module(name)
    finally:
        gc.freeze()
        gc.enable()
        signal.signal(signal.SIGINT, before)
