"""keystone_server.py CONFIG HOST:PORT PASSWORD: sets a new Keystone up, and serves it."""

import os
import sys
from wsgiref.simple_server import make_server

from keystone.cmd import cli
from keystone.server import wsgi

config, address, password = sys.argv[1:]
url = f"http://{address}/v3"
owner = [f"--keystone-user={os.getuid()}", f"--keystone-group={os.getgid()}"]
for step in (
    ["db_sync"],
    ["fernet_setup", *owner],
    [
        *("bootstrap", f"--bootstrap-password={password}", "--bootstrap-region-id=one"),
        *(f"--bootstrap-{kind}-url={url}" for kind in ("public", "internal", "admin")),
    ],
):
    if not (pid := os.fork()):  # a process can read its command line only once
        cli.main(["keystone-manage", f"--config-file={config}", *step])
        os._exit(0)
    if os.waitpid(pid, 0)[1]:
        sys.exit(f"keystone-manage {step[0]} has failed")

sys.argv[1:] = [f"--config-file={config}"]
host, port = address.split(":")
make_server(host, int(port), wsgi.initialize_public_application()).serve_forever()
