"""curve dashboard: a link that signs in to the dashboard, or a token for the REST API."""

from __future__ import annotations

import time
from collections.abc import Iterator, Sequence
from typing import Annotated

import typer

from curve_py.access.credential import Credential
from curve_py.access.key import Key
from curve_py.access.keyring import Keyring
from curve_py.cli.idle_options import Idle
from curve_py.cli.options import AnyDirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.typed_values import ReadAs
from curve_py.cli.verb import verb
from curve_py.client.core import calls
from curve_py.client.discovery.resolve import resolve
from curve_py.client.status.health import ask_nodes
from curve_py.errors import ConfigError, CurveError, InvalidError, UnavailableError
from curve_py.parsing.addresses import is_loopback, parse_address, split_address
from curve_py.parsing.durations import format_duration, parse_duration
from curve_py.service.meta_client import MetaClient

_VALID_SECONDS_MAX = 90 * 86400


@verb(
    idle=[
        Idle(
            "address",
            when=lambda values: values["token"] and not values["json"],
            why="with --token, which prints no link",
        )
    ]
)
def run(
    valid_for: Annotated[
        str,
        typer.Option(metavar="T", help="How long it is valid, like 30m or 7d; at most 90d."),
        ReadAs.LONG_DURATION,
    ] = "12h",
    address: Annotated[
        str,
        typer.Option(
            metavar="HOST:PORT",
            help="Where the browser reaches a metaserver, if through a tunnel; or a proxy's URL.",
            show_default=False,
        ),
    ] = "",
    token: Annotated[
        bool, typer.Option("--token", help="Print only the token, for the REST API.")
    ] = False,
    dir: AnyDirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Print a link that signs in to the dashboard, or a token for the REST API."""
    from curve_py.service.tokens import issue_token  # too slow for a --help

    seconds = parse_duration(valid_for)
    if not 0 < seconds <= _VALID_SECONDS_MAX:
        raise InvalidError(f"A token cannot be valid for {valid_for}.", "Give 1s to 90d.")
    metaservers, credential = resolve(dir, None, None)
    held = credential.held()
    scheme = "https" if held.trusted else "http"
    chosen = address and _base_url(address, scheme)
    found = http_addresses(metaservers, credential)
    urls = [f"{scheme}://{each}" for each in found.values()]
    expires_at_seconds = int(time.time()) + seconds
    issued = issue_token(held if isinstance(held, Key) else held.secret, expires_at_seconds)
    link = f"{chosen or urls[0]}/#token={issued}"
    output = Output(json)
    output.result(
        {
            "url": link,
            "token": issued,
            "expires_at_ms": 1000 * expires_at_seconds,
            "addresses": urls,
        },
        issued if token else link,
    )
    if not token:
        for note in _notes(seconds, held, {} if chosen else found):
            output.note(note)


def _base_url(address: str, scheme: str) -> str:
    is_url = address.startswith(("http://", "https://"))
    return address.rstrip("/") if is_url else f"{scheme}://{parse_address(address)}"


def http_addresses(metaservers: Sequence[str], credential: Credential) -> dict[str, str]:
    """By gRPC address, of the metaservers that answer. It needs no leader."""
    with MetaClient(metaservers, credential) as client:
        nodes = calls.run(client, ask_nodes(metaservers))
    errors = [node for node in nodes.values() if isinstance(node, CurveError)]
    if len(errors) == len(nodes):
        error = min(errors, key=lambda each: isinstance(each, UnavailableError))
        raise CurveError(error.message, error.remedy or "See: curve health", kind=error.kind)
    found = {
        grpc_address: _reachable(node.http_address, grpc_address)
        for grpc_address, node in nodes.items()
        if not isinstance(node, CurveError) and node.http_address
    }
    if not found:
        raise ConfigError(
            "No metaserver that answers has an HTTP port.",
            'Add a setting like http_listen = "10.0.0.1:7301" to each, and restart it.',
        )
    return found


def _reachable(http_address: str, grpc_address: str) -> str:
    """A port on all interfaces is reached at the host that has just answered over gRPC."""
    host, port = split_address(http_address)
    if host in ("0.0.0.0", "::"):
        return f"{grpc_address.rpartition(':')[0]}:{port}"
    return http_address


def _notes(seconds: int, held: Key | Keyring, found: dict[str, str]) -> Iterator[str]:
    right = (
        f"act as the key '{held.name}'" if isinstance(held, Key) else "manage the cluster's volumes"
    )
    yield f"Anyone with this link can {right} for {format_duration(seconds)}."
    if held.trusted:
        yield "The browser must trust the cluster's CA: see docs/guides/monitoring.md."
    grpc_address, http_address = next(iter(found.items()), ("", ""))
    if is_loopback(http_address):
        host = "this host" if is_loopback(grpc_address) else split_address(grpc_address)[0]
        yield (
            f"If the browser does not run on {host}, first forward port "
            f"{split_address(http_address)[1]} with `ssh -L` or `kubectl port-forward`."
        )
