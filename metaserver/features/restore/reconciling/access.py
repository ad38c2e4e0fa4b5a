"""Ends all attachments of a backup, reviews its publications, and restarts its shares and exports.

The backup cannot say which client has a volume now, so no client keeps one (R12). A publication
only permits a new attach, so it can stay. Share servers and gateways get a new generation, and
attach again by themselves. Pure, any thread.
"""

from __future__ import annotations

from collections.abc import Iterator, Set
from dataclasses import replace

from curve_py.base.command_text import command_text
from metaserver.domain.export_fencing import readmitted
from metaserver.domain.key_scope import has_lost_volume
from metaserver.domain.limits import TRASH_SECONDS_MAX
from metaserver.domain.reach import reached_copysets
from metaserver.domain.state import MetaState
from metaserver.domain.survey import Survey
from metaserver.features.attachments.records import Fence
from metaserver.features.restore.reconciling.numbers import Numbers
from metaserver.features.restore.records import Difference
from metaserver.features.shares.records import Share, ShareStep
from metaserver.features.volumes.records import Volume


def end_attachments(state: MetaState, survey: Survey, numbers: Numbers, unread: Set[int]) -> None:
    """The caller has raised the fences of all copysets but the `unread` ones."""
    for volume in list(state.volumes.values()):
        is_unread = bool(unread) and any(
            copyset.copyset_id in unread for copyset in reached_copysets(state, volume)
        )
        traces = survey.traces(volume.volume_id).values()
        if is_unread or volume.fence_seq or any(volume.volume_id in c.fences for c in traces):
            volume = replace(
                volume,
                fence=Fence(*numbers.fence),
                fenced_seq=volume.fence_seq + 1,
                fence_seq=volume.fence_seq + (2 if is_unread else 1),
            )
        state.put_volume(
            replace(
                volume,
                version=state.counters.version,
                next_epoch=numbers.wide + 1,
                attachments=(),
            )
        )


def review_publications(state: MetaState) -> Iterator[Difference]:
    """Keeps those that are safe even if they are stale. Call it before `restart_exports`."""
    for volume in [each for each in state.volumes.values() if each.publications]:
        if volume.volume_id in state.shares:  # its server gets a new one
            state.put_volume(replace(volume, publications=()))
            continue
        kept = []
        for each in volume.publications:
            published = f"published to node {each.node_id}, {each.mode}"
            if obstacle := _obstacle(state, volume, each.node_id):
                text = f"'{volume.name}' is no longer {published}, because {obstacle}."
                remedy = "Publish it again if the node needs it."
                if each.node_id in state.nodes:
                    remedy = "If the node still needs it, restart its Pods there."
                yield Difference("publication_ended", volume.name, text, remedy)
            else:
                kept.append(each)
                text = f"'{volume.name}' is {published}, as it last was known to be."
                yield Difference("publication_restored", volume.name, text)
        state.put_volume(replace(volume, publications=tuple(kept)))


def _obstacle(state: MetaState, volume: Volume, node_id: str) -> str:
    if volume.volume_id in state.exports:  # it would repeat its old writes, past every fence
        return "a former NVMe host would reconnect by itself"
    if volume.snapshot and volume.snapshot.damaged:
        return "the snapshot is damaged"
    if volume.is_changing_nodes:
        return "either host of its live migration may have the guest by now"
    if has_lost_volume(state, node_id, volume):
        return "the node's key was revoked"
    return ""


def in_use(state: MetaState, survey: Survey) -> Iterator[Difference]:
    """The volumes whose fences admitted a client, by a survey from before the restore's fence."""
    for volume in state.volumes.values():
        fences = (
            each.fences.get(volume.data_id) for each in survey.traces(volume.data_id).values()
        )
        if not volume.hidden and any(f and len(f.revoked) <= f.ceiling - f.floor for f in fences):
            text = f"'{volume.name}' may be in use. The restore fences its clients."
            yield Difference("fenced", volume.name, text)


def restart_exports(state: MetaState) -> Iterator[Difference]:
    for export in list(state.exports.values()):
        volume = state.volumes[export.volume_id]
        if export.published or (volume.snapshot and volume.snapshot.damaged):
            state.drop_export(export.volume_id)
            continue
        version = state.next_version()
        restarted = replace(export, generation=version, version=version, renews=0)
        state.put_export(readmitted(restarted, version))
        text = f"The export of '{volume.name}' admits the hosts that it is last known to have had."
        if any(host.private for host in export.hosts):
            text += " Its private hosts have new subsystems, and must connect again."
        yield Difference(
            "export_restored",
            volume.name,
            text,
            command_text("Check them with `curve gateway show {}`.", volume.name),
        )


def restart_shares(state: MetaState, numbers: Numbers) -> Iterator[Difference]:
    for share in list(state.shares.values()):
        state.put_share(_restarted(share, numbers))
        name = state.volumes[share.volume_id].name
        yield Difference(
            "share_restored",
            name,
            f"Share '{name}' has its last known networks and clients, and the backup's claims. The "
            "files of other claims stay.",
            command_text("Check them with `curve share show {}`.", name),
        )


def hold_trash(state: MetaState, numbers: Numbers) -> Iterator[Difference]:
    """A volume may have left the trash after the backup, so its old expiry must not delete it."""
    for volume_id, trashed in sorted(state.trash.items()):
        volume = state.volumes[volume_id]
        held = replace(
            trashed,
            expires_at_ms=numbers.at_ms + 1000 * TRASH_SECONDS_MAX,
            share=trashed.share and _restarted(trashed.share, numbers),
        )
        state.put_volume(replace(volume, trashed=held))
        yield Difference(
            "trash_held",
            volume.name,
            f"Volume '{volume.name}' is in the trash of the backup, and may have been restored "
            f"since. The trash keeps it for {TRASH_SECONDS_MAX // 86400} days.",
            "Purge it, or restore it and check its schedules. See: curve trash list",
        )


def _restarted(share: Share, numbers: Numbers) -> Share:
    return replace(
        share,
        step=ShareStep.ASSIGNED if share.server else ShareStep.UNASSIGNED,
        version=numbers.wide,
        generation=numbers.narrow(share.generation),
        next_directory_id=numbers.narrow(share.next_directory_id),
        # A later claim may have taken the name of one that was being deleted.
        directories=tuple(each for each in share.directories if not each.deleting),
    )
