"""Hosts below --root, with real services on loopback addresses."""

from __future__ import annotations

import json
import secrets
import subprocess

from harness.wait import eventually

from curve_py.access.credential import Credential
from curve_py.client.discovery.host_layout import Layout
from curve_py.local.processes import clean_environment, console_script


class Machine:
    """A root directory with a loopback address of its own, and the supervisor of its services."""

    def __init__(self, root):
        self.layout = Layout(root)
        self.address = "127." + ".".join(str(2 + secrets.randbelow(250)) for _ in range(3))
        self._environment = {
            **clean_environment(),
            "CURVE_ROOT": str(root),
            "XDG_STATE_HOME": str(root / "home"),
        }
        self._running = {}

    def curve(self, *words, stdin="", code=0):
        command = [console_script("curve"), *map(str, words), "--json"]
        done = subprocess.run(
            command, input=stdin, env=self._environment, capture_output=True, text=True
        )
        assert done.returncode == code, done.stderr
        return json.loads(done.stdout)

    def set_up(self, *words, stdin=""):
        own = ["--address", self.address, "--name", self.layout.root.name]
        result = self.curve(*words, *own, stdin=stdin)
        for service in result["services"]:
            if service["name"] not in (*self._running, "agent"):
                self.start(service["name"], service["command"])
        return result

    def start(self, name, command):
        self._running[name] = subprocess.Popen(command, env=self._environment)

    def restart(self, *names):
        for name in names or list(self._running):
            process = self._running[name]
            process.terminate()
            process.wait()
            self.start(name, process.args)

    def refusal(self, *words):
        error = self.curve(*words, code=1)["error"]
        return f"{error['message']} {error['remedy']}"

    def held(self):
        return Credential.load(self.layout.secret_file).held()

    def wait_for_stores(self, count):
        def stores():
            listed = self.curve("chunkserver", "list")["chunkservers"]
            return [store for store in listed if store["life"] != "removed"]

        return eventually(
            stores,
            holds=lambda found: [store["state"] for store in found] == ["up"] * count,
            pause_seconds=0.5,
        )

    def stop(self, *names):
        for process in map(self._running.pop, names or list(self._running)):
            process.kill()
            process.wait()
