"""The calls that export volumes on NVMe/TCP gateways. An export has the name of its volume."""

from __future__ import annotations

from collections.abc import Sequence

from curve_py.client.core.calls import run
from curve_py.client.gateways import operations
from curve_py.client.gateways.operations import Hosts
from curve_py.records.gateways import ExportInfo, GatewayList
from curve_py.service.meta_client import MetaClient


class Gateways:
    """The gateways of a cluster and their exports. Every method blocks and raises CurveError."""

    def __init__(self, client: MetaClient) -> None:
        self._client = client

    def export(
        self,
        name: str,
        *,
        hosts: Hosts = (),
        any_host: bool = False,
        read_only: bool = False,
        gateways: Sequence[str] = (),
        raw: bool = False,
    ) -> ExportInfo:
        """Exports the volume over NVMe/TCP. It uses the named gateways, or else the two least
        loaded. `hosts` are NQNs or `NvmeHost` records. Without them or `any_host`, no host may
        connect. An encrypted volume needs `raw`, and its hosts decrypt it.
        """
        operation = operations.export(name, hosts, any_host, read_only, gateways, raw)
        return run(self._client, operation)

    def get(self, name: str) -> ExportInfo:
        """Returns the volume's export with its hosts and paths."""
        return run(self._client, operations.get(name))

    def list(self) -> GatewayList:
        """Returns all gateways and all their exports."""
        return run(self._client, operations.list_all())

    def wait(self, name: str, seconds: float = operations.WAIT_SECONDS) -> ExportInfo:
        """Returns the export once its hosts can connect and do I/O. After `seconds`, it raises a
        CurveTimeoutError that names the obstacle.
        """
        return run(self._client, operations.wait(name, seconds))

    def update(
        self,
        name: str,
        *,
        allow: Hosts = (),
        disallow: Sequence[str] = (),
        any_host: bool | None = None,
        gateways: Sequence[str] = (),
        replace: bool = False,
    ) -> ExportInfo:
        """Changes the export's hosts or gateways. Without `replace`, a known host keeps omitted
        keys and stays read-only or private. A host that loses a right is fenced when the call
        returns.
        """
        operation = operations.update(name, allow, disallow, any_host, gateways, replace)
        return run(self._client, operation)

    def unexport(self, name: str, *, force: bool = False) -> bool:
        """Ends the export, and returns whether there was one. While hosts are connected, it needs
        `force`.
        """
        return run(self._client, operations.unexport(name, force))

    def remove(self, gateway: str) -> None:
        """Forgets a gateway that is down, and takes it out of its exports."""
        run(self._client, operations.remove(gateway))
