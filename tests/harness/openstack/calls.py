"""Calls the driver inside a real Cinder's Python, through programs/driver_calls.py."""

import contextlib
import json
import select
import subprocess

from harness.openstack import installations
from harness.openstack.cloud import end_group

_CALL_SECONDS = 280


class Calls:
    def __init__(self, process, log):
        self._process, self._log = process, log

    def attempt(self, expression, killed_after=0):
        print(json.dumps([expression, killed_after]), file=self._process.stdin, flush=True)
        is_ready = select.select([self._process.stdout], [], [], _CALL_SECONDS)[0]
        line = is_ready and self._process.stdout.readline()
        assert line, self._log.read_text()[-4000:]
        return json.loads(line)

    def __call__(self, expression):
        answer = self.attempt(expression)
        assert "result" in answer, self._log.read_text()[-4000:]
        return answer["result"]

    def error(self, expression):
        return self.attempt(expression)["error"]


@contextlib.contextmanager
def running_calls(python, directory, site):
    sections = installations.cinder_sections(directory, site)
    config, log = installations.write_config(directory / "cinder.conf", sections), directory / "log"
    with (
        log.open("w") as errors,
        subprocess.Popen(
            [python, installations.PROGRAMS / "driver_calls.py", config],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=errors,
            text=True,
            cwd=directory,
            env=installations.environment(python, directory),
            start_new_session=True,
        ) as process,
    ):
        try:
            yield Calls(process, log)
        finally:
            end_group(process)
