"""A chunkserver's store on a native thread (native/copyset). See chunkserver/ports.py for the contract."""

import json
import os
import struct
from pathlib import Path

from libc.stdint cimport uint32_t, uint64_t
from libcpp cimport bool as cbool
from libcpp.memory cimport unique_ptr
from libcpp.optional cimport optional
from libcpp.pair cimport pair
from libcpp.string cimport string
from libcpp.vector cimport vector

from curve_py._native.access cimport AccessRules, Refusals, access_rules
from curve_py._native.common cimport Code, Error, Outcome, StoreId, code_number, store_id_bytes, store_id_from
from curve_py._native.file_activity cimport native_file_activity

from curve_py.errors import InvalidError
from curve_py.base.files import write_durably
from curve_py.base.native_errors import native_error


cdef extern from "native/base/latency.h" namespace "curve::base" nogil:
    cdef cppclass Latency:
        uint64_t sum_us

cdef extern from "native/replica/history.h" namespace "curve::replica" nogil:
    cdef cppclass Mark:
        uint64_t era, run, sequence

cdef extern from "native/copyset/layers/census.h" namespace "curve::copyset" nogil:
    cdef cppclass OwnerSpace:
        uint64_t owner, total, head, shared, live, live_unshared
    cdef cppclass SpaceCensus:
        uint64_t used_blocks
        cbool is_done()
        vector[OwnerSpace] owners()

cdef extern from "native/copyset/store_node.h" namespace "curve::copyset" nogil:
    struct VolumeIo:
        uint64_t volume_id, reads, writes, read_bytes, written_bytes, read_ns, write_ns
        uint64_t epoch, copyset_id

    struct ByCopyset:
        uint32_t counting_ms, rows_max

    struct IoCounters:
        uint64_t duration_ns
        vector[VolumeIo] volumes

    cdef cppclass ServerOptions:
        ServerOptions()
    cdef cppclass CheckDifference "curve::copyset::CheckReport::Difference":
        StoreId store
        uint32_t chunk
        cbool missing
        uint32_t blocks, damaged_blocks
    cdef cppclass CheckReport:
        Code code
        StoreId leader
        uint64_t chunks, replicas
        vector[CheckDifference] differences
    cdef cppclass CheckRequest:
        pass
    cdef cppclass TraceRequest:
        pass
    cdef cppclass TraceReport:
        Code code
        uint64_t writes, whole
    cdef cppclass UnreadableRange:
        uint64_t copyset, volume
        uint32_t chunk, offset_bytes, bytes
        cbool lost, inherited
        vector[StoreId] awaited
    cdef cppclass UnreadableStatus:
        uint64_t sectors
        cbool has_untracked
        vector[UnreadableRange] ranges
    cdef cppclass ScrubStatus:
        cbool running
        uint64_t bytes_per_second, passes, started_ns, finished_ns, blocks_done, blocks_total
        uint64_t damaged_blocks, damaged_pages, chunks_compared, chunks_differ
    cdef cppclass WriteOffOutcome:
        cbool leads
        cbool absent, has_content, damaged, contradicted
        uint64_t last_term, last_index, term
        string why
    const uint64_t kFeaturesSupported
    cdef cppclass LayerItem:
        uint64_t copyset, volume, snapshot, serial
        uint32_t base_chunks
    cdef cppclass LayerOrder:
        pass
    cdef cppclass IdOrder:
        pass
    cdef cppclass LayerName:
        uint64_t volume, serial
        cbool is_snapshot
    cdef cppclass Tie:
        uint64_t copyset, term
        StoreId other
    cdef cppclass Miss:
        uint64_t base
        uint32_t chunk, offset_bytes, bytes
    # Cython turns these structs into dicts.
    cdef struct DescribedFence:
        uint64_t volume_id, floor_epoch, ceiling_epoch
        vector[uint64_t] revoked_epochs
    cdef struct DeletedIds:
        uint64_t first_id, last_id
    cdef struct DescribedLayer:
        uint64_t id, parent_id, owner_id, name_id, serial
        cbool loading
        uint32_t base_chunks
    cdef struct LayerChunks:
        uint64_t layer_id
        uint32_t lowest_chunk, highest_chunk, chunk_count
    cdef struct CopysetDescription:
        vector[DescribedFence] fences
        vector[DeletedIds] deleted
        vector[DescribedLayer] layers
        vector[LayerChunks] data
        uint64_t next_id, closed_through_id, horizon_version, listed_through_id
    cdef cppclass StoreEvent:
        uint64_t ticket
        vector[uint64_t] done
        vector[uint64_t] not_leader
        vector[uint64_t] no_space
        vector[uint64_t] refused
        vector[uint64_t] working
        string error
        CheckReport report
        TraceReport trace
        cbool applied
        StoreId leader
        uint64_t config_index
        WriteOffOutcome write_off
        vector[Miss] misses
        vector[Tie] ties
        int result
        string bytes
    cdef cppclass SyncLimits:
        SyncLimits()
        uint64_t bytes_per_second
        uint32_t syncs_at_once
    cdef cppclass MemberOrder:
        pass
    cdef cppclass WriteOffOrder:
        pass
    cdef cppclass Progress "curve::raft::Progress":
        StoreId store
        uint64_t match
        cbool active
        cbool syncing
    cdef cppclass Member "curve::raft::Member":
        StoreId store
    cdef cppclass CopysetStatus:
        uint64_t copyset
        uint64_t term
        StoreId leader
        StoreId preferred
        uint64_t first
        uint64_t last
        uint64_t commit
        uint64_t applied
        cbool damaged, contradicted
        cbool syncing
        cbool learner
        uint64_t config_index
        cbool config_settled
        uint64_t used_blocks
        uint64_t sync_bytes_done
        uint64_t sync_bytes_total
        uint64_t blocked_ns
        vector[Member] members
        vector[Progress] progress
    cdef cppclass ServerCounters:
        uint64_t reads, writes, zeroes, read_bytes, written_bytes, refused, parked
        uint64_t wal_appends, checkpoints, background_blocks, syncs_started, syncs_finished, sync_bytes
        uint64_t handed_over, waited, waited_for_turn, corrupt_reads, merges, layer_bytes_moved, layer_jobs, load_misses, status_requests, near_reads
        uint64_t damaged_sectors, repaired_sectors, repairs_failed, repairs_answered, repairs_dropped, blocks_restored
    cdef cppclass ServerLatency:
        Latency read, write, replicate, wal_append
    cdef cppclass PeerStatus "curve::replica::PeerStatus":
        StoreId store
        string address
        cbool connected
    cdef cppclass Unfitness:
        uint64_t volume, read_ns, peer_read_ns
    cdef cppclass ServerStatus:
        Unfitness unfitness
        string growth_obstacle
        StoreId store
        StoreId cluster
        uint64_t incarnation, reverted_at_ns
        uint64_t blocks_total, blocks_free, blocks_reserved, blocks_pending_free, pages_total, pages_free
        uint64_t blocks_used, blocks_headroom
        cbool full
        uint64_t wal_capacity_bytes, wal_used_bytes, wal_undrained_bytes, overlay_blocks
        uint64_t fence_bytes, fence_bytes_max, annex_bytes, features, layers, layers_to_merge, load_waits
        uint64_t map_written_bytes, delta_log_bytes, longest_turn_ns, polled_ns
        uint64_t map_read_bytes, checksum_cache_used_bytes, checksum_hits, checksum_misses
        cbool direct_io, wal_torn_tail, wal_damaged
        uint32_t sessions, pages_lost
        ScrubStatus scrub
        UnreadableStatus unreadable
        ServerCounters counters
        ServerLatency latency
        string failure
        vector[CopysetStatus] copysets
        vector[PeerStatus] peers
    cdef cppclass Genesis "curve::replica::Genesis":
        pass
    cdef cppclass StoreNode:
        void start()
        void stop()
        int fd()
        vector[StoreEvent] poll(size_t max)
        const string& address()
        StoreId store_id()
        StoreId cluster_id()
        uint64_t incarnation()
        cbool direct_io()
        void set_access(const AccessRules& rules)
        Refusals refusals()
        cbool awaits_admission()
        cbool went_on()
        void admit()
        Mark exchange_marks(const Mark&)
        void set_peer(const StoreId& store, const string& address)
        uint64_t form(vector[Genesis] copysets)
        uint64_t fence(uint64_t volume, uint64_t floor, uint64_t ceiling, vector[uint64_t] revoked, vector[uint64_t] copysets,
                       uint64_t version)
        uint64_t change_ids(const IdOrder& order)
        uint64_t delete_volume(uint64_t volume, vector[uint64_t] copysets)
        uint64_t enable_features(uint64_t features)
        uint64_t access_annex(bint is_write, uint32_t slot, uint64_t offset_bytes, string data)
        uint64_t change_layers(const LayerOrder& order)
        optional[vector[LayerName]] layer_names(uint64_t copyset)
        vector[optional[uint64_t]] freed_blocks(const vector[pair[uint64_t, uint64_t]]& snapshots)
        optional[CopysetDescription] describe(uint64_t copyset, uint64_t from_id)
        cbool count_space(uint64_t copyset, SpaceCensus& census)
        void fail_load_waits(uint64_t base)
        uint64_t transfer(uint64_t copyset, const StoreId& to)
        uint64_t join(vector[uint64_t] copysets, bint again)
        uint64_t change_members(const MemberOrder& order)
        uint64_t remove_replica(uint64_t copyset, uint64_t config_index, uint64_t leader_term)
        uint64_t write_off(const WriteOffOrder& order)
        void set_tie_pools(const vector[uint32_t]& pools)
        uint64_t break_ties(const vector[Tie]& orders)
        void set_limits(const SyncLimits& limits)
        void checkpoint()
        ServerStatus status(cbool with_copysets)
        vector[uint64_t] mapped_blocks(const vector[uint64_t]& volumes)
        void expect_space(uint64_t duration_ns)
        uint64_t open_headroom(uint64_t volume, uint64_t duration_ns, cbool automatic)
        IoCounters take_io_counters(ByCopyset)
        void scrub(uint64_t bytes_per_second)
        uint64_t check(const CheckRequest& request)
        uint64_t trace(const TraceRequest& request)
        void cancel(uint64_t ticket)


cdef extern from "native/copyset/inflate.h" namespace "curve::copyset" nogil:
    Outcome native_inflate_volume "curve::copyset::inflate_volume"(const string& data, uint32_t chunks,
                                                                   uint32_t region_chunks)


cdef extern from "curve_py/_native/store_glue.h" namespace "curve::glue" nogil:
    Outcome store_format(const string& wal, const string& data, const StoreId& store, const StoreId& cluster,
                         uint64_t data_bytes, uint64_t wal_bytes, cbool zeroed, cbool force)
    cbool store_exists(const string& data, cbool& exists, Error& error)
    cbool store_option(ServerOptions& options, const string& name, uint64_t value)
    cbool store_open(const string& wal, const string& data, const string& listen, const string& secret,
                     const ServerOptions& options, unique_ptr[StoreNode]& into, Error& error)
    Genesis genesis(uint64_t id, const vector[StoreId]& stores, const vector[int]& learners, const StoreId& preferred,
                    bint again)
    CheckRequest check_request(uint64_t volume, uint64_t placement, uint32_t chunks, uint32_t stripe_count,
                               uint32_t region_chunks, uint32_t copysets, uint64_t copyset)
    TraceRequest trace_request(uint64_t volume, uint64_t duration_ns)
    vector[uint64_t] trace_stage(const TraceReport& report, size_t stage)
    cppclass CopysetChanges:
        vector[size_t] changed
        vector[uint64_t] gone
    CopysetChanges copyset_changes(const ServerStatus& before, const ServerStatus& now)
    string code_text(Code code)
    int unfit_cause(const ServerStatus& status)
    size_t io_path_number(const ServerStatus& status)
    cbool store_device(const string& path, string& into, Error& error)
    cbool store_inspect(const string& wal, const string& data, string& into, Error& error)
    cbool store_dump_wal(const string& wal, const string& data, int descriptor, Error& error)
    int event_type(const StoreEvent& event)
    int role_number(const CopysetStatus& status)
    MemberOrder member_order(uint64_t copyset, int change, const StoreId& store, uint32_t voters_min,
                             uint64_t config_index)
    WriteOffOrder write_off_order(uint64_t copyset, int step, const vector[StoreId]& lost, uint64_t term)
    LayerOrder layer_order(int step, const vector[LayerItem]& items, uint64_t hold_id, uint64_t hold_ns, uint64_t version)
    IdOrder id_order(int step, uint64_t version, const vector[uint64_t]& copysets, const vector[uint64_t]& dead,
                     const vector[uint64_t]& live, uint64_t listed_through)
    vector[StoreId] members_of(const StoreEvent& event, int role)
    uint64_t alone_blocks(const ServerStatus& status)
    int progress_role(const Progress& progress)
    vector[uint64_t] latency_bounds()
    vector[uint64_t] latency_counts(const Latency& latency)


_ROLES = ("follower", "candidate", "candidate", "leader")
_ID_STEPS = {"retire": 1, "sweep": 2, "prune": 3}
_CHANGES = {"add_learner": 0, "promote": 1, "remove": 2, "prefer": 3, "evict": 4}
_LAYER_STEPS = {"hold": 1, "cut": 2, "branch": 3, "flatten": 4, "load": 5}  # LayerStep
_WRITE_OFF_STEPS = ("hold", "lead", "admit", "abandon", "lead_alone")
_TRACE_STAGES = ("client", "network", "queue", "log", "follower", "commit", "answer", "total")  # TraceStage
_IO_PATHS = ("file", "block", "nvme-passthrough")  # io::IoPath
_UNFIT_CAUSES = ("", "link", "disk", "deposed")  # Unfitness::Cause
_BLOCK_BYTES = 65536
_SECTOR_BYTES = 4096


cdef StoreId _to_id(value) except *:
    if not isinstance(value, bytes) or len(value) != 16:
        raise InvalidError("A store id has 16 bytes.")
    return store_id_from(value)


cdef bytes _from_id(const StoreId& store_id):
    return store_id_bytes(store_id)


cdef _id_or_none(const StoreId& store_id):
    found = store_id_bytes(store_id)
    return found if any(found) else None


cdef list _member_ids(const StoreEvent& event, int role):
    cdef vector[StoreId] ids = members_of(event, role)
    cdef size_t i
    return [_from_id(ids[i]) for i in range(ids.size())]


cdef list _ties(const vector[Tie]& ties):
    cdef size_t i
    return [(ties[i].copyset, ties[i].term, _from_id(ties[i].other)) for i in range(ties.size())]


cdef list _misses(const vector[Miss]& misses):
    cdef size_t i
    return [(misses[i].base, misses[i].chunk, misses[i].offset_bytes, misses[i].bytes) for i in range(misses.size())]


cdef dict _report(const CheckReport& report):
    cdef size_t i
    return {
        "code": code_text(report.code).decode(), "leader": _from_id(report.leader),
        "chunks": report.chunks, "replicas": report.replicas,
        "differences": [
            {"store_id": _from_id(report.differences[i].store), "chunk": report.differences[i].chunk,
             "missing": bool(report.differences[i].missing), "blocks": report.differences[i].blocks,
             "damaged_blocks": report.differences[i].damaged_blocks}
            for i in range(report.differences.size())
        ],
    }


cdef dict _trace(const TraceReport& report):
    code = code_text(report.code).decode()
    if code != "ok":
        return {"code": code, "writes": 0, "whole": 0, "stages": {}}
    return {
        "code": code, "writes": report.writes, "whole": report.whole,
        "stages": {name: list(trace_stage(report, stage)) for stage, name in enumerate(_TRACE_STAGES)},
    }


def resolve_nvme_generic(str path):
    """The block device of the namespace if `path` is /dev/ngXnY, and otherwise `path`. Raises CurveError."""
    cdef string resolved
    cdef Error error
    if not store_device(path.encode(), resolved, error):
        raise native_error(code_number(error.code), error.message.decode())
    return resolved.decode()


def inspect_store(str wal_path, str data_path):
    """What a stopped store holds, as plain data. Blocks. Raises CurveError."""
    cdef string wal = wal_path.encode(), data = data_path.encode(), text
    cdef Error error
    cdef cbool done
    with nogil:
        done = store_inspect(wal, data, text, error)
    if not done:
        raise native_error(code_number(error.code), error.message.decode())
    return json.loads(text.decode())


def inflate_volume(str data_path, uint32_t chunks, uint32_t region_chunks):
    """For benchmarks: see native/copyset/inflate.h. Blocks. Raises CurveError."""
    cdef string data = data_path.encode()
    cdef Outcome outcome
    with nogil:
        outcome = native_inflate_volume(data, chunks, region_chunks)
    if not outcome.ok():
        raise native_error(code_number(outcome.error().code), outcome.error().message.decode())


def dump_wal(str wal_path, str data_path, int descriptor):
    """The records of a stopped store's log, one JSON object per line. Blocks. Raises CurveError."""
    cdef string wal = wal_path.encode(), data = data_path.encode()
    cdef Error error
    cdef cbool done
    with nogil:
        done = store_dump_wal(wal, data, descriptor, error)
    if not done:
        raise native_error(code_number(error.code), error.message.decode())


cdef dict _latency(const Latency& latency):
    return {"buckets_us": latency_bounds(), "counts": latency_counts(latency), "sum_us": latency.sum_us}


_MARK = struct.Struct("<3Q")


cdef Mark _to_mark(bytes encoded) except *:
    cdef Mark mark
    if len(encoded) == _MARK.size:
        mark.era, mark.run, mark.sequence = _MARK.unpack(encoded)
    return mark


cdef dict _copyset(const CopysetStatus& c):
    cdef size_t k
    leader = _from_id(c.leader)
    return {
        "id": c.copyset,
        "role": "syncing" if c.syncing else "learner" if c.learner else _ROLES[role_number(c)],
        "term": c.term, "leader": leader if any(leader) else None,
        "commit_index": c.commit, "applied_index": c.applied, "first_index": c.first, "last_index": c.last,
        "damaged": c.damaged or c.contradicted, "contradicted": bool(c.contradicted),
        "alone": c.members.size() == 1,
        "config_index": c.config_index, "config_settled": bool(c.config_settled),
        "used_bytes": c.used_blocks * _BLOCK_BYTES,
        "sync_bytes_done": c.sync_bytes_done, "sync_bytes_total": c.sync_bytes_total,
        "blocked_ms": c.blocked_ns // 1_000_000,
        "peers": [
            {"store_id": _from_id(c.progress[k].store), "lag_entries": max(0, c.last - c.progress[k].match),
             "role": "learner" if progress_role(c.progress[k]) else "voter",
             "active": bool(c.progress[k].active), "syncing": bool(c.progress[k].syncing)}
            for k in range(c.progress.size())
        ],
    }


cdef dict _unreadable(UnreadableStatus status):
    cdef UnreadableRange each
    cdef StoreId store
    ranges = []
    for each in status.ranges:
        awaited = []
        for store in each.awaited:
            awaited.append(_from_id(store))
        ranges.append({"volume_id": each.volume, "chunk": each.chunk, "offset_bytes": each.offset_bytes,
                       "size_bytes": each.bytes, "lost": bool(each.lost), "inherited": bool(each.inherited),
                       "awaited_store_ids": awaited, "copyset_id": each.copyset})
    return {"sectors": status.sectors, "has_untracked": bool(status.has_untracked), "ranges": ranges}


cdef class StoreStatus:
    """A store at one moment; see chunkserver/ports.py. Any thread."""
    cdef ServerStatus _status

    def copysets(self, StoreStatus since):
        cdef vector[size_t] differ
        cdef size_t i
        if since is None:
            return [_copyset(self._status.copysets[i]) for i in range(self._status.copysets.size())]
        differ = copyset_changes(since._status, self._status).changed
        return [_copyset(self._status.copysets[differ[i]]) for i in range(differ.size())]

    def is_like(self, StoreStatus since not None):
        cdef CopysetChanges changes = copyset_changes(since._status, self._status)
        return (changes.changed.empty() and changes.gone.empty() and self._status.failure == since._status.failure
                and unfit_cause(self._status) == unfit_cause(since._status))

    def gone(self, StoreStatus since not None):
        return list(copyset_changes(since._status, self._status).gone)

    def summary(self):
        cdef const ServerStatus* status = &self._status
        k2 = status.counters
        return {
            "store_id": _from_id(status.store), "cluster_id": _from_id(status.cluster), "incarnation": status.incarnation,
            "capacity_bytes": status.blocks_total * _BLOCK_BYTES,
            "used_bytes": status.blocks_used * _BLOCK_BYTES,
            "alone_bytes": alone_blocks(self._status) * _BLOCK_BYTES,
            "headroom_bytes": status.blocks_headroom * _BLOCK_BYTES, "full": bool(status.full),
            "reserved_bytes": status.blocks_reserved * _BLOCK_BYTES,
            "wal_capacity_bytes": status.wal_capacity_bytes, "wal_used_bytes": status.wal_used_bytes,
            "direct_io": bool(status.direct_io), "io_path": _IO_PATHS[io_path_number(self._status)],
            "failure": status.failure.decode(), "reverted_at_ms": status.reverted_at_ns // 1000000,
            "growth_obstacle": status.growth_obstacle.decode(errors="replace"),
            "unfitness": {
                "cause": _UNFIT_CAUSES[unfit_cause(self._status)], "volume_id": status.unfitness.volume,
                "read_us": status.unfitness.read_ns // 1000, "peer_read_us": status.unfitness.peer_read_ns // 1000,
            },
            "record_bytes": status.fence_bytes, "record_bytes_max": status.fence_bytes_max,
            "features_supported": kFeaturesSupported, "features_enabled": status.features,
            "annex_bytes": status.annex_bytes,
            "unreadable": _unreadable(status.unreadable),
            "scrub": {
                "running": bool(status.scrub.running), "bytes_per_second": status.scrub.bytes_per_second,
                "passes": status.scrub.passes, "started_at_ms": status.scrub.started_ns // 1000000,
                "finished_at_ms": status.scrub.finished_ns // 1000000, "blocks_done": status.scrub.blocks_done,
                "blocks_total": status.scrub.blocks_total, "damaged_blocks": status.scrub.damaged_blocks,
                "damaged_pages": status.scrub.damaged_pages, "chunks_compared": status.scrub.chunks_compared,
                "chunks_differ": status.scrub.chunks_differ,
            },
            "counters": {
                "reads": k2.reads, "writes": k2.writes, "zeroes": k2.zeroes, "read_bytes": k2.read_bytes,
                "written_bytes": k2.written_bytes, "refused": k2.refused, "parked": k2.parked,
                "wal_appends": k2.wal_appends, "checkpoints": k2.checkpoints,
                "background_blocks": k2.background_blocks, "syncs_started": k2.syncs_started,
                "syncs_finished": k2.syncs_finished, "sync_bytes": k2.sync_bytes, "damaged_reads": k2.corrupt_reads,
                "merges": k2.merges, "damaged_sectors": k2.damaged_sectors,
                "repaired_sectors": k2.repaired_sectors, "repairs_failed": k2.repairs_failed,
                "repairs_answered": k2.repairs_answered, "repairs_dropped": k2.repairs_dropped,
                "blocks_restored": k2.blocks_restored,
                "scrub_passes": status.scrub.passes, "scrub_damaged_blocks": status.scrub.damaged_blocks,
                "scrub_damaged_pages": status.scrub.damaged_pages,
                "scrub_chunks_compared": status.scrub.chunks_compared,
                "scrub_chunks_differ": status.scrub.chunks_differ,
                "waited_for_log": k2.waited, "waited_for_turn": k2.waited_for_turn,
                "status_requests": k2.status_requests, "near_reads": k2.near_reads,
                "layer_moved_bytes": k2.layer_bytes_moved, "layer_jobs": k2.layer_jobs,
                "handed_over": k2.handed_over, "load_misses": k2.load_misses, "map_written_bytes": status.map_written_bytes,
                "map_read_bytes": status.map_read_bytes,
                "poll_seconds": status.polled_ns / 1e9,
                "checksum_hits": status.checksum_hits, "checksum_misses": status.checksum_misses,
            },
            "gauges": {
                "sessions": status.sessions, "blocks_reserved": status.blocks_reserved,
                "blocks_pending_free": status.blocks_pending_free, "pages_total": status.pages_total,
                "pages_free": status.pages_free, "wal_torn_tail": int(status.wal_torn_tail),
                "wal_damaged": int(status.wal_damaged), "pages_lost": status.pages_lost,
                "unfit": int(unfit_cause(self._status) != 0),
                "out_of_service": int(not status.failure.empty()),
                "scrub_running": int(status.scrub.running),
                "scrub_finished_seconds": status.scrub.finished_ns // 1000000000,
                "wal_undrained_bytes": status.wal_undrained_bytes,
                "overlay_blocks": status.overlay_blocks,
                "fence_bytes": status.fence_bytes,
                "fence_bytes_max": status.fence_bytes_max,
                "layers": status.layers, "layers_to_merge": status.layers_to_merge,
                "load_waits": status.load_waits, "delta_log_bytes": status.delta_log_bytes,
                "checksum_cache_used_bytes": status.checksum_cache_used_bytes,
                "longest_turn_seconds": status.longest_turn_ns / 1e9,
            },
            "latency": {
                "read": _latency(status.latency.read), "write": _latency(status.latency.write),
                "replicate": _latency(status.latency.replicate),
                "wal_append": _latency(status.latency.wal_append),
            },
        }


def file_activity(uint64_t device, uint64_t inode):
    return native_file_activity(device, inode)


cdef class StoreServer:
    cdef unique_ptr[StoreNode] _node
    cdef str _peers_path
    cdef dict _peers

    @staticmethod
    def format(str wal, str data, bytes store_id, bytes cluster_id, data_bytes, wal_bytes, bint zeroed,
               bint force):
        cdef string wal_path = wal.encode(), data_path = data.encode()
        cdef StoreId store = _to_id(store_id), cluster = _to_id(cluster_id)
        cdef uint64_t for_data = data_bytes, for_wal = wal_bytes
        cdef cbool zeros = zeroed, forced = force
        cdef Outcome outcome
        with nogil:
            outcome = store_format(wal_path, data_path, store, cluster, for_data, for_wal, zeros, forced)
        if not outcome.ok():
            raise native_error(code_number(outcome.error().code), outcome.error().message.decode())

    @staticmethod
    def exists(str data):
        cdef string data_path = data.encode()
        cdef cbool found = False, answered
        cdef Error error
        with nogil:
            answered = store_exists(data_path, found, error)
        if not answered:
            raise native_error(code_number(error.code), error.message.decode())
        return bool(found)

    def __init__(self, *, str wal, str data, str peers, str listen, bytes secret, dict options):
        cdef ServerOptions native
        cdef string wal_path = wal.encode(), data_path = data.encode()
        cdef string address = listen.encode(), key = secret
        cdef Error error
        cdef cbool opened
        for name, value in options.items():
            if not store_option(native, name.encode(), <uint64_t>value):
                raise InvalidError(f"There is no store option {name!r}.", "See docs/reference/settings.md for the names.")
        with nogil:
            opened = store_open(wal_path, data_path, address, key, native, self._node, error)
        if not opened:
            raise native_error(code_number(error.code), error.message.decode())
        self._peers_path = peers
        self._peers = {}
        if os.path.exists(self._peers_path):
            with open(self._peers_path, encoding="utf-8") as file:
                try:
                    self._peers = {bytes.fromhex(k): str(v) for k, v in json.load(file).items()}
                except (ValueError, AttributeError):
                    self._peers = {}  # the metaserver sends it again
        for store, peer_address in self._peers.items():
            self._node.get().set_peer(_to_id(store), peer_address.encode())

    cdef StoreNode* _open(self) except NULL:
        if self._node.get() == NULL:
            raise InvalidError("The store is not open.")
        return self._node.get()

    @property
    def store_id(self):
        return _from_id(self._open().store_id())

    @property
    def cluster_id(self):
        return _from_id(self._open().cluster_id())

    @property
    def incarnation(self):
        return self._open().incarnation()

    @property
    def address(self):
        """Where it listens, with the real port."""
        return self._open().address().decode()

    @property
    def direct_io(self):
        return bool(self._open().direct_io())

    def set_access(self, vector[string] secrets, int tickets, int tls):
        if secrets.empty():
            raise InvalidError("There is no secret.")
        self._open().set_access(access_rules(secrets, tickets, tls))

    def awaits_admission(self):
        cdef StoreNode* node = self._open()
        cdef cbool awaits
        with nogil:
            awaits = node.awaits_admission()
        return bool(awaits)

    def went_on(self):
        cdef StoreNode* node = self._open()
        cdef cbool did
        with nogil:
            did = node.went_on()
        return bool(did)

    def admit(self):
        self._open().admit()

    def exchange_marks(self, bytes seen):
        cdef StoreNode* node = self._open()
        cdef Mark mark = _to_mark(seen)
        with nogil:
            mark = node.exchange_marks(mark)
        return _MARK.pack(mark.era, mark.run, mark.sequence) if mark.run else b""

    def refusals(self):
        cdef StoreNode* node = self._open()
        cdef Refusals found
        with nogil:
            found = node.refusals()
        return {"count": found.count, "peer": found.peer.decode(), "reason": found.reason.decode(),
                "volume_id": found.volume, "epoch": found.epoch}

    def start(self):
        self._open().start()

    def stop(self):
        cdef StoreNode* node = self._open()
        with nogil:
            node.stop()

    def close(self):
        cdef StoreNode* node = self._node.release()
        with nogil:
            del node

    def fileno(self):
        return self._open().fd()

    def poll(self, size_t max_events):
        cdef vector[StoreEvent] events = self._open().poll(max_events)
        cdef list out = []
        cdef size_t i
        cdef int kind
        for i in range(events.size()):
            kind = event_type(events[i])
            if kind == 0:
                out.append(("FormDone", events[i].ticket, list(events[i].done)))
            elif kind == 1 or kind == 2:
                out.append(("FenceDone" if kind == 1 else "DeleteDone", events[i].ticket, list(events[i].done),
                            list(events[i].not_leader), list(events[i].no_space)))
            elif kind == 4:
                out.append(("MembersDone", events[i].ticket, bool(events[i].applied), _id_or_none(events[i].leader),
                            events[i].error.decode(), events[i].config_index, _member_ids(events[i], 0),
                            _member_ids(events[i], 1)))
            elif kind == 5:
                out.append(("RemoveDone", events[i].ticket, bool(events[i].applied)))
            elif kind == 6:
                out.append(("TransferDone", events[i].ticket, bool(events[i].applied), _id_or_none(events[i].leader)))
            elif kind == 7:
                out.append(("CheckDone", events[i].ticket, _report(events[i].report)))
            elif kind == 8:
                out.append(("TraceDone", events[i].ticket, _trace(events[i].trace)))
            elif kind == 9:
                out.append(("WriteOffDone", events[i].ticket, bool(events[i].write_off.leads),
                            events[i].write_off.last_term, events[i].write_off.last_index,
                            events[i].write_off.why.decode(), bool(events[i].write_off.absent),
                            bool(events[i].write_off.has_content), bool(events[i].write_off.damaged),
                            bool(events[i].write_off.contradicted), events[i].write_off.term))
            elif kind == 10:
                out.append(("LayersDone", events[i].ticket, list(events[i].done), list(events[i].not_leader),
                            list(events[i].no_space), list(events[i].refused), list(events[i].working)))
            elif kind == 11:
                out.append(("FeaturesDone", events[i].ticket, bool(events[i].applied)))
            elif kind == 12:
                out.append(("Missed", _misses(events[i].misses)))
            elif kind == 13:
                out.append(("AnnexDone", events[i].ticket, -events[i].result, events[i].bytes))
            elif kind == 14:
                out.append(("Tied", _ties(events[i].ties)))
            elif kind == 15:
                out.append(("TiesDone", events[i].ticket, list(events[i].done)))
            else:
                out.append(("Stopped", events[i].error.decode() or None))
        return out

    def set_peers(self, list peers):
        cdef StoreNode* node = self._open()
        # R1: whoever was removed stays in the table, without an address: it is not heard after a
        # restart either.
        table = dict.fromkeys(self._peers, "")
        table.update((bytes(store), address) for store, address in peers)
        if table == self._peers:
            return
        for store, address in table.items():
            node.set_peer(_to_id(store), address.encode())
        by_text = {store.hex(): address for store, address in sorted(table.items())}
        write_durably(Path(self._peers_path), json.dumps(by_text))
        self._peers = table

    def form_copysets(self, list copysets):
        cdef vector[Genesis] records
        cdef vector[StoreId] stores
        cdef vector[int] learners
        cdef int learner  # not an expression: Cython would hand over a reference to a value that is gone
        for copyset_id, members, preferred, again in copysets:
            if not 1 <= len(members) <= 7:
                raise InvalidError(f"Copyset {copyset_id} has {len(members)} members; 1 to 7 are possible.")
            stores.clear()
            learners.clear()
            for store, role in members:
                stores.push_back(_to_id(store))
                learner = 0 if role == "voter" else 1
                learners.push_back(learner)
            records.push_back(genesis(copyset_id, stores, learners, _to_id(preferred), again))
        return self._open().form(records)

    def fence(self, uint64_t volume_id, uint64_t floor, uint64_t ceiling, list revoked, list copysets, uint64_t version=0):
        cdef vector[uint64_t] epochs = revoked
        cdef vector[uint64_t] ids = copysets
        return self._open().fence(volume_id, floor, ceiling, epochs, ids, version)

    def delete_volume(self, uint64_t volume_id, list copysets):
        cdef vector[uint64_t] ids = copysets
        return self._open().delete_volume(volume_id, ids)

    def change_ids(self, str step, uint64_t version, list copysets, list dead, list live, uint64_t listed_through):
        cdef vector[uint64_t] copyset_ids = copysets, dead_ids = dead, live_ids = live
        cdef int number = _ID_STEPS[step]
        return self._open().change_ids(id_order(number, version, copyset_ids, dead_ids, live_ids, listed_through))

    def read_annex(self, uint32_t slot, uint64_t offset_bytes, size_t size_bytes):
        return self._open().access_annex(False, slot, offset_bytes, string(size_bytes, <char>0))

    def write_annex(self, uint32_t slot, uint64_t offset_bytes, bytes data):
        return self._open().access_annex(True, slot, offset_bytes, data)

    def enable_features(self, uint64_t features):
        return self._open().enable_features(features)

    def change_layers(self, str step, list items, uint64_t hold_id, uint32_t hold_ms, uint64_t version=0):
        cdef vector[LayerItem] records
        cdef LayerItem item
        cdef int number = _LAYER_STEPS[step]
        for item.copyset, item.volume, item.snapshot, item.serial, item.base_chunks in items:
            records.push_back(item)
        return self._open().change_layers(layer_order(number, records, hold_id, <uint64_t>hold_ms * 1000000, version))

    def layer_names(self, uint64_t copyset):
        cdef StoreNode* node = self._open()
        cdef optional[vector[LayerName]] found
        cdef vector[LayerName] names
        cdef size_t i
        with nogil:
            found = node.layer_names(copyset)
        if not found.has_value():
            return None
        names = found.value()
        return [(names[i].volume, bool(names[i].is_snapshot), names[i].serial) for i in range(names.size())]

    def freed_bytes(self, vector[pair[uint64_t, uint64_t]] snapshots):
        cdef StoreNode* node = self._open()
        cdef vector[optional[uint64_t]] found
        cdef optional[uint64_t] blocks
        with nogil:
            found = node.freed_blocks(snapshots)
        return [blocks.value() * _BLOCK_BYTES if blocks.has_value() else None for blocks in found]

    def count_space(self, uint64_t copyset):
        cdef StoreNode* node
        cdef SpaceCensus census
        cdef vector[OwnerSpace] owners
        cdef OwnerSpace each
        cdef cbool is_here
        while not census.is_done():
            yield None
            node = self._open()
            with nogil:
                is_here = node.count_space(copyset, census)
            if not is_here:
                return
        owners = census.owners()
        rows = {}
        for each in owners:
            rows[each.owner] = (each.total * _SECTOR_BYTES, each.head * _SECTOR_BYTES, each.shared * _SECTOR_BYTES,
                                each.live * _SECTOR_BYTES, each.live_unshared * _SECTOR_BYTES)
        yield census.used_blocks * _BLOCK_BYTES, rows

    def describe(self, uint64_t copyset, uint64_t from_id):
        cdef StoreNode* node = self._open()
        cdef optional[CopysetDescription] found
        cdef CopysetDescription page
        with nogil:
            found = node.describe(copyset, from_id)
        if not found.has_value():
            return None
        page = found.value()
        return page

    def fail_load_waits(self, uint64_t base_id):
        self._open().fail_load_waits(base_id)

    def transfer(self, uint64_t copyset, bytes store_id):
        return self._open().transfer(copyset, _to_id(store_id))

    def join_copysets(self, list copysets, bint again):
        cdef vector[uint64_t] ids = copysets
        return self._open().join(ids, again)

    def change_members(self, uint64_t copyset, str change, bytes store_id, uint32_t voters_min,
                       uint64_t config_index):
        if change not in _CHANGES:
            raise InvalidError(f"There is no member change {change!r}.")
        cdef int number = _CHANGES[change]
        return self._open().change_members(member_order(copyset, number, _to_id(store_id), voters_min, config_index))

    def remove_replica(self, uint64_t copyset, uint64_t config_index, uint64_t leader_term):
        return self._open().remove_replica(copyset, config_index, leader_term)

    def write_off(self, uint64_t copyset, str step, list lost, uint64_t term):
        cdef vector[StoreId] stores
        for store in lost:
            stores.push_back(_to_id(store))
        return self._open().write_off(write_off_order(copyset, _WRITE_OFF_STEPS.index(step), stores, term))

    def set_tie_pools(self, list pool_ids):
        cdef vector[uint32_t] pools = pool_ids
        self._open().set_tie_pools(pools)

    def break_ties(self, list ties):
        cdef vector[Tie] orders
        cdef Tie order
        for order.copyset, order.term, other in ties:
            order.other = _to_id(other)
            orders.push_back(order)
        return self._open().break_ties(orders)

    def set_limits(self, uint64_t sync_bytes_per_second, uint32_t syncs_at_once):
        cdef SyncLimits limits
        limits.bytes_per_second = sync_bytes_per_second
        limits.syncs_at_once = syncs_at_once
        self._open().set_limits(limits)

    def scrub(self, uint64_t bytes_per_second):
        self._open().scrub(bytes_per_second)

    def check(self, uint64_t volume_id, uint64_t placement_id, uint32_t chunks, uint32_t stripe_count,
              uint32_t region_chunks, uint32_t copysets, uint64_t copyset):
        return self._open().check(
            check_request(volume_id, placement_id, chunks, stripe_count, region_chunks, copysets, copyset))

    def trace(self, uint64_t volume_id, uint64_t duration_ms):
        return self._open().trace(trace_request(volume_id, duration_ms * 1000000))

    def cancel(self, uint64_t ticket):
        """A check or a trace."""
        self._open().cancel(ticket)

    def checkpoint(self):
        self._open().checkpoint()

    def mapped_bytes(self, vector[uint64_t] volume_ids):
        cdef StoreNode* node = self._open()
        cdef vector[uint64_t] found
        with nogil:
            found = node.mapped_blocks(volume_ids)
        return [blocks * _BLOCK_BYTES for blocks in found]

    def open_headroom(self, uint64_t volume_id, uint32_t seconds, bint automatic):
        cdef StoreNode* node = self._open()
        cdef uint64_t blocks, duration_ns = <uint64_t>seconds * 1000000000
        with nogil:
            blocks = node.open_headroom(volume_id, duration_ns, automatic)
        return blocks * _BLOCK_BYTES

    def expect_space(self, double seconds):
        self._open().expect_space(<uint64_t>(seconds * 1e9))

    def take_io_counters(self, uint32_t counting_ms=0, uint32_t rows_max=0):
        cdef StoreNode* node = self._open()
        cdef IoCounters counters
        cdef ByCopyset by_copyset
        by_copyset.counting_ms, by_copyset.rows_max = counting_ms, rows_max
        with nogil:
            counters = node.take_io_counters(by_copyset)
        return counters

    def look(self):
        """What it is like now. Waits for the store's thread."""
        cdef StoreNode* node = self._open()
        cdef StoreStatus taken = StoreStatus.__new__(StoreStatus)
        with nogil:
            taken._status = node.status(True)
        return taken

    def status(self):
        taken = self.look()
        return taken.summary() | {"copysets": taken.copysets(None)}
