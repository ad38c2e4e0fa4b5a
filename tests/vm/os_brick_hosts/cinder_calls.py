"""The real driver inside Debian's Cinder, called in the order of Cinder's volume manager.

These functions run in Cinder's Python (remote.py). The tests import them by name without having
Cinder, so its imports are in the functions. Owns: the driver, and its SQLite database.
"""

from __future__ import annotations

_cinder = {}


def start(config_file: str) -> None:
    from cinder import objects

    objects.register_all()
    from cinder import context, coordination
    from cinder.common import config
    from cinder.db import migration
    from cinder.volume import configuration, manager

    from curve_cinder.driver import CurveDriver

    config.CONF(["--config-file", config_file], project="cinder")
    migration.db_sync()
    coordination.COORDINATOR.start()
    settings = configuration.Configuration(manager.volume_backend_opts, config_group="curve")
    driver = CurveDriver(configuration=settings)
    admin = context.get_admin_context()
    driver.do_setup(admin)
    _cinder.update(driver=driver, admin=admin, objects=objects)


def _volume(volume_id: str):
    return _cinder["objects"].Volume.get_by_id(_cinder["admin"], volume_id)


def create(size_gib: int) -> str:
    from cinder.volume import volume_types

    volume = _cinder["objects"].Volume(
        _cinder["admin"],
        size=size_gib,
        host="node@curve#default",
        status="available",
        volume_type_id=volume_types.get_default_volume_type()["id"],
    )
    volume.create()
    volume.update(_cinder["driver"].create_volume(volume))
    volume.save()
    return volume.id


def extend(volume_id: str, size_gib: int) -> None:
    _cinder["driver"].extend_volume(_volume(volume_id), size_gib)


def attach(volume_id: str, connector: dict) -> dict:
    """Returns the connection, as it is after its way through Cinder's API."""
    from oslo_serialization import jsonutils

    connection = _cinder["driver"].initialize_connection(_volume(volume_id), connector)
    _cinder["objects"].VolumeAttachment(
        _cinder["admin"], volume_id=volume_id, connector=connector, attach_status="attached"
    ).create()
    return jsonutils.loads(jsonutils.dumps(connection))


def detach(volume_id: str, connector: dict | None) -> None:
    """Without a connector, this is a forced detach of all hosts."""
    from cinder import db

    volume = _volume(volume_id)
    _cinder["driver"].terminate_connection(volume, connector)
    for attachment in volume.volume_attachment:
        if connector in (None, attachment.connector):
            db.attachment_destroy(_cinder["admin"], attachment.id)
