"""The images that deploy/examples names, assembled from Debian, conda-forge and PyPI.

PostgreSQL and Spark are the real programs. Their entry points, and the job that Spark runs, are
stand-ins from tests/kubernetes/stand_ins.
"""

from __future__ import annotations

import shutil
import sys
from pathlib import Path

from harness.kubernetes.bed import buildah, images, programs
from harness.kubernetes.bed.cache import cached, file_digest
from harness.kubernetes.bed.commands import run
from harness.kubernetes.bed.oci import Image

_POSTGRES_VERSION = "17"
_SPARK_VERSION = "4.0.1"


def _add_conda_package(root: Path, name: str, package: str) -> Path:
    """Installs a package under /opt/NAME of an image, and returns that directory."""
    installed = programs.conda_environment(name, [package], f"--relocate-prefix=/opt/{name}")
    (root / "opt").mkdir()
    run("cp", "-aT", installed, root / "opt" / name)
    return root / "opt" / name


def _add_user(root: Path, name: str, number: int) -> None:
    (root / "etc").mkdir()
    (root / "etc/passwd").write_text(f"root:x:0:0::/root:\n{name}:x:{number}:{number}::/tmp:\n")
    (root / "etc/group").write_text(f"root:x:0:\n{name}:x:{number}:\n")


def postgres() -> Image:
    entrypoint = images.STAND_INS / "postgres-entrypoint"

    def fill(root: Path) -> None:
        _add_conda_package(root, "postgres", f"postgresql={_POSTGRES_VERSION}")
        _add_user(root, "postgres", 999)
        shutil.copy(entrypoint, root)

    settings = {
        "Env": [f"PATH=/opt/postgres/bin:{buildah.BASE_PATH}"],
        "Entrypoint": [f"/{entrypoint.name}"],
        "Cmd": [],
    }
    name = f"docker.io/library/postgres:{_POSTGRES_VERSION}"
    return images.assembled(name, (name, file_digest(entrypoint)), fill, settings, images.debian())


def spark() -> Image:
    entrypoint = images.STAND_INS / "spark-entrypoint"
    job = images.STAND_INS / "GroupByTest.java"

    def fill(root: Path) -> None:
        java = _add_conda_package(root, "java", "openjdk=17") / "bin"
        _add_user(root, "spark", 185)
        shutil.copy(entrypoint, root)
        home = root / "opt/spark"
        for part in ("bin", "jars"):
            shutil.copytree(_pyspark() / part, home / part)
        classes = home / "examples/classes"
        run(java / "javac", "-proc:none", "-classpath", f"{home}/jars/*", "-d", classes, job)
        jar = home / f"examples/jars/spark-examples_2.13-{_SPARK_VERSION}.jar"
        jar.parent.mkdir()
        run(java / "jar", "--create", "--file", jar, "-C", classes, ".")
        run("chmod", "-R", "a+rx", home)

    # Spark requests a whole CPU for each Pod, which a small machine does not have left.
    requests = (f"-Dspark.kubernetes.{role}.request.cores=100m" for role in ("driver", "executor"))
    settings = {
        "Env": [
            f"PATH=/opt/java/bin:{buildah.BASE_PATH}",
            "SPARK_HOME=/opt/spark",
            "SPARK_SCALA_VERSION=2.13",
            f"SPARK_SUBMIT_OPTS={' '.join(requests)}",
        ],
        "User": "185",
        "WorkingDir": "/tmp",
        "Entrypoint": [f"/{entrypoint.name}"],
        "Cmd": [],
    }
    name = f"docker.io/apache/spark:{_SPARK_VERSION}"
    inputs = (name, file_digest(entrypoint), file_digest(job))
    return images.assembled(name, inputs, fill, settings, images.debian())


def _pyspark() -> Path:
    requirement = f"pyspark=={_SPARK_VERSION}"
    pip = [sys.executable, "-m", "pip", "install", "--no-deps", "--no-compile", requirement]
    return cached("pyspark", requirement, lambda target: run(*pip, "--target", target)) / "pyspark"
