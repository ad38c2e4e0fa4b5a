"""Between the messages of share.proto and the domain's records. Thread: the asyncio loop."""

from __future__ import annotations

import ipaddress
from collections import Counter
from collections.abc import Iterable, Sequence

from curve_py.base.types import NODE_CHARACTERS_MAX, volume_uuid
from curve_py.errors import InvalidError
from curve_py.proto import share_pb2 as pb
from curve_py.records.by_name import message_from
from metaserver.domain.state import MetaState
from metaserver.features.shares.heartbeats import ShareHeartbeats, mounted_by_hand
from metaserver.features.shares.records import Share, ShareDirectory, ShareStep
from metaserver.service.acting_key import is_visible

_STATES = {
    ShareStep.UNASSIGNED: pb.SHARE_STATE_UNASSIGNED,
    ShareStep.ASSIGNED: pb.SHARE_STATE_ASSIGNED,
    ShareStep.STARTING: pb.SHARE_STATE_STARTING,
    ShareStep.SERVING: pb.SHARE_STATE_SERVING,
}


def networks_of(texts: Iterable[str]) -> tuple[str, ...]:
    """In their normal form, with a prefix length. Raises InvalidError."""
    networks = []
    for text in texts:
        try:
            if "%" in text:  # a scope may hold any text, and would end up in a configuration
                raise ValueError(text)
            networks.append(str(ipaddress.ip_network(text.strip(), strict=False)))
        except ValueError:
            raise InvalidError(
                f"{text!r:.80} is not an IP address or a network.",
                "Write it like 10.0.0.5, 10.0.0.0/24 or fd00::/64.",
            ) from None
    return tuple(networks)


def floating_address_of(text: str) -> str:
    """A prefix length is accepted and dropped. Raises InvalidError."""
    if not text:
        return ""
    try:
        address = ipaddress.IPv4Interface(text.strip()).ip
    except ValueError:
        address = None
    if address is None or address.is_unspecified or address.is_multicast or address.is_reserved:
        raise InvalidError(
            f"{text!r:.80} cannot be a floating address.",
            "Give an unused IPv4 address of the share servers' subnet, like 10.0.0.50.",
        )
    return str(address)


def check_node(node_id: str, address: str) -> None:
    """Checks the id and the address in the poll of a share server or agent. Raises InvalidError."""
    if not 1 <= len(node_id) <= NODE_CHARACTERS_MAX:
        raise InvalidError(f"A node's id has 1 to {NODE_CHARACTERS_MAX} characters.")
    try:
        is_usable = "%" not in address and not ipaddress.ip_address(address).is_unspecified
    except ValueError:
        is_usable = False
    if not is_usable:
        raise InvalidError(
            f"{address!r:.80} is not an IP address of node {node_id}.",
            "Set `address` of its share server, or `share_address` of its agent.",
        )


def directory_message(directory: ShareDirectory, applied_version: int) -> pb.ShareDirectory:
    return pb.ShareDirectory(
        id=directory.directory_id,
        name=directory.name,
        size_bytes=directory.size_bytes,
        enforce_size=directory.enforce_size,
        keep=directory.keep,
        deleting=directory.deleting,
        labels=dict(directory.labels),
        ready=directory.version <= applied_version and not directory.deleting,
    )


def directory_messages(
    heartbeats: ShareHeartbeats, share: Share, directories: Iterable[ShareDirectory]
) -> list[pb.ShareDirectory]:
    """With `ready` as the share's server has reported it."""
    applied = heartbeats.applied_version(share)
    report = heartbeats.report_of(share.volume_id, share.server)
    pending = set(report.pending_directory_ids if report else ())
    return [directory_message(d, 0 if d.directory_id in pending else applied) for d in directories]


def share_message(state: MetaState, heartbeats: ShareHeartbeats, share: Share) -> pb.Share:
    """Without clients and directories; `add_details` adds them."""
    volume = state.volumes[share.volume_id]
    report = heartbeats.report_of(share.volume_id, share.server)
    message = pb.Share(
        volume_id=volume.volume_id,
        name=volume.name,
        uuid=_uuid(state, share),
        pool_name=state.pools[volume.pool_id].name,
        size_bytes=volume.size_bytes,
        labels=dict(volume.labels),
        created_at_ms=volume.created_at_ms,
        port=share.port,
        floating_address=share.floating_address,
        allowed_networks=share.allowed_networks,
        for_directories=share.for_directories,
        state=_STATES[share.step],
        server=share.server,
        server_address=share.server_address,
        generation=share.generation,
        version=share.version,
        takeovers=share.takeovers,
        client_count=len(share.clients) + (len(mounted_by_hand(share, report)) if report else 0),
        directory_count=len(share.directories),
        report=report,
        problem=heartbeats.problem_of(share, volume),
        stranded_mounts=heartbeats.stranded_mounts(share),
    )
    if message.HasField("report"):
        message.report.ClearField("directories")
    return message


def add_details(
    message: pb.Share,
    heartbeats: ShareHeartbeats,
    share: Share,
    only: Sequence[ShareDirectory] | None = None,
) -> None:
    """Adds the directories, clients and usage: all, or `only` what concerns those directories."""
    directories = share.directories if only is None else only
    ids = {directory.directory_id for directory in directories}
    message.directories.extend(directory_messages(heartbeats, share, directories))
    message.clients.extend(
        message_from(pb.ShareClient, client)
        for client in share.clients
        if only is None or client.directory_id in ids
    )
    if report := heartbeats.report_of(share.volume_id, share.server):
        message.report.directories.extend(u for u in report.directories if u.directory_id in ids)


def server_messages(state: MetaState, heartbeats: ShareHeartbeats) -> list[pb.ShareServer]:
    counts = Counter(share.server for i, share in state.shares.items() if is_visible(state, i))
    return [
        pb.ShareServer(
            node_id=node_id,
            address=heartbeat.address,
            version=heartbeat.version,
            heartbeat_age_ms=int(heartbeats.age_seconds(heartbeat) * 1000),
            up=heartbeats.is_up(node_id),
            leaving=heartbeat.leaving,
            share_count=counts[node_id],
        )
        for node_id, heartbeat in sorted(heartbeats.servers.items())
    ]


def assignment_message(state: MetaState, share: Share, known_version: int) -> pb.ShareAssignment:
    volume = state.volumes[share.volume_id]
    message = pb.ShareAssignment(
        volume_id=volume.volume_id,
        name=volume.name,
        uuid=_uuid(state, share),
        size_bytes=volume.size_bytes,
        port=share.port,
        floating_address=share.floating_address,
        generation=share.generation,
        version=share.version,
        unchanged=known_version == share.version,
    )
    if not message.unchanged:
        writers = {c.address for c in share.clients if not c.read_only}
        readers = {c.address for c in share.clients} - writers
        message.read_write.extend([*sorted(writers - {""}), *share.allowed_networks])
        message.read_only.extend(sorted(readers - {""}))
        for directory in share.directories:
            message.directories.append(directory_message(directory, 0))
            message.directories[-1].ClearField("labels")
    return message


def _uuid(state: MetaState, share: Share) -> str:
    return volume_uuid(state.cluster.cluster_id, share.volume_id) if state.cluster else ""
