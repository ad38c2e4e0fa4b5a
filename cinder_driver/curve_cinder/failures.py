"""Brings the cause of a failure to the cloud's user.

Cinder's user messages come from a fixed list, and most calls fail after its API has answered. So
the cause goes into the property `curve_error` of the volume or snapshot, until a later call
succeeds. The remedy is for the operator, and goes only into the exception and Cinder's log.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from typing import Any

from cinder import context, exception, objects
from cinder.db import api as db

from curve_cinder.command import CurveError

PROPERTY = "curve_error"
_PROPERTY_CHARACTERS_MAX = 255


@contextlib.contextmanager
def reported(*subjects: Any, clears: bool = True) -> Iterator[None]:
    """Surrounds a call about these volumes or snapshots, and raises Cinder's exceptions."""
    try:
        yield
    except CurveError as error:
        for subject in subjects:
            _set_property(subject, f"{error.kind}: {error.message}"[:_PROPERTY_CHARACTERS_MAX])
        if error.kind == "invalid":
            raise exception.InvalidInput(reason=str(error)) from error
        raise exception.VolumeBackendAPIException(data=str(error)) from error
    if clears:
        for subject in subjects:
            _set_property(subject, "")


def _set_property(subject: Any, text: str) -> None:
    """Goes to the database, because saving the object would undo a user's newer properties."""
    admin = context.get_admin_context()
    if isinstance(subject, objects.Snapshot):
        get, update = db.snapshot_metadata_get, db.snapshot_metadata_update
        delete = db.snapshot_metadata_delete
    else:
        get, update = db.volume_metadata_get, db.volume_metadata_update
        delete = db.volume_metadata_delete
    with contextlib.suppress(exception.NotFound):  # a snapshot may not be stored yet
        if text:
            update(admin, subject.id, {PROPERTY: text}, False)
        elif PROPERTY in get(admin, subject.id):
            delete(admin, subject.id, PROPERTY)
