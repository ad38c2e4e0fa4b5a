"""What the commands that change a host share: its files, its record, and the way to its cluster."""

from __future__ import annotations

import contextlib
import fcntl
import os
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass

from curve_py.access.credential import Credential
from curve_py.base.chart import by_place
from curve_py.base.command_text import command_text
from curve_py.client import Cluster
from curve_py.client.discovery.client_settings import read_client_settings
from curve_py.client.discovery.host_layout import Layout
from curve_py.client.discovery.resolve import check_no_other_key
from curve_py.errors import BusyError, CurveError, CurveTimeoutError, NotFoundError
from curve_py.host.record import HostRecord
from curve_py.host.services import Services, unit_name

WAIT_SECONDS = 120


@dataclass(frozen=True, slots=True)
class Host:
    layout: Layout
    services: Services
    record: HostRecord
    cluster: Cluster
    note: Callable[[str], None]  # tells the operator what is happening
    awaits_restore: bool = False  # the metaservers know of no other service yet

    def save(self) -> None:
        self.record.save(self.layout.record_file)

    def start(self, service: str, is_up: Callable[[], object]) -> None:
        """Starts the service and waits for it, if systemd is used. Raises CurveError."""
        self.services.start(service)
        self.wait_for(service, is_up)

    def wait_for(self, service: str, is_up: Callable[[], object]) -> None:
        deadline, cause = time.monotonic() + WAIT_SECONDS, ""
        while self.services.uses_systemd and (service == "metaserver" or not self.awaits_restore):
            try:
                if is_up():
                    return
            except CurveError as error:
                cause = f" {error.message}"
            if time.monotonic() > deadline:
                raise CurveTimeoutError(
                    f"The {service} has not come up within {WAIT_SECONDS} s.{cause}",
                    command_text(
                        "See `journalctl -u {}`, check the firewalls, and repeat the command.",
                        unit_name(service),
                    ),
                )
            time.sleep(0.2)


@contextlib.contextmanager
def locked(layout: Layout) -> Iterator[None]:
    """Keeps other commands from changing the host. Raises BusyError, OSError."""
    with contextlib.ExitStack() as stack:
        stack.callback(os.umask, os.umask(0o022))  # the services' user reads the settings
        layout.settings_dir.mkdir(parents=True, exist_ok=True)
        lock = os.open(layout.settings_dir / ".lock", os.O_CREAT | os.O_WRONLY, 0o600)
        stack.callback(os.close, lock)
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise changed_by_another() from None
        yield


def changed_by_another() -> BusyError:
    return BusyError(
        "Another `curve` command is changing this host.",
        "Repeat the command when that one has finished.",
    )


def not_joined(layout: Layout) -> NotFoundError:
    return NotFoundError(
        f"This host was not set up by `curve init` or `curve join`: there is no "
        f"{layout.record_file}.",
        by_place(
            "Run the command on the host that it concerns. For a host that was set up by files, "
            "see "
            "docs/guides/by-files.md.",
            "On Kubernetes, see docs/guides/kubernetes-operating.md.",
        ),
    )


@contextlib.contextmanager
def open_host(layout: Layout, note: Callable[[str], None], *, start: bool) -> Iterator[Host]:
    """Locks a host that is in a cluster. Raises CurveError, OSError."""
    services = Services(layout, start=start)
    if not layout.record_file.exists():
        raise not_joined(layout)
    check_no_other_key(layout.secret_file)
    services.check_host()
    with locked(layout):
        record, client = HostRecord.load(layout.record_file), read_client_settings(layout)
        if record is None or record.has_left or client is None:
            raise not_joined(layout)
        with Cluster(client.metaservers, Credential.load(layout.secret_file)) as cluster:
            yield Host(layout, services, record, cluster, note)
