"""The limits that sentences and hand-written tables of the manual state.

Each value comes from the constant that enforces it. A page asks for one by its name in `values`;
generate.py describes the marker. Some of the constants are private to their modules, and are
imported all the same, because a copy could go stale.
"""

from __future__ import annotations

from chunkserver.store import _DATA_BYTES_MAX, _DATA_BYTES_MIN, _WAL_BYTES_MIN
from csi_driver.controller.expansion import SLIP_FACTOR
from csi_driver.controller.snapshots.metadata import RANGES_MAX
from csi_driver.mounter import xfs
from csi_driver.request import capacity, mkfs_options
from csi_driver.share_server import ganesha_config
from csi_driver.share_server.helper import directories, ganesha
from curve_py.access import certificates
from curve_py.backup.documents import DOCUMENT_BYTES_MAX, SEGMENTS_MAX
from curve_py.backup.layout import LEASE_SECONDS
from curve_py.backup.patience import PATIENCE_SECONDS
from curve_py.backup.unreadable import LOAD_SUSPECT_SECONDS, SUSPECT_SECONDS
from curve_py.base import types
from curve_py.base.types import CLONES_END_AT
from curve_py.bench import suites
from curve_py.cli.cluster.dashboard import _VALID_SECONDS_MAX as TOKEN_SECONDS_MAX
from curve_py.cli.completion import WAIT_SECONDS as COMPLETION_SECONDS
from curve_py.cli.metadata.restore import _BACKUP_BYTES_MAX as COMPRESSED_BYTES_MAX
from curve_py.client.discovery.host_layout import DISKS_MAX, STORES_PER_DISK_MAX
from curve_py.host.disks import _DEVICE_BYTES_MIN
from curve_py.host.memory_check import RESERVED_BYTES
from curve_py.linux import kernel_ublk
from curve_py.linux.luks import header, passphrase
from curve_py.parsing import user_files
from curve_py.parsing.sizes import format_size
from curve_py.rules import memory_budget, store_memory
from curve_py.rules.health.findings import NEARLY_FULL_PERCENT
from curve_py.rules.selection import CONDITIONS_MAX
from curve_py.service.auth import WINDOW_MS
from curve_py.transfers.sources import archives, members, ova
from curve_py.transfers.sources.unpacking import LAYERS_MAX
from metaserver.api.rest.shapes import PAGE_DEFAULT, PAGE_MAX
from metaserver.domain.fencing import REVOKED_MAX
from metaserver.domain.limits import TRASH_SECONDS_MAX
from metaserver.entrypoints.rest.guard import BODY_BYTES_MAX
from metaserver.features.access.commands import JOIN_TOKENS_MAX, KEYS_MAX, PUBLIC_KEYS_MAX
from metaserver.features.access.commands import NAME_CHARACTERS_MAX as KEY_NAME_CHARACTERS_MAX
from metaserver.features.attachments.commands.publications import PUBLICATIONS_MAX
from metaserver.features.backups.commands.notes import DAMAGED_MAX
from metaserver.features.backups.notes import _SHOWN_MS
from metaserver.features.backups.rest import _LISTED_OBJECTS_MAX, _REPOSITORIES_MAX
from metaserver.features.events.records import EVENTS_PER_KIND_MAX, TEXT_CHARACTERS_MAX
from metaserver.features.pools.growth import COPYSETS_DEFAULT_MIN, REPLICAS_PER_DISK_MAX
from metaserver.features.restore.restoring import DIFFERENCES_MAX
from metaserver.features.restore.sources import BACKUP_BYTES_MAX
from metaserver.features.snapshots.chain_keeper import FLATTEN_AT
from metaserver.features.snapshots.commands.image_copies import CLONES_PER_PLACEMENT
from metaserver.features.status.name_rpc import NAMES_MAX
from metaserver.features.status.rpc import _TROUBLES_MAX
from metaserver.features.transfers.records import ENDED_MAX
from metaserver.features.transfers.room import LOAD_FILL_PERCENT_MAX
from metaserver.features.trash.rpc import _PAGE_MAX as TRASH_PAGE_MAX
from metaserver.service.audit import SORTS_MAX
from node_agent.io_threads import _AUTOMATIC_MAX, _MEMORY_BYTES_PER_THREAD, THREADS_MAX

from doctools.native_constants import constant
from doctools.quantities import count, duration


def values() -> dict[str, str]:
    servers = _stores() | _memory() | _metaservers()
    return servers | _access() | _backups() | _exports() | _nodes() | _shares()


def _stores() -> dict[str, str]:
    fences, reconciler = "copyset/space/fence_space.cc", "copyset/scrub/reconciler.cc"
    area_bytes = constant("chunkstore/layout.h", "kBlobBytesMax")
    share_bytes = area_bytes // constant(fences, "kAreaShares")
    return {
        "device_bytes_min": format_size(_DEVICE_BYTES_MIN),
        "differing_chunks": count(constant(reconciler, "kDifferencesMax")),
        "fence_bytes": count(constant("copyset/state/fences.h", "kChargedBytes")),
        "fence_space": format_size(share_bytes * constant(fences, "kAdmittedShares")),
        "completed_names": count(NAMES_MAX),
        "completion_wait": f"{COMPLETION_SECONDS:g} s",
        "host_disks": count(DISKS_MAX),
        "stores_per_disk": count(STORES_PER_DISK_MAX),
        "nearly_full": f"{NEARLY_FULL_PERCENT} %",
        "region": format_size(types.REGION_CHUNKS * types.CHUNK_BYTES),
        "repair_attempts": count(constant(reconciler, "kReconcileAttemptsMax")),
        "settings_file": format_size(user_files.TOML_BYTES_MAX),
        "store_bytes_max": format_size(_DATA_BYTES_MAX),
        "store_bytes_min": format_size(_DATA_BYTES_MIN),
        "wal_bytes_min": format_size(_WAL_BYTES_MIN),
        "wal_default_max": format_size(types.LOG_BYTES_MAX),
        "wal_default_min": format_size(types.log_bytes(0)),
    }


def _memory() -> dict[str, str]:
    return {
        "memory_base": format_size(store_memory.BASE_BYTES),
        "memory_forecast_from": format_size(memory_budget.FORECAST_CAPACITY_BYTES_MIN),
        "memory_host_reserve": format_size(RESERVED_BYTES),
        "memory_journal": format_size(store_memory.JOURNAL_BYTES_PER_CAPACITY_TIB),
        "memory_journal_max": format_size(store_memory.JOURNAL_BYTES_MAX),
        "memory_map": format_size(store_memory.MAP_BYTES_PER_DATA_TIB),
        "memory_overlay": format_size(store_memory.OVERLAY_BYTES_PER_WAL_GIB),
        "memory_cache": format_size(store_memory.CHECKSUM_CACHE_BYTES),
        "memory_delta_log": format_size(store_memory.DELTA_LOG_BYTES_PER_DATA_TIB),
        "memory_replay": format_size(store_memory.REPLAY_BYTES_PER_WAL_GIB),
        "memory_small_store": _full_store_memory(80 * 1024**3),
        "memory_one_tib": _full_store_memory(1024**4),
        "memory_four_tib": _full_store_memory(4 * 1024**4),
        "memory_sixteen_tib": _full_store_memory(16 * 1024**4),
    }


def _full_store_memory(size_bytes: int) -> str:
    needed_bytes = store_memory.memory_needed_bytes(
        capacity_bytes=size_bytes, wal_bytes=types.log_bytes(size_bytes), data_bytes=size_bytes
    )
    return f"{needed_bytes / 1024**3:.1f} GiB"


def _metaservers() -> dict[str, str]:
    return {
        "advised_copysets_min": count(COPYSETS_DEFAULT_MIN),
        "clones_per_copy": count(CLONES_PER_PLACEMENT),
        "disk_replicas": count(REPLICAS_PER_DISK_MAX),
        "ended_attachments": count(REVOKED_MAX),
        "event_characters": count(TEXT_CHARACTERS_MAX),
        "events_per_kind": count(EVENTS_PER_KIND_MAX),
        "headroom_time": duration(types.HEADROOM_SECONDS_MAX),
        "publications": count(PUBLICATIONS_MAX),
        "refusals_per_minute": count(SORTS_MAX),
        "label_conditions": count(CONDITIONS_MAX),
        "rest_body": format_size(BODY_BYTES_MAX),
        "rest_page_default": count(PAGE_DEFAULT),
        "rest_page_max": count(PAGE_MAX),
        "rest_repositories": count(_REPOSITORIES_MAX),
        "trash_page": count(TRASH_PAGE_MAX),
        "trash_time": duration(TRASH_SECONDS_MAX),
    }


def _access() -> dict[str, str]:
    return {
        "authority_lifetime": duration(certificates.AUTHORITY_LIFETIME.total_seconds()),
        "authority_rotations": count(certificates.EARLIER_AUTHORITIES_MAX),
        "certificate_lifetime": duration(certificates.SERVER_LIFETIME.total_seconds()),
        "clock_skew": duration(WINDOW_MS / 1000),
        "key_name_characters": count(KEY_NAME_CHARACTERS_MAX),
        "join_tokens": count(JOIN_TOKENS_MAX),
        "key_pairs": count(PUBLIC_KEYS_MAX),
        "keys": count(KEYS_MAX),
        "luks_header": format_size(header.HEADER_BYTES),
        "passphrase_bytes": count(passphrase.BYTES_MAX),
        "token_lifetime": duration(TOKEN_SECONDS_MAX),
    }


def _backups() -> dict[str, str]:
    return {
        "damaged_backups": count(DAMAGED_MAX),
        "damaged_backups_named": count(_TROUBLES_MAX),
        "damaged_backups_time": duration(_SHOWN_MS / 1000),
        "backup_document": format_size(DOCUMENT_BYTES_MAX),
        "backup_segments": count(SEGMENTS_MAX),
        "object_suspect": duration(SUSPECT_SECONDS),
        "load_suspect": duration(LOAD_SUSPECT_SECONDS),
        "reader_lease": duration(LEASE_SECONDS),
        "download_patience": duration(PATIENCE_SECONDS),
        "image_layers": count(LAYERS_MAX),
        "archive_members": count(archives.MEMBERS_MAX),
        "searched_layers": count(archives.SEARCHED_LAYERS),
        "ova_texts": format_size(ova.TEXT_BYTES_MAX),
        "ova_markup": count(ova.MARKUP_MAX),
        "unmarked_disk": format_size(members.UNMARKED_DISK_BYTES_MIN),
        "suite_file": format_size(suites.FILE_BYTES_MAX),
        "suite_lines": count(suites.LINES_MAX),
        "load_fill_percent": count(LOAD_FILL_PERCENT_MAX),
        "rest_backup_objects": count(_LISTED_OBJECTS_MAX),
        "ended_tasks": count(ENDED_MAX),
        "metadata_compressed": format_size(COMPRESSED_BYTES_MAX),
        "metadata_uncompressed": format_size(BACKUP_BYTES_MAX),
        "restore_differences": count(DIFFERENCES_MAX),
    }


def _exports() -> dict[str, str]:
    nvme, fuse = "export/nvme/config.h", "export/fuse_export.h"
    return {
        "fuse_inflight": count(constant(fuse, "kInflightMax")),
        "fuse_inflight_bytes": format_size(constant(fuse, "kInflightBytesMax")),
        "fuse_write": format_size(constant("export/fuse_protocol.h", "kWriteBytesMax")),
        "nbd_request": format_size(constant("export/nbd_session.h", "kRequestBytesMax")),
        "nbd_waiting": count(constant("export/nbd_transmission.cc", "kWaitingRequestsMax")),
        "nqn_bytes": count(constant("export/nvme/protocol.h", "kNqnBytesMax")),
        "nvme_admission": duration(constant(nvme, "kAdmissionNs") / 1e9),
        "nvme_capsule": format_size(constant(nvme, "kCapsuleDataBytesMax")),
        "nvme_connection_bytes": format_size(constant(nvme, "kConnectionBytesMax")),
        "nvme_connections": count(constant(nvme, "kConnectionsMax")),
        "nvme_controllers": count(
            constant(nvme, "kConnectionsMax") // (constant(nvme, "kIoQueuesMax") + 1)
        ),
        "nvme_events": count(constant(nvme, "kEventRequestsMax")),
        "nvme_queue_entries": count(constant(nvme, "kQueueEntriesMax")),
        "nvme_queues": count(constant(nvme, "kIoQueuesMax")),
        "nvme_target_bytes": format_size(constant(nvme, "kTargetBytesMax")),
        "nvme_transfer": format_size(constant(nvme, "kTransferBytesMax")),
    }


def _nodes() -> dict[str, str]:
    return {
        "agent_thread_memory": format_size(_MEMORY_BYTES_PER_THREAD),
        "agent_threads": count(THREADS_MAX),
        "agent_threads_automatic": count(_AUTOMATIC_MAX),
        "changed_ranges": count(RANGES_MAX),
        "ext4_bytes_min": format_size(capacity._LEAST_BYTES["ext4"]),
        "mkfs_characters": count(mkfs_options.CHARACTERS_MAX),
        "ublk_request": format_size(kernel_ublk._REQUEST_BYTES_MAX),
        "ublk_requests": count(kernel_ublk.QUEUE_DEPTH - 1),  # as node_agent/ublk_kind.py sets it
        "xfs_bytes_min": format_size(capacity._LEAST_BYTES["xfs"]),
        "slip_factor": count(SLIP_FACTOR),
        "flatten_at": count(FLATTEN_AT),
        "clones_end_at": count(CLONES_END_AT),
        "xfs_groups": count(xfs.GROUPS_MAX),
    }


def _shares() -> dict[str, str]:
    return {
        "directory_bytes_per_inode": format_size(directories.BYTES_PER_INODE),
        "directory_inodes_min": count(directories.INODES_MIN),
        "ganesha_cached_files": count(ganesha_config._CACHED_FILES_MAX),
        "ganesha_log_lines": count(ganesha.LINES_PER_MINUTE_MAX),
        "ganesha_threads": count(ganesha_config._THREADS_MAX),
        "nfs_io_bytes": format_size(ganesha_config._IO_BYTES_MAX),
        "share_connections": count(ganesha_config.CONNECTIONS_MAX),
        "share_ports": f"{types.SHARE_PORTS[0]} to {types.SHARE_PORTS[-1]}",
    }
