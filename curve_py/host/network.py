"""The network side of a host's setup: its address, its ports, its token and its credentials.

Changes nothing on the host. Blocks (network), for a bounded time.
"""

from __future__ import annotations

import errno
import ipaddress
import socket
from collections.abc import Iterable, Mapping, Sequence

import urllib3

from curve_py.client import Cluster
from curve_py.errors import (
    ConfigError,
    ConflictError,
    CurveError,
    InvalidError,
    UnauthenticatedError,
    UnavailableError,
    UnsupportedError,
)
from curve_py.parsing.addresses import (
    is_loopback,
    numeric_address,
    parse_address,
    source_address,
    split_address,
)
from curve_py.proto.join_pb2 import IssueJoinTokenRequest
from curve_py.service.joining import (
    ANSWER_BYTES_MAX,
    JOIN_PATH,
    NEW_TOKEN,
    Credentials,
    JoinRequest,
    JoinToken,
    NodeClaim,
    NodeGrant,
)

# Addresses for documentation (RFC 5737, RFC 3849) select the default route. Nothing is sent.
_DEFAULT_ROUTES = ("203.0.113.1:9", "[2001:db8::1]:9")
_GIVE_ADDRESS = "Give --address the IP address at which other hosts reach this one; see `ip addr`."
_TIMEOUT = urllib3.Timeout(connect=5, read=20)


def choose_address(given: str, metaservers: Sequence[str]) -> str:
    """The given IP address or that of a given name; else the one from which this host reaches the
    metaservers, or that of its default route. Raises ConfigError.
    """
    try:
        if given:
            address = split_address(numeric_address(parse_address(f"{given}:1")))[0]
        else:
            address = source_address(metaservers or _DEFAULT_ROUTES)
    except InvalidError:
        cause = f"'{given}' is no IP address or known host name." if given else ""
        raise ConfigError(
            cause or "This host's address cannot be detected.", _GIVE_ADDRESS
        ) from None
    parsed = ipaddress.ip_address(address)
    # Debian resolves the host's own name to a loopback address.
    is_meant = all(map(is_loopback, metaservers)) if metaservers else given.strip("[]") == address
    if parsed.is_unspecified or parsed.is_multicast or (parsed.is_loopback and not is_meant):
        raise ConfigError(f"Other hosts cannot reach this one at {address}.", _GIVE_ADDRESS)
    check_ports(address, [0])
    return address


def listen_addresses(address: str, ports: Mapping[str, int]) -> dict[str, str]:
    return {key: parse_address(f"{address}:{port}") for key, port in ports.items()}


def check_ports(address: str, ports: Iterable[int]) -> None:
    """Raises CurveError unless a service could listen on each."""
    for port in ports:
        try:
            family = socket.AF_INET6 if ":" in address else socket.AF_INET
            socket.create_server((address, port), family=family).close()
        except OSError as error:
            if error.errno == errno.EADDRINUSE:
                raise ConflictError(
                    f"Port {port} of {address} is in use.",
                    "Stop the program that `ss -ltnp` shows there.",
                ) from None
            raise ConfigError(f"This host cannot listen on {address}.", _GIVE_ADDRESS) from None


def issue_token(
    cluster: Cluster,
    http_addresses: Sequence[str],
    seconds: int,
    node_only: bool = False,
    services: Sequence[str] = (),
) -> JoinToken:
    """Raises CurveError."""
    request = IssueJoinTokenRequest(valid_seconds=seconds, node_only=node_only, services=services)
    issued = cluster.client.call("IssueJoinToken", request)
    if issued.key:
        return JoinToken(http_addresses, issued.token_id, issued.key)
    return JoinToken.derive(cluster.credential.secret(), http_addresses, issued.token_id)


def fetch_credentials(token: JoinToken, node: NodeClaim | None) -> Credentials | NodeGrant:
    """Asks the token's metaservers in turn. Raises CurveError."""
    request = JoinRequest(token, node)
    refusal: CurveError | None = None
    for address in token.http_addresses:
        try:
            status, body = _post(address, request.body)
            if status == 200:
                return request.open_answer(body)
            if status == 401 and (reason := body[:200].decode(errors="replace")).isprintable():
                refusal = UnauthenticatedError(reason, NEW_TOKEN)
        except (UnauthenticatedError, UnavailableError, UnsupportedError) as error:
            refusal = error
        except urllib3.exceptions.HTTPError:
            continue
    raise refusal or UnavailableError(
        f"No metaserver that admits hosts answers at {', '.join(token.http_addresses)}.",
        "Check that one of this version runs there, and that no firewall blocks the port. "
        "`curve node doctor` on that host prints the commands for its firewall.",
    )


def _post(address: str, body: bytes) -> tuple[int, bytes]:
    with urllib3.PoolManager(timeout=_TIMEOUT, retries=False) as pool:
        url = f"http://{address}{JOIN_PATH}"
        with pool.request("POST", url, body=body, preload_content=False) as response:
            return response.status, response.read(ANSWER_BYTES_MAX)
