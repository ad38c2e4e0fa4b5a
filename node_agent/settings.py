"""The agent's settings.

Every key is a TOML key, CURVE_<KEY> and --<key>; docs/reference/settings.md.
"""

from __future__ import annotations

import socket as socket_module
from pathlib import Path
from typing import Annotated, Literal

from pydantic import BeforeValidator, Field, IPvAnyAddress, model_validator

from curve_py.base.types import NODE_CHARACTERS_MAX
from curve_py.client.discovery.place import given_place
from curve_py.linux.read_ahead import parse_read_ahead
from curve_py.service.config import Addresses, ServiceSettings, UserPath, for_pydantic
from node_agent.device_links import SYSTEM_FOLDER
from node_agent.io_threads import THREADS_MAX

_SOCKET_BYTES_MAX = 107
ReadAhead = Annotated[int, BeforeValidator(for_pydantic(parse_read_ahead))]


class AgentSettings(ServiceSettings):
    """Of the one agent of a node."""

    directory: UserPath = Field(
        description="Directory for the agent's device records, device links and sockets."
    )
    socket: UserPath | None = Field(
        None,
        description="Path of the control socket, at most 107 bytes. Default: agent.sock in the "
        "directory.",
    )
    metaservers: Addresses = Field(description="gRPC addresses of all metaservers.")
    node_id: str = Field(
        default_factory=socket_module.gethostname,
        min_length=1,
        max_length=NODE_CHARACTERS_MAX,
        description="Name of this node, by default the host name. It must be unique and must "
        "never change, because attachments carry it.",
    )
    device_type: Literal["auto", "fuse", "nbd", "ublk"] = Field(
        "auto", description="Device type for requests that name none: auto, fuse, nbd or ublk."
    )
    read_ahead_bytes: ReadAhead | None = Field(
        None,
        description="Read-ahead of new devices whose request names none, such as 4MiB. Default: "
        "the kernel's, which is 128 KiB.",
    )
    device_links: UserPath = Field(
        SYSTEM_FOLDER,
        description="Directory for the links of persistent volumes. systemd can wait for them only "
        "in the default one.",
    )
    node_root: UserPath | None = Field(
        None,
        description="For an agent in a Pod: the root directory of its node. The agent then keeps "
        "that node's udev from activating LVM and RAID in claims.",
    )
    io_threads: int = Field(
        0,
        ge=0,
        le=THREADS_MAX,
        description="Thread limit for devices; each volume uses one. 0: one for every two "
        "CPUs, at most 4, and within the cgroup's CPU and memory limits.",
    )
    share_address: IPvAnyAddress | None = Field(
        None,
        description="IP address of this node from which it mounts shares. The share servers must "
        "be able to reach it. Default: the address from which the node reaches the metaservers.",
    )
    stop_seconds: float = Field(
        60,
        ge=0,
        description="How long a stopping agent waits for open devices to be closed. With "
        "take_over_as it first waits as long for a successor.",
    )
    take_over_as: str = Field(
        "",
        pattern=r"^[A-Za-z0-9_.-]{0,128}$",
        description="A name for this instance, such as its Pod's UID (up to 128 letters, "
        "digits, '_', '.' and '-'). The agent then takes the devices over from a "
        "running agent. Without it, a second agent of a directory exits with an "
        "error.",
    )
    ready_file: UserPath | None = Field(
        None,
        description="File that the agent creates once it serves all devices, for a readiness "
        "probe.",
    )

    @model_validator(mode="after")
    def _check(self) -> AgentSettings:
        given_place()  # An agent that cannot attach must not take any devices over.
        if len(str(self.control_socket).encode()) > _SOCKET_BYTES_MAX:
            raise ValueError(
                f"The path {self.control_socket} is longer than {_SOCKET_BYTES_MAX} bytes; set "
                "socket to a shorter one."
            )
        return self

    @property
    def control_socket(self) -> Path:
        return (self.socket or self.directory / "agent.sock").absolute()

    @property
    def persistent_folder(self) -> Path:
        return self.directory / "persistent"
