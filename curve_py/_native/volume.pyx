"""Open volumes and their exports on native threads (native/export/volume_node.h). curve_py.client is the pleasant side."""

from cpython.buffer cimport PyBUF_C_CONTIGUOUS, PyBUF_SIMPLE, PyBUF_WRITABLE, PyBuffer_Release, PyObject_GetBuffer
from cpython.exc cimport PyErr_CheckSignals
from libc.stdint cimport uint8_t, uint16_t, uint32_t, uint64_t
from libcpp cimport bool as cbool
from libcpp.map cimport map as cmap
from libcpp.memory cimport unique_ptr
from libcpp.string cimport string
from libcpp.vector cimport vector

from curve_py._native.common cimport Code, Error, Outcome, code_number

from os import fsencode
from threading import main_thread
from uuid import UUID

from curve_py.errors import ClosedError, InvalidError
from curve_py.base.native_errors import native_error
from curve_py.records.nvme import decode_key, subsystem_nqn
from curve_py.base.types import CHUNK_BYTES
from curve_py.base.version import VERSION

READ, WRITE, DISCARD, WRITE_ZEROES, FLUSH, BLOCK_STATUS, CHUNK_STATUS = range(7)

# A signal interrupts the wait of a transfer, unless it came just before or to another thread.
cdef enum:
    SIGNALS_MS = 100
    COMPLETIONS = 256


cdef extern from "<poll.h>" nogil:
    cdef struct pollfd:
        int fd
        short events
    short POLLIN
    int wait_for "poll"(pollfd* descriptors, unsigned long count, int timeout_ms)


cdef extern from "pythread.h":
    unsigned long PyThread_get_thread_ident()


cdef extern from "native/export/nvme/config.h" namespace "curve::exports::nvme" nogil:
    cdef cppclass Key:
        uint8_t hash_id
        string secret
    cdef cppclass HostAccess:
        Key key, controller_key
        cbool read_only
    cdef cppclass Path:
        string address
        uint16_t slot
    cdef cppclass SubsystemConfig:
        string nqn, firmware
        uint64_t size_bytes
        uint32_t sector_bytes
        cbool read_only, any_host
        cmap[string, HostAccess] hosts
        uint16_t slot
        vector[Path] paths
    cdef cppclass Rivals:
        string host_nqn, ip, other_ip
    cdef cppclass SubsystemStatus:
        string nqn
        cbool active
        vector[string] hosts
        vector[Rivals] rivals
        vector[string] misdirected_hosts
    cdef struct TargetStats:
        uint64_t connections, commands, errors, read_bytes, written_bytes, refusals, digest_errors


cdef extern from "native/export/vhost/config.h" namespace "curve::exports::vhost" nogil:
    cdef cppclass DiskOptions:
        string serial
        uint32_t sector_bytes
        cbool read_only
    cdef struct VhostStats "curve::exports::vhost::Stats":
        uint64_t connections, queues, inflight, connections_total, reads, writes, discards, zeroes, flushes
        uint64_t bytes_read, bytes_written, errors, resubmitted, faults


cdef extern from "native/export/volume_node.h" namespace "curve::exports" nogil:
    cdef cppclass Completion:
        uint64_t ticket
        Code code
    cdef cppclass ClientStats "curve::client::ClientStats":
        uint64_t reads, writes, read_bytes, written_bytes, retries, reconnects, leader_changes, inflight, longest_ns
        uint64_t errors, read_ns, write_ns, completed
        uint64_t unanswered, throttled, near_reads
    cdef cppclass NbdStats:
        uint64_t connections, requests, errors, read_bytes, written_bytes
    cdef cppclass FuseStats:
        uint64_t requests, errors, read_bytes, written_bytes, resent, inflight
    cdef cppclass NbdDeviceStats:
        uint64_t requests, errors, read_bytes, written_bytes, inflight
    cdef struct UblkStats:
        uint64_t requests, errors, read_bytes, written_bytes, inflight
    cdef cppclass CVolumeNode "curve::exports::VolumeNode":
        void allow_threads(size_t count)
        void close_volume(uint64_t volume)
        cbool fenced(uint64_t volume)
        void lose(uint64_t volume)
        uint64_t size_bytes(uint64_t volume)
        ClientStats stats(uint64_t volume)
        string stalls(uint64_t waited_ns_min)
        vector[uint64_t] unsettled_volumes()
        vector[uint64_t] ended_devices()
        cmap[uint64_t, uint64_t] device_errors()
        void disown(uint64_t ticket)
        int fd()
        vector[Completion] poll(size_t max)
        Outcome nbd_add(uint64_t server, const string& name, const string& description, uint64_t volume, cbool read_only)
        void nbd_remove(uint64_t server, const string& name)
        void nbd_close(uint64_t server)
        NbdStats nbd_stats(uint64_t server)
        Outcome nvme_put(const SubsystemConfig& config)
        Outcome nvme_activate(const string& nqn, uint64_t volume)
        void nvme_suspend(uint64_t volume)
        void nvme_deactivate(const string& nqn)
        void nvme_remove(const string& nqn)
        vector[SubsystemStatus] nvme_status()
        TargetStats nvme_stats()
        VhostStats vhost_stats(uint64_t server)
        void vhost_close(uint64_t server)
        int fuse_fd(uint64_t fuse)
        void fuse_grew(uint64_t fuse)
        cbool fuse_can_resend(uint64_t fuse)
        FuseStats fuse_stats(uint64_t fuse)
        void fuse_stop(uint64_t fuse)
        NbdDeviceStats nbd_device_stats(uint64_t device)
        void nbd_stop(uint64_t device)
        UblkStats ublk_stats(uint64_t device)
        void ublk_end(uint64_t device)
        void ublk_stop(uint64_t device)
        void stop()


cdef extern from "native/export/loop_device.h" namespace "curve::exports" nogil:
    Outcome grow_loop(uint32_t number)
    Outcome detach_loop(uint32_t number, const string& uuid, cbool force)
    string loop_identity(uint32_t number)
    uint64_t loop_size_bytes(uint32_t number)


cdef extern from "native/export/device_node.h" namespace "curve::exports" nogil:
    Outcome open_and_close_device(const string& path)


cdef extern from "native/export/nbd_session.h" namespace "curve::exports" nogil:
    uint16_t transmission_flags(cbool read_only)


cdef extern from "curve_py/_native/volume_glue.h" namespace "curve::glue" nogil:
    cbool node_start(const string& secret, unique_ptr[CVolumeNode]& into, Error& error)
    cbool node_open_volume(CVolumeNode& node, const string& map, uint64_t& into, Error& error)
    Outcome node_update_map(CVolumeNode& node, uint64_t volume, const string& map)
    cbool node_nbd_listen(CVolumeNode& node, const string& address, string& bound, uint64_t& into, Error& error)
    cbool node_nvme_listen(CVolumeNode& node, const string& address, cbool knows_all, string& bound, Error& error)
    void set_uuid(SubsystemConfig& config, const char* bytes)
    cbool node_vhost_listen(CVolumeNode& node, const string& path, uint64_t volume, const DiskOptions& options, uint64_t& into,
                            Error& error)
    cbool node_fuse_start(CVolumeNode& node, uint64_t volume, const string& uuid, cbool read_only, int fd, uint64_t& into,
                          Error& error)
    cbool node_fuse_attach(CVolumeNode& node, uint64_t fuse, const string& uuid, cbool read_only, uint32_t sector_bytes, cbool partitions, uint32_t& into, Error& error)
    cbool node_nbd_serve(CVolumeNode& node, uint64_t volume, int fd, cbool read_only, uint64_t& into, Error& error)
    cbool node_ublk_serve(CVolumeNode& node, uint64_t volume, uint32_t number, uint16_t depth, uint64_t& into, Error& error)
    int node_submit_and_wait(CVolumeNode& node, uint64_t volume, int type, uint64_t offset, uint64_t size, void* memory,
                             cbool no_unmap, uint64_t changed_since)
    void node_submit(CVolumeNode& node, uint64_t volume, int type, uint64_t offset, uint64_t size, void* memory, cbool no_unmap,
                     uint64_t changed_since, uint64_t ticket)


cdef _raise(Outcome outcome):
    if not outcome.ok():
        raise native_error(code_number(outcome.error().code), outcome.error().message.decode())


cdef _fill_key(Key* key, str text):
    key.hash_id, key.secret = decode_key(text) if text else (0, b"")


cdef _fill_config(SubsystemConfig* config, subsystem):
    cdef HostAccess access
    cdef Path path
    cdef bytes uuid = UUID(subsystem.uuid).bytes
    set_uuid(config[0], uuid)
    config.nqn = subsystem_nqn(subsystem.uuid).encode()
    config.firmware = VERSION.encode()
    config.size_bytes = subsystem.size_bytes
    config.sector_bytes = subsystem.sector_bytes
    config.read_only = subsystem.read_only
    config.any_host = subsystem.access.any_host
    config.slot = subsystem.slot
    for host in subsystem.access.hosts:
        _fill_key(&access.key, host.key)
        _fill_key(&access.controller_key, host.controller_key)
        access.read_only = host.read_only
        config.hosts[host.nqn.encode()] = access
    for each in subsystem.paths:
        path.address = each.address.encode()
        path.slot = each.slot
        config.paths.push_back(path)


cdef class _Pinned:
    """A request's memory, held until its completion was taken."""
    cdef Py_buffer view
    cdef bint held

    def __cinit__(self):
        self.held = False

    cdef hold(self, object memory, bint writable):
        PyObject_GetBuffer(memory, &self.view, PyBUF_C_CONTIGUOUS | (PyBUF_WRITABLE if writable else PyBUF_SIMPLE))
        self.held = True

    def __dealloc__(self):
        if self.held:
            PyBuffer_Release(&self.view)


cdef class VolumeNode:
    """Any number of volumes and NBD servers. Handles are integers.

    Whoever uses it either waits for each operation (transfer) or takes completions (submit, poll).
    """
    cdef unique_ptr[CVolumeNode] _node
    cdef dict _pinned  # by ticket, until the completion was taken
    cdef dict _awaited  # by ticket of a transfer of the main thread: its code
    cdef unsigned long _main_thread
    cdef object __weakref__
    cdef bint _transfers
    cdef uint64_t _next_ticket

    def __init__(self, bytes secret):
        cdef string key = secret
        cdef Error error
        cdef cbool good
        with nogil:
            good = node_start(key, self._node, error)
        if not good:
            raise native_error(code_number(error.code), error.message.decode())
        self._pinned = {}
        self._awaited = {}
        self._main_thread = main_thread().ident
        self._transfers = False
        self._next_ticket = 1

    cdef CVolumeNode* _open(self) except NULL:
        if self._node.get() == NULL:
            raise ClosedError("The volume node is closed.")
        return self._node.get()

    def allow_threads(self, size_t count):
        """Spreads later volumes over up to `count` threads. Not for a node with NBD servers or an NVMe target."""
        self._open().allow_threads(count)

    def open_volume(self, bytes volume_map):
        cdef CVolumeNode* node = self._open()
        cdef string encoded = volume_map
        cdef uint64_t handle = 0
        cdef Error error
        cdef cbool good
        with nogil:
            good = node_open_volume(node[0], encoded, handle, error)
        if not good:
            raise native_error(code_number(error.code), error.message.decode())
        return handle

    def update_map(self, uint64_t volume, bytes volume_map):
        cdef CVolumeNode* node = self._open()
        cdef string encoded = volume_map
        cdef Outcome outcome
        with nogil:
            outcome = node_update_map(node[0], volume, encoded)
        _raise(outcome)

    def close_volume(self, uint64_t volume):
        cdef CVolumeNode* node = self._open()
        with nogil:
            node.close_volume(volume)
        if self._transfers:
            self._take()

    def fenced(self, uint64_t volume):
        cdef CVolumeNode* node = self._open()
        cdef cbool out
        with nogil:
            out = node.fenced(volume)
        return bool(out)

    def lose(self, uint64_t volume):
        """The attachment is over: what is in flight and what comes ends with FencedError."""
        self._open().lose(volume)

    def size_bytes(self, uint64_t volume):
        cdef CVolumeNode* node = self._open()
        cdef uint64_t out
        with nogil:
            out = node.size_bytes(volume)
        return out

    def stats(self, uint64_t volume):
        cdef CVolumeNode* node = self._open()
        cdef ClientStats s
        with nogil:
            s = node.stats(volume)
        return {"reads": s.reads, "writes": s.writes, "read_bytes": s.read_bytes, "written_bytes": s.written_bytes,
                "retries": s.retries, "reconnects": s.reconnects, "leader_changes": s.leader_changes,
                "inflight": s.inflight, "longest_ns": s.longest_ns, "errors": s.errors,
                "read_ns": s.read_ns, "write_ns": s.write_ns, "completed": s.completed,
                "unanswered": s.unanswered, "throttled": s.throttled, "near_reads": s.near_reads}

    def stalls(self, uint64_t waited_ns_min):
        """Of the volumes with a request that has waited so long, as curve_py.client.core.stalls reads them."""
        cdef CVolumeNode* node = self._open()
        cdef string found
        with nogil:
            found = node.stalls(waited_ns_min)
        return <bytes>found

    def unsettled_volumes(self):
        """The set of volumes that are fenced, wait for an answer, or have failed a request."""
        cdef CVolumeNode* node = self._open()
        cdef vector[uint64_t] found
        with nogil:
            found = node.unsettled_volumes()
        return set(found)

    def ended_devices(self):
        """The set of FUSE, nbd and ublk exports that the kernel has ended."""
        cdef CVolumeNode* node = self._open()
        cdef vector[uint64_t] found
        with nogil:
            found = node.ended_devices()
        return set(found)

    def device_errors(self):
        """The count of failed requests by FUSE, nbd and ublk export. Exports without any are left out."""
        cdef CVolumeNode* node = self._open()
        cdef cmap[uint64_t, uint64_t] found
        with nogil:
            found = node.device_errors()
        return found

    def transfer(self, uint64_t volume, int operation, uint64_t offset, uint64_t size, memory=None, bint no_unmap=False,
                 uint64_t changed_since=0):
        """Does one operation and waits for it, without the GIL. `memory`: contiguous buffer of `size` bytes (READ fills it,
        WRITE takes it; BLOCK_STATUS fills one bit per 4 KiB sector: written, or with `changed_since`, a snapshot's id,
        changed; CHUNK_STATUS sets one bit per 16 MiB that have such a sector).

        On the main thread signal handlers run meanwhile. One that raises ends the wait and disowns the operation."""
        cdef CVolumeNode* node = self._open()
        cdef _Pinned pinned
        cdef int code
        if PyThread_get_thread_ident() == self._main_thread:
            self._transfers = True
            code = self._wait(self._submit(volume, operation, offset, size, memory, no_unmap, changed_since))
            if code:
                raise native_error(code)
            return
        pinned = self._pin(operation, size, memory)
        with nogil:
            code = node_submit_and_wait(node[0], volume, operation, offset, size, pinned.view.buf, no_unmap, changed_since)
        if code:
            raise native_error(code)

    cdef int _wait(self, uint64_t ticket) except -1:
        """Its code."""
        cdef pollfd completions
        completions.events = POLLIN
        self._awaited[ticket] = 0
        try:
            while ticket in self._pinned:
                completions.fd = self._open().fd()
                with nogil:
                    wait_for(&completions, 1, SIGNALS_MS)
                self._take()
                if ticket in self._pinned:
                    PyErr_CheckSignals()
                    self._open()  # a handler may have closed it
            return self._awaited[ticket]
        except:
            self.disown(ticket)
            raise
        finally:
            del self._awaited[ticket]

    cdef _take(self):
        """What has ended of the main thread's transfers."""
        cdef vector[Completion] done = self._open().poll(COMPLETIONS)
        cdef size_t i
        for i in range(done.size()):
            if done[i].ticket in self._awaited:
                self._awaited[done[i].ticket] = code_number(done[i].code)
            self._pinned.pop(done[i].ticket, None)  # last: whoever waits looks here, maybe on another thread

    cdef _Pinned _pin(self, int operation, uint64_t size, object memory):
        cdef _Pinned pinned = _Pinned()
        if memory is not None:
            pinned.hold(memory, operation != WRITE)
            self._check_size(operation, size, pinned.view.len)
        elif operation in (READ, WRITE, BLOCK_STATUS, CHUNK_STATUS):
            raise InvalidError("This operation needs memory.")
        return pinned

    def _check_size(self, int operation, uint64_t size, uint64_t have):
        wanted = size
        if operation == BLOCK_STATUS:
            wanted = (size // 4096 + 7) // 8
        elif operation == CHUNK_STATUS and size:
            wanted = (size - 1) // (8 * CHUNK_BYTES) + 1
        if have < wanted:
            raise InvalidError(f"The buffer has {have} bytes, {wanted} are needed.")

    def submit(self, uint64_t volume, int operation, uint64_t offset, uint64_t size, memory=None, bint no_unmap=False,
               uint64_t changed_since=0):
        """Starts one operation; its completion (ticket, error or None) comes out of poll()."""
        return self._submit(volume, operation, offset, size, memory, no_unmap, changed_since)

    cdef uint64_t _submit(self, uint64_t volume, int operation, uint64_t offset, uint64_t size, object memory,
                          bint no_unmap, uint64_t changed_since) except 0:
        cdef CVolumeNode* node = self._open()
        cdef _Pinned pinned = self._pin(operation, size, memory)
        cdef uint64_t ticket = self._next_ticket
        self._next_ticket += 1
        self._pinned[ticket] = pinned
        node_submit(node[0], volume, operation, offset, size, pinned.view.buf, no_unmap, changed_since, ticket)
        return ticket

    def disown(self, uint64_t ticket):
        """Nobody waits for it any more. Its memory is free when this returns; what has been sent may still be carried out."""
        cdef CVolumeNode* node = self._node.get()
        if node == NULL or ticket not in self._pinned:
            return
        with nogil:
            node.disown(ticket)
        self._pinned.pop(ticket, None)

    def fileno(self):
        return self._open().fd()

    def poll(self, size_t max_events):
        cdef vector[Completion] done = self._open().poll(max_events)
        cdef list out = []
        cdef size_t i
        cdef int code
        for i in range(done.size()):
            self._pinned.pop(done[i].ticket, None)
            code = code_number(done[i].code)
            out.append((done[i].ticket, native_error(code) if code else None))
        return out

    def nbd_listen(self, str address):
        """(server, bound address): "unix:/path" or "HOST:PORT"."""
        cdef CVolumeNode* node = self._open()
        cdef string text = address.encode(), bound
        cdef uint64_t server = 0
        cdef Error error
        cdef cbool good
        with nogil:
            good = node_nbd_listen(node[0], text, bound, server, error)
        if not good:
            raise native_error(code_number(error.code), error.message.decode())
        return server, bound.decode()

    def nbd_add(self, uint64_t server, str name, str description, uint64_t volume, bint read_only):
        cdef CVolumeNode* node = self._open()
        cdef string export = name.encode(), text = description.encode()
        cdef Outcome outcome
        with nogil:
            outcome = node.nbd_add(server, export, text, volume, read_only)
        _raise(outcome)

    def nbd_remove(self, uint64_t server, str name):
        cdef CVolumeNode* node = self._open()
        cdef string export = name.encode()
        with nogil:
            node.nbd_remove(server, export)

    def nbd_close(self, uint64_t server):
        cdef CVolumeNode* node = self._open()
        with nogil:
            node.nbd_close(server)

    def nbd_stats(self, uint64_t server):
        cdef CVolumeNode* node = self._open()
        cdef NbdStats s
        with nogil:
            s = node.nbd_stats(server)
        return {"connections": s.connections, "requests": s.requests, "errors": s.errors, "read_bytes": s.read_bytes,
                "written_bytes": s.written_bytes}

    def nvme_listen(self, str address, bint knows_all=True):
        """The bound address. With `knows_all`, a host that asks for an unknown subsystem is told not to retry."""
        cdef CVolumeNode* node = self._open()
        cdef string text = address.encode(), bound
        cdef Error error
        cdef cbool good
        with nogil:
            good = node_nvme_listen(node[0], text, knows_all, bound, error)
        if not good:
            raise native_error(code_number(error.code), error.message.decode())
        return bound.decode()

    def nvme_put(self, subsystem):
        """Adds or changes a curve_py.records.nvme.NvmeSubsystem. Hosts whose access changes are disconnected."""
        cdef CVolumeNode* node = self._open()
        cdef SubsystemConfig config
        cdef Outcome outcome
        _fill_config(&config, subsystem)
        with nogil:
            outcome = node.nvme_put(config)
        _raise(outcome)

    def nvme_activate(self, str uuid, uint64_t volume):
        """Lets the subsystem's hosts use the volume, until close_volume."""
        cdef CVolumeNode* node = self._open()
        cdef string nqn = subsystem_nqn(uuid).encode()
        cdef Outcome outcome
        with nogil:
            outcome = node.nvme_activate(nqn, volume)
        _raise(outcome)

    def nvme_suspend(self, uint64_t volume):
        """Takes the volume from its subsystems, whose hosts stay connected and hold their I/O."""
        cdef CVolumeNode* node = self._open()
        with nogil:
            node.nvme_suspend(volume)

    def nvme_deactivate(self, str uuid):
        """Disconnects the hosts of a subsystem that is active or suspended."""
        cdef CVolumeNode* node = self._open()
        cdef string nqn = subsystem_nqn(uuid).encode()
        with nogil:
            node.nvme_deactivate(nqn)

    def nvme_remove(self, str uuid):
        cdef CVolumeNode* node = self._open()
        cdef string nqn = subsystem_nqn(uuid).encode()
        with nogil:
            node.nvme_remove(nqn)

    def nvme_status(self):
        """Of each subsystem, by its UUID."""
        cdef CVolumeNode* node = self._open()
        cdef vector[SubsystemStatus] found
        cdef size_t i
        cdef Rivals pair
        with nogil:
            found = node.nvme_status()
        out = {}
        for i in range(found.size()):
            hosts = [nqn.decode(errors="replace") for nqn in <list>found[i].hosts]
            rivals = []
            for pair in found[i].rivals:
                nqn = pair.host_nqn.decode(errors="replace")
                rivals.append((nqn, sorted([pair.ip.decode(), pair.other_ip.decode()])))
            uuid = found[i].nqn.decode().rpartition(":")[2]
            out[uuid] = {"active": found[i].active, "hosts": hosts, "rivals": rivals}
            out[uuid]["misdirected"] = [
                each.decode(errors="replace") for each in <list>found[i].misdirected_hosts
            ]
        return out

    def nvme_stats(self):
        cdef CVolumeNode* node = self._open()
        cdef TargetStats stats
        with nogil:
            stats = node.nvme_stats()
        return stats

    def vhost_listen(self, str path, uint64_t volume, bint read_only, str serial, uint32_t sector_bytes):
        """The vhost-user-blk server. It repeats the open requests of its predecessor, which must be fenced by now."""
        cdef CVolumeNode* node = self._open()
        cdef string text = fsencode(path)
        cdef DiskOptions options
        cdef uint64_t server = 0
        cdef Error error
        cdef cbool good
        options.serial = serial.encode()
        options.sector_bytes = sector_bytes
        options.read_only = read_only
        with nogil:
            good = node_vhost_listen(node[0], text, volume, options, server, error)
        if not good:
            raise native_error(code_number(error.code), error.message.decode(errors="replace"))
        return server

    def vhost_stats(self, uint64_t server):
        cdef CVolumeNode* node = self._open()
        cdef VhostStats stats
        with nogil:
            stats = node.vhost_stats(server)
        return stats

    def vhost_close(self, uint64_t server):
        """Hangs up at once, and leaves the requests in flight to the next server."""
        cdef CVolumeNode* node = self._open()
        with nogil:
            node.vhost_close(server)

    def fuse_start(self, uint64_t volume, str uuid, bint read_only, int fd=-1):
        """The export. `fd` (taken over): of a file system that an earlier process began."""
        cdef CVolumeNode* node = self._open()
        cdef string text = uuid.encode()
        cdef uint64_t fuse = 0
        cdef Error error
        cdef cbool good
        with nogil:
            good = node_fuse_start(node[0], volume, text, read_only, fd, fuse, error)
        if not good:
            raise native_error(code_number(error.code), error.message.decode())
        return fuse

    def fuse_attach(self, uint64_t fuse, str uuid, bint read_only, uint32_t sector_bytes=4096, bint partitions=False):
        """Makes the loop device; its number."""
        cdef CVolumeNode* node = self._open()
        cdef string text = uuid.encode()
        cdef uint32_t number = 0
        cdef Error error
        cdef cbool good
        with nogil:
            good = node_fuse_attach(node[0], fuse, text, read_only, sector_bytes, partitions, number, error)
        if not good:
            raise native_error(code_number(error.code), error.message.decode())
        return number

    def fuse_fd(self, uint64_t fuse):
        cdef CVolumeNode* node = self._open()
        cdef int out
        with nogil:
            out = node.fuse_fd(fuse)
        return out

    def fuse_grew(self, uint64_t fuse):
        cdef CVolumeNode* node = self._open()
        with nogil:
            node.fuse_grew(fuse)

    def fuse_can_resend(self, uint64_t fuse):
        cdef CVolumeNode* node = self._open()
        cdef cbool out
        with nogil:
            out = node.fuse_can_resend(fuse)
        return bool(out)

    def fuse_stats(self, uint64_t fuse):
        cdef CVolumeNode* node = self._open()
        cdef FuseStats s
        with nogil:
            s = node.fuse_stats(fuse)
        return {"requests": s.requests, "errors": s.errors, "read_bytes": s.read_bytes, "written_bytes": s.written_bytes,
                "resent": s.resent, "inflight": s.inflight}

    def fuse_stop(self, uint64_t fuse):
        cdef CVolumeNode* node = self._open()
        with nogil:
            node.fuse_stop(fuse)

    def nbd_serve(self, uint64_t volume, int fd, bint read_only):
        """The export, for the kernel that has the other end of `fd` (taken over). `volume` 0: every request fails."""
        cdef CVolumeNode* node = self._open()
        cdef uint64_t device = 0
        cdef Error error
        cdef cbool good
        with nogil:
            good = node_nbd_serve(node[0], volume, fd, read_only, device, error)
        if not good:
            raise native_error(code_number(error.code), error.message.decode())
        return device

    def nbd_device_stats(self, uint64_t device):
        cdef CVolumeNode* node = self._open()
        cdef NbdDeviceStats s
        with nogil:
            s = node.nbd_device_stats(device)
        return {"requests": s.requests, "errors": s.errors, "read_bytes": s.read_bytes, "written_bytes": s.written_bytes,
                "resent": 0, "inflight": s.inflight}

    def nbd_stop(self, uint64_t device):
        cdef CVolumeNode* node = self._open()
        with nogil:
            node.nbd_stop(device)

    def nbd_flags(self, bint read_only):
        """What the exports can do, as the protocol's transmission flags."""
        return transmission_flags(read_only)

    def ublk_serve(self, uint64_t volume, uint32_t number, uint16_t depth):
        """The export, for the queue of /dev/ublkcNUMBER. `volume` 0: every request fails."""
        cdef CVolumeNode* node = self._open()
        cdef uint64_t device = 0
        cdef Error error
        cdef cbool good
        with nogil:
            good = node_ublk_serve(node[0], volume, number, depth, device, error)
        if not good:
            raise native_error(code_number(error.code), error.message.decode())
        return device

    def ublk_stats(self, uint64_t device):
        cdef CVolumeNode* node = self._open()
        cdef UblkStats stats
        with nogil:
            stats = node.ublk_stats(device)
        return dict(stats, resent=0)

    def ublk_end(self, uint64_t device):
        """Fails the requests in flight and stops the device. The export keeps its counters until ublk_stop."""
        cdef CVolumeNode* node = self._open()
        with nogil:
            node.ublk_end(device)

    def ublk_stop(self, uint64_t device):
        cdef CVolumeNode* node = self._open()
        with nogil:
            node.ublk_stop(device)

    def open_and_close_device(self, str path):
        """Exclusively. Raises BusyError while it is mounted, NotFoundError."""
        cdef string text = path.encode()
        cdef Outcome outcome
        with nogil:
            outcome = open_and_close_device(text)
        _raise(outcome)

    def loop_grow(self, uint32_t number):
        cdef Outcome outcome
        with nogil:
            outcome = grow_loop(number)
        _raise(outcome)

    def loop_detach(self, uint32_t number, str uuid, bint force):
        cdef string text = uuid.encode()
        cdef Outcome outcome
        with nogil:
            outcome = detach_loop(number, text, force)
        _raise(outcome)

    def loop_identity(self, uint32_t number):
        return loop_identity(number).decode()

    def loop_size_bytes(self, uint32_t number):
        return loop_size_bytes(number)

    def forget(self):
        """Closed, without waiting for a thread that this process does not have. What it holds stays."""
        self._node.release()

    def close(self):
        """Closes everything; waits for what is in flight. Idempotent."""
        cdef CVolumeNode* node = self._node.get()
        if node == NULL:
            return
        with nogil:
            node.stop()
        self._node.reset()
        self._pinned.clear()
