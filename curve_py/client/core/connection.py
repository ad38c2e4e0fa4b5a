"""The resources of a blocking client, and the opening of volumes on them.

A connection owns the client of the metaservers, and the native node whose one thread serves all of
its open volumes. Any thread may use it.
"""

from __future__ import annotations

import os
import threading
from collections.abc import Sequence
from functools import partial
from typing import TYPE_CHECKING, Self

from curve_py.access.credential import Credential
from curve_py.client.core.calls import noted_on, run
from curve_py.errors import UnavailableError
from curve_py.records.volumes import AttachMode, attach_mode
from curve_py.service.forks import check_not_forked
from curve_py.service.meta_client import MetaClient

if TYPE_CHECKING:  # a command that opens no volume does not wait for these imports
    from curve_py.client.core.native import VolumeNode
    from curve_py.client.core.stalls import StallReporter
    from curve_py.client.core.volume import Volume


class Connection:
    """The part of `Cluster` that does not depend on any feature."""

    def __init__(self, metaservers: Sequence[str], secret: bytes | Credential) -> None:
        self.metaservers = tuple(metaservers)
        self.credential = Credential.of(secret)
        self._client = MetaClient(metaservers, self.credential)
        self._node: VolumeNode | None = None
        self._stalls: StallReporter | None = None
        self._open: list[Volume] = []
        self._lock = threading.RLock()  # a signal handler may close it
        self._pid = os.getpid()
        # False in a service, which logs a failed detach: its successor or the leader ends it.
        self.reports_failed_detach = True

    @property
    def client(self) -> MetaClient:
        """The client of curve.v1.MetaService, for RPCs that have no method here."""
        return self._client

    @property
    def secret(self) -> bytes:
        """The cluster's secret; empty for a client with a key."""
        return self.credential.secret()

    def node(self) -> VolumeNode:
        """Returns the native node. The first call starts its thread."""
        from curve_py.client.core.native import start_node
        from curve_py.client.core.stalls import StallReporter

        check_not_forked(self._pid)
        with self._lock:
            if self._node is None:
                self._node = start_node(self.credential.secret())
                self._stalls = StallReporter.of_node(self.metaservers, self.credential, self._node)
            return self._node

    def remember(self, volume: Volume) -> None:
        """Registers an open volume, so that `close` closes it."""
        with self._lock:
            self._open = [v for v in self._open if not v.closed] + [volume]

    def close(self) -> None:
        """Closes the open volumes and the connection. The call is idempotent. If it is interrupted,
        another call finishes the work. Raises UnavailableError, after it has closed everything, if
        a volume may still be attached.
        """
        if self._pid != os.getpid():
            return  # a forked child must not close its parent's cluster
        with self._lock:
            volumes = self._open
        failures = []
        for volume in volumes:
            try:
                volume.close()
            except UnavailableError as error:
                failures.append(error)
        with self._lock:
            self._open = []
            node, self._node = self._node, None
        if self._stalls is not None:
            self._stalls.close()
        if node is not None:
            node.close()
        self._client.close()
        if failures:
            raise failures[0]

    def __enter__(self) -> Self:
        return self

    def __exit__(self, _kind: object, raised: BaseException | None, _trace: object) -> None:
        with noted_on(raised):
            self.close()


class VolumeOpener:
    """The part of `Volumes` that other features need for their I/O."""

    def __init__(self, connection: Connection) -> None:
        self._connection = connection
        self._client = connection.client

    def open(
        self,
        name: str,
        mode: AttachMode = AttachMode.EXCLUSIVE,
        *,
        steal: bool = False,
        raw: bool = False,
        holder: str | None = None,
        migrate: bool = False,
    ) -> Volume:
        """Attaches the volume and returns it, ready for I/O. If it has a conflicting user, this
        raises ConflictError; `steal` fences that user instead. An encrypted volume needs `raw`, and
        is not decrypted. `holder` is the name under which commands show this attachment, and by
        which a restarted program replaces it. A snapshot, "VOLUME@NAME", is always read-only.
        With `migrate`, the present exclusive attachment stays beside this one until either closes.
        """
        from curve_py.client.core import attachment
        from curve_py.client.core.map_watch import MapWatcher
        from curve_py.client.core.volume import Volume

        connection, client = self._connection, self._client
        mode = attach_mode(mode, name)
        node = connection.node()  # first, so that a host that cannot do I/O fences no other user
        request = attachment.attach_request(
            name, mode, holder, steal=steal, raw=raw, migrate=migrate
        )
        attached = attachment.attach_blocking(client, request)

        def detach() -> None:
            reports = connection.reports_failed_detach
            run(client, (attachment.detach if reports else attachment.try_to_detach)(attached))

        def resize(size_bytes: int) -> None:
            volume.take_map(run(client, attachment.resize(attached, size_bytes)))

        def refresh() -> None:
            volume.take_map(run(client, attachment.fetch_map(attached)))

        watch = partial(MapWatcher, connection.metaservers, connection.credential, attached)
        try:
            volume = Volume(node, name, mode, attached, watch, detach, resize, refresh, client)
        except BaseException:
            run(client, attachment.try_to_detach(attached))
            raise
        connection.remember(volume)
        return volume
