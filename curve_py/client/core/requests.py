"""The checks and look-ups with which several features prepare their requests."""

from __future__ import annotations

from curve_py.base.command_text import command_text
from curve_py.base.types import CHUNK_BYTES
from curve_py.client.core.calls import Operation, Rpc
from curve_py.errors import InvalidError, NotFoundError
from curve_py.proto import meta_pb2 as pb
from curve_py.records.volumes import VolumeInfo, volume_info


def check_positive(what: str, number: int) -> None:
    """On the wire, 0 selects the default, so a caller's 0 would go unnoticed."""
    if number < 1:
        raise InvalidError(f"{what} is 1 or more, not {number}.")


def check_stripes(stripe_unit_bytes: int, stripe_count: int) -> None:
    check_positive("The stripe count", stripe_count)
    check_positive("The stripe unit", stripe_unit_bytes)
    if stripe_count == 1 and stripe_unit_bytes != CHUNK_BYTES:
        raise InvalidError(
            "A stripe unit has no effect without a stripe count above 1.",
            "Give a stripe count, or leave the unit out.",
        )


def get_volume(name: str) -> Operation[VolumeInfo]:
    answer = yield Rpc("GetVolume", pb.GetVolumeRequest(name=name))
    return volume_info(answer)


def not_published(noun: str, name: str, node_id: str) -> NotFoundError:
    to_node = f" to node '{node_id}'" if node_id else ""
    return NotFoundError(
        f"{noun.capitalize()} '{name}' is not published{to_node}.",
        command_text("See: curve {} show {}", noun, name),
    )
