"""The library loads only the half in use, and has the modules that a rolling upgrade needs."""

import subprocess
import sys
from importlib import import_module

import pytest

from curve_py import client

# Installed console scripts and running older metaservers name these.
USED_BY_OLDER_PROGRAMS = {
    "curve_py.cli.main": ["main"],
    "curve_py.programs.exporter.script": ["main"],
    "curve_py.programs.gateway.script": ["main"],
    "curve_py.programs.worker.child": ["main"],
    "curve_py.programs.worker.script": ["main"],
}


@pytest.mark.parametrize(("module", "names"), USED_BY_OLDER_PROGRAMS.items())
def test_a_released_module_has_its_names(module, names):
    assert set(names) <= vars(import_module(module)).keys()


def test_the_library_has_exactly_the_classes_that_it_lists():
    assert [getattr(client, name).__name__ for name in client.__all__] == client.__all__
    assert set(client.__all__) <= set(dir(client))
    assert not hasattr(client, "AsyncConnection")


@pytest.mark.parametrize(
    ("name", "unused"), [("Cluster", ".async_api"), ("AsyncCluster", ".volumes.api")]
)
def test_a_program_loads_one_kind_of_client_and_no_formats(name, unused):
    program = f"import sys; from curve_py.client import {name}; print(*sys.modules)"
    loaded = subprocess.check_output([sys.executable, "-P", "-c", program], text=True)
    for part in (
        unused,
        "curve_py.backup",
        "curve_py.transfers.jobs",
        "curve_py.transfers.sources",
    ):
        assert part not in loaded
