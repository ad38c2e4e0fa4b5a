"""Reads from Cinder's attachments which hosts still need a volume.

Cinder deletes an attachment only after the driver has terminated it and released the volume's lock.
It tells the driver only the connector, which two attachments may have in common. But it stores the
connector after `initialize_connection`, so a tag in there identifies the attachment. The caller
holds the volume's lock.
"""

from __future__ import annotations

import uuid
from typing import Any

from cinder import context, objects

from curve_cinder.command import Fields

_TAG, _TERMINATED = "curve_connection", "curve_terminated"
# In these states Cinder reads a volume that may be in use, and records no attachment for that.
_READ_BY_CINDER = ("uploading", "backing-up")


def tag(connector: Fields) -> None:
    connector[_TAG] = str(uuid.uuid4())
    connector.pop(_TERMINATED, None)


def connectors(volume: Any) -> list[Fields]:
    """Those of the attachments that have begun, and are not terminated."""
    begun = (each for each in _stored(volume) if each.connector or each.attach_status != "reserved")
    return [each.connector or {} for each in begun if _TERMINATED not in (each.connector or ())]


def nqn_of(connector: Fields, present: list[Fields]) -> str:
    """The connector that an operator writes for a forced detach may name only the host."""
    same_name = (each for each in present if each.get("host") == connector.get("host"))
    return next((str(each["nqn"]) for each in (connector, *same_name) if each.get("nqn")), "")


def ends_one(volume: Any, connector: Fields, present: list[Fields]) -> bool:
    """Whether terminating this connector ends one of the present attachments."""
    if _TAG in connector:
        return any(each.get(_TAG) == connector[_TAG] for each in present)
    return connector in present or volume.status not in _READ_BY_CINDER


def note_terminated(volume: Any, connector: Fields) -> None:
    for each in _stored(volume) if _TAG in connector else ():
        if each.connector and each.connector.get(_TAG) == connector[_TAG]:
            each.connector = {**each.connector, _TERMINATED: True}
            each.save()


def _stored(volume: Any) -> Any:
    """The object's own list may be older than the lock."""
    return objects.VolumeAttachmentList.get_all_by_volume_id(context.get_admin_context(), volume.id)
