"""Loads the chunkserver's extension module on first use."""

from __future__ import annotations

import importlib
from typing import Any

from curve_py.errors import ConfigError


def extension() -> Any:
    """Raises ConfigError if the package was not built completely."""
    try:
        return importlib.import_module("curve_py._native.store")
    except ImportError as error:
        raise ConfigError(
            f"The native part of the chunkserver cannot be loaded: {error}.",
            "Install the package again: pip install .",
        ) from None
