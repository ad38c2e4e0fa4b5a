"""driver_calls.py CONFIG: calls the driver with Cinder's real objects, and kills it when asked.

Each line of the input is a JSON array of a Python expression and a number. A child process
evaluates the expression, and is killed once that many `curve` commands have returned; 0 is never.
Each line of the output has `result`, `error` or `killed`.
"""

import dataclasses
import itertools
import json
import os
import signal
import sys
import traceback

from cinder import objects

objects.register_all()

from cinder import context, coordination, rpc  # noqa: E402
from cinder.common import config  # noqa: E402
from cinder.db import api as db  # noqa: E402
from cinder.db import migration  # noqa: E402
from cinder.interface import util  # noqa: E402
from cinder.volume import group_types, qos_specs, volume_types  # noqa: E402
from cinder.volume.manager import VolumeManager  # noqa: E402

from curve_cinder.command import Command  # noqa: E402

config.CONF([f"--config-file={sys.argv[1]}"], project="cinder")
migration.db_sync()
rpc.init(config.CONF)
coordination.COORDINATOR.start()
admin = context.get_admin_context()
manager = VolumeManager(host="cloud@curve", service_name="curve")
driver = manager.driver
driver.do_setup(admin)
driver.check_for_setup_error()
driver.set_initialized()
OWNER = {"project_id": "tests", "user_id": "tests"}


def volume(volume_id):
    return objects.Volume.get_by_id(admin, volume_id)


def snapshot(snapshot_id):
    return objects.Snapshot.get_by_id(admin, snapshot_id)


def group(group_id):
    return objects.Group.get_by_id(admin, group_id)


def new_type(name, **specs):
    type_id = volume_types.create(admin, name)["id"]
    if specs:
        qos_specs.associate_qos_with_type(admin, qos_specs.create(admin, name, specs).id, type_id)
    return type_id


def new_volume(**fields):
    usual = {"size": 1, "host": "cloud@curve#default", "status": "available", **OWNER}
    usual["volume_type_id"] = volume_types.get_default_volume_type()["id"]
    return db.volume_create(admin, usual | fields)["id"]


def new_snapshot(volume_id):
    fields = {"volume_id": volume_id, "volume_type_id": volume(volume_id).volume_type_id}
    return db.snapshot_create(admin, fields | OWNER)["id"]


def new_attachment(volume_id, connector):
    fields = {"volume_id": volume_id, "attach_status": "attached", "connector": connector}
    objects.VolumeAttachment(admin, **fields).create()


def attach(volume_id, connector):
    """Goes through the volume manager, as Cinder's API does. Returns the attachment's id."""
    attachment = objects.VolumeAttachment(admin, volume_id=volume_id, attach_status="reserved")
    attachment.create()
    manager.attachment_update(admin, volume(volume_id), connector, attachment.id)
    return attachment.id


def impatient(seconds):
    curve = dataclasses.replace(driver._curve, seconds=seconds)
    driver._volumes = dataclasses.replace(driver._volumes, curve=curve)
    return driver


def with_key(key_file):
    config.CONF.set_override("curve_key_file", key_file, "curve")
    driver.do_setup(admin)
    return driver


def new_consistent_group():
    kind = group_types.create(admin, "one", {"consistent_group_snapshot_enabled": "<is> True"})
    return db.group_create(admin, {"group_type_id": kind["id"], **OWNER})["id"]


def interfaces():
    """The names of Cinder's interfaces that its own check finds the driver to have."""
    from cinder import interface
    from cinder.interface import (
        volume_driver,
        volume_manageable_driver,
        volume_snapshot_revert,
        volume_snapshotmanagement_driver,
    )

    [registered] = [each for each in interface._volume_register if each.__name__ == "CurveDriver"]
    wanted = (
        volume_driver.VolumeDriverCore,
        volume_manageable_driver.VolumeListManageableDriver,
        volume_snapshot_revert.VolumeSnapshotRevertDriver,
        volume_snapshotmanagement_driver.VolumeSnapshotManagementDriver,
    )
    return {each.__name__: issubclass(util.DriverInfo(registered).cls, each) for each in wanted}


def die_after(command_count):
    run, numbers = Command.run, itertools.count(1)

    def run_and_count(*arguments, **options):
        try:
            return run(*arguments, **options)
        finally:
            if next(numbers) == command_count:
                os.kill(os.getpid(), signal.SIGKILL)

    Command.run = run_and_count


for line in sys.stdin:
    expression, command_count = json.loads(line)
    if not (pid := os.fork()):
        die_after(command_count)
        try:
            answer = {"result": eval(expression)}
        except Exception as error:
            traceback.print_exc()
            answer = {"error": f"{type(error).__name__}: {error}"}
        print(json.dumps(answer, default=str), flush=True)
        os._exit(0)
    if os.waitpid(pid, 0)[1]:
        print(json.dumps({"killed": True}), flush=True)
