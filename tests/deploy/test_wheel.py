"""The files that the image copies give a wheel, which runs a volume and the benchmark.

The image itself is not built here, because its base would have to come from a registry.
"""

from __future__ import annotations

import importlib.metadata
import json
import os
import re
import signal
import subprocess
import sys
import sysconfig
import tempfile
import venv
from pathlib import Path

import httpx
import pytest
from harness.cluster import processes_of
from harness.paths import ROOT
from packaging.requirements import Requirement

# The build takes some minutes unless ccache has the objects.
pytestmark = pytest.mark.timeout(1800)

PIP = [sys.executable, "-m", "pip", "--quiet", "--disable-pip-version-check"]
USE_A_VOLUME = """
import sys, curve_py.client
assert curve_py.client.__file__.startswith(sys.prefix), curve_py.client.__file__
with curve_py.client.Cluster.connect() as cluster, cluster.volumes().open("v") as volume:
    volume.write(4096, b"wheel".ljust(4096))
    print(volume.read(4096, 4096).decode().strip())
"""
SUITE = """
#: volume 16MiB
#: runs 1
#: seconds 1
[tiny]
rw=randrw
bs=4k
iodepth=4
"""


def build_wheel(directory):
    recipe = (ROOT / "deploy/image/Dockerfile").read_text()
    names = " ".join(re.findall(r"(?m)^COPY ([^-].*) \S+$", recipe)).split()
    subprocess.run(["cp", "-r", "--parents", *names, directory], cwd=ROOT, check=True)
    # The options are those of install_package in tools/lib.sh, so that ccache serves both builds.
    settings = ("build-dir=build-package", "cmake.define.CURVE_WERROR=ON")
    options = [f"--config-settings={setting}" for setting in settings]
    command = [*PIP, "wheel", "--no-deps", "--no-build-isolation", *options, "."]
    subprocess.run(command, cwd=directory, env={"CC": "gcc", "CXX": "g++"} | os.environ, check=True)
    [wheel] = directory.glob("curve-*.whl")
    return wheel


def link_dependencies(package, site_packages):
    """Links what `package` requires from the tests' environment, so that the test needs no network.
    A package that Curve imports without declaring it stays missing.
    """
    for requirement in map(Requirement, package.requires or ()):
        if requirement.marker and not requirement.marker.evaluate({"extra": ""}):
            continue
        distribution = importlib.metadata.distribution(requirement.name)
        for top in {file.parts[0] for file in distribution.files} - {"..", "__pycache__"}:
            if not (site_packages / top).exists():
                (site_packages / top).symlink_to(distribution.locate_file(top))
        link_dependencies(distribution, site_packages)


class Installation:
    """Runs its programs as a user would who has never seen the checkout."""

    def __init__(self, home):
        self.home = home
        self.environment = {
            "HOME": str(home),
            "PATH": f"{home}/venv/bin:/usr/sbin:/usr/bin:/sbin:/bin",
            "CURVE_DIR": str(home / "cluster"),
            # The clusters of parallel tests agree on their ports in this directory.
            "XDG_RUNTIME_DIR": os.environ.get("XDG_RUNTIME_DIR") or tempfile.gettempdir(),
        }

    def run(self, *command, code=0):
        done = subprocess.run(
            command,
            cwd=self.home,
            env=self.environment,
            capture_output=True,
            text=True,
            check=False,
        )
        assert done.returncode == code, done.stderr
        return done

    def bench(self, suite, *options, code=0):
        (self.home / "tiny.fio").write_text(suite)
        command = ["curve", "bench", "run", "tiny.fio", "--dir", "cluster", "--no-drain"]
        return self.run(*command, *options, code=code)


@pytest.fixture(scope="module")
def installed(module_directory):
    """With a running cluster."""
    home = module_directory("wheel")
    wheel = build_wheel(module_directory("image-files"))
    venv.create(home / "venv", symlinks=True)
    site_packages = sysconfig.get_path("purelib", "venv", {"base": home / "venv"})
    [package] = importlib.metadata.distributions(path=[str(wheel)])
    link_dependencies(package, Path(site_packages))
    command = [*PIP, "--python", home / "venv/bin/python", "install", "--no-index", wheel]
    subprocess.run(command, check=True)
    installation = Installation(home)
    try:
        small = ["--metaservers", "1", "--chunkservers", "1", "--store-size", "128MiB"]
        installation.run("curve", "up", *small)
        yield installation
        installation.run("curve", "down", "--delete")
    finally:
        for pid in processes_of(home):
            os.kill(pid, signal.SIGKILL)


@pytest.mark.parametrize("name", ["alerts.yaml", "grafana-dashboard.json"])
def test_it_has_the_monitoring_files_of_the_chart(installed, name):
    in_chart = (ROOT / "deploy/helm/curve/files" / name).read_text()
    assert (installed.home / "venv/share/curve" / name).read_text() == in_chart


def test_a_volume_is_written_and_read(installed):
    installed.run("curve", "volume", "create", "v", "1GiB")
    assert installed.run("python", "-c", USE_A_VOLUME).stdout == "wheel\n"


def test_every_file_of_the_dashboard_is_served(installed):
    [address] = json.loads(installed.run("curve", "dashboard", "--json").stdout)["addresses"]
    source = ROOT / "metaserver/entrypoints/dashboard"
    with httpx.Client(base_url=address, trust_env=False, timeout=120) as http:
        assert "/app.js" in http.get("/").text
        for file in filter(Path.is_file, source.rglob("*")):
            assert http.get(f"/assets/{file.relative_to(source)}").content == file.read_bytes()


def test_the_suites_are_installed(installed):
    assert "burst" in installed.run("curve", "bench", "run", "--list").stdout


@pytest.mark.parametrize(("path", "jobs"), [("nbd", 1), ("device", 2)])
def test_the_benchmark_runs_with_the_fio_of_the_distribution(installed, path, jobs):
    done = installed.bench(f"{SUITE}numjobs={jobs}\n", "--json", "a.json", "--html", "a.html")
    assert f"(path: {path})" in done.stdout
    assert f"(path: {path})" in (installed.home / "a.html").read_text()
    report = json.loads((installed.home / "a.json").read_text())
    [result] = report["results"]
    assert report["path"] == result["options"]["path"] == path
    assert result["median"]["iops"] > 0
    assert result["median"]["chunkserver_cpu_us_per_io"] > 0
    assert result["median"]["export_cpu_us_per_io"] > 0
    assert "bench" not in installed.run("curve", "volume", "list").stdout
    left = json.loads(installed.run("curve", "volume", "attachments", "--json").stdout)
    assert left["attachments"] == left["devices"] == []


def test_a_missing_engine_is_refused_with_the_other_paths(installed):
    assert "--through nbd or device" in installed.bench(SUITE, "--through", "engine", code=1).stderr
