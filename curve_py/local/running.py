"""Whether the metaservers of a cluster directory run: known here at once, where a call would try
for half a minute. May block for a moment.
"""

from __future__ import annotations

import socket

from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.client.discovery.origin import check_not_displaced
from curve_py.errors import UnavailableError
from curve_py.local.processes import Processes
from curve_py.parsing.addresses import split_address

_CONNECT_SECONDS = 1.0


def check_running(directory: ClusterDirectory) -> None:
    """Raises UnavailableError when no majority of the metaservers runs. Nothing is known of a
    directory that has never started them. Raises ConflictError for a copy that was not started yet.
    """
    if not directory.exists:
        return
    check_not_displaced(directory)
    metaservers = directory.load().metaservers
    if not all(directory.config_file(server.name).exists() for server in metaservers):
        return
    processes = Processes(directory)
    count = sum(
        processes.pid(server.name) is not None or listens(server.grpc_address)
        for server in metaservers
    )
    if not count:
        raise UnavailableError(
            f"The cluster in {directory.path} is stopped.", "Start it with: curve up"
        )
    if 2 * count <= len(metaservers):
        raise UnavailableError(
            f"Only {count} of {len(metaservers)} metaservers of {directory.path} run.",
            "Start the others with: curve up",
        )


def listens(address: str) -> bool:
    """Whether a process accepts connections there, even one that this directory does not know."""
    try:
        with socket.create_connection(split_address(address), _CONNECT_SECONDS):
            return True
    except OSError:
        return False
