"""Small I/O beside many idle attachments, against the same I/O in an empty cluster. May block.

Each idle attachment is a volume of its own, which this process opens with the library. It has its
connections to the stores and its stream from the metaservers, as that of another host would.
"""

from __future__ import annotations

import contextlib
import resource
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from curve_py.access.steps import new_keyring
from curve_py.base import clock
from curve_py.base.types import CHUNK_BYTES, SECTOR_BYTES
from curve_py.bench.systems import CurveSystem
from curve_py.client import Cluster, Volume
from curve_py.errors import UnavailableError

from bench.features.everyday.devices import STORE_BYTES, Device, new_device, new_system, random_job
from bench.features.everyday.rounds import Options, alternate, at_least
from bench.features.targets import Figure
from bench.features.tls import place_apart

_THREADS = 8
_CONNECT_SECONDS = 30.0


def measure(options: Options) -> Iterator[Figure]:
    yield from _measure(options, tls=False)
    yield from _measure(options, tls=True)


def _measure(options: Options, *, tls: bool) -> Iterator[Figure]:
    count = options.idle_attachments
    with contextlib.ExitStack() as stack:

        def device() -> Device:
            keyring, place = (new_keyring(), place_apart) if tls else (None, None)
            system = new_system(options, STORE_BYTES, keyring=keyring, place=place)
            volume = new_device(stack.enter_context(system), options.small_volume_bytes)
            return stack.enter_context(volume)

        crowded, alone = device(), device()
        options.observer.note(f"opening {count} volumes")
        stack.enter_context(_idle_attachments(crowded.system, count))
        for kind in ("read", "write"):
            name, title = f"idle_{kind}s", f"4k {kind}s beside {count} idle attachments"
            if tls:
                name, title = f"{name}_tls", f"{title}, TLS"
            run = partial(Device.measure, job=random_job(f"rand{kind}", 1), seconds=options.seconds)
            rounds = alternate(options, title, (crowded, alone), run)
            _check_connected(crowded.system, count)
            yield rounds.ratio(at_least(name, title, 0.9, 1.0), "iops", "IOPS")


@contextlib.contextmanager
def _idle_attachments(system: CurveSystem, count: int) -> Iterator[None]:
    _, descriptors_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (descriptors_max, descriptors_max))
    with Cluster.connect(system.directory) as cluster, ThreadPoolExecutor(_THREADS) as threads:

        def attach(number: int) -> Volume:
            name = cluster.volumes().create(f"idle-{number}", CHUNK_BYTES).name
            volume = cluster.volumes().open(name)
            volume.read(0, SECTOR_BYTES)
            return volume

        volumes = list(threads.map(attach, range(count)))
        _check_connected(system, count)
        yield
        list(threads.map(Volume.close, volumes))


def _check_connected(system: CurveSystem, count: int) -> None:
    """The row means nothing unless every store has a session for each attachment."""
    if not clock.poll(lambda: min(system.metrics("sessions")) >= count, _CONNECT_SECONDS, 0.2):
        sessions = system.metrics("sessions")
        raise UnavailableError(f"The stores have {sessions} sessions for {count} attachments.")
