"""The calls that Nova makes to os-brick.

These functions run in the guest, in a Python that has os-brick (remote.py). The tests import them
by name without having it, so its imports are in the functions.
"""

from __future__ import annotations


def start(address: str) -> dict:
    """Returns the host's connector."""
    import os_brick.privileged
    from os_brick.initiator import connector
    from oslo_config import cfg

    cfg.CONF([])
    cfg.CONF.set_override("lock_path", "/var/tmp", "oslo_concurrency")
    os_brick.setup(cfg.CONF)
    os_brick.privileged.default.set_client_mode(False)  # this process is root already
    return connector.get_connector_properties(None, address, True, False)


def _connector(connection: dict):
    from os_brick.initiator import connector

    return connector.InitiatorConnector.factory(
        connection["driver_volume_type"], None, use_multipath=True
    )


def connect(connection: dict) -> str:
    """Returns the path of the device."""
    return _connector(connection).connect_volume(connection["data"])["path"]


def extend(connection: dict) -> int:
    return _connector(connection).extend_volume(connection["data"])


def disconnect(connection: dict, *, force: bool = False) -> None:
    _connector(connection).disconnect_volume(connection["data"], None, force=force)
