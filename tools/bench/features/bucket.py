"""A place in S3 that a benchmark fills and leaves empty: in the user's bucket, or in a MinIO of its
own. Main thread; may block.
"""

from __future__ import annotations

import os
import secrets
import shutil
import tempfile
from collections import deque
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace

from curve_py.backup.location import Location, parse_location
from curve_py.backup.objects import open_objects
from curve_py.backup.parallel import in_order
from curve_py.backup.s3 import Bucket
from curve_py.base import clock
from curve_py.bench.ending import child_process
from curve_py.errors import ConfigError, InvalidError, UnavailableError
from curve_py.local.ports import free_addresses

_START_SECONDS = 60.0


@contextmanager
def temporary_bucket(url: str) -> Iterator[Bucket]:
    """Yields a new prefix below `url`. Without a URL it starts MinIO, whose credentials replace the
    AWS variables of this process meanwhile.
    """
    if not url:
        with _minio() as bucket:
            yield bucket
        return
    location = parse_location(url)
    if not location.bucket:
        raise InvalidError("The benchmark compares with an upload to S3.", "Give an s3:// URL.")
    path = f"{location.path}/curve-bench-{secrets.token_hex(8)}".lstrip("/")
    bucket = Bucket(replace(location, path=path))
    stored_bytes(bucket)  # fails early if the bucket cannot be used
    try:
        yield bucket
    finally:
        objects = open_objects(str(bucket.location))
        deque(in_order(objects.delete, list(objects.keys(""))), maxlen=0)


def stored_bytes(bucket: Bucket) -> int:
    """The size of all objects below the prefix."""
    with bucket.errors():
        pages = bucket.client.get_paginator("list_objects_v2").paginate(
            Bucket=bucket.location.bucket, Prefix=f"{bucket.location.path}/"
        )
        return sum(each["Size"] for page in pages for each in page.get("Contents", ()))


@contextmanager
def _minio() -> Iterator[Bucket]:
    if not shutil.which("minio"):
        raise ConfigError(
            "There is no program minio in PATH.", "Install MinIO, or give --to s3://BUCKET."
        )
    user, password = "curve-bench", secrets.token_hex(16)
    address, console = free_addresses(2)
    command = ["minio", "server", "--quiet", "--address", address, "--console-address", console]
    settings = {
        "PATH": os.environ.get("PATH", os.defpath),
        "MINIO_ROOT_USER": user,
        "MINIO_ROOT_PASSWORD": password,
        "MINIO_UPDATE": "off",
        "MINIO_BROWSER": "off",
    }
    with (
        tempfile.TemporaryDirectory(prefix="curve-bench-") as home,
        child_process([*command, f"{home}/data"], env=settings | {"HOME": home}) as server,
        _credentials(user, password),
    ):
        bucket = Bucket(Location("bench", "backups", f"http://{address}", "us-east-1"))
        for _ in clock.attempts(_START_SECONDS, 0.1):
            if (is_up := _create(bucket)) or server.poll() is not None:
                break
        if not is_up:
            server.kill()
            said = " ".join("".join(server.communicate()).split())
            raise UnavailableError(f"MinIO did not start: {said}", "Give --to s3://BUCKET.")
        yield bucket


def _create(bucket: Bucket) -> bool:
    try:
        with bucket.errors():
            bucket.client.create_bucket(Bucket=bucket.location.bucket)
    except UnavailableError:
        return False
    return True


@contextmanager
def _credentials(user: str, password: str) -> Iterator[None]:
    before = {name: os.environ.pop(name) for name in list(os.environ) if name.startswith("AWS_")}
    ours = {
        "AWS_ACCESS_KEY_ID": user,
        "AWS_SECRET_ACCESS_KEY": password,
        "AWS_CONFIG_FILE": os.devnull,
        "AWS_EC2_METADATA_DISABLED": "true",
    }
    os.environ.update(ours)
    try:
        yield
    finally:
        for name in ours:
            del os.environ[name]
        os.environ.update(before)
