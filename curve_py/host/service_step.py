"""Sets up the optional services of a host: a gateway, a share server and a worker.

Invariants: each has a key of its own, which is durable before it is registered. A key that the
cluster refuses is never registered again, because it may have been stolen. A service is stopped
before its settings change, so that a repeated command starts it with the new ones. Blocks.
"""

from __future__ import annotations

import contextlib
import ipaddress
import re
import secrets
import socket
from collections.abc import Sequence
from functools import cached_property, partial
from typing import Any

import urllib3

from curve_py.access.credential import Credential
from curve_py.access.host_keys import host_key_name, host_key_subject
from curve_py.access.key import PRIVATE_KEY_BYTES, Key, Role
from curve_py.base.types import NAME_CHARACTERS_MAX
from curve_py.client import Cluster
from curve_py.client.access.keys import own_key, public_half, register_key
from curve_py.client.access.security import prepare_for_keys
from curve_py.client.core import calls
from curve_py.client.discovery.client_settings import read_client_settings
from curve_py.client.discovery.host_layout import SERVICE_PORTS, Layout
from curve_py.errors import (
    ConfigError,
    ConflictError,
    InvalidError,
    UnauthenticatedError,
    UnavailableError,
)
from curve_py.host import network, reachability
from curve_py.host.host import Host
from curve_py.linux.programs import find_programs
from curve_py.local.settings_files import set_key
from curve_py.parsing.addresses import numeric_address, parse_address, split_address
from curve_py.parsing.user_files import read_toml

_ASK_SECONDS = 2.0


class ServiceStep:
    """For the services that one command names. Each method raises CurveError or OSError."""

    def __init__(self, layout: Layout, roles: Sequence[str], nvme_listen: str) -> None:
        if nvme_listen and Role.GATEWAY not in roles:
            raise InvalidError("--nvme-listen is the address of a gateway.", "Give --gateway too.")
        self._layout, self._roles = layout, roles
        self._nvme_listen = nvme_listen and _nvme_address(nvme_listen)

    def new_public_keys(self) -> dict[str, bytes]:
        """By role, of the services that have no working key yet."""
        return {role: public_half(key) for role, key in self._new_keys.items()}

    def check(self, host: Host) -> None:
        """Changes nothing."""
        for role in self._roles:
            present = self._settings(role)
            if role == Role.GATEWAY:
                _check_gateway_name(host.record.name, present)
            if role == Role.SHARE_SERVER:
                find_programs(str(present.get("ganesha", "ganesha.nfsd")), "mkfs.xfs")
            for key, value in self._changes(host, role).items():
                if key.endswith("_listen"):
                    address, port = split_address(value)
                    is_own = str(present.get(key)).endswith(f":{port}")
                    remedy = "Give --nvme-listen an address of this host; see `ip addr`."
                    try:
                        network.check_ports(address, [0 if is_own else port])
                    except ConfigError as error:
                        is_given = value == self._nvme_listen
                        raise ConfigError(error.message, remedy) if is_given else error from None
        ports = reachability.service_ports(self._roles, self._nvme_listen)
        reachability.warn_of_firewall(host, ports)

    def store_keys(self, host: Host, trusted: str) -> None:
        for role, private_key in self._new_keys.items():
            key = Key(host_key_name(role, host.record.name), private_key, trusted)
            host.services.write_key(role, key)

    def create_keys(self, host: Host) -> None:
        """For a host with the cluster's secret. The request of another host's token does this."""
        if self._new_keys:
            self.store_keys(host, calls.run(host.cluster.client, prepare_for_keys()))
        for role, public_key in self.new_public_keys().items():
            name = host_key_name(role, host.record.name)
            subject = host_key_subject(role, host.record.name)
            creation = register_key(name, role, public_key, subject=subject, enrol=True)
            calls.run(host.cluster.client, creation)

    def start(self, host: Host) -> None:
        """Returns when the metaservers have answered each service, if systemd is used."""
        for role in self._roles:
            file, changes = self._layout.settings_file(role), self._changes(host, role)
            if not file.exists():
                host.services.write_settings(role, changes)
            elif changes or role in self._new_keys:
                host.note(f"The {role} needs a restart for its new key or settings.")
                host.services.disable(role)
                for key, value in changes.items():
                    set_key(file, key, value)
            host.start(role, partial(_is_ready, self._settings(role)["http_listen"]))

    @cached_property
    def _new_keys(self) -> dict[str, bytes]:
        lacking = (role for role in self._roles if not self._has_working_key(role))
        return {role: secrets.token_bytes(PRIVATE_KEY_BYTES) for role in lacking}

    def _has_working_key(self, role: str) -> bool:
        client, file = read_client_settings(self._layout), self._layout.key_file(role)
        if client is None or not file.exists():
            return False
        with Cluster(client.metaservers, Credential.load(file)) as cluster:
            try:
                calls.run(cluster.client, own_key())
            except UnauthenticatedError:
                return False
        return True

    def _settings(self, role: str) -> dict[str, Any]:
        file = self._layout.settings_file(role)
        return read_toml(file) if file.exists() else {}

    def _changes(self, host: Host, role: str) -> dict[str, Any]:
        """The operator's own values stay, except for the credential and a given address."""
        layout, record, present = self._layout, host.record, self._settings(role)
        keys: dict[str, Any] = {"metaservers": list(host.cluster.metaservers)}
        keys |= network.listen_addresses(record.address, SERVICE_PORTS[role])
        if role == Role.GATEWAY:
            keys["name"] = record.name
        if role == Role.SHARE_SERVER and not present:
            keys["address"] = record.address
            keys["agent_socket"] = str(layout.agent_dir / "agent.sock")
            keys["directory"] = str(layout.share_server_dir)
        keys = {key: value for key, value in keys.items() if not present.get(key)}
        keys["secret_file"] = str(layout.key_file(role))
        if role == Role.GATEWAY and self._nvme_listen:
            keys["nvme_listen"] = self._nvme_listen
        return {key: value for key, value in keys.items() if present.get(key) != value}


def _nvme_address(given: str) -> str:
    text = given.strip().removeprefix("tcp:").removeprefix("//")
    has_port = ":" in text
    with contextlib.suppress(ValueError):
        has_port = not ipaddress.ip_address(text.strip("[]"))
    usual = SERVICE_PORTS[Role.GATEWAY]["nvme_listen"]
    address = numeric_address(parse_address(text if has_port else f"{text}:{usual}"))
    if split_address(address)[1] < 1024:
        raise InvalidError("A gateway needs a port above 1023.", f"The usual one is {usual}.")
    return address


def _check_gateway_name(name: str, present: dict[str, Any]) -> None:
    if len(name) > NAME_CHARACTERS_MAX or not re.fullmatch(r"[A-Za-z0-9][A-Za-z0-9._-]*", name):
        raise InvalidError(
            f"A gateway has the name of its host, and cannot be called {name!r}.",
            f"Join with a --name of up to {NAME_CHARACTERS_MAX} letters, digits, '.', '_' and '-'.",
        )
    if present and (own := str(present.get("name", socket.gethostname()))) != name:
        raise ConflictError(
            f"This host has a gateway that is called {own!r}, and not {name!r} like the host.",
            "Move its exports, and remove it first: curve leave --gateway",
        )


def _is_ready(address: str) -> bool:
    try:
        url = f"http://{parse_address(address)}/readyz"
        return urllib3.request("GET", url, timeout=_ASK_SECONDS, retries=False).status == 200
    except urllib3.exceptions.HTTPError:
        raise UnavailableError(f"It does not answer at {address}.") from None
