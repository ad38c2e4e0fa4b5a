"""Finds the directories that this machine has for one cluster under other lists of metaservers.

A cluster that is named by its metaservers has one directory per list (elsewhere.py). Its exports
and its node agent stay in the directory that started them, and must be found after the list has
changed. Two directories are siblings if they lead to the same cluster id, whichever keys have used
them. While an id is unknown, they are if their lists share an address. May block (disk, network).
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterator, Sequence
from functools import cache

from curve_py.base.files import write_durably
from curve_py.base.types import uuid_text
from curve_py.client.discovery.client_settings import read_client_settings
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.client.discovery.host_layout import Layout
from curve_py.client.discovery.resolve import resolve
from curve_py.errors import CurveError
from curve_py.proto import meta_pb2 as pb
from curve_py.service.meta_client import MetaClient

_CLUSTER_ID_FILE = "cluster-id"


def find_siblings(
    directory: ClusterDirectory, is_wanted: Callable[[ClusterDirectory], bool]
) -> Iterator[ClusterDirectory]:
    """The siblings for which `is_wanted` holds. A directory of `curve up` has none."""
    addresses = _addresses(directory)
    if not addresses:
        return
    own_id = cache(lambda: _ask_id(directory) or _recorded_id(directory))
    for path in sorted(directory.path.parent.iterdir()):
        other = ClusterDirectory(path)
        theirs = _addresses(other)
        if path == directory.path or not theirs or not is_wanted(other):
            continue
        their_id = _recorded_id(other) or _ask_id(other)
        if their_id and own_id():
            if their_id == own_id():
                yield other
        elif set(addresses) & set(theirs):
            yield other


def find_host_agent(directory: ClusterDirectory) -> str:
    """The socket of this host's agent, if the host has joined the directory's cluster; else ""."""
    addresses = _addresses(directory)
    with contextlib.suppress(CurveError):
        if addresses and (host := read_client_settings(Layout())):
            if set(addresses) & set(host.metaservers):
                return host.agent_socket
            own_id = _ask_id(directory)
            if own_id and own_id == _ask_id(directory, host.metaservers):
                return host.agent_socket
    return ""


def record_cluster_id(directory: ClusterDirectory) -> None:
    """Lets siblings recognise the directory after all metaservers of its list have gone."""
    if cluster_id := _ask_id(directory):
        with contextlib.suppress(OSError):  # Without it, siblings ask the metaservers.
            write_durably(directory.path / _CLUSTER_ID_FILE, cluster_id + "\n")


def _addresses(directory: ClusterDirectory) -> list[str]:
    """Empty unless the directory is of a cluster that is named by its metaservers."""
    try:
        description = directory.load()
    except CurveError:
        return []
    return [each.grpc_address for each in description.metaservers if description.elsewhere]


def _recorded_id(directory: ClusterDirectory) -> str:
    try:
        return (directory.path / _CLUSTER_ID_FILE).read_text().strip()
    except (OSError, ValueError):
        return ""


def _ask_id(directory: ClusterDirectory, others: Sequence[str] = ()) -> str:
    """Asks each of its metaservers once, or else each of `others`. Empty: none has answered."""
    if not (addresses := others or _addresses(directory)):
        return ""
    with (
        contextlib.suppress(CurveError),
        MetaClient(addresses, resolve(directory.path, None, None)[1]) as client,
    ):
        for address in addresses:
            with contextlib.suppress(CurveError):
                status = client.ask(address, "GetNodeStatus", pb.GetNodeStatusRequest())
                if status.cluster_id:
                    return uuid_text(status.cluster_id)
    return ""
