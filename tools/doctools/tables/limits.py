"""The fixed limits, from the constants that enforce them."""

from __future__ import annotations

from itertools import groupby
from unittest.mock import Mock

from curve_py.base import types
from curve_py.base.types import LABELS_CHARACTERS_MAX, LABELS_MAX
from curve_py.parsing.sizes import format_size
from curve_py.records import nvme, qos
from curve_py.rules.pool_settings import DISK_CLASS_CHARACTERS_MAX
from metaserver.domain.limits import (
    MAINTENANCE_SECONDS_MAX,
    OVERCOMMIT_PERCENT_MAX,
    TRASH_SECONDS_MAX,
    TURN_SECONDS,
)
from metaserver.domain.schedules import NAME_CHARACTERS_MAX as SCHEDULE_NAME_CHARACTERS_MAX
from metaserver.features.attachments.commands.publications import NODES_MAX, PUBLICATIONS_MAX
from metaserver.features.clones.commands.loads import LOADS_MAX
from metaserver.features.gateways.commands.gateways import EXPORTS_MAX, GATEWAYS_MAX, PATHS_MAX
from metaserver.features.policies.changes import SELECTOR_CHARACTERS_MAX
from metaserver.features.policies.commands.policies import POLICIES_MAX
from metaserver.features.policies.times import CRON_CHARACTERS_MAX
from metaserver.features.pool_moves.commands import POOL_MOVES_MAX
from metaserver.features.pools.growth import advised_count
from metaserver.features.projects.commands import NAME_CHARACTERS_MAX as PROJECT_NAME_MAX
from metaserver.features.projects.records import PROJECTS_MAX
from metaserver.features.repositories.records import PRIVATE_KEYS_MAX, REPOSITORIES_MAX
from metaserver.features.shares.commands.shares import CLIENTS_MAX, DIRECTORIES_MAX, NETWORKS_MAX
from metaserver.features.snapshots.chains import (
    CHAIN_LAYERS_MAX,
    CHAIN_SNAPSHOTS_MAX,
    VOLUME_SNAPSHOTS_MAX,
)
from metaserver.features.snapshots.commands.snapshots import (
    GROUP_SIZE_MAX,
    POLICY_GROUP_SIZE_MAX,
)
from metaserver.features.snapshots.host_groups import COPYSETS_PER_PLACE
from metaserver.features.volumes.records import MOVES_MAX

from doctools.markdown import table
from doctools.quantities import count, duration

Rows = tuple[tuple[str, str], ...]


def blocks() -> dict[str, str]:
    rows = (*_volumes(), *_pools(), *_snapshots(), *_services())
    return {"limits": table(("quantity", "limit"), rows), "limits/copysets": _advised_copysets()}


def _advised_copysets() -> str:
    """Asks the metaserver's own rule, for disks that are too large to lower the number."""
    disk = Mock(capacity_bytes=1 << 50)
    rows = []
    for copysets, group in groupby(range(3, 200), lambda n: advised_count([disk] * n, 3, ())):
        counts = list(group)
        first, last = counts[0], counts[-1]
        disks = f"{first} or more" if copysets == types.COPYSETS_MAX else f"{first} to {last}"
        rows.append((disks, count(copysets)))
    return table(("disks", "advised copysets, with three replicas"), rows)


def _volumes() -> Rows:
    block, chunk = format_size(types.BLOCK_BYTES), format_size(types.CHUNK_BYTES)
    rounded = 1 << types.VOLUME_BYTES_MAX.bit_length()
    largest = f"{format_size(rounded)} less {format_size(rounded - types.VOLUME_BYTES_MAX)}"
    return (
        ("Size of a volume", f"at most {largest}; it can only grow"),
        ("Sector (checksum unit; a volume's size is a multiple)", format_size(types.SECTOR_BYTES)),
        ("Block (allocation and discard unit)", block),
        ("Chunk", chunk),
        (
            "Region (consecutive bytes in one copyset, without striping)",
            format_size(types.REGION_CHUNKS * types.CHUNK_BYTES),
        ),
        ("Stripe unit", f"a power of two from {block} to {chunk}"),
        ("Stripe count", f"1 to {types.STRIPE_COUNT_MAX:,}"),
        ("Replicas of a pool", f"1 to {types.POOL_REPLICAS_MAX}"),
        ("Replicas that I/O needs", "a majority, or [one of two](../guides/two-replicas.md)"),
        ("Copysets of a pool", f"a power of two, at most {types.COPYSETS_MAX:,}"),
        ("Name of a volume or pool", f"at most {types.NAME_CHARACTERS_MAX} characters"),
        ("Name of a node, host or zone", f"at most {types.NODE_CHARACTERS_MAX} characters"),
        (
            "Labels of a volume",
            f"at most {LABELS_MAX}, with {LABELS_CHARACTERS_MAX:,} characters in all",
        ),
        ("Nodes that one volume is published to", f"at most {PUBLICATIONS_MAX:,}"),
        ("IOPS limit of a volume", f"1 to {qos.IOPS_MAX:,}"),
        (
            "Bandwidth limit of a volume",
            f"{format_size(qos.BANDWIDTH_MIN)}/s to {format_size(qos.BANDWIDTH_MAX)}/s",
        ),
        ("Burst of a limited volume", f"1 to {qos.BURST_SECONDS_MAX:,} seconds"),
    )


def _pools() -> Rows:
    return (
        ("Name of a disk class", f"at most {DISK_CLASS_CHARACTERS_MAX} characters"),
        (
            "Limit of overcommitment",
            f"at most {OVERCOMMIT_PERCENT_MAX // 100:,} times the capacity",
        ),
        ("Trash time of a pool", f"at most {duration(TRASH_SECONDS_MAX)}"),
        (
            "Maintenance of a chunkserver",
            f"at most {duration(MAINTENANCE_SECONDS_MAX)}; it can be extended",
        ),
        ("Turn of an upgrade, drain or growth that was interrupted", duration(TURN_SECONDS)),
    )


def _snapshots() -> Rows:
    return (
        (
            "Name of a snapshot (after `@`) or group",
            f"at most {types.NAME_CHARACTERS_MAX} characters",
        ),
        ("Snapshots taken together", f"at most {GROUP_SIZE_MAX}"),
        (
            "Volumes that a policy snapshots at one moment",
            f"at most {POLICY_GROUP_SIZE_MAX}; each counts once for every {COPYSETS_PER_PLACE} "
            "copysets that it reaches",
        ),
        (
            "Snapshots that a volume is built on, with those of its sources",
            f"at most {CHAIN_SNAPSHOTS_MAX}",
        ),
        (
            "Layers of that chain, with deleted snapshots that clones share, mirrors' rounds and "
            "backups' bases",
            f"at most {CHAIN_LAYERS_MAX}",
        ),
        (
            "Snapshots of a volume, with those that rollbacks left aside",
            f"at most {VOLUME_SNAPSHOTS_MAX:,}",
        ),
        (
            "Schedules of a volume",
            f"at most {types.SCHEDULES_MAX}, which keep {types.KEEP_MAX} snapshots in all",
        ),
        (
            "Interval of a schedule",
            f"{types.EVERY_SECONDS_MIN} seconds to {types.EVERY_SECONDS_MAX // 86400} days",
        ),
        ("Name of a schedule", f"at most {SCHEDULE_NAME_CHARACTERS_MAX} characters"),
        ("Policies", f"at most {POLICIES_MAX}; each counts as a schedule of its volumes"),
        ("Selector of a policy", f"about {SELECTOR_CHARACTERS_MAX:,} characters"),
        ("Cron line", f"at most {CRON_CHARACTERS_MAX} characters, with a run in each year"),
        ("Backups that a schedule keeps", f"at most {types.BACKUPS_KEPT_MAX:,}"),
        ("Volumes that are being loaded", f"at most {LOADS_MAX}"),
        ("Moves between pools", f"{POOL_MOVES_MAX} at once, and {MOVES_MAX:,} of one volume"),
        ("Rate limit of a backup or load", f"at least {format_size(types.TRANSFER_RATE_MIN)}/s"),
        ("Mirrors", f"at most {types.MIRRORS_MAX}, with the intervals of schedules"),
        (
            "Wait of a forced promotion for newer rounds",
            f"{types.MIRROR_CATCH_UP_SECONDS_DEFAULT} s by default, at most "
            f"{types.MIRROR_CATCH_UP_SECONDS_MAX} s",
        ),
        ("Projects", f"at most {PROJECTS_MAX:,}"),
        ("Name of a project", f"at most {PROJECT_NAME_MAX} characters, without a dot"),
        ("Volumes of a mirror", f"at most {types.MIRROR_VOLUMES_MAX}"),
        (
            "Named repositories",
            f"at most {REPOSITORIES_MAX}, each with {PRIVATE_KEYS_MAX} private keys",
        ),
        ("URL of a repository or image", f"at most {types.URL_CHARACTERS_MAX:,} characters"),
    )


def _services() -> Rows:
    return (
        ("Nodes of a cluster", f"at most {NODES_MAX:,}"),
        ("Shares of a cluster", f"at most {len(types.SHARE_PORTS):,}"),
        ("Size of a share", f"at least {format_size(types.SHARE_BYTES_MIN)}"),
        ("Directories (claims) of a share", f"at most {DIRECTORIES_MAX:,}"),
        ("Publications of a share and its directories", f"at most {CLIENTS_MAX:,}"),
        ("Addresses and networks that a share allows", f"at most {NETWORKS_MAX}"),
        ("NVMe/TCP gateways of a cluster", f"at most {GATEWAYS_MAX}"),
        ("Exports of a gateway, active and standby", f"at most {EXPORTS_MAX}"),
        ("Gateways of an export", f"at most {PATHS_MAX}"),
        ("Hosts that an NVMe/TCP export names", f"at most {nvme.HOSTS_MAX:,}"),
    )
