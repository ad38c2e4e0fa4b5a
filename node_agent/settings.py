"""The agent's settings.

Every key is a TOML key, CURVE_<KEY> and --<key>; docs/agent.md.
"""

from __future__ import annotations

import socket as socket_module
from pathlib import Path
from typing import Literal

from pydantic import Field, model_validator

from curve_py.config import Address, ServiceSettings
from curve_py.types import NODE_CHARACTERS_MAX

_SOCKET_BYTES_MAX = 107


class AgentSettings(ServiceSettings):
    """Of the one agent of a node."""

    directory: Path = Field(description="directory of the agent: records of devices, links, socket")
    socket: Path | None = Field(None, description="control socket; default: agent.sock in it")
    metaservers: list[Address] = Field(description="gRPC addresses of all metaservers")
    node_id: str = Field(
        default_factory=socket_module.gethostname,
        min_length=1,
        max_length=NODE_CHARACTERS_MAX,
        description="name of the node, the same for ever; default: the host's name",
    )
    device_type: Literal["auto", "fuse", "nbd"] = Field(
        "auto", description="auto, fuse or nbd, where the request does not say"
    )
    stop_seconds: float = Field(
        60, ge=0, description="how long an agent that is to end waits for devices that are open"
    )
    take_over_as: str = Field(
        "",
        pattern=r"^[A-Za-z0-9_.-]{0,128}$",
        description="a name for this instance, such as its Pod's UID: it takes the devices over "
        "from a running agent, and when it is stopped it waits for a successor",
    )
    ready_file: Path | None = Field(
        None, description="file to create when the agent serves all devices, for a readiness probe"
    )

    @model_validator(mode="after")
    def _check(self) -> AgentSettings:
        if not self.metaservers:
            raise ValueError("The list of metaservers is empty.")
        if len(str(self.control_socket).encode()) > _SOCKET_BYTES_MAX:
            raise ValueError(
                f"The path {self.control_socket} is longer than {_SOCKET_BYTES_MAX} bytes; set "
                "socket to a shorter one."
            )
        return self

    @property
    def control_socket(self) -> Path:
        return (self.socket or self.directory / "agent.sock").absolute()
