"""The configuration of one share's Ganesha, as text (ganesha-config(8), versions 4.3 to 15).

Invariants: no text from a user or from the metaservers can add a setting, because paths are quoted,
and addresses are parsed and printed again; Ganesha accepts the text for any list of clients. Pure
functions, any thread.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Iterable

from csi_driver.share_server.ganesha_version import GaneshaVersion
from csi_driver.share_server.paths import SharePaths
from csi_driver.share_server.settings import ShareServerSettings
from curve_py.errors import InvalidError
from curve_py.proto.share_pb2 import ShareAssignment

CONNECTIONS_MAX = 4096
_THREADS_MAX = 64
_CACHED_FILES_MAX = 20_000
_IO_BYTES_MAX = 1 << 20
# Older Ganeshas ignore these settings, with a warning. In newer ones they turn off an admin
# port on every address, a need for CAP_SYS_RESOURCE, sends that pin memory, and a day's wait before
# a dead client's record is dropped.
NEWER_SETTINGS = (
    "GRPC",
    "Allow_Set_Io_Flusher_Fail",
    "Tcp_Zerocopy_Enabled",
    "Expired_Client_Threshold",
)


def configuration(
    share: ShareAssignment,
    paths: SharePaths,
    settings: ShareServerSettings,
    version: GaneshaVersion,
) -> str:
    """Raises InvalidError for a name, path or address that Ganesha cannot be given."""
    # A client reclaims its state only from a server with the same owner and scope, and treats two
    # servers with the same owner as one.
    identity = quoted(f"curve-{share.uuid}")
    # Never 4.2: Ganesha 4.3 answers its READ_PLUS without the data, and Linux then reads zeros.
    minor_versions = "0, 1" if settings.allow_nfs_4_0 else "1"
    # Ganesha caches neither names nor attributes, because the share server creates and removes
    # directories without telling it. The kernel's caches below it are always right.
    return f"""\
NFS_CORE_PARAM {{
    NFS_Port = {share.port};
    Protocols = 4;
    Enable_UDP = false;
    Enable_NLM = false;
    Enable_RQUOTA = false;
    Clustered = false;
    RPC_Max_Connections = {CONNECTIONS_MAX};
    RPC_Ioq_ThrdMax = {_THREADS_MAX};
    Allow_Set_Io_Flusher_Fail = true;
    Tcp_Zerocopy_Enabled = false;
}}
GRPC {{
    Grpc_Enable = false;
}}
NFSV4 {{
    Minor_Versions = {minor_versions};
    Server_Owner = {identity};
    Server_Scope = {identity};
    Lease_Lifetime = {settings.lease_seconds};
    Grace_Period = {settings.grace_seconds};
    Expired_Client_Threshold = 0;
    RecoveryBackend = fs;
    RecoveryRoot = {quoted(str(paths.recovery))};
    RecoveryDir = {quoted(paths.records.name)};
    RecoveryOldDir = {quoted(paths.old_records.name)};
    UseGetpwnam = true;
    Only_Numeric_Owners = true;
    PNFS_MDS = false;
    PNFS_DS = false;
}}
NFS_KRB5 {{
    Active_krb5 = false;
    CCacheDir = {quoted(str(paths.home))};
}}
MDCACHE {{
    Entries_HWMark = {_CACHED_FILES_MAX};
    Dir_Chunk = 0;
}}
LOG {{
    Default_Log_Level = EVENT;
    Components {{
        FSAL = INFO;
    }}
    Format {{
        date_format = none;
        time_format = none;
        EPOCH = false;
        HOSTNAME = false;
        PROGNAME = false;
        PID = false;
        THREAD_NAME = false;
        FILE_NAME = false;
        LINE_NUM = false;
        FUNCTION_NAME = false;
    }}
}}
EXPORT {{
    Export_Id = 1;
    Path = {quoted(str(paths.export))};
    Pseudo = {quoted("/" + share.name)};
    Protocols = 4;
    Transports = TCP;
    SecType = sys;
    Squash = No_Root_Squash;
    PrivilegedPort = true;
    Access_Type = None;
    Attr_Expiration_Time = 0;
    MaxRead = {_IO_BYTES_MAX};
    MaxWrite = {_IO_BYTES_MAX};
    FSAL {{
        Name = VFS;
    }}
{_clients(share.read_write, "RW", version)}{_clients(share.read_only, "RO", version)}}}
"""


def quoted(text: str) -> str:
    """Raises InvalidError."""
    if '"' in text or "\\" in text or not text.isprintable():
        raise InvalidError(
            f"Ganesha's configuration cannot hold {text!r}.",
            "Use a name without double quotes, backslashes and control characters.",
        )
    return f'"{text}"'


def admission_warning(share: ShareAssignment, version: GaneshaVersion) -> str:
    """Names the allowed networks that `configuration` leaves out; empty if there are none."""
    left_out = [text for text in share.read_write if "/" in text and not _words_of(text, version)]
    if not left_out:
        return ""
    return (
        f"{version} cannot admit {', '.join(left_out)}, because it takes no IPv6 prefix from /100 "
        "to /127. Allow single addresses or a larger network instead, or install a current "
        "Ganesha (see docs/guides/shares.md)."
    )


def _clients(networks: Iterable[str], access: str, version: GaneshaVersion) -> str:
    """The first block that matches a client decides. Each entry has a block of its own, because a
    newer Ganesha refuses a block in which two entries mean the same.
    """
    return "".join(
        f"    CLIENT {{ Protocols = 4; Access_Type = {access}; Clients = {word}; }}\n"
        for network in networks
        for word in _words_of(network, version)
    )


def _words_of(text: str, version: GaneshaVersion) -> list[str]:
    try:
        given = ipaddress.ip_network(text, strict=False)
    except ValueError:
        raise InvalidError(f"{text!r} is not an IP address or a network.") from None
    network = ipaddress.ip_network((given.network_address.packed, given.prefixlen))  # no scope
    if network.num_addresses == 1:
        return [network.network_address.exploded]
    # Ganesha's parser does not take the prefix length 0.
    if network.prefixlen == 0:
        return [half.exploded for half in network.subnets()]
    if network.prefixlen >= 100 and not version.parses_long_prefixes:
        return []
    return [network.exploded]
