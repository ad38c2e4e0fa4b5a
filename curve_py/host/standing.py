"""What the cluster says about this host: which of its services it refuses, and which pools take
its disks. The host's own record knows neither. Changes nothing. Blocks (network).
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from curve_py.access.host_keys import SERVICE_ROLES, host_key_name
from curve_py.base.command_text import command_text
from curve_py.client import PoolInfo
from curve_py.errors import ConflictError
from curve_py.host.disks import live_disks
from curve_py.host.host import Host
from curve_py.host.own_disks import store_of
from curve_py.host.record import DiskRecord
from curve_py.parsing.user_files import read_toml


@dataclass(frozen=True, slots=True)
class DiskUse:
    service: str
    path: str
    disk_class: str  # empty: it is not known yet
    pools: list[str]  # that take it; with an unknown class, only those that take every class


@dataclass(frozen=True, slots=True)
class Standing:
    removed: dict[str, str]  # the remedies, by service
    disks: list[DiskUse]
    sentences: list[str]  # about those disks
    has_pool: bool


def removed_services(host: Host) -> dict[str, str]:
    """Those that are set up here and that the cluster refuses, each with its remedy."""
    layout, own, removed = host.layout, host.record.metaserver, {}
    members = {each.node_id for each in host.cluster.membership().list().members}
    is_set_up = layout.settings_file("metaserver").exists()
    if own and own.initialized and is_set_up and own.node_id not in members:
        removed["metaserver"] = (
            f"For a new one, move {layout.metaserver_dir} away, and run: curve join --metaserver"
        )
    for disk in live_disks(layout, host.record.disks):
        if disk.initialized and (store := store_of(host, disk)) and store.life == "removed":
            removed[disk.service] = command_text(
                "To take it off this host, run: curve disk remove {}", disk.service
            )
    if roles := [str(role) for role in SERVICE_ROLES if layout.key_file(role).exists()]:
        valid = {key.name for key in host.cluster.keys().list() if not key.revoked_at_ms}
        for role in (each for each in roles if host_key_name(each, host.record.name) not in valid):
            removed[role] = command_text("To take it off this host, run: curve leave --{}", role)
    return removed


def check_not_removed(host: Host, named: Sequence[DiskRecord], *, adds_metaserver: bool) -> None:
    """Raises ConflictError if a named disk's store is removed, or if no server would be left."""
    removed, layout = removed_services(host), host.layout
    servers = {disk.service for disk in (*live_disks(layout, host.record.disks), *named)}
    servers |= {"metaserver"} if layout.settings_file("metaserver").exists() else set()
    if servers and servers <= removed.keys() and not adds_metaserver:
        raise ConflictError(
            f"The servers of {host.record.name} were removed from the cluster, and cannot return.",
            "Run `curve leave`, with --local if the cluster refuses that. Then join again.",
        )
    for disk in (each for each in named if each.service in removed):
        raise ConflictError(
            f"{disk.path} holds a store that was removed from the cluster.", removed[disk.service]
        )


def disk_uses(host: Host, disks: Sequence[DiskRecord]) -> tuple[list[DiskUse], list[str]]:
    """Returns which pools take each disk, and sentences that tell the operator so.

    The disk class comes from a store's settings until the cluster knows it.
    """
    pools, uses, sentences = host.cluster.pools(), [], []
    classes = {store.store_id: store.disk_class for store in host.cluster.chunkservers()}
    for disk in disks:
        store = store_of(host, disk)
        given_class = str(read_toml(host.layout.settings_file(disk.service)).get("disk_class", ""))
        disk_class = (store.disk_class if store else "") or given_class
        taking = [pool for pool in pools if pool.disk_class in ("", disk_class)]
        uses.append(DiskUse(disk.service, str(disk.path), disk_class, [p.name for p in taking]))
        if pools:
            sentences.append(_sentence(uses[-1], pools))
        for pool in taking if disk_class else ():
            others = sorted({classes.get(each, "") for each in pool.store_ids} - {"", disk_class})
            if others and not pool.disk_class:
                sentences.append(
                    f"Pool '{pool.name}' mixes the class {disk_class} with {', '.join(others)}"
                    ". "
                    + command_text(
                        "To end that, run: curve pool update {} --disk-class {}",
                        pool.name,
                        others[0],
                    )
                )
    return uses, list(dict.fromkeys(sentences))


def _sentence(use: DiskUse, pools: Sequence[PoolInfo]) -> str:
    names = [f"'{name}'" for name in use.pools]
    if not use.disk_class:
        names += [f"'{p.name}' if it is {p.disk_class}" for p in pools if p.disk_class]
        what = use.path
    else:
        what = f"{use.path}, of the class {use.disk_class}"
    if not names:
        return f"No pool takes {what}. `curve pool create` creates one."
    return f"These pools take {what}: {', '.join(names)}."
