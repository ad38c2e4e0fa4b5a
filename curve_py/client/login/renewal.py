"""Keeps a service's credential valid for as long as the service runs.

In a Pod of the chart, the service also logs in again when the cluster no longer knows its key.
"""

from __future__ import annotations

import asyncio
import logging

from curve_py.access.credential import TRUST_SECONDS
from curve_py.access.key import Role
from curve_py.base import supervisor
from curve_py.client.access.enrolment import refresh
from curve_py.client.core.calls import run_async
from curve_py.client.login.pod import Login
from curve_py.errors import CurveError, UnavailableError
from curve_py.service.meta_client import AsyncMetaClient

_log = logging.getLogger(__name__)


def keep_refreshed(client: AsyncMetaClient, role: Role, subject: str = "") -> asyncio.Task[None]:
    """For a service. The task runs until it is cancelled."""
    if login := Login.of_this_pod(client.credential.path, client.metaservers):
        supervisor.keep_in_thread("login", login.run, False)
    return supervisor.keep(_refresh_often, client, role, subject)


async def _refresh_often(client: AsyncMetaClient, role: Role, subject: str) -> None:
    complaint = ""
    while True:
        await asyncio.sleep(TRUST_SECONDS)
        try:
            await run_async(client, refresh(client.credential, role, subject))
        except UnavailableError:
            continue
        except CurveError as error:
            if error.message != complaint:
                complaint = error.message
                _log.warning("the credential cannot be refreshed", extra={"error": str(error)})
