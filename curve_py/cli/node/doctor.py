"""curve node doctor."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from dataclasses import asdict, replace

from curve_py.cli.options import JsonOption
from curve_py.cli.output import Output
from curve_py.errors import CurveError
from curve_py.host.doctor import Finding, examine
from curve_py.linux.programs import find_programs
from curve_py.parsing.user_files import read_toml

_PROGRAMS = {
    "setting up a host": ("ip", "setpriv", "sfdisk"),
    "encrypted volumes": ("cryptsetup", "dmsetup"),
    "images that are not raw": ("qemu-nbd",),
    "a share server": ("ganesha.nfsd", "mkfs.xfs"),
}


def run(json: JsonOption = False) -> None:
    """Show what this machine lacks, and which device types work."""
    found = examine()
    found = replace(found, findings=(*found.findings, *_program_findings(), *_server_findings()))
    Output(json).table(
        {**asdict(found), "findings": [asdict(finding) for finding in found.findings]},
        ("what", "", "found"),
        [
            *(
                (f.name, "ok" if f.ok else "-", f"{f.detail} {f.remedy}".strip())
                for f in found.findings
            ),
            ("device type", found.chosen or "-", found.reason),
            ("replaceable", "yes" if found.replaceable else "no", found.replaceable_detail),
        ],
    )


def _program_findings() -> Iterator[Finding]:
    for purpose, names in _PROGRAMS.items():
        try:
            find_programs(*names)
        except CurveError as error:
            yield Finding("programs", False, f"For {purpose}: {error.message}", error.remedy)


def _server_findings() -> Iterator[Finding]:
    """What would hinder the servers that `curve init` or `curve join` has set up here."""
    from curve_py.client.discovery.client_settings import (
        read_client_settings,  # too slow for a --help
    )
    from curve_py.client.discovery.host_layout import Layout
    from curve_py.host import reachability
    from curve_py.host.lost_addresses import address_findings
    from curve_py.host.record import HostRecord
    from curve_py.host.services import Services

    yield from (Finding("address", False, e.message, e.remedy) for e in address_findings())
    layout = Layout()
    try:
        Services(layout, start=False).check_io_uring()
    except CurveError as error:
        yield Finding("servers", False, error.message, error.remedy)
    with contextlib.suppress(CurveError, OSError):  # the other findings are of use without it
        if record := HostRecord.load(layout.record_file):
            ports = reachability.server_ports(record.disks, record.metaserver is not None)
            gateway = layout.settings_file("gateway")
            nvme_listen = read_toml(gateway).get("nvme_listen", "") if gateway.exists() else ""
            ports += reachability.service_ports(layout.services(), nvme_listen)
            if suspicion := reachability.firewall_suspicion(record.address, ports):
                yield Finding("firewall", False, *suspicion)
        client = read_client_settings(layout)
        if client and (suspicion := reachability.mtu_suspicion(client.metaservers)):
            yield Finding("mtu", False, *suspicion)
