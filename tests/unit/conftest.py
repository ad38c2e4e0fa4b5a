"""Fixtures with stand-ins for the native parts (harness/models/native.py)."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
from harness.clients.shell import Shell
from harness.models.metaserver_cluster import SECRET, Cluster
from harness.models.native import FakeStore, Group, made_group


@pytest.fixture(scope="session")
def make_group() -> Callable[[], contextlib.AbstractContextManager[Group]]:
    return made_group


@pytest.fixture
def group() -> Iterator[Group]:
    with made_group() as made:
        yield made


@pytest.fixture(scope="module")
def hurry() -> Iterator[None]:
    """Duties of the metaservers that look again soon."""
    from metaserver.features.replicas import duties as recovery
    from metaserver.service import passes

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(recovery, "_PASS_SECONDS", 0.02)
        patch.setattr(recovery, "_POLL_SECONDS", 0.01)
        patch.setattr(recovery, "_POLL_SECONDS_MAX", 0.05)
        patch.setattr(passes, "PASS_SECONDS", 0.02)
        yield


@pytest.fixture
def as_released(monkeypatch: pytest.MonkeyPatch) -> None:
    """Release 0.1.0 has founded the cluster, so its log version does not rise by itself."""
    monkeypatch.setattr("metaserver.service.metaserver.FOUNDING_REQUEST_ID", b"")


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
