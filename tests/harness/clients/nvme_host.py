"""A small blocking NVMe/TCP initiator, for protocol tests on machines whose kernel has none.

    with Host(address, nqn) as host:
        host.write(0, data)                      # offsets and sizes are in bytes
        pending = host.start_write(0, data)      # sent, not awaited
        host.io.wait(pending)

A command that fails raises NvmeError, and a closed connection raises ConnectionError. The host does
not reconnect or fail over by itself.
"""

from __future__ import annotations

import base64
import functools
import hashlib
import hmac
import itertools
import os
import re
import socket
import struct
import subprocess
import zlib

from curve_py._native.checksum import crc32c

try:
    from curve_py.parsing.addresses import split_address
except ModuleNotFoundError:  # write_cluster.py runs under release 0.6.0
    from curve_py.addresses import split_address

HOST_NQN = "nqn.2026-01.org.example:host"
DISCOVERY_NQN = "nqn.2014-08.org.nvmexpress.discovery"
BLOCK = 4096
CAPSULE_BYTES = 16384
FLUSH, WRITE, READ, WRITE_ZEROES, DATASET = 0, 1, 2, 8, 9
GET_LOG, IDENTIFY, ABORT, SET_FEATURES, EVENT, KEEP_ALIVE, FABRICS = 2, 6, 8, 9, 0xC, 0x18, 0x7F
CHANGED_NAMESPACES_LOG, ANA_LOG, DISCOVERY_LOG = 4, 0xC, 0x70
OPTIMIZED, INACCESSIBLE = 1, 3
# Statuses:
WRITE_PROTECTED, TRANSIENT_TRANSPORT_ERROR = 0x20, 0x22
OUT_OF_RANGE, CAPACITY_EXCEEDED, RESERVATION_CONFLICT = 0x80, 0x81, 0x83
INVALID_PARAMETERS, INVALID_HOST, AUTHENTICATION_REQUIRED = 0x182, 0x184, 0x191
ANA_INACCESSIBLE = 0x302
_HASHES = {1: "sha256", 2: "sha384", 3: "sha512"}


class NvmeError(Exception):
    def __init__(self, field):
        self.status, self.do_not_retry = field & 0x7FF, bool(field & 0x4000)
        super().__init__(f"status {self.status:#x}")


class AuthenticationError(Exception):
    pass


def new_key(hash_id=0):
    secret = os.urandom({2: 48, 3: 64}.get(hash_id, 32))
    content = secret + struct.pack("<I", zlib.crc32(secret))
    return f"DHHC-1:0{hash_id}:{base64.b64encode(content).decode()}:"


class Queue:
    """One connection. `corrupt` names a digest to get wrong: "header" or "data"."""

    def __init__(self, address, digests=True, alignment=4, source=None):
        self.socket = socket.create_connection(split_address(address), 120, source and (source, 0))
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.corrupt = ""
        self._digests, self._alignment = False, alignment
        self._ids = itertools.cycle(range(0xFFFF))
        self._data, self._completions = {}, {}
        try:
            self._send(0, struct.pack("<HBB116x", 0, alignment // 4 - 1, 3 * digests))
            kind, fields, _ = self._receive()
        except OSError:
            self.close()
            raise
        assert (kind, fields[3]) == (1, 3 * digests)
        self._digests = digests

    def close(self):
        self.socket.close()

    def start(self, opcode, nsid=0, dwords=(), data=b"", read_bytes=0):
        """Sends a command, and returns its id. `dwords` begin with dword 10."""
        command = next(self._ids)
        inline = data if len(data) <= CAPSULE_BYTES else b""
        size, kind = len(data) or read_bytes, 0x01 if inline else 0x5A
        entry = struct.pack("<BBHI24xI3xB", opcode, 0x40, command, nsid, size, kind)
        self._data[command] = data
        self._send(4, entry + struct.pack("<6I", *[*dwords, *[0] * 6][:6]), inline)
        return command

    def wait(self, command):
        """Returns the command's result and data."""
        while command not in self._completions:
            kind, fields, data = self._receive()
            if kind == 3:
                raise ConnectionAbortedError(f"fatal error {fields[0]}")
            if kind == 5:
                result, which, status = struct.unpack("<Q4xHH", fields)
                self._completions[which] = result, status >> 1
                continue
            which, tag, offset, size = struct.unpack("<HHII4x", fields)
            if kind == 7:
                assert (offset, size) == (0, len(data))
                self._data[which] = data
                continue
            assert kind == 9
            for at in range(offset, offset + size, 100_000):  # in parts that are not whole blocks
                part = self._data[which][at : at + 100_000]
                self._send(6, struct.pack("<HHII4x", which, tag, at, len(part)), part)
        (result, status), data = self._completions.pop(command), self._data.pop(command)
        if status:
            raise NvmeError(status)
        return result, data

    def call(self, *arguments, **keywords):
        return self.wait(self.start(*arguments, **keywords))

    def connect(self, nqn, host_nqn, queue_id=0, controller_id=0xFFFF, keep_alive_ms=0):
        """Returns the controller's id, and whether the host must authenticate itself."""
        data = struct.pack("<16xH238x256s256s256x", controller_id, nqn.encode(), host_nqn.encode())
        result, _ = self.call(FABRICS, 1, (queue_id << 16, 127, keep_alive_ms), data)
        return result & 0xFFFF, bool(result >> 17 & 1)

    def _digest(self, content, which):
        if not (self._digests and content):
            return b""
        return struct.pack("<I", crc32c(content) ^ (self.corrupt == which))

    def _send(self, kind, fields, data=b""):
        flags = self._digests * (3 if data else 1)
        data += self._digest(data, "data")
        end = 8 + len(fields) + 4 * self._digests
        header = struct.pack(
            "<4BI", kind, flags, 8 + len(fields), end * bool(data), end + len(data)
        )
        self.socket.sendall(header + fields + self._digest(header + fields, "header") + data)

    def _receive(self):
        pdu = self._exactly(8)
        kind, flags, header_bytes, data_at, total = struct.unpack("<4BI", pdu)
        pdu += self._exactly(total - 8)
        data = pdu[data_at : total - 4 * self._digests] if data_at else b""
        assert data_at % self._alignment == 0
        if kind != 3:
            assert flags & 3 == self._digests * (3 if data else 1)
            assert pdu[header_bytes:].startswith(self._digest(pdu[:header_bytes], None))
            assert pdu.endswith(self._digest(data, None))
        return kind, pdu[8:header_bytes], data

    def _exactly(self, size):
        content = bytearray()
        while len(content) < size:
            if not (part := self.socket.recv(size - len(content))):
                raise ConnectionResetError("the target has closed the connection")
            content += part
        return bytes(content)


@functools.cache
def _prime(group_id):
    group = f"group:ffdhe{(2048, 3072, 4096, 6144, 8192)[group_id - 1]}"
    pem = subprocess.check_output(
        ["openssl", "genpkey", "-genparam", "-algorithm", "DH", "-pkeyopt", group]
    )
    said = subprocess.check_output(["openssl", "asn1parse"], input=pem)
    return int(re.findall(rb"[0-9A-F]{512,}", said)[0], 16)


def authenticate(queue, nqn, host_nqn, key, controller_key="", hash_id=1, group_id=0):
    """One DH-HMAC-CHAP transaction. Raises AuthenticationError."""
    transaction, name = 7, _HASHES[hash_id]

    def send(message):
        queue.call(FABRICS, 5, (0xE9010100, len(message)), message)

    def receive():
        _, message = queue.call(FABRICS, 6, (0xE9010100, 4096), read_bytes=4096)
        if message[1] == 0xF1:
            raise AuthenticationError(f"the target gives reason {message[7]}")
        return message

    def response(text, challenge, sequence, role, prover, verifier):
        _, transform, encoded, _ = text.split(":")
        secret = base64.b64decode(encoded)[:-4]
        if int(transform):
            secret = hmac.digest(
                secret, f"{prover}NVMe-over-Fabrics".encode(), _HASHES[int(transform)]
            )
        if group_id:
            challenge = hmac.digest(session_key, challenge, name)
        rest = struct.pack("<IHx", sequence, transaction) + f"{role}{prover}\0{verifier}".encode()
        return hmac.digest(secret, challenge + rest, name)

    send(struct.pack("<4xHxBBxBBB29xB29x", transaction, 1, 1, 1, 1, hash_id, group_id))
    message = receive()
    size, value_bytes, sequence = struct.unpack_from("<B3xHI", message, 6)
    value = b""
    if group_id:
        exponent, prime = int.from_bytes(os.urandom(40)), _prime(group_id)
        shared = pow(int.from_bytes(message[16 + size :][:value_bytes]), exponent, prime)
        session_key = hashlib.new(name, shared.to_bytes(value_bytes)).digest()
        value = pow(2, exponent, prime).to_bytes(value_bytes)
    own = os.urandom(size)
    header = struct.pack("<BB2xHBx?xHI", 1, 2, transaction, size, controller_key, len(value), 9)
    send(
        header
        + response(key, message[16:][:size], sequence, "HostHost", host_nqn, nqn)
        + own
        + value
    )
    proof = receive()[16:][:size]
    if controller_key:
        if proof != response(controller_key, own, 9, "Controller", nqn, host_nqn):
            raise AuthenticationError("the target has a wrong key")
        send(struct.pack("<BB2xH10x", 1, 4, transaction))


class Host:
    """One controller, set up in the order that Linux uses. `keys` are those of `authenticate`."""

    def __init__(
        self,
        address,
        nqn,
        host_nqn=HOST_NQN,
        *,
        queues=1,
        digests=True,
        alignment=4,
        keep_alive_ms=0,
        source=None,
        **keys,
    ):
        self.queues, self.controller_id = [], 0xFFFF
        try:
            for queue_id in range(queues + 1):
                self.queues.append(queue := Queue(address, digests, alignment, source))
                self.controller_id, wants_key = queue.connect(
                    nqn, host_nqn, queue_id, self.controller_id, keep_alive_ms
                )
                if wants_key and keys:
                    authenticate(queue, nqn, host_nqn, **keys)
                if queue_id == 0:
                    self.admin = queue
                    self._enable()
        except BaseException:
            self.close()
            raise
        self.io = self.queues[-1]

    def _enable(self):
        self.admin.call(FABRICS, 0, (0, 0x14, 0x460001))
        assert self.admin.call(FABRICS, 4, (0, 0x1C))[0] == 1
        controller = self.identify(1)
        if controller[76] & 8:
            self.ana_state()
        self.admin.call(SET_FEATURES, 0, (0xB, *struct.unpack_from("<I", controller, 92)))

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        for queue in self.queues:
            queue.close()

    def identify(self, kind, nsid=0):
        return self.admin.call(IDENTIFY, nsid, (kind,), read_bytes=4096)[1]

    def size_bytes(self):
        return struct.unpack_from("<Q", self.identify(0, 1))[0] * BLOCK

    def log(self, page, size, offset=0):
        dwords = (page | (size // 4 - 1) << 16, 0, offset)
        return self.admin.call(GET_LOG, 0xFFFFFFFF, dwords, read_bytes=size)[1]

    def ana_state(self):
        return self.log(ANA_LOG, 52)[32]

    def next_event(self):
        """Waits for an asynchronous event, and returns the id of its log page."""
        return self.admin.call(EVENT)[0] >> 16

    def start_write(self, offset, data):
        return self.io.start(WRITE, 1, blocks(offset, len(data)), data)

    def write(self, offset, data):
        self.io.wait(self.start_write(offset, data))

    def read(self, offset, size):
        return self.io.call(READ, 1, blocks(offset, size), read_bytes=size)[1]

    def write_zeroes(self, offset, size, deallocate=False):
        low, high, count = blocks(offset, size)
        self.io.call(WRITE_ZEROES, 1, (low, high, count | deallocate << 25))

    def deallocate(self, *ranges):
        data = b"".join(struct.pack("<4xIQ", size // BLOCK, at // BLOCK) for at, size in ranges)
        self.io.call(DATASET, 1, (len(ranges) - 1, 4), data)


def blocks(offset, size):
    """Dwords 10 to 12 of a read or write."""
    return offset // BLOCK & 0xFFFFFFFF, offset // BLOCK >> 32, size // BLOCK - 1


def discover(address, host_nqn=HOST_NQN):
    """The (NQN, IP address, port) of each entry of the discovery log."""
    with Host(address, DISCOVERY_NQN, host_nqn, queues=0) as host:
        (count,) = struct.unpack("<8xQ", host.log(DISCOVERY_LOG, 16))
        entries = [host.log(DISCOVERY_LOG, 1024, 1024 * (i + 1)) for i in range(count)]
    return [
        (e[256:512].rstrip(b"\0").decode(), e[512:768].rstrip().decode(), int(e[32:64]))
        for e in entries
    ]
