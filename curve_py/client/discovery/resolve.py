"""Decides which cluster a command or a program means, and with which credential it acts.

`choose` has the order of docs/reference/cli.md ("Which cluster, and which key"). A command calls
it once, and runs inside `acting_on`, so that each of its connections gets the same answer.
Invariant: a credential that was given is used, or is an error. Nothing falls back to another one,
and no file that other processes change selects it. Blocks (disk).
"""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterator, Sequence
from contextvars import ContextVar
from dataclasses import dataclass, replace
from pathlib import Path

from curve_py.access.credential import Credential
from curve_py.client.discovery.client_settings import ClientSettings, read_client_settings
from curve_py.client.discovery.directory import ENV_DIRECTORY, ClusterDirectory
from curve_py.client.discovery.host_layout import Layout
from curve_py.client.discovery.origin import check_not_displaced
from curve_py.errors import ConfigError, InvalidError
from curve_py.parsing.addresses import parse_addresses

ENV_METASERVERS = "CURVE_METASERVERS"
ENV_SECRET = "CURVE_SECRET_FILE"

Secret = bytes | Path | str


@dataclass(frozen=True, slots=True)
class Choice:
    """A cluster with addresses always has a credential."""

    directory: Path | None = None  # None: the default one, unless there are addresses
    addresses: tuple[str, ...] = ()  # empty: those in the directory
    credential: Credential | None = None  # None: the secret in the directory
    agent_socket: str = ""  # of the host's agent, if the host's settings named the cluster


_of_command: ContextVar[Choice | None] = ContextVar("choice_of_command", default=None)


def choose(
    directory: Path | str | None, metaservers: Sequence[str] | None, secret: Secret | None
) -> Choice:
    """Completes the options or arguments from the environment and the host's settings. It loads a
    key, but reads nothing in a cluster's directory, which some commands do without. Raises
    CurveError.
    """
    if directory is not None and metaservers is not None:
        raise InvalidError(
            "A directory and a list of metaservers each name a cluster.", "Give one of them."
        )
    credential = _given_credential(secret)
    if directory is not None:
        return Choice(ClusterDirectory(directory).path, credential=credential)
    if metaservers is None:
        metaservers = _variable(ENV_METASERVERS)
    if metaservers is not None:
        if not (addresses := parse_addresses(metaservers)):
            raise InvalidError("The list of metaservers is empty.", "Write it like 10.0.0.1:7101.")
        if credential is None:
            raise _no_key()
        return Choice(addresses=tuple(addresses), credential=credential)
    if joined := _host_cluster():
        credential = credential or Credential.load(joined.secret_file)
        return Choice(None, tuple(joined.metaservers), credential, joined.agent_socket)
    return Choice(credential=credential)


@contextlib.contextmanager
def acting_on(choice: Choice) -> Iterator[None]:
    """Makes this the choice of the present command. A new thread does not inherit it."""
    token = _of_command.set(choice)
    try:
        yield
    finally:
        _of_command.reset(token)


def resolve(
    dir: Path | str | None,  # noqa: A002
    metaservers: Sequence[str] | None,
    secret: Secret | None,
) -> tuple[list[str], Credential]:
    """Returns the metaservers' addresses and the credential. Raises CurveError."""
    choice = _of_command.get()
    if choice is None or metaservers is not None or secret is not None:
        choice = choose(dir, metaservers, secret)
    elif dir is not None and (path := ClusterDirectory(dir).path) != choice.directory:
        choice = replace(choice, directory=path, addresses=())
    if choice.addresses and choice.credential:
        return list(choice.addresses), choice.credential
    directory = ClusterDirectory(choice.directory)
    check_not_displaced(directory)
    description = directory.load()
    if choice.credential is None and description.elsewhere:
        raise _no_key()  # version 0.6.0 has left a link there, to the key of any earlier command
    addresses = [metaserver.grpc_address for metaserver in description.metaservers]
    return addresses, choice.credential or Credential.load(directory.secret_file)


def given_credential() -> Credential | None:
    """That of the present command or of the environment. None: a directory's secret applies."""
    choice = _of_command.get()
    return choice.credential if choice else _given_credential(None)


def given_key_file() -> Path | None:
    """The file of `given_credential`, for a process that outlives a command. Raises CurveError."""
    credential = given_credential()
    if credential and credential.path is None:
        raise InvalidError(
            "An export or an agent reads its key again later, which a pipe does not allow.",
            "Name a file with --secret.",
        )
    return credential.path if credential else None


def chosen_agent_socket() -> str:
    choice = _of_command.get()
    return choice.agent_socket if choice else ""


def check_no_other_key(own_file: Path) -> None:
    """For commands that manage this machine's servers, and so act with those servers' secret.
    Raises CurveError if another credential was given.
    """
    if (given := given_credential()) and not is_in_file(given, own_file):
        raise InvalidError(
            f"This command acts with the secret in {own_file}, but was given "
            f"{given.path or 'another one'}.",
            f"To use that secret, unset {ENV_SECRET} and give no --secret.",
        )


def is_in_file(credential: Credential, file: Path) -> bool:
    """False also if the file cannot be read."""
    try:
        return Credential.load(file).fingerprint == credential.fingerprint
    except ConfigError:
        return False


def _given_credential(secret: Secret | None) -> Credential | None:
    if secret is None:
        secret = _variable(ENV_SECRET)
    if secret is None:
        return None
    if not secret:
        raise InvalidError("The secret is empty.", "Pass its bytes, or the path of its file.")
    return Credential.of(secret) if isinstance(secret, bytes) else Credential.load(secret)


def _variable(name: str) -> str | None:
    """An empty one is usually a script's mistake, which must not select the host's own rights."""
    value = os.environ.get(name)
    if value == "":
        raise InvalidError(f"{name} is set, but empty.", "Give it a value, or unset it.")
    return value


def _host_cluster() -> ClientSettings | None:
    """The cluster that this host has joined, unless the caller has one of `curve up`."""
    if _variable(ENV_DIRECTORY) or os.path.exists(ClusterDirectory().description_file):
        return None
    return read_client_settings(Layout())


def _no_key() -> InvalidError:
    return InvalidError(
        "The secret is needed together with the metaservers.",
        f"Name a key or the cluster's secret with --secret (`secret=` in Python), or {ENV_SECRET}.",
    )
