"""Finds the addresses that this host's servers must listen on, and that the host no longer has.

Such servers cannot start, so they cannot tell the cluster why. `curve health`, `curve status` and
`curve node doctor` therefore look on the host where they run. Changes nothing, and sends nothing.
Blocks briefly (disk).
"""

from __future__ import annotations

import contextlib
import errno
import ipaddress
import socket
from collections.abc import Iterator

from curve_py.client.discovery.host_layout import Layout
from curve_py.errors import CurveError
from curve_py.parsing.addresses import split_address
from curve_py.parsing.user_files import read_toml
from curve_py.rules.health.findings import Finding, HealthReport, report_of
from curve_py.rules.health.platforms import Site
from curve_py.rules.health.services import lost_address

_KEYS = ("grpc_listen", "peer_listen", "data_listen", "admin_listen", "http_listen")


def address_findings() -> list[Finding]:
    """Settings that this user cannot read give no finding."""
    lost = sorted(filter(_is_missing, set(_listen_addresses(Layout()))))
    return [Site().worded(lost_address(socket.gethostname(), each)) for each in lost]


def with_lost_addresses(report: HealthReport) -> HealthReport:
    """A healthy cluster misses no server, so this host's settings are those of another one."""
    if not report.findings or not (lost := address_findings()):
        return report
    return report_of([*lost, *report.findings, *report.notices])


def _listen_addresses(layout: Layout) -> Iterator[str]:
    services: list[str] = []
    with contextlib.suppress(OSError):
        services = layout.services()
    for service in services:
        if service.startswith(("metaserver", "chunkserver")):
            with contextlib.suppress(CurveError):
                settings = read_toml(layout.settings_file(service))
                yield from (split_address(str(settings[k]))[0] for k in _KEYS if settings.get(k))


def _is_missing(address: str) -> bool:
    try:
        is_v6 = ipaddress.ip_address(address).version == 6
        with socket.socket(socket.AF_INET6 if is_v6 else socket.AF_INET) as probe:
            probe.bind((address, 0))
    except ValueError:  # a host name, whose lookup could hang
        return False
    except OSError as error:
        return error.errno == errno.EADDRNOTAVAIL
    return False
