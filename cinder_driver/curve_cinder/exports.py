"""Admits compute hosts to a volume's export on the NVMe/TCP gateways, and fences them again.

The caller holds the volume's lock, and knows which hosts Cinder's attachments name. Every
function can be repeated, and raises CurveError.
"""

from __future__ import annotations

import contextlib
import re
from collections.abc import Mapping
from typing import Any

from curve_cinder.command import Command, CurveError, Fields

# `curve` would read white space, a comma or a semicolon as the start of a second NQN.
_NQN = re.compile(r"nqn\.[A-Za-z0-9._:@+=/-]{1,219}")
# Cinder's API gives up on a call after 60 s, so the cause must be known before that.
_GATEWAY_SECONDS = 30


def lack_of(connector: Mapping[str, Any]) -> str:
    """Says what a host's connector lacks to attach a volume, or returns ""."""
    if not _NQN.fullmatch(str(connector.get("nqn"))):
        return "a valid nqn. Install nvme-cli on the host, and check /etc/nvme/hostnqn"
    if not connector.get("multipath"):
        return (
            "multipath, so a gateway's failure would stop its I/O. Set volume_use_multipath in "
            "nova.conf, and use_multipath_for_image_xfer in cinder.conf"
        )
    if not connector.get("nvme_native_multipath"):
        return (
            "nvme_native_multipath, so a gateway's failure would stop its I/O. Load the module "
            "nvme-tcp on the host, with nvme_core.multipath=Y"
        )
    return ""


def find(curve: Command, volume: str) -> Fields | None:
    answer = curve.find("gateway", volume)
    return answer and answer["export"]


def admit(curve: Command, volume: str, nqn: str) -> Fields:
    """Waits until the gateways serve the host, and returns the connection for os-brick.

    The host is private, so the writes that it has queued under an earlier admission never arrive.
    """
    wait: Fields = {"allow_host": nqn, "private": True, "timeout": _GATEWAY_SECONDS}
    try:
        answer = curve.run("gateway export", volume, if_needed=True, **wait)
    except CurveError as error:
        if error.kind != "exists":
            raise
        answer = curve.run("gateway allow", volume, **wait)
    export = answer["export"]
    [admitted] = [host for host in export["hosts"] if host["nqn"] == nqn]
    addresses = (path["address"].rpartition(":") for path in export["paths"])
    return {
        "driver_volume_type": "nvmeof",
        "data": {
            "target_nqn": admitted["subsystem_nqn"],
            "vol_uuid": admitted["uuid"],
            "portals": [(host.strip("[]"), int(port), "tcp") for host, _, port in addresses],
            "discard": True,
        },
    }


def remove(
    curve: Command, volume: str, export: Fields | None, nqn: str, *, is_last: bool = False
) -> None:
    """Fences the host, and ends the export unless it has other hosts.

    With `is_last`, Cinder knows of no other host. One that is not connected either was left by an
    interrupted call, and goes too. Such a call may also have removed this host before its fence
    was complete, so every case ends with a command that waits for the fence.
    """
    if export is None:
        remove_all(curve, volume)
        return
    admitted = {host["nqn"] for host in export["hosts"]}
    connected = {host for path in export["paths"] for host in path["connected_hosts"]}
    others = (admitted & connected if is_last else admitted) - {nqn}
    if not others:
        remove_all(curve, volume)
    elif nqn in admitted:
        curve.run("gateway disallow", volume, nqn)
    else:
        curve.run("gateway disallow", volume, any_host=True)  # changes nothing


def withdraw(curve: Command, volume: str, nqn: str) -> None:
    """Undoes an admission that has failed, as far as the cluster answers."""
    with contextlib.suppress(CurveError):
        if export := find(curve, volume):
            remove(curve, volume, export, nqn)


def remove_all(curve: Command, volume: str) -> None:
    curve.run("gateway unexport", volume, force=True, if_needed=True)


def end_unused(curve: Command, volume: str) -> None:
    """Ends an export that an interrupted call has left. Fails while a host is connected."""
    curve.run("gateway unexport", volume, if_needed=True)
