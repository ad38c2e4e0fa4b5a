"""How gRPC connections are made and watched: the options that all channels and servers share.

Each side pings the other when it has heard nothing for a while, and closes a connection whose ping
is not answered. A server disconnects a client that pings too often (GOAWAY too_many_pings), so the
client's interval must stay above the servers' minimum.
"""

from __future__ import annotations

Options = tuple[tuple[str, int], ...]

_CLIENT_PING_MS = 10_000
_CLIENT_PING_MS_MIN = 5_000
# A call waits so long for a host that does not answer before it tries the next metaserver. It
# leaves time for one lost SYN, which the kernel repeats after a second.
_CONNECT_MS = 1_500
_PENDING_CALLS_MAX = 50_000

# gRPC shares connections between channels. A server that has just restarted would then count as
# unreachable until the pause after another channel's failed attempt is over.
OWN_CONNECTION: Options = (("grpc.use_local_subchannel_pool", 1),)


def _pings(interval_ms: int, timeout_ms: int) -> Options:
    return (
        ("grpc.keepalive_time_ms", interval_ms),
        ("grpc.keepalive_timeout_ms", timeout_ms),
        # This one bounds the wait for the answer to a keepalive ping; its default is a minute.
        ("grpc.http2.ping_timeout_ms", timeout_ms),
        # By default a side that sends no data, as on a watch, pings twice and then once a minute.
        ("grpc.http2.max_pings_without_data", 0),
        ("grpc.keepalive_permit_without_calls", 1),
        ("grpc.http2.bdp_probe", 0),  # a ping for each call, to find a window that nobody needs
    )


SERVER_OPTIONS: Options = (
    # Later than the client, whose pings make these unnecessary while it lives.
    *_pings(2 * _CLIENT_PING_MS, 10_000),
    ("grpc.http2.min_ping_interval_without_data_ms", _CLIENT_PING_MS_MIN),
    ("grpc.so_reuseport", 0),
    # By default, gRPC cancels calls at random once 1,000 wait, and their clients leave the leader.
    ("grpc.server.max_pending_requests", _PENDING_CALLS_MAX),
    ("grpc.server.max_pending_requests_hard_limit", _PENDING_CALLS_MAX),
    # It also cancels a watch that has waited for 30 s, which then only joins the queue again.
    # The limit stays below the two minutes for which a signature is valid.
    ("grpc.server_max_unrequested_time_in_server", 90),
)


def channel_options(first_pause_ms: int, pause_ms_max: int) -> Options:
    """The pause between two attempts to connect grows from `first_pause_ms` to `pause_ms_max`."""
    return (
        *_pings(_CLIENT_PING_MS, 5_000),
        ("grpc.initial_reconnect_backoff_ms", first_pause_ms),
        ("grpc.max_reconnect_backoff_ms", pause_ms_max),
        # Despite its name this is no pause: gRPC takes it as the time limit of one attempt.
        ("grpc.min_reconnect_backoff_ms", _CONNECT_MS),
        ("grpc.enable_http_proxy", 0),
    )
