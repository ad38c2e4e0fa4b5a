"""Writes the Kubernetes Events by which `kubectl describe` shows what the operator did, and why.

An Event's name is a digest of its content, so a duty may record it in every pass: Kubernetes keeps
one, until that expires. Blocks; any thread.
"""

from __future__ import annotations

import hashlib
import logging
from datetime import UTC, datetime
from http import HTTPStatus
from typing import Any

import httpx2
from lightkube import ApiError, Client
from lightkube.core.resource import api_info
from lightkube.models.core_v1 import EventSource, ObjectReference
from lightkube.models.meta_v1 import ObjectMeta
from lightkube.resources.core_v1 import Event

_COMPONENT = "curve-operator"
_MESSAGE_CHARACTERS_MAX = 1024
_log = logging.getLogger(__name__)


def record_event(
    api: Client,
    target: Any,
    reason: str,
    message: str,
    *,
    is_warning: bool = False,
    labels: dict[str, str] | None = None,
) -> None:
    """`target` is a lightkube object, which need not exist any more. A failure is only logged."""
    kind, metadata = api_info(target).resource, target.metadata
    subject = ObjectReference(
        apiVersion=kind.api_version,
        kind=kind.kind,
        namespace=metadata.namespace,
        name=metadata.name,
        uid=metadata.uid,
    )
    digest = hashlib.sha256(f"{subject} {reason} {message}".encode()).hexdigest()[:32]
    now = datetime.now(UTC).replace(microsecond=0)
    event = Event(
        metadata=ObjectMeta(
            name=f"curve.{digest}", namespace=metadata.namespace or "default", labels=labels
        ),
        involvedObject=subject,
        reason=reason,
        message=message[:_MESSAGE_CHARACTERS_MAX],
        type="Warning" if is_warning else "Normal",
        source=EventSource(component=_COMPONENT),
        reportingComponent=_COMPONENT,
        firstTimestamp=now,
        lastTimestamp=now,
        count=1,
    )
    fields = {"reason": reason, "object": f"{kind.kind}/{metadata.name}"}
    try:
        api.create(event)
    except httpx2.HTTPError as error:
        if isinstance(error, ApiError) and error.status.code == HTTPStatus.CONFLICT:
            return
        fields["event_error"] = str(error)
    _log.log(logging.WARNING if is_warning else logging.INFO, message, extra=fields)
