"""Replaces the time, the network, the thread pools and the randomness of this process."""

import asyncio
import contextlib
import os
import random
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from curve_py.base import clock
from curve_py.service import known_metaservers
from harness.virtual.clock import VirtualClock
from harness.virtual.loop import VirtualLoop
from harness.virtual.network import Network
from harness.virtual.threads import completed

SEED = int(os.environ.get("VIRTUAL_SEED", "0"))


@contextlib.contextmanager
def simulation(seed=SEED):
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(clock, "source", VirtualClock())
        Network().install(patch)
        patch.setattr(ThreadPoolExecutor, "submit", staticmethod(completed))
        entropy = random.Random(f"entropy {seed}").randbytes
        patch.setattr(os, "urandom", entropy)  # for uuid
        patch.setattr(random, "_urandom", entropy)  # for secrets
        # All simulations have the same addresses, so clients must remember nothing about them.
        patch.setattr(known_metaservers, "state_folder", Path)
        known_metaservers.known_metaservers.cache_clear()
        patch.setattr(sys, "argv", ["test"])  # events name the program that caused them
        patch.setattr(os, "fsync", lambda _: None)
        random.seed(seed)
        try:
            yield
        finally:
            random.seed()
            known_metaservers.known_metaservers.cache_clear()


def run(story, seed=SEED):
    """Like asyncio.run, in a simulation of its own."""
    with simulation(seed), asyncio.Runner(loop_factory=VirtualLoop) as runner:
        return runner.run(story)
