"""The worker's settings.

Every key is a TOML key, CURVE_<KEY> and --<key>; docs/reference/settings.md.
"""

from __future__ import annotations

from pydantic import Field

from curve_py.service.config import Addresses, ServiceSettings
from curve_py.transfers.jobs.runner import BACKUPS_MAX


class WorkerSettings(ServiceSettings):
    """Of one process."""

    metaservers: Addresses = Field(description="gRPC addresses of all metaservers.")
    backups_max: int = Field(
        BACKUPS_MAX,
        ge=1,
        le=32,
        description="Limit of concurrent backups. Each needs about 100 MiB of memory.",
    )
