"""Gets the two versions of Cinder, and writes what both need to start."""

import contextlib
import fcntl
import os
import sqlite3
import subprocess
import sys
from pathlib import Path

import pytest

from harness.openstack.site import DRIVER
from harness.paths import BUILD, ROOT

PROGRAMS = Path(__file__).with_name("programs")
DEBIAN = BUILD / "openstack"
_INSTALL_SECONDS = 1200


def debian_python():
    """It has Debian 12's Cinder, Keystone and Tempest."""
    if "VERSION_CODENAME=bookworm" not in Path("/etc/os-release").read_text():
        pytest.skip("OpenStack's packages are fetched only on Debian 12")
    BUILD.mkdir(exist_ok=True)
    with open(BUILD / "openstack.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        _run(ROOT / "tools/fetch-openstack", DEBIAN)
    return DEBIAN / "python"


def newest_python():
    """It has the Cinder that pip chooses today, and the driver's wheel."""
    python = BUILD / "cinder-newest/bin/python"
    if not python.exists():
        _run(sys.executable, "-m", "venv", python.parents[1])
    _run(python, "-m", "pip", "install", "--quiet", "--no-compile", "--upgrade", "cinder", DRIVER)
    return python


def _run(*command):
    subprocess.run(command, check=True, timeout=_INSTALL_SECONDS)


def environment(python, directory):
    """Without proxies and OpenStack's own variables, nothing can lead away from loopback."""
    variables = {"PATH": os.environ["PATH"], "HOME": str(directory), "LANG": "C.UTF-8"}
    variables["CURVE_TEST_RUN"] = os.environ.get("CURVE_TEST_RUN", "")
    if python.is_relative_to(DEBIAN):
        variables["PYTHONPATH"] = str(DRIVER)
    return variables


def write_config(file, sections):
    lines = []
    for name, settings in sections.items():
        lines += [f"[{name}]", *(f"{key} = {value}" for key, value in settings.items())]
    file.write_text("\n".join(lines) + "\n")
    return file


def new_database(file):
    """Returns its section. With a write-ahead log, a reader does not lock a writer out."""
    with contextlib.closing(sqlite3.connect(file)) as database:
        database.execute("PRAGMA journal_mode=WAL")
    return {"connection": f"sqlite:///{file}", "sqlite_synchronous": False}


def cinder_sections(directory, site):
    return {
        "DEFAULT": {
            "host": "cloud",
            "my_ip": "127.0.0.1",
            "state_path": directory,
            "transport_url": "fake:/",
            "enabled_backends": "curve",
        },
        "database": new_database(directory / "cinder.db"),
        "oslo_concurrency": {"lock_path": directory},
        "curve": site.backend(),
    }
