"""A worker as the private child of a metaserver (metaserver/adapters/child_worker.py)."""

from __future__ import annotations

import contextlib
import json
import os
import signal
import sys
import threading
from pathlib import Path

from curve_py.programs.worker.process import prepare

IDLE_SECONDS = 600.0


def main() -> None:
    prepare()
    settings = json.loads(sys.stdin.readline())
    threading.Thread(target=_exit_with_parent, daemon=True).start()
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    with contextlib.suppress(OSError):  # if memory runs out, this process goes before its parent
        Path("/proc/self/oom_score_adj").write_text("1000")
    from curve_py.access.credential import Credential
    from curve_py.access.encoding import decode
    from curve_py.client import Cluster
    from curve_py.errors import ConfigError
    from curve_py.programs.worker.worker import Worker
    from curve_py.service.structured_log import set_up_logging

    set_up_logging("worker", "INFO")
    credential = Credential(decode(settings["credential"], "The metaserver's credential"))
    with contextlib.suppress(ConfigError):  # only with the file does it follow a rotation
        credential = Credential.load_for_server(Path(settings["secret_file"]))
    cluster = Cluster(settings["metaservers"], credential)
    cluster.reports_failed_detach = False
    Worker(cluster).run(threading.Event(), IDLE_SECONDS)
    os._exit(0)


def _exit_with_parent() -> None:
    os.read(sys.stdin.fileno(), 1)
    os._exit(0)


if __name__ == "__main__":
    main()
