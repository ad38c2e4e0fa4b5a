"""Runs, probes and restarts one container. Thread: that of its Pod.

Whatever image it names, its root has this machine's /usr and the tests' Python environment, both
read-only. It runs as root, as the first process of its own PID namespace.
"""

from __future__ import annotations

import contextlib
import http.client
import os
import re
import subprocess
import sys
import sysconfig
import time
from pathlib import Path

from harness.kubernetes.small.api import PORT, timestamp
from harness.kubernetes.small.sandbox import DEVICES, PATH, ROUTER, Process
from harness.kubernetes.small.volumes import field_of

# The packages may be links to a checkout. Only directories can be mounted.
_LINKS = [p.resolve() for p in Path(sysconfig.get_path("purelib")).iterdir() if p.is_symlink()]
_LINKED = {p if p.is_dir() else p.parent for p in _LINKS}
_IMAGE = {
    "/usr",
    "/bin",
    "/sbin",
    "/lib",
    "/lib64",
    "/etc/alternatives",
    sys.prefix,
    sys.base_prefix,
    *(str(p) for p in _LINKED if p.parent not in _LINKED),
}
_BACK_OFF_SECONDS_MAX = 20
_ENTER_ROOT = f"""
mount -t tmpfs -o mode=755 none /run/root; cd /run/root; mkdir old tmp
cp -a {DEVICES} "$1/etc" .; touch ".$2"; mount --all --fstab "$1/fstab"
hostname -F etc/hostname; pivot_root . old; umount --lazy /old; cd "$3"; shift 3; exec "$@"
"""


class Container:
    """With `is_real` false, it only reports that it runs, or that it has completed."""

    def __init__(self, pod, spec, *, is_real, restart_policy):
        self.name, self.process = spec["name"], None
        self.status = {
            "name": self.name,
            "image": spec["image"],
            "restartCount": 0,
            "started": False,
            "ready": False,
            "state": {"waiting": {"reason": "ContainerCreating"}},
        }
        self._pod, self._spec, self._is_real, self._policy = pod, spec, is_real, restart_policy
        self._directory = pod.directory / "containers" / self.name
        self._environment = {}
        self._due = 0.0  # when to probe or to restart

    @property
    def final_code(self):
        """None unless it has exited and will not restart."""
        return self.status["state"].get("terminated", {}).get("exitCode")

    def tend(self):
        if self.process and (code := self.process.exit_code()) is not None:
            self.ended(code)
        elif self.final_code is None and time.monotonic() >= self._due:
            if "waiting" in self.status["state"]:
                self._start()
            self._probe()

    def ended(self, code, *, is_final=False):
        if self.process:
            self.process.kill()
            self.process = None
        state = {
            "terminated": {
                **self.status["state"].get("running", {}),
                "exitCode": code,
                "reason": "Error" if code else "Completed",
                "message": self._last_words(code),
                "finishedAt": timestamp(),
            }
        }
        self.status |= {"state": state, "started": False, "ready": False}
        if not is_final and (self._policy == "Always" or (code and self._policy == "OnFailure")):
            self.status |= {
                "lastState": state,
                "state": {"waiting": {"reason": "CrashLoopBackOff"}},
            }
            pause = min(2 ** self.status["restartCount"], _BACK_OFF_SECONDS_MAX)
            self._due = time.monotonic() + pause

    def execute(self, command, stdin="", seconds=200):
        assert self.process, f"the container {self.name} does not really run"
        enter = ["nsenter", f"--target={self.process.pid}", "--mount", "--net", "--pid", "--uts"]
        return subprocess.run(
            [*enter, *command],
            env=self._environment,
            input=stdin,
            capture_output=True,
            text=True,
            timeout=seconds,
        )

    def _last_words(self, code):
        if not (path := self._directory / "message").exists():
            return ""
        message = path.read_text(errors="replace")[-4096:]
        if code and not message and self._spec["terminationMessagePolicy"] != "File":
            return self._pod.log.read_text(errors="replace")[-2048:]
        return message

    def _start(self):
        if self._is_real:
            spec = self._spec
            self._prepare_root()
            self._prepare_environment()
            self._pod.note(f"starting {self.name}")
            places = [self._directory, spec["terminationMessagePath"], spec.get("workingDir", "/")]
            command = map(self._expand, spec["command"] + spec.get("args", []))
            self.process = Process(
                [*self._pod.host.prefix, "unshare", "--mount", "--uts", "--pid", "--fork"],
                [
                    "sh",
                    "-ec",
                    _ENTER_ROOT,
                    "sh",
                    *places,
                    *self._pod.machine.command_prefix,
                    *command,
                ],
                self._pod.log,
                self._environment,
            )
        self.status["restartCount"] += "lastState" in self.status
        self.status["state"] = {"running": {"startedAt": timestamp()}}

    def _prepare_root(self):
        pod = self._pod
        hostname = pod.machine.name if pod.object["spec"].get("hostNetwork") else pod.name[:63]
        hosts = [f"127.0.0.1 localhost\n{pod.host.address} {hostname}"]
        for service in pod.services():
            name = "{name}.{namespace}.svc".format(**service["metadata"])
            hosts.append(f"{service['spec']['clusterIP']} {name}")
        binds = [(path, path, "ro") for path in sorted(_IMAGE) if os.path.exists(path)]
        for mount in sorted(self._spec.get("volumeMounts", ()), key=lambda each: each["mountPath"]):
            if mount["mountPath"] != "/dev":
                source = pod.volumes.paths[mount["name"]] / mount.get("subPath", "")
                binds.append((source, mount["mountPath"], "ro" if mount.get("readOnly") else "rw"))
        binds.append((self._directory / "message", self._spec["terminationMessagePath"], "rw"))
        mounts = [f"{source} /run/root{target} none bind,{mode}" for source, target, mode in binds]
        mounts += ["proc /run/root/proc proc rw", "sysfs /run/root/sys sysfs ro"]
        files = {
            "etc/hostname": [hostname],
            "etc/hosts": hosts,
            "etc/passwd": ["root:x:0:0::/tmp:/bin/sh"],
            "fstab": [f"{mount},X-mount.mkdir" for mount in mounts],
            "message": [],
        }
        (self._directory / "etc").mkdir(parents=True, exist_ok=True)
        for name, lines in files.items():
            (self._directory / name).write_text("".join(f"{line}\n" for line in lines))

    def _prepare_environment(self):
        self._environment = {
            "PATH": PATH,
            "AWS_EC2_METADATA_DISABLED": "true",
            "KUBERNETES_SERVICE_HOST": ROUTER,
            "KUBERNETES_SERVICE_PORT": str(PORT),
            **self._pod.machine.runtime.environment.get(self.name, {}),
        }
        for variable in self._spec.get("env", ()):
            match variable.get("valueFrom"):
                case None:
                    value = self._expand(variable.get("value", ""))
                case {"fieldRef": reference}:
                    value = field_of(self._pod.object, reference)
                case _:
                    raise NotImplementedError(f"the small bed cannot set {variable}")
            self._environment[variable["name"]] = value

    def _expand(self, text):
        return re.sub(r"\$\((\w+)\)", lambda found: self._environment.get(found[1], found[0]), text)

    def _probe(self):
        started = self.status["started"] or self._passes("startupProbe")
        ready = started and self._passes("readinessProbe")
        self.status |= {"started": started, "ready": ready}
        self._due = time.monotonic() + (5 if ready else 1)

    def _passes(self, kind):
        if not self._is_real or not (probe := self._spec.get(kind)):
            return True
        with contextlib.suppress(OSError, http.client.HTTPException, subprocess.TimeoutExpired):
            if "exec" in probe:
                return self.execute(probe["exec"]["command"], seconds=10).returncode == 0
            target = probe.get("httpGet") or probe["tcpSocket"]
            ports = {
                each.get("name"): each["containerPort"] for each in self._spec.get("ports", ())
            }
            address = self._pod.host.address, ports.get(target["port"], target["port"])
            with contextlib.closing(http.client.HTTPConnection(*address)) as connection:
                connection.sock = self._pod.machine.sandbox.connect(address, 10)
                if "tcpSocket" in probe:
                    return True
                connection.request("GET", target["path"])
                return connection.getresponse().status < 400
        return False
