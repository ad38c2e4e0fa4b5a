"""The paths and ports of a host that `curve init` or `curve join` has set up.

They are those of the systemd units and of docs/guides/several-hosts.md. No I/O.
"""

from __future__ import annotations

import os
from pathlib import Path

from curve_py.parsing.user_files import expand_home

ENV_ROOT = "CURVE_ROOT"
METASERVER_PORTS = {"grpc_listen": 7101, "peer_listen": 7201, "http_listen": 7301}
SERVICE_PORTS = {
    "agent": {"http_listen": 7801},
    "gateway": {"nvme_listen": 4420, "http_listen": 7701},
    "share-server": {"http_listen": 7305},
    "worker": {"http_listen": 7306},
}
DISKS_MAX = 99  # the ports of a further one would be those of the first
STORES_PER_DISK_MAX = 16


def chunkserver_ports(number: int) -> dict[str, int]:
    bases = {"data_listen": 7400, "admin_listen": 7500, "http_listen": 7600}
    return {key: base + number for key, base in bases.items()}


SERVER_PORTS = frozenset(METASERVER_PORTS.values()).union(
    *(chunkserver_ports(number).values() for number in range(1, DISKS_MAX + 1))
)


class Layout:
    def __init__(self, root: Path | None = None) -> None:
        self.root = expand_home(root or os.environ.get(ENV_ROOT) or "/").resolve()
        self.is_system = self.root == Path("/")
        self.settings_dir = self.root / "etc/curve"
        self.secret_file = self.settings_dir / "secret"
        self.record_file = self.settings_dir / "host.json"
        self.units_dir = self.root / "etc/systemd/system"
        self.data_dir = self.root / "var/lib/curve"
        self.metaserver_dir = self.data_dir / "meta"
        self.state_dir = self.root / "var/lib/curve-state"  # the StateDirectory of the units
        self.agent_dir = self.root / "var/lib/curve-agent"
        self.share_server_dir = self.root / "var/lib/curve-share-server"

    def settings_file(self, service: str) -> Path:
        """`service` is metaserver, agent, chunkserver-N, or client for the command itself."""
        return self.settings_dir / f"{service}.toml"

    def key_file(self, service: str) -> Path:
        """The service can store a later certificate authority beside it."""
        return self.state_dir / f"{service}.key"

    def services(self) -> list[str]:
        """The services that have settings."""
        return sorted({file.stem for file in self.settings_dir.glob("*.toml")} - {"client"})

    def store_dir(self, number: int) -> Path:
        return self.data_dir / f"store-{number}"
