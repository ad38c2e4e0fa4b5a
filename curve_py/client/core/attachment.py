"""The operations on one attachment of a volume: attach, resize, fetch the map, detach.

An attachment is one user's right to use a volume (R12, docs/formats/control-plane.md). calls.py
runs the operations, and map_watch.py follows the attachment's map.
"""

from __future__ import annotations

import contextlib
import logging
import os
import socket
import sys
from dataclasses import dataclass, field

from curve_py.base.command_text import command_text
from curve_py.base.types import CLOCK_SKEW_MS, SECTOR_BYTES, new_uuid
from curve_py.client.core.calls import Operation, Rpc, run
from curve_py.client.discovery.place import own_place
from curve_py.errors import (
    ConflictError,
    CurveError,
    FencedError,
    ForbiddenError,
    InvalidError,
    NotFoundError,
    UnauthenticatedError,
    UnavailableError,
)
from curve_py.linux.process_age import is_running_since
from curve_py.proto import meta_pb2 as pb
from curve_py.records.qos import AttachmentQos
from curve_py.records.volume_map import (
    Ticket,
    as_exclusive,
    as_moving,
    with_distances,
    with_qos,
    with_ticket,
)
from curve_py.records.volumes import MODE_TO_PROTO, AttachMode, qos_limits
from curve_py.rules.holders import is_same_program, pid_of
from curve_py.service.meta_client import MetaClient

FENCE_SECONDS = 60.0  # for calls that are answered once every copyset has applied a fence (R12)
ATTACH_SECONDS = FENCE_SECONDS
DETACH_SECONDS = 5.0
_log = logging.getLogger(__name__)


def default_holder() -> str:
    """Names this host, process and program, so that an operator can find the user of a volume."""
    program = os.path.basename(sys.argv[0]) or "python"
    return f"{socket.gethostname()} pid {os.getpid()} {program}"[:128]


@dataclass(frozen=True, slots=True)
class Attached:
    """The metaservers' answer to an attach."""

    volume_id: int
    attachment_id: int
    epoch: int
    map_version: int
    encoded_map: bytes = field(repr=False)  # it may hold a ticket
    ticket_generation: int = 0
    sector_bytes: int = SECTOR_BYTES
    host: str = ""  # as the request named them
    zone: str = ""


def native_map(message: pb.VolumeMap) -> bytes:
    """The encoded map for the native client, with its I/O limits and ticket if it has them."""
    encoded, qos, ticket = message.encoded, message.qos, message.ticket
    if message.exclusive:
        encoded = as_exclusive(encoded)
    if message.moving:
        encoded = as_moving(encoded)
    if message.distances:
        encoded = with_distances(encoded, message.distances)
    if message.HasField("qos"):
        limits = qos_limits(qos.limits)
        encoded = with_qos(encoded, AttachmentQos(limits, qos.attachment_count, qos.writer_count))
    if not message.HasField("ticket"):
        return encoded
    return with_ticket(encoded, Ticket(ticket.claims, ticket.key, ticket.generation, ticket.tls))


def attach_request(
    name: str,
    mode: AttachMode,
    holder: str | None,
    *,
    steal: bool = False,
    raw: bool = False,
    migrate: bool = False,
    node_id: str = "",
) -> pb.AttachVolumeRequest:
    """The fields that every attach sets. The node agent sets more. Raises CurveError."""
    if steal and migrate:
        raise InvalidError("A migration takes the volume from nobody.", "Leave out `steal`.")
    place = own_place(node_id)
    return pb.AttachVolumeRequest(
        name=name,
        mode=MODE_TO_PROTO[mode],
        holder=holder or default_holder(),
        steal=steal,
        raw=raw,
        migrate=migrate,
        knows_exact_size=True,
        follows_moves=True,
        node_id=node_id,
        host=place.host,
        zone=place.zone,
        pid=os.getpid() if holder and pid_of(holder) is None and not node_id else 0,
    )


def attach(request: pb.AttachVolumeRequest) -> Operation[Attached]:
    """Returns when every attachment that it replaces is fenced (R12)."""
    try:
        answer = yield Rpc("AttachVolume", request, ATTACH_SECONDS)
    except ConflictError:
        if not (ended_ids := (yield from _ended_predecessors(request))):
            raise
        request.ended_attachment_ids[:] = ended_ids
        request.header.request_id = new_uuid()
        answer = yield Rpc("AttachVolume", request, ATTACH_SECONDS)
    return Attached(
        answer.attachment.volume_id,
        answer.attachment.id,
        answer.attachment.epoch,
        answer.map.map_version,
        native_map(answer.map),
        answer.map.ticket.generation,
        answer.sector_bytes or SECTOR_BYTES,
        request.host,
        request.zone,
    )


def _ended_predecessors(request: pb.AttachVolumeRequest) -> Operation[list[int]]:
    """The attachments that this program has left on this host, as after a crash.

    A restarted container often has the pid of its predecessor. The metaservers tell that case from
    a second attach of this very process, because they see which attachments are in use.
    """
    own_pid = request.pid or pid_of(request.holder)
    if not own_pid or request.node_id or request.migrate:
        return []
    try:
        volume: pb.Volume = yield Rpc("GetVolume", pb.GetVolumeRequest(name=request.name))
    except CurveError:
        return []
    left_ids = []
    for each in volume.attachments:
        if each.host != request.host or not is_same_program(each.holder, request.holder):
            continue
        pid = each.pid or pid_of(each.holder)
        if not pid:
            continue
        if pid == own_pid or not is_running_since(pid, each.attached_at_ms + CLOCK_SKEW_MS):
            left_ids.append(each.id)
    return left_ids


def attach_blocking(client: MetaClient, request: pb.AttachVolumeRequest) -> Attached:
    """Runs `attach`, and gives the volume up again if a signal handler raises meanwhile."""
    try:
        return run(client, attach(request))
    except CurveError:
        raise
    except BaseException:
        run(client, give_up(request))
        raise


def fetch_map(attachment: Attached) -> Operation[bytes]:
    """Returns the current map, encoded."""
    request = pb.GetVolumeMapRequest(
        volume_id=attachment.volume_id,
        attachment_id=attachment.attachment_id,
        epoch=attachment.epoch,
    )
    answer: pb.VolumeMap = yield Rpc("GetVolumeMap", request)
    return native_map(answer)


def resize(attachment: Attached, size_bytes: int) -> Operation[bytes]:
    """Grows the volume, and returns an encoded map that has the new size."""
    request = pb.ResizeVolumeRequest(volume_id=attachment.volume_id, size_bytes=size_bytes)
    yield Rpc("ResizeVolume", request)
    return (yield from fetch_map(attachment))


def detach(attachment: Attached) -> Operation[None]:
    """Ends the attachment. Raises UnavailableError unless a metaserver confirms that soon."""
    request = pb.DetachVolumeRequest(
        volume_id=attachment.volume_id, attachment_id=attachment.attachment_id
    )
    try:
        yield Rpc("DetachVolume", request, DETACH_SECONDS)
    except (NotFoundError, FencedError, ForbiddenError, UnauthenticatedError):
        return  # the deletion of a volume and the revocation of a key end their attachments
    except CurveError as error:
        raise UnavailableError(
            f"The volume is closed and its writes are durable, but it may still be attached. "
            f"{error.message}",
            command_text(
                "Close it again once the metaservers answer, or run: curve volume detach NAME "
                "--attachment {}",
                attachment.attachment_id,
            ),
        ) from error


def try_to_detach(attachment: Attached) -> Operation[None]:
    """For a caller that has another error to report, or whose successor replaces the attachment."""
    try:
        yield from detach(attachment)
    except UnavailableError as error:
        _log.warning("a volume stays attached", extra={"error": str(error)})


def give_up(request: pb.AttachVolumeRequest) -> Operation[None]:
    """Undoes an interrupted attach, whether or not the metaservers have carried it out. A failure
    is not an error, because the caller has the interruption to report.
    """
    undoing = pb.DetachVolumeRequest(attach_request_id=request.header.request_id)
    with contextlib.suppress(CurveError):
        yield Rpc("DetachVolume", undoing, DETACH_SECONDS)
