"""The commands that export volumes on gateways, and that change which hosts may connect.

domain/export_fencing.py fences what a change takes away. Invariants: the volume of an export that
was created by hand has no publication; a published export has exactly one host for each
publication, and ends with the last. No result or refusal contains a key.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, replace

from curve_py.base.command_text import command_text
from curve_py.records.nvme import HOSTS_MAX
from metaserver.domain import fates
from metaserver.domain.command import Command, handles
from metaserver.domain.event_texts import joined, prefixed
from metaserver.domain.export_fencing import end_export, store_export
from metaserver.domain.log_version import LOG_0_2, LOG_0_6, since
from metaserver.domain.results import Done, Reason, RefusedError
from metaserver.domain.state import MetaState
from metaserver.domain.touches import VOLUME_ID, Touches
from metaserver.features.attachments.commands.publications import (
    PublishVolume,
    add_publication,
    node_and_mode,
)
from metaserver.features.attachments.records import AttachMode, Published
from metaserver.features.gateways.commands import gateways
from metaserver.features.gateways.records import Export, ExportHost
from metaserver.features.volumes.records import Volume, check_intact, check_not_standby, freeing


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class CreateExport(Command[Done]):
    request_id: bytes
    volume_id: int
    hosts: tuple[ExportHost, ...]
    any_host: bool
    read_only: bool
    gateways: tuple[str, ...]  # empty: the least loaded of `up`
    up: tuple[str, ...]  # the gateways that the leader hears


def _hosts(command: CreateExport) -> str:
    hosts = prefixed("allow", (host.nqn for host in command.hosts))
    return joined(hosts, "any host" if command.any_host else "")


@handles(CreateExport, VOLUME_ID, fates.EXPORTS, "export.create", _hosts)
def create_export(state: MetaState, command: CreateExport) -> Done:
    volume = state.need_volume("", command.volume_id)
    check_intact(volume)
    read_only = command.read_only or volume.snapshot is not None
    export = Export(volume.volume_id, _checked(command.hosts), command.any_host, read_only)
    if known := state.exports.get(volume.volume_id):
        _check_by_hand(state, known)
        hosts = tuple(replace(host, admission=0) for host in known.hosts)
        same = Export(known.volume_id, hosts, known.any_host, known.read_only) == export
        if same and {*(command.gateways or known.gateways)} == {*known.gateways}:
            return Done(changed=False)
        raise RefusedError(
            Reason.EXISTS,
            f"Volume '{volume.name}' is exported already, with other options.",
            command_text(
                "Change the export with `curve gateway allow`, `disallow` or `move`, or end it "
                "with `curve gateway unexport {}`.",
                volume.name,
            ),
        )
    _check_unused(state, volume)
    if command.gateways:
        active = next((name for name in command.gateways if name in command.up), "")
        export = replace(gateways.pinned(state, export, command.gateways), active=active)
    else:
        export = gateways.placed(state, export, command.up)
    store_export(state, export)
    return Done(changed=True)


@since(LOG_0_6, "keeps_omitted")
@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class UpdateExport(Command[Done]):
    request_id: bytes
    volume_id: int
    allow: tuple[ExportHost, ...] = ()
    disallow: tuple[str, ...] = ()
    sets_any_host: bool = False
    any_host: bool = False
    gateways: tuple[str, ...] = ()  # empty: they stay
    keeps_omitted: bool = False  # False: each of `allow` replaces the entry with its NQN


def _changes(command: UpdateExport) -> str:
    admitted = "any host" if command.any_host else "only named hosts"
    return joined(
        prefixed("allow", (host.nqn for host in command.allow)),
        prefixed("disallow", command.disallow),
        admitted if command.sets_any_host else "",
        prefixed("on", command.gateways),
    )


@handles(UpdateExport, VOLUME_ID, fates.EXPORTS, "export.update", _changes)
def update_export(state: MetaState, command: UpdateExport) -> Done:
    volume = state.need_volume("", command.volume_id)
    export = state.exports.get(volume.volume_id)
    if export is None:
        raise RefusedError(Reason.NOT_FOUND, f"Volume '{volume.name}' is not exported.")
    if command.allow or command.disallow or command.sets_any_host:
        _check_by_hand(state, export)
    any_host = command.any_host if command.sets_any_host else export.any_host
    if command.disallow and any_host:
        raise RefusedError(
            Reason.CONFLICT,
            f"The export of '{volume.name}' admits any host, so it cannot refuse a single one.",
            command_text(
                "Allow the other hosts by name, then run `curve gateway disallow {} --any-host`.",
                volume.name,
            ),
        )
    gone = set(command.disallow)
    if unknown := gone - {host.nqn for host in export.hosts}:
        raise RefusedError(
            Reason.NOT_FOUND,
            f"{min(unknown)} is not a host of the export of '{volume.name}'.",
            command_text("See: curve gateway show {}", volume.name),
        )
    allow = _with_omitted(export, command.allow) if command.keeps_omitted else command.allow
    hosts = _checked(host for host in (*export.hosts, *allow) if host.nqn not in gone)
    if command.gateways:
        export = gateways.pinned(state, export, command.gateways)
    store_export(state, replace(export, hosts=hosts, any_host=any_host))
    return Done(changed=True)


def _with_omitted(export: Export, allow: Iterable[ExportHost]) -> tuple[ExportHost, ...]:
    """The hosts that the export admits already keep their keys, unless they get new ones, and stay
    read-only and private. Raises RefusedError.
    """
    known, hosts = {host.nqn: host for host in export.hosts}, []
    for new in allow:
        old = known.get(new.nqn, new)
        key, own = new.key or old.key, new.controller_key or old.controller_key
        if own and own == key:
            raise RefusedError(
                Reason.INVALID,
                f"The new key of {new.nqn} is its controller's key, which NVMe forbids.",
                "Create another one with `nvme gen-dhchap-key`.",
            )
        read_only, private = new.read_only or old.read_only, new.private or old.private
        hosts.append(
            replace(new, key=key, controller_key=own, read_only=read_only, private=private)
        )
    return tuple(hosts)


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class DeleteExport(Command[Done]):
    request_id: bytes
    volume_id: int


@handles(DeleteExport, VOLUME_ID, fates.EXPORTS, "export.delete")
def delete_export(state: MetaState, command: DeleteExport) -> Done:
    export = state.exports.get(command.volume_id)
    if export is not None:
        _check_by_hand(state, export)
        end_export(state, export.volume_id)
    return Done(changed=export is not None)


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class PublishExport(Command[Published]):
    """Creates the publication and, if need be, the export, and admits the node's NVMe host."""

    request_id: bytes
    publication: PublishVolume  # without a request id
    host: ExportHost
    up: tuple[str, ...]


@handles(
    PublishExport,
    Touches(ids=("publication.volume_id",)),
    fates.ATTACHMENTS,
    "volume.publish",
    lambda c: node_and_mode(c.publication),
)
def publish_export(state: MetaState, command: PublishExport) -> Published:
    asked = command.publication
    volume = state.need_volume("", asked.volume_id)
    export = known = state.exports.get(volume.volume_id)
    if export is None:
        _check_unused(state, volume)
        export = Export(volume.volume_id, read_only=volume.snapshot is not None, published=True)
        export = gateways.placed(state, export, command.up)
    elif not export.published:
        state.check_not_exported(volume)
    others = [host for host in export.hosts if host.node_id != asked.node_id]
    for other in others:
        if other.nqn == command.host.nqn:
            raise RefusedError(
                Reason.CONFLICT,
                f"Node {other.node_id} uses volume '{volume.name}' as {other.nqn} already.",
                "Give each node a host NQN of its own.",
            )
    read_only = asked.mode is AttachMode.READ_ONLY
    host = replace(command.host, node_id=asked.node_id, read_only=read_only)
    export = replace(export, hosts=_checked((*others, host)))
    result = add_publication(state, asked)  # the last step that can refuse
    if export != known:
        store_export(state, export)
    return result


def _checked(hosts: Iterable[ExportHost]) -> tuple[ExportHost, ...]:
    """Sorted by NQN. A later entry replaces an earlier one."""
    by_nqn = {host.nqn: host for host in hosts}
    if len(by_nqn) > HOSTS_MAX:
        raise RefusedError(
            Reason.FULL, f"An export admits at most {HOSTS_MAX} hosts.", "Remove some first."
        )
    return tuple(by_nqn[nqn] for nqn in sorted(by_nqn))


def _check_by_hand(state: MetaState, export: Export) -> None:
    if export.published:
        volume = state.volumes[export.volume_id]
        raise RefusedError(
            Reason.CONFLICT,
            f"Kubernetes manages the export of volume '{volume.name}'.",
            f"{freeing(state.nodes, volume)}.",
        )


def _check_unused(state: MetaState, volume: Volume) -> None:
    check_not_standby(volume, "exported")
    if volume.volume_id in state.shares:
        raise RefusedError(
            Reason.CONFLICT,
            f"Volume '{volume.name}' is a share, so only its share server attaches it.",
            command_text("Mount it over NFS. See: curve share show {}", volume.name),
        )
    if volume.attachments or volume.publications:
        first = next(iter(volume.attachments), None)
        user = first.holder if first else f"node {volume.publications[0].node_id}"
        raise RefusedError(
            Reason.CONFLICT,
            f"Volume '{volume.name}' is in use by {user}.",
            f"{freeing(state.nodes, volume, first)}.",
        )
