"""Describes what a chunkserver has refused on its data port (R18), for an event. Pure."""

from __future__ import annotations

from curve_py.proto.meta_pb2 import HeartbeatRequest
from curve_py.service.callers import Caller
from metaserver.domain.event_texts import Text
from metaserver.domain.state import MetaState


def describe_refusals(state: MetaState, heartbeat: HeartbeatRequest) -> tuple[Caller, Text]:
    """The latest refusal of the report. The text has no count, so that repetitions are merged."""
    refused = heartbeat.refusals
    volume = state.stored_as(refused.volume_id)
    attachments = volume.attachments if volume else ()
    users = {each.epoch: (each.holder, each.key) for each in attachments}
    holder, key = users.get(refused.epoch, ("unnamed", ""))
    chunkserver = state.chunkservers.get(heartbeat.store_id)
    text = Text(
        "access.deny" if refused.volume_id else "access.reject",
        volume.name if volume else "",
        f"data connection to {chunkserver.data_address if chunkserver else 'a chunkserver'}",
        refused.reason,
    )
    return Caller(holder, refused.peer.rpartition(":")[0].strip("[]"), key), text
