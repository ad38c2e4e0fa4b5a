"""What an NVMe/TCP target is told to serve: subsystems, their hosts and keys, and their paths.

Owns: the NQN of a volume, the checks of NQNs and DH-HMAC-CHAP keys as people type and save them,
and the `nvme connect` command. No message or repr contains a key. Only `read_key` may block.
See docs/guides/nvme.md.
"""

from __future__ import annotations

import base64
import re
import zlib
from dataclasses import dataclass, field
from pathlib import Path

from curve_py.base.command_text import command_text
from curve_py.base.types import SECTOR_BYTES
from curve_py.errors import InvalidError
from curve_py.parsing.addresses import split_address
from curve_py.parsing.user_files import decode_text, expand_home, key_words

HOSTS_MAX = 1000  # of one subsystem
SLOTS = 15  # ranges of controller ids; each path of a subsystem has its own
NQN_BYTES_MAX = 223
# A host with these options waits through the restart of a target instead of failing its I/O.
RECONNECT_OPTIONS = ("--reconnect-delay=1", "--ctrl-loss-tmo=-1")

_NQN = re.compile(r"nqn\.\d{4}-\d{2}\.\S+")
_KEY = re.compile(r"DHHC-1:0([0-3]):([A-Za-z0-9+/]+={0,2}):?")
_SECRET_BYTES = (32, 48, 64)
_KEY_FILE_BYTES_MAX = 4096
_NEW_KEY = "Create a key with: nvme gen-dhchap-key > FILE"


@dataclass(frozen=True, slots=True)
class NvmeHost:
    """A host that may connect. With `key` it must authenticate itself, and with `controller_key`
    it can authenticate the target too. Both are texts as `parse_key` returns them.
    """

    nqn: str
    key: str = field(default="", repr=False)
    controller_key: str = field(default="", repr=False)
    read_only: bool = False
    private: bool = False  # gateways give it a subsystem that ends when it is removed


@dataclass(frozen=True, slots=True)
class NvmeAccess:
    """The hosts of a subsystem. With `any_host`, all others may connect too, without a key."""

    hosts: tuple[NvmeHost, ...] = ()
    any_host: bool = False


@dataclass(frozen=True, slots=True)
class NvmePath:
    """One gateway of a subsystem."""

    address: str  # IP:PORT, as hosts reach it
    slot: int


@dataclass(frozen=True, slots=True)
class NvmeSubsystem:
    """One volume in one target."""

    uuid: str
    size_bytes: int  # reported while the target has no attachment
    access: NvmeAccess
    read_only: bool = False
    slot: int = 0  # of this target
    paths: tuple[NvmePath, ...] = ()  # all gateways; empty for a single export, which has no ANA
    sector_bytes: int = SECTOR_BYTES


def subsystem_nqn(uuid: str) -> str:
    """The NQN under which every target serves the volume with this UUID."""
    return f"nqn.2014-08.org.nvmexpress:uuid:{uuid}"


def parse_host_nqn(text: str) -> str:
    """Raises InvalidError. The case stays as it is, because NQNs are compared byte by byte."""
    nqn = text.lstrip("\ufeff").strip()
    if not (_NQN.fullmatch(nqn) and nqn.isprintable() and len(nqn.encode()) <= NQN_BYTES_MAX):
        shown = "A key" if nqn.startswith("DHHC-") else repr(nqn[: NQN_BYTES_MAX + 1])
        raise InvalidError(
            f"{shown} is not an NQN, which begins like nqn.2014-08. and has at most "
            f"{NQN_BYTES_MAX} bytes.",
            "Use what `nvme show-hostnqn` prints on the host.",
        )
    return nqn


def decode_key(text: str, what: str = "The key") -> tuple[int, bytes]:
    """The id of the key's hash function (0 for none), and its secret. Raises InvalidError."""
    found = _KEY.fullmatch("".join(key_words(text)))
    if not found or len(found[2]) % 4:
        raise InvalidError(f"{what} does not have the form DHHC-1:00:BASE64:.", _NEW_KEY)
    content = base64.b64decode(found[2])
    secret = content[:-4]
    if len(secret) not in _SECRET_BYTES or content != _with_checksum(secret):
        raise InvalidError(
            f"{what} is cut off or mistyped: its length or its checksum is wrong.",
            f"Copy it again. {_NEW_KEY}",
        )
    return int(found[1]), secret


def parse_key(text: str, what: str = "The key") -> str:
    """A DH-HMAC-CHAP key in its normal form. Raises InvalidError."""
    hash_id, secret = decode_key(text, what)
    return f"DHHC-1:{hash_id:02}:{base64.b64encode(_with_checksum(secret)).decode()}:"


def read_key(path: Path | str) -> str:
    """The key in a file, which may also have lines of comments. Raises CurveError."""
    if str(path).startswith("DHHC-"):
        raise InvalidError(
            "A key is given as a file, because other users can see a command line.",
            "Save the key in a file, and name that file.",
        )
    try:
        with open(expand_home(path), "rb") as file:
            text = decode_text(file.read(_KEY_FILE_BYTES_MAX))
    except OSError as error:
        raise InvalidError(f"{path} cannot be read: {error.strerror}.", _NEW_KEY) from None
    except UnicodeDecodeError:
        raise InvalidError(f"{path} is not a text file.", _NEW_KEY) from None
    return parse_key(text, f"The key in {path}")


def connect_command(
    address: str, nqn: str, *, key: bool = False, controller_key: bool = False
) -> str:
    """The command with which a Linux host connects. Words in capitals are to be filled in."""
    host, port = split_address(address)
    host = "ADDRESS" if host in ("0.0.0.0", "::") else host
    words = ["nvme", "connect", "-t", "tcp", "-a", host, "-s", str(port), "-n", nqn]
    words += RECONNECT_OPTIONS
    if key:
        words.append("--dhchap-secret=HOST_KEY")
    if controller_key:
        words.append("--dhchap-ctrl-secret=CONTROLLER_KEY")
    return command_text("{}", words)


def _with_checksum(secret: bytes) -> bytes:
    return secret + zlib.crc32(secret).to_bytes(4, "little")
