"""The fixed limits, from the constants that enforce them."""

from __future__ import annotations

from curve_py import nvme, types
from curve_py.sizes import format_size
from metaserver.domain import (
    gateways,
    limits,
    loads,
    publications,
    schedules,
    shares,
    volume_snapshots,
)

from doctools.markdown import table


def blocks() -> dict[str, str]:
    block, chunk = format_size(types.BLOCK_BYTES), format_size(types.CHUNK_BYTES)
    rows = (
        ("Size of a volume", f"at most {format_size(types.VOLUME_BYTES_MAX)}; it can only grow"),
        ("Sector (checksum unit; a volume's size is a multiple)", format_size(types.SECTOR_BYTES)),
        ("Block (allocation and discard unit)", block),
        ("Chunk", chunk),
        (
            "Region (consecutive bytes in one copyset, without striping)",
            format_size(types.REGION_CHUNKS * types.CHUNK_BYTES),
        ),
        ("Stripe unit", f"a power of two from {block} to {chunk}"),
        ("Stripe count", f"1 to {types.STRIPE_COUNT_MAX:,}"),
        ("Replicas of a copyset", f"1 to {types.REPLICAS_MAX}"),
        ("Copysets of a pool", f"a power of two, at most {types.COPYSETS_MAX:,}"),
        ("Name of a volume or pool", f"at most {types.NAME_CHARACTERS_MAX} characters"),
        ("Name of a node", f"at most {types.NODE_CHARACTERS_MAX} characters"),
        (
            "Labels of a volume",
            f"at most {limits.LABELS_MAX}, with {limits.LABELS_CHARACTERS_MAX:,} characters in all",
        ),
        ("Nodes that one volume is published to", f"at most {publications.PUBLICATIONS_MAX:,}"),
        (
            "Name of a snapshot (after `@`) or group",
            f"at most {types.NAME_CHARACTERS_MAX} characters",
        ),
        ("Snapshots taken together", f"at most {volume_snapshots.GROUP_SIZE_MAX}"),
        (
            "Snapshots that a volume is built on, with those of its sources",
            f"at most {volume_snapshots.CHAIN_SNAPSHOTS_MAX}",
        ),
        (
            "Snapshots of a volume, with those that rollbacks left aside",
            f"at most {volume_snapshots.VOLUME_SNAPSHOTS_MAX:,}",
        ),
        (
            "Schedules of a volume",
            f"at most {types.SCHEDULES_MAX}, which keep {types.KEEP_MAX} snapshots in all",
        ),
        (
            "Interval of a schedule",
            f"{types.EVERY_SECONDS_MIN} seconds to {types.EVERY_SECONDS_MAX // 86400} days",
        ),
        ("Name of a schedule", f"at most {schedules.NAME_CHARACTERS_MAX} characters"),
        ("Backups that a schedule keeps", f"at most {types.BACKUPS_KEPT_MAX:,}"),
        ("Volumes that are being loaded", f"at most {loads.LOADS_MAX}"),
        ("Rate limit of a backup or load", f"at least {format_size(types.TRANSFER_RATE_MIN)}/s"),
        ("URL of a repository or image", f"at most {types.URL_CHARACTERS_MAX:,} characters"),
        ("Nodes of a cluster", f"at most {publications.NODES_MAX:,}"),
        ("Shares of a cluster", f"at most {len(types.SHARE_PORTS):,}"),
        ("Size of a share", f"at least {format_size(types.SHARE_BYTES_MIN)}"),
        ("Directories (claims) of a share", f"at most {shares.DIRECTORIES_MAX:,}"),
        ("Publications of a share and its directories", f"at most {shares.CLIENTS_MAX:,}"),
        ("Addresses and networks that a share allows", f"at most {shares.NETWORKS_MAX}"),
        ("NVMe/TCP gateways of a cluster", f"at most {gateways.GATEWAYS_MAX}"),
        ("Exports of a gateway, active and standby", f"at most {gateways.EXPORTS_MAX}"),
        ("Gateways of an export", f"at most {gateways.PATHS_MAX}"),
        ("Hosts that an NVMe/TCP export names", f"at most {nvme.HOSTS_MAX:,}"),
    )
    return {"limits": table(("quantity", "limit"), rows)}
