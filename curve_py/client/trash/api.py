"""The calls that list, restore and purge deleted volumes."""

from __future__ import annotations

from collections.abc import Iterator

from curve_py.client.core.calls import run
from curve_py.client.trash import operations
from curve_py.client.trash.operations import TrashedVolume
from curve_py.records.volumes import VolumeInfo
from curve_py.service.meta_client import MetaClient


class Trash:
    """The deleted volumes that can still be restored. Every method blocks and raises CurveError."""

    def __init__(self, client: MetaClient) -> None:
        self._client = client

    def list(self, pool: str = "") -> Iterator[TrashedVolume]:
        """Yields the volumes in the trash of one pool or of all, in the order of their creation."""
        after: int | None = 0
        while after is not None:
            volumes, after = run(self._client, operations.page(pool, after))
            yield from volumes

    def find(self, volume: str | int) -> tuple[TrashedVolume, ...]:
        """Returns the volumes in the trash that had this name, or the one with this id."""
        return run(self._client, operations.find(volume))

    def restore(self, volume: str | int, *, new_name: str = "") -> VolumeInfo:
        """Brings a volume back with its data, id and UUID. `volume` is its name or its id."""
        return run(self._client, operations.restore(volume, new_name))

    def purge(self, volume: str | int) -> None:
        """Deletes a volume in the trash for good. `volume` is its name or its id."""
        run(self._client, operations.purge(volume))
