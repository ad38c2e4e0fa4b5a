"""cinder_server.py CONFIG: Cinder's API, scheduler and volume services in one process.

They exchange their messages in memory, so the tests need no broker.
"""

import eventlet

eventlet.monkey_patch()

import sys  # noqa: E402
import threading  # noqa: E402

from cinder import objects  # noqa: E402

objects.register_all()

from cinder import coordination, rpc, service  # noqa: E402
from cinder.common import config  # noqa: E402
from cinder.db import migration  # noqa: E402
from oslo_log import log  # noqa: E402

config.CONF([f"--config-file={sys.argv[1]}"], project="cinder")
log.setup(config.CONF, "cinder")
migration.db_sync()
rpc.init(config.CONF)
coordination.COORDINATOR.start()
service.Service.create(binary="cinder-scheduler").start()
for backend in config.CONF.enabled_backends:
    host = f"{config.CONF.host}@{backend}"
    service.Service.create(host=host, service_name=backend, binary="cinder-volume").start()
service.WSGIService("osapi_volume").start()
threading.Event().wait()
