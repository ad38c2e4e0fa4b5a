"""Settings for all tests: no test fails because the machine is slow, and none reaches AWS."""

from __future__ import annotations

import os

from hypothesis import HealthCheck, settings

settings.register_profile(
    "curve", deadline=None, suppress_health_check=[HealthCheck.too_slow], database=None
)
settings.load_profile("curve")

for name in [name for name in os.environ if name.startswith("AWS_")]:
    del os.environ[name]
os.environ.update(
    AWS_EC2_METADATA_DISABLED="true",
    AWS_CONFIG_FILE=os.devnull,
    AWS_SHARED_CREDENTIALS_FILE=os.devnull,
)
