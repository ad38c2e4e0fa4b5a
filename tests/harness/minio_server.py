"""A real S3 server on loopback. conftest.py offers it as the fixture `minio`."""

from __future__ import annotations

import os
import secrets
import subprocess
from pathlib import Path

import boto3
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError

from curve_py.local.ports import free_addresses
from harness.paths import ROOT
from harness.wait import eventually

PROGRAM = Path(os.environ.get("CURVE_BUILD", ROOT / "build")) / "bin/minio"


class Minio:
    def __init__(self, directory):
        self.directory = directory
        self.access_key = "curve-test"
        self.address, self._console = free_addresses(2)
        self.endpoint = f"http://{self.address}"
        self._process = None
        self._choose_secret()

    def _choose_secret(self):
        self.secret_key = secrets.token_hex(16)
        self.environment = {
            "AWS_ACCESS_KEY_ID": self.access_key,
            "AWS_SECRET_ACCESS_KEY": self.secret_key,
        }
        self.client = boto3.Session(self.access_key, self.secret_key).client(
            "s3", endpoint_url=self.endpoint, config=Config(retries={"total_max_attempts": 1})
        )

    def change_secret(self):
        self.kill()
        self._choose_secret()
        self.start()

    def start(self):
        """Does nothing while the server runs."""
        if self._process is not None:
            return
        addresses = ["--address", self.address, "--console-address", self._console]
        self._process = subprocess.Popen(
            [PROGRAM, "server", "--quiet", *addresses, self.directory / "data"],
            env=os.environ
            | {
                "HOME": str(self.directory),
                "MINIO_ROOT_USER": self.access_key,
                "MINIO_ROOT_PASSWORD": self.secret_key,
                "MINIO_UPDATE": "off",
                "MINIO_BROWSER": "off",
            },
            stdin=subprocess.DEVNULL,
        )

        def buckets():
            assert self._process.poll() is None, "MinIO has exited"
            return self.client.list_buckets()

        eventually(buckets, "MinIO", retry_on=(BotoCoreError, ClientError))

    def kill(self):
        if self._process is not None:
            self._process.kill()
            self._process.wait()
            self._process = None

    def new_bucket(self, **options):
        name = f"bucket-{secrets.token_hex(4)}"
        self.client.create_bucket(Bucket=name, **options)
        return name

    def url(self, path):
        return f"s3://{path}?endpoint={self.endpoint}"
