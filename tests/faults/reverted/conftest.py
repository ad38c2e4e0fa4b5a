"""One cluster for each file, which every test finds running."""

import pytest
from faults.reverted.machines import Machines


@pytest.fixture(scope="module")
def machines(module_directory):
    made = Machines(module_directory("cluster"), "128MiB", copysets=8)
    try:
        made.start()
        yield made
    finally:
        made.remove()


@pytest.fixture
def cluster(machines):
    machines.start()
    with machines.connect() as connected:
        yield connected
