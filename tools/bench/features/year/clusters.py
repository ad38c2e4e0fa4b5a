"""Starts the fresh and the aged cluster, with all their volumes attached. May block.

Both have the same servers, stores and TLS, so that they differ only in age. They must not run at
the same time, because the idle work of the aged one would slow its own baseline.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import asdict, dataclass
from pathlib import Path

from curve_py.access.steps import new_keyring
from curve_py.bench import fio
from curve_py.bench.failover import wait_caught_up
from curve_py.bench.observer import Observer
from curve_py.bench.suites import IoPath
from curve_py.bench.systems import CurveSystem
from curve_py.bench.temporary import temporary_cluster
from curve_py.client import Cluster
from curve_py.errors import ConflictError
from curve_py.parsing.user_files import read_json

from bench.features.tls import place_apart
from bench.features.year.volumes import (
    VOLUME_BYTES,
    Shape,
    add_ballast,
    add_history,
    create_volumes,
    idle_attachments,
    volume_name,
)

SECOND_POOL = "second"
_SHAPE_FILE = "year.json"  # It is written once the cluster has been aged completely.


@dataclass(frozen=True, slots=True)
class Subject:
    """A running cluster that is measured."""

    cluster: Cluster
    system: CurveSystem
    devices: Sequence[str]  # of the busy volumes
    agent_pids: Sequence[int]


def kept_shape(directory: Path) -> Shape | None:
    """Returns None if the directory is empty or missing. Raises ConflictError for other content."""
    if (directory / _SHAPE_FILE).exists():
        return Shape(**read_json(directory / _SHAPE_FILE))
    if directory.exists() and any(directory.iterdir()):
        raise ConflictError(
            f"{directory} is not empty, and holds no completely aged cluster.",
            "Give --keep an empty or new directory.",
        )
    return None


@contextmanager
def fresh_cluster(observer: Observer, shape: Shape) -> Iterator[Subject]:
    """Its only volume is as large as all busy volumes of the aged cluster."""
    name, size_bytes = volume_name(0), shape.busy * VOLUME_BYTES
    with _started(observer, shape, None) as (cluster, system):
        cluster.volumes().create(name, size_bytes)
        with system.reach([name], "") as reached:
            fio.run(reached, fio.fill_job(), size_bytes, 0, system.directory)
            system.wait_drained()
            yield Subject(cluster, system, reached.devices, reached.servers)


@contextmanager
def aged_cluster(observer: Observer, shape: Shape, keep: Path | None) -> Iterator[Subject]:
    """With `keep`, the cluster stays in that directory, and is aged only the first time."""
    with _started(observer, shape, keep) as (cluster, system):
        shape_file = system.directory / _SHAPE_FILE
        is_new = not shape_file.exists()
        if is_new:
            observer.note(f"creating {shape.volumes} volumes")
            cluster.create_pool(SECOND_POOL, copyset_count=4)
            create_volumes(cluster, shape)
            observer.note(f"taking {shape.snapshots} snapshots of {shape.busy} volumes")
            add_history(cluster, shape)
        observer.note("attaching the idle volumes")
        with idle_attachments(system.directory, shape.idle_names):
            if is_new:
                observer.note("filling the pool")
                add_ballast(cluster, system, shape)
                shape_file.write_text(json.dumps(asdict(shape)))
            observer.note("attaching the busy volumes")
            with system.reach(shape.busy_names, "") as reached:
                yield Subject(cluster, system, reached.devices, reached.servers)


@contextmanager
def _started(
    observer: Observer, shape: Shape, keep: Path | None
) -> Iterator[tuple[Cluster, CurveSystem]]:
    with (
        temporary_cluster(
            observer, 3, shape.store_bytes, keyring=new_keyring(), place=place_apart, keep=keep
        ) as local,
        Cluster.connect(local.directory.path) as cluster,
    ):
        wait_caught_up(cluster.client)
        yield cluster, CurveSystem(local, IoPath.DEVICE)
