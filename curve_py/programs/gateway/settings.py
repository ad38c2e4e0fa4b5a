"""The gateway's settings.

Every key is a TOML key, CURVE_<KEY> and --<key>; docs/reference/settings.md.
"""

from __future__ import annotations

import socket

from pydantic import Field, field_validator, model_validator

from curve_py.client.discovery.place import given_place
from curve_py.parsing.addresses import numeric_address, split_address
from curve_py.service.config import (
    Addresses,
    NumericAddress,
    OptionalAddress,
    ServiceSettings,
    for_pydantic,
)

ANY_ADDRESS = ("0.0.0.0", "::")


class GatewaySettings(ServiceSettings):
    """Of one process."""

    metaservers: Addresses = Field(description="gRPC addresses of all metaservers.")
    name: str = Field(
        default_factory=socket.gethostname,
        description="Name of this gateway. It gets its exports back when it starts under the same "
        "name. A second process with the name waits until the first one is gone.",
    )
    nvme_listen: NumericAddress = Field(
        description="HOST:PORT for NVMe/TCP hosts. The usual port is 4420."
    )
    nvme_advertise: OptionalAddress = Field(
        "",
        description="HOST:PORT at which hosts reach this gateway. Default: nvme_listen, with the "
        "address from which this machine reaches the metaservers in place of 0.0.0.0 or [::].",
    )
    stop_seconds: float = Field(
        10,
        ge=0,
        le=600,
        description="How long a stopping gateway goes on serving while it waits for the "
        "metaservers to make other gateways active.",
    )

    @model_validator(mode="after")
    def _check_place(self) -> GatewaySettings:
        given_place()  # A gateway that cannot attach must not become active for an export.
        return self

    @field_validator("nvme_listen", "nvme_advertise", mode="before")
    @classmethod
    def _without_scheme(cls, value: object) -> object:
        """Takes an address as `curve volume export --nvme` does, too."""
        if isinstance(value, str) and value.count(":") > 1:
            return value.strip().removeprefix("tcp:").removeprefix("//")
        return value

    @field_validator("nvme_listen", "nvme_advertise")
    @classmethod
    def _has_port(cls, address: str) -> str:
        if address and not split_address(address)[1]:
            raise ValueError("it needs a fixed port, because hosts reconnect after a restart")
        return address

    @field_validator("nvme_advertise")
    @classmethod
    def _is_reachable(cls, address: str) -> str:
        numeric: str = address and for_pydantic(numeric_address)(address)
        if numeric and split_address(numeric)[0] in ANY_ADDRESS:
            raise ValueError("it must be an address to which hosts can connect")
        return numeric
