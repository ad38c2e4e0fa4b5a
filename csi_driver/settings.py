"""The driver's settings.

Every key is a TOML key, CURVE_<KEY> and --<key>; docs/reference/settings.md.
"""

from __future__ import annotations

import re
from pathlib import Path
from typing import Literal

from pydantic import Field, field_validator, model_validator

from curve_py.base.types import NODE_CHARACTERS_MAX
from curve_py.service.config import Addresses, ServiceSettings, UserPath

_NAME = re.compile(r"[a-z0-9]([a-z0-9.-]{0,61}[a-z0-9])?")


class CsiSettings(ServiceSettings):
    """Of one process."""

    endpoint: str = Field(description="unix:///PATH of the socket for Kubernetes' sidecars.")
    mode: Literal["controller", "node", "all"] = Field(
        "all", description="Which CSI services run: controller, node or all."
    )
    metaservers: Addresses = Field(description="gRPC addresses of all metaservers.")
    node_id: str = Field(
        "",
        max_length=NODE_CHARACTERS_MAX,
        description="Name of this node. It must equal the node agent's node_id. Required unless "
        "mode is controller.",
    )
    zone: str = Field(
        "default",
        max_length=NODE_CHARACTERS_MAX,
        description="Zone of this node, reported as the topology segment "
        "topology.DRIVER_NAME/zone.",
    )
    agent_socket: UserPath = Field(
        Path("/var/lib/curve-agent/agent.sock"), description="Control socket of the node agent."
    )
    driver_name: str = Field(
        "csi.curve.storage", description="The provisioner name that StorageClasses use."
    )
    volumes_max: int = Field(
        128,
        ge=0,
        le=4096,
        description="Volumes that may be published to this node at once. 0: no limit.",
    )
    call_seconds: float = Field(
        110.0,
        gt=0,
        description="A call is answered DEADLINE_EXCEEDED after this long. Its work goes on, "
        "and a retry gets ABORTED meanwhile.",
    )
    watch_seconds: float = Field(
        10.0,
        gt=0,
        description="How often mounted file systems are checked for automatic growth and trimming, "
        "NVMe devices for missing paths, and Pods for dead mounts.",
    )
    sync_before_snapshots: bool = Field(
        True,
        description="Write out a volume's mounted file system before each snapshot or clone of it. "
        "The snapshot waits up to 3 s for that.",
    )
    server_claims: str = Field(
        "",
        description="Regular expression for NAMESPACE/NAME of the claims of Curve's own "
        "servers. The driver refuses these, so that no store lands on a Curve "
        "volume. It needs the provisioner's --extra-create-metadata.",
    )
    backup_key_file: UserPath | None = Field(
        None,
        description="File with the private age keys for claims from encrypted backups. It is read "
        "for each such claim, and may be missing at other times.",
    )

    @field_validator("server_claims")
    @classmethod
    def _check_server_claims(cls, text: str) -> str:
        try:
            re.compile(text)
        except re.error as error:
            raise ValueError(f"it is not a regular expression ({error})") from None
        return text

    @property
    def socket(self) -> Path:
        return Path(self.endpoint.removeprefix("unix:").replace("//", "/", 1))

    @property
    def topology_key(self) -> str:
        return f"topology.{self.driver_name}/zone"

    @model_validator(mode="after")
    def _check(self) -> CsiSettings:
        if not self.endpoint.startswith("unix:") or not self.socket.is_absolute():
            raise ValueError("The endpoint is unix:///PATH.")
        if not _NAME.fullmatch(self.driver_name):
            raise ValueError("The driver_name is a domain name.")
        if self.mode != "controller" and not self.node_id:
            raise ValueError("The node service needs a node_id.")
        return self
