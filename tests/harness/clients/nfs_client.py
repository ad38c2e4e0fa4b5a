"""A small NFS 4.1 client (RFC 8881) that recovers as a hard mount does.

libnfs speaks only NFS 4.0, which has no sessions and no RECLAIM_COMPLETE, and it does not reclaim.
This client reconnects, reclaims its open files and locks after a restart of the server, and waits
out a grace period. It caches nothing, and renews its lease only by its calls. One thread at a time.
"""

from __future__ import annotations

import ctypes
import itertools
import os
import socket
import struct
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

NOENT, IO, ACCESS, NOSPC, ROFS, STALE = 2, 5, 13, 28, 30, 70
DELAY, DENIED, GRACE, MINOR_VERS_MISMATCH, NO_GRACE = 10008, 10010, 10013, 10021, 10033
NOTSUPP, OP_ILLEGAL = 10004, 10044
_STALE_CLIENTID, _BADSESSION, _RETRY_UNCACHED_REP = 10022, 10052, 10068
_CLOSE, _CREATE, _GETATTR, _GETFH, _LOCK, _LOOKUP, _OPEN = 4, 6, 9, 10, 12, 15, 18
_PUTFH, _PUTROOTFH, _READ, _READDIR, _REMOVE, _WRITE = 22, 24, 25, 26, 28, 38
_EXCHANGE_ID, _CREATE_SESSION, _DESTROY_SESSION, _SEQUENCE = 42, 43, 44, 53
_GET_DIR_DELEGATION, _DESTROY_CLIENTID, _RECLAIM_COMPLETE = 46, 57, 58
_MODE, _SPACE_TOTAL = 33, 44  # attributes
_CLONE_NEWNET = 0x40000000
_IO_BYTES = 512 << 10
_ANONYMOUS = bytes(16)  # a state id
_ports = itertools.cycle(range(600, 1024))


class NfsError(Exception):
    """`status` is an nfsstat4, or 0 if the RPC layer has refused the call."""

    def __init__(self, status):
        super().__init__(f"NFS status {status}")
        self.status = status


def _words(*numbers):
    return struct.pack(f">{len(numbers)}I", *numbers)


def _long(number):
    return struct.pack(">Q", number)


def _opaque(value):
    value = value.encode() if isinstance(value, str) else value
    return _words(len(value)) + value + bytes(-len(value) % 4)


def _mode(mode):
    return _words(2, 0, 1 << (_MODE - 32)) + _opaque(_words(mode))


class _Reply:
    def __init__(self, data):
        self._data, self._at = data, 0

    def take(self, count):
        self._at += count
        return self._data[self._at - count : self._at]

    def word(self):
        return int.from_bytes(self.take(4))

    def opaque(self):
        count = self.word()
        return self.take(count + -count % 4)[:count]

    def bitmap(self):
        self.take(4 * self.word())

    def skip_results(self, count):
        """Those without a body, and the header of the next one."""
        self.take(8 * count + 8)
        return self


@dataclass(eq=False)
class OpenFile:
    handle: bytes
    state: bytes
    access: int = 1
    is_locked: bool = False


class NfsClient:
    """Paths are relative to `export`, such as "/NAME". A context manager. Raises NfsError, and
    TimeoutError when a call has had no answer for `seconds`.
    """

    def __init__(
        self,
        namespace,
        address,
        port,
        export,
        *,
        privileged=True,
        seconds=90.0,
        minor_version=1,
        name="curve-test",
    ):
        self.seconds = seconds
        self.identities = []  # the server's owner and scope, for each session
        self.write_verifier = b""
        self._namespace, self._server = namespace, (address, port)
        self._export, self._privileged, self._minor_version = export, privileged, minor_version
        self._name = f"{name}-{os.urandom(6).hex()}"
        self._socket = None
        self._ids = itertools.count(1)
        self._client_id = self._session = b""
        self._sequence = 0
        self._deadline = 0.0
        self._files = []

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.disconnect()

    # --- Files ----------------------------------------------------------------------------------

    def write_file(self, path, content):
        file = self.open(path, create=True)
        try:
            self.write(file, 0, content)
        finally:
            self.close(file)

    def read_file(self, path):
        file, content = OpenFile(self.handle(path), _ANONYMOUS), b""
        while piece := self.read(file, len(content), _IO_BYTES):
            content += piece
        return content

    def open(self, path, create=False, reads_only=False):
        parent, _, name = path.rpartition("/")
        how = _words(1, 0) + _mode(0o644) if create else _words(0)
        directory = self.handle(parent)
        access = 1 if reads_only else 3
        reply = self._on(directory, lambda: self._open(access, how, _words(0) + _opaque(name)))
        self._files.append(OpenFile(b"", reply.take(16), access))
        self._files[-1].handle = self.handle(path)
        return self._files[-1]

    def close(self, file):
        self._on(file.handle, lambda: _words(_CLOSE, 0) + file.state)
        self._files.remove(file)

    def write(self, file, offset, content):
        """Durably."""
        while content:
            rest = _long(offset) + _words(2) + _opaque(content[:_IO_BYTES])
            reply = self._on(file.handle, lambda rest=rest: _words(_WRITE) + file.state + rest)
            count, _, self.write_verifier = reply.word(), reply.word(), reply.take(8)
            offset, content = offset + count, content[count:]

    def read(self, file, offset, count):
        rest = _long(offset) + _words(count)
        reply = self._on(file.handle, lambda: _words(_READ) + file.state + rest)
        reply.word()
        return reply.opaque()

    def lock(self, file):
        """All of it, exclusively. Raises DENIED."""
        self._on(file.handle, lambda: self._lock(file, reclaim=False))
        file.is_locked = True

    def handle(self, path=""):
        names = [name for name in f"{self._export}/{path}".split("/") if name]
        lookups = [_words(_LOOKUP) + _opaque(name) for name in names]
        reply = self._call(lambda: [_words(_PUTROOTFH), *lookups, _words(_GETFH)])
        return reply.skip_results(1 + len(names)).opaque()

    def names(self, path=""):
        directory, names, cookie = self.handle(path), [], bytes(8)
        while True:
            request = _words(_READDIR) + cookie + bytes(8) + _words(1 << 16, 1 << 16, 0)
            reply = self._on(directory, lambda request=request: request)
            reply.take(8)
            while reply.word():
                cookie = reply.take(8)
                names.append(reply.opaque().decode())
                reply.bitmap()
                reply.opaque()
            if reply.word():
                return sorted(names)

    def make_directory(self, path):
        self._create(path, _words(2))

    def make_link(self, path, target):
        self._create(path, _words(5) + _opaque(target))

    def remove(self, path):
        parent, _, name = path.rpartition("/")
        self._on(self.handle(parent), lambda: _words(_REMOVE) + _opaque(name))

    def mode(self, path=""):
        return self._attribute(path, _MODE)

    def total_bytes(self, path=""):
        return self._attribute(path, _SPACE_TOTAL)

    def delegate_directory(self, path=""):
        """Asks for a delegation without any notifications."""
        no_delay = _long(0) + _words(0)
        request = _words(_GET_DIR_DELEGATION, 0, 0) + 2 * no_delay + _words(0, 0)
        self._on(self.handle(path), lambda: request)

    def renew(self):
        self._call(list)

    def unmount(self):
        """Ends the session, so that the server forgets this client. No file may be open."""
        self._deadline = time.monotonic() + self.seconds
        self._compound([_words(_DESTROY_SESSION) + self._session])
        self._compound([_words(_DESTROY_CLIENTID) + self._client_id])
        self._session = b""
        self.disconnect()

    def _create(self, path, kind):
        parent, _, name = path.rpartition("/")
        self._on(self.handle(parent), lambda: _words(_CREATE) + kind + _opaque(name) + _mode(0o755))

    def _attribute(self, path, number):
        reply = self._on(self.handle(path), lambda: _words(_GETATTR, 2, 0, 1 << (number - 32)))
        reply.bitmap()
        return int.from_bytes(reply.opaque())

    def _open(self, access, how, claim):
        return _words(_OPEN, 0, access, 0) + self._client_id + _opaque("owner") + how + claim

    def _lock(self, file, reclaim):
        whole = _words(_LOCK, 2, reclaim) + _long(0) + _long(2**64 - 1)
        return whole + _words(1, 0) + file.state + _words(0) + self._client_id + _opaque("locker")

    # --- Sessions -------------------------------------------------------------------------------

    def _on(self, handle, operation):
        return self._call(lambda: [_words(_PUTFH) + _opaque(handle), operation()]).skip_results(1)

    def _call(self, operations):
        """`operations` is a function, because a recovery changes the state ids in them."""
        self._deadline = time.monotonic() + self.seconds
        while True:
            try:
                if not self._session:
                    self._recover()
                return self._in_session(operations())
            except NfsError as error:
                if error.status in (_BADSESSION, _STALE_CLIENTID):
                    self._session = b""
                elif error.status not in (GRACE, DELAY, _RETRY_UNCACHED_REP):
                    raise
                self._pause()

    def _in_session(self, operations):
        self._sequence += 1
        # Like Linux, it does not ask the server to keep the answer to a read. Ganesha 15 refuses.
        keep = not any(int.from_bytes(each[:4]) in (_READ, _READDIR) for each in operations)
        sequence = _words(_SEQUENCE) + self._session + _words(self._sequence, 0, 0, keep)
        reply = self._compound([sequence, *operations])
        reply.take(8 + 36)
        return reply

    def _recover(self):
        owner = bytes(8) + _opaque(self._name)
        reply = self._compound([_words(_EXCHANGE_ID) + owner + _words(0, 0, 0)]).skip_results(0)
        self._client_id, sequence = reply.take(8), reply.word()
        reply.take(16)
        self.identities.append((reply.opaque(), reply.opaque()))
        channel = _words(0, 2 * _IO_BYTES, 2 * _IO_BYTES, 2 * _IO_BYTES, 16, 1, 0)
        request = _words(_CREATE_SESSION) + self._client_id + _words(sequence, 0) + channel * 2
        self._session = self._compound([request + _words(0, 1, 0)]).skip_results(0).take(16)
        self._sequence = 0
        for file in self._files:
            put = _words(_PUTFH) + _opaque(file.handle)
            reply = self._in_session([put, self._open(file.access, _words(0), _words(1, 0))])
            file.state = reply.skip_results(1).take(16)
            if file.is_locked:
                self._in_session([put, self._lock(file, reclaim=True)])
        self._in_session([_words(_RECLAIM_COMPLETE, 0)])

    # --- RPC ------------------------------------------------------------------------------------

    def _compound(self, operations):
        root = _opaque(_words(0) + _opaque("test") + _words(0, 0, 0))
        header = _words(next(self._ids), 0, 2, 100003, 4, 1, 1) + root + _words(0, 0)
        body = _opaque("") + _words(self._minor_version, len(operations)) + b"".join(operations)
        reply = _Reply(self._exchange(header + body))
        reply.take(8)
        if reply.word() or reply.take(12) != bytes(12):
            raise NfsError(0)
        if status := reply.word():
            raise NfsError(status)
        reply.opaque()
        reply.word()
        return reply

    def _exchange(self, message):
        while True:
            try:
                self._socket = self._socket or self._connect()
                self._socket.sendall(_words(1 << 31 | len(message)) + message)
                answer, is_last = b"", False
                while not is_last:
                    is_last, count = divmod(int.from_bytes(self._receive(4)), 1 << 31)
                    answer += self._receive(count)
                return answer
            except OSError:
                self.disconnect()
                self._pause()

    def _receive(self, count):
        """Waits on a silent connection as Linux does: TCP retransmits, and a new server resets."""
        data = b""
        while len(data) < count:
            self._socket.settimeout(max(0.01, self._deadline - time.monotonic()))
            if not (piece := self._socket.recv(count - len(data))):
                raise ConnectionResetError
            data += piece
        return data

    def _connect(self):
        with ThreadPoolExecutor(1) as thread:  # which ends, so that none stays in the namespace
            connection = thread.submit(_socket_in, self._namespace, self._server[0]).result()
        try:
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            # A request that was acknowledged is not retransmitted, so nothing else would notice.
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
            for option, value in ((socket.TCP_KEEPIDLE, 1), (socket.TCP_KEEPINTVL, 1)):
                connection.setsockopt(socket.IPPROTO_TCP, option, value)
            connection.bind(("", next(_ports) if self._privileged else 0))
            connection.settimeout(1.0)
            connection.connect(self._server)
        except OSError:
            connection.close()
            raise
        return connection

    def disconnect(self):
        if self._socket is not None:
            self._socket.close()
            self._socket = None

    def _pause(self):
        if time.monotonic() > self._deadline:
            raise TimeoutError(f"{self._server} has not served the call")
        time.sleep(0.05)


def _socket_in(namespace, address):
    """`namespace` is a name that `ip netns` knows, or an absolute path."""
    with open(os.path.join("/run/netns", namespace), "rb") as file:
        if ctypes.CDLL(None, use_errno=True).setns(file.fileno(), _CLONE_NEWNET):
            raise RuntimeError(os.strerror(ctypes.get_errno()))
    return socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET)
