"""Whether an attachment still has a user, and which attachments a restarted program replaces.

A client keeps a watch on the map of each of its volumes, and opens a broken one again within two
seconds. A missing watch alone proves no death, because the process may be stopped or cut off from
the metaservers. An attach therefore replaces an attachment only if it also is of the same program
and key, and if the caller has seen the process gone. A caller that has chosen the holder as its
name is spared that where it cannot see the process, as on another host.
Thread: the asyncio loop.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence

from curve_py.base import clock
from curve_py.base.types import new_uuid
from curve_py.errors import ConflictError, UnavailableError
from curve_py.rules.holders import is_same_program, pid_of
from metaserver.domain.fencing import conflicting
from metaserver.features.attachments.commands.attaching import AttachVolume, DetachVolume
from metaserver.features.attachments.records import Attachment
from metaserver.service.acting_key import acting_key
from metaserver.service.metaserver import Metaserver
from metaserver.service.passes import until

SILENCE_SECONDS = 3.0
_WAIT_SECONDS = 10.0  # silence counts slower while the leader is overloaded


async def find_user(meta: Metaserver, attachments: Sequence[Attachment]) -> Attachment | None:
    """One whose client runs. None takes SILENCE_SECONDS. Raises CurveError."""
    began = clock.monotonic()

    def watched() -> Attachment | None:
        return next((a for a in attachments if meta.map_watches.is_open(a.attachment_id)), None)

    def is_known() -> bool:
        return bool(watched()) or meta.health.listening.silent_seconds(began) >= SILENCE_SECONDS

    if attachments and not await until(meta.replicator, is_known, _WAIT_SECONDS):
        raise UnavailableError("The leader cannot tell yet whether the volume is in use.")
    return watched()


async def check_unused(meta: Metaserver, name: str, attachments: Sequence[Attachment]) -> None:
    """Raises ConflictError while the client of one of these attachments runs."""
    if user := await find_user(meta, attachments):
        raise ConflictError(
            f"Volume '{name}' is in use by {user.holder}.",
            "End that use first. If that user may lose its unsaved writes, add --force.",
        )


async def end_predecessors(
    meta: Metaserver, command: AttachVolume, ended_ids: Collection[int]
) -> None:
    """Ends the attachments in the way of this attach if all are its holder's own and unused.

    `ended_ids` are those whose process the caller has seen gone. Raises CurveError.
    """
    state = meta.replicator.state
    volume = state.find_volume(command.name, command.volume_id)
    if volume is None or volume.publications or command.request_id in state.remembered:
        return  # a repeated request would take its own attachment for an earlier one
    earlier = conflicting(volume.attachments, command.mode)
    is_name = pid_of(command.holder) is None
    key_name = key.name if (key := acting_key.get()) else ""
    for each in earlier:
        is_own = is_same_program(each.holder, command.holder) and each.key == key_name
        if each.node_id or not is_own:
            return
        caller_can_see_it = not is_name or (each.pid and command.pid and each.host == command.host)
        if caller_can_see_it and each.attachment_id not in ended_ids:
            return
    if await find_user(meta, earlier):
        return
    for each in earlier:
        await meta.change(DetachVolume(new_uuid(), volume.volume_id, each.attachment_id))
