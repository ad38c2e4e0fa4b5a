"""Virtual time (harness/virtual), and stand-ins for the native parts (harness/models/native.py)."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
from harness.clients.shell import Shell
from harness.models.metaserver_cluster import CLUSTER, SECRET, Cluster
from harness.models.native import FakeStore, Group, made_group
from harness.paths import TESTS
from harness.virtual.loop import VirtualLoop
from harness.virtual.simulation import simulation

from metaserver.domain.cluster import InitCluster
from metaserver.domain.codec import encode_command


def _is_virtual(item):
    in_metaserver = item.path.is_relative_to(TESTS / "unit" / "metaserver")
    is_wanted = in_metaserver or item.get_closest_marker("virtual_time")
    return is_wanted and not item.get_closest_marker("real_time")


def pytest_asyncio_loop_factories(item):
    return {"loop": VirtualLoop if _is_virtual(item) else asyncio.new_event_loop}


@pytest.fixture(autouse=True)
def _simulation(request):
    with simulation() if _is_virtual(request.node) else contextlib.nullcontext():
        yield


@pytest.fixture
def group() -> Iterator[Group]:
    with made_group() as made:
        yield made


@pytest.fixture
def as_released(group: Group) -> None:
    """Release 0.1.0 has founded the cluster, so its leader raises it only to the floor."""
    group.log.append((0, encode_command(InitCluster(CLUSTER, "curve", 1))))


@pytest.fixture
async def cluster(group: Any, make_store: Any, tmp_path: Path) -> AsyncIterator[Any]:
    """Three metaservers (metaserver_cluster.Cluster)."""
    made = Cluster(group, make_store, tmp_path)
    await made.start_metaservers(3)
    yield made
    await made.close()


@pytest.fixture
def make_store() -> Callable[[bytes, bytes], FakeStore]:
    return FakeStore


@pytest.fixture
async def shell(cluster, tmp_path, monkeypatch, capsys):
    await cluster.ready()
    secret = tmp_path / "copy-of-secret"
    secret.write_text(SECRET.hex())
    secret.chmod(0o600)
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    monkeypatch.setenv("CURVE_METASERVERS", ",".join(cluster.addresses))
    monkeypatch.setenv("CURVE_SECRET_FILE", str(secret))
    made = Shell(cluster, capsys)
    yield made
    for task in made.tasks:
        task.cancel()
    await asyncio.gather(*made.tasks, return_exceptions=True)
