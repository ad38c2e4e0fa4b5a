"""Debian's Keystone and Cinder with the driver, and a client of Cinder's API."""

import contextlib
import os
import secrets
import signal
import subprocess

import httpx

from curve_py.local.ports import free_addresses
from harness.openstack import installations
from harness.openstack.installations import DEBIAN, PROGRAMS, write_config
from harness.wait import eventually

_START_SECONDS = 400


class Cloud:
    def __init__(self, stack, directory, site):
        self.directory, self._stack, self._processes = directory, stack, {}
        self.python = installations.debian_python()
        self.environment = installations.environment(self.python, directory)
        self.password = secrets.token_hex(8)
        keystone, cinder = free_addresses(2)
        self.identity_url = f"http://{keystone}/v3"
        self._start("keystone", self._keystone_config(), keystone, self.password)
        self._start("cinder", self._cinder_config(cinder, site))
        self.http = stack.enter_context(httpx.Client(timeout=180, trust_env=False))
        self._await("keystone", self._log_in)
        self._register(f"http://{cinder}/v3")
        self._await("cinder", lambda: self.call("GET", "scheduler-stats/get_pools")["pools"])

    def _keystone_config(self):
        keys = {"key_repository": self.directory / "keys"}
        sections = {
            "DEFAULT": {"use_stderr": True},
            "database": installations.new_database(self.directory / "keystone.db"),
            "identity": {"password_hash_rounds": 4},
            "cache": {"enabled": True, "backend": "dogpile.cache.memory"},
            "token": {"expiration": 86400},
            **dict.fromkeys(("fernet_tokens", "fernet_receipts", "credential"), keys),
        }
        return write_config(self.directory / "keystone.conf", sections)

    def _cinder_config(self, address, site):
        sections = installations.cinder_sections(self.directory, site)
        host, port = address.split(":")
        sections["DEFAULT"] |= {
            "use_stderr": True,
            "default_log_levels": "oslo_messaging=ERROR,cinder=WARN,eventlet=WARN",
            "osapi_volume_listen": host,
            "osapi_volume_listen_port": port,
            "api_paste_config": DEBIAN / "usr/share/cinder-common/api-paste.ini",
            "resource_query_filters_file": DEBIAN / "etc/cinder/resource_filters.json",
            "scheduler_driver_init_wait_time": 1,
            "service_down_time": 86400,  # in one process, only the last service reports
            "quota_volumes": -1,
            "quota_snapshots": -1,
        }
        # Tempest retypes between two backends.
        sections["DEFAULT"]["enabled_backends"] = "curve,second"
        sections["second"] = {
            "volume_backend_name": "second",
            "curve_pools": "fast",
        } | site.backend()
        sections["keystone_authtoken"] = {
            "auth_type": "password",
            "auth_url": self.identity_url,
            "www_authenticate_uri": self.identity_url,
            **dict.fromkeys(("username", "project_name"), "admin"),
            **dict.fromkeys(("user_domain_id", "project_domain_id"), "default"),
            "password": self.password,
            "service_token_roles": "admin",
        }
        return write_config(self.directory / "cinder.conf", sections)

    def _start(self, name, *arguments):
        with open(self.directory / f"{name}.log", "w") as log:
            process = subprocess.Popen(
                [self.python, PROGRAMS / f"{name}_server.py", *arguments],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                cwd=self.directory,
                env=self.environment,
                start_new_session=True,
            )
        self._processes[name] = process
        self._stack.callback(end_group, process)

    def _await(self, name, probe):
        def probe_while_running():
            assert self._processes[name].poll() is None, self.log(name)
            return probe()

        eventually(
            probe_while_running,
            seconds=_START_SECONDS,
            pause_seconds=1,
            retry_on=httpx.TransportError,
            explain=lambda: self.log(name),
        )

    def log(self, name):
        return (self.directory / f"{name}.log").read_text()[-6000:]

    def _log_in(self):
        admin = {"name": "admin", "domain": {"id": "default"}}
        password = {"user": {**admin, "password": self.password}}
        auth = {"identity": {"methods": ["password"], "password": password}}
        body = {"auth": {**auth, "scope": {"project": admin}}}
        answer = self.http.post(f"{self.identity_url}/auth/tokens", json=body).raise_for_status()
        token = answer.headers["X-Subject-Token"]
        # Cinder lets only a service, such as Nova, delete the attachment of an instance.
        self.http.headers.update({"X-Auth-Token": token, "X-Service-Token": token})
        self._project_id = answer.json()["token"]["project"]["id"]
        return True

    def _register(self, url):
        def post(kind, **fields):
            answer = self.http.post(f"{self.identity_url}/{kind}s", json={kind: fields})
            return answer.raise_for_status().json()[kind]["id"]

        service = {"service_id": post("service", type="volumev3", name="cinder")}
        post(
            "endpoint", interface="public", region_id="one", url=f"{url}/$(project_id)s", **service
        )
        self._volume_url = f"{url}/{self._project_id}"

    def request(self, method, path, body=None):
        version = {"OpenStack-API-Version": "volume 3.70"}
        return self.http.request(method, f"{self._volume_url}/{path}", json=body, headers=version)

    def call(self, method, path, body=None):
        answer = self.request(method, path, body)
        assert answer.is_success, f"{answer.text}\n{self.log('cinder')}"
        return answer.json() if answer.content else None


def end_group(process):
    with contextlib.suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGKILL)
    process.wait(60)


@contextlib.contextmanager
def running_cloud(directory, site):
    with contextlib.ExitStack() as stack:
        yield Cloud(stack, directory, site)
