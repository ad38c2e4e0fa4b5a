"""What `tools/vm-test --machines` has prepared."""

from __future__ import annotations

import contextlib
import itertools
import os
from pathlib import Path

import pytest
from vm.machines.machine import Machine


@pytest.fixture(scope="session")
def prepared():
    if "CURVE_MACHINES" not in os.environ:
        pytest.skip("run tools/vm-test --machines")
    return Path(os.environ["CURVE_MACHINES"])


@pytest.fixture
def stack():
    with contextlib.ExitStack() as found:
        yield found


@pytest.fixture
def start(prepared, stack, request):
    """Starts a machine. Its console is left in the prepared folder."""
    numbers = itertools.count(1)

    def new_machine(*arguments, **keywords):
        log = prepared / f"{request.node.module.__name__.rpartition('.')[2]}-{next(numbers)}.log"
        return stack.enter_context(contextlib.closing(Machine(log, *arguments, **keywords)))

    return new_machine
