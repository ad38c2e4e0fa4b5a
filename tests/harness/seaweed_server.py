"""A second real S3 server, SeaweedFS, on loopback. It serves HTTPS under a private CA."""

import json
import secrets
import subprocess

import boto3
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError

from curve_py.local.ports import free_addresses
from harness.minio_server import PROGRAM, Minio
from harness.wait import eventually

WEED = PROGRAM.with_name("weed")
_SERVICES = ("master", "volume", "filer", "s3")


class Seaweed(Minio):
    def __init__(self, directory):
        self.directory = directory
        self.access_key, self.secret_key = "curve-test", secrets.token_hex(16)
        ports = iter(address.rpartition(":")[2] for address in free_addresses(8))
        self._ports = {f"{s}.port{kind}": next(ports) for s in _SERVICES for kind in ("", ".grpc")}
        self.endpoint = f"https://127.0.0.1:{self._ports['s3.port']}"
        self.environment = {
            "AWS_ACCESS_KEY_ID": self.access_key,
            "AWS_SECRET_ACCESS_KEY": self.secret_key,
            "AWS_CA_BUNDLE": str(directory / "ca.crt"),
        }
        self._issue_certificate()
        self.client = boto3.Session(self.access_key, self.secret_key).client(
            "s3",
            endpoint_url=self.endpoint,
            verify=str(directory / "ca.crt"),
            config=Config(retries={"total_max_attempts": 1}),
        )
        self._process = None

    def _issue_certificate(self):
        new = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
        for words in (
            "-keyout ca.key -out ca.crt -subj /CN=authority -addext keyUsage=keyCertSign",
            "-keyout s3.key -out s3.crt -subj /CN=s3 -CA ca.crt -CAkey ca.key "
            "-addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:false",
        ):
            command = f"{new} {words}".split()
            subprocess.run(command, cwd=self.directory, check=True, capture_output=True)

    def start(self):
        if self._process is not None:
            return
        keys = {"accessKey": self.access_key, "secretKey": self.secret_key}
        user = {"name": "test", "credentials": [keys], "actions": ["Admin"]}
        (self.directory / "s3.json").write_text(json.dumps({"identities": [user]}))
        flags = self._ports | {
            "ip": "127.0.0.1",
            "dir": ".",
            "master.volumeSizeLimitMB": 64,
            "volume.max": 200,
            "volume.minFreeSpace": 0,
            "filer.localSocket": "filer.sock",
            "s3.localSocket": "s3.sock",
            "s3.port.iceberg": 0,
            "s3.config": "s3.json",
            "s3.cert.file": "s3.crt",
            "s3.key.file": "s3.key",
        }
        with (self.directory / "log").open("ab") as log:
            self._process = subprocess.Popen(
                [WEED, "server", "-s3", *(f"-{k}={v}" for k, v in flags.items())],
                cwd=self.directory,
                env={"HOME": str(self.directory), "TMPDIR": str(self.directory)},
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )

        def takes_an_object():
            assert self._process.poll() is None, (self.directory / "log").read_text()
            return self.client.put_object(Bucket=self.new_bucket(), Key="ready", Body=b"x")

        eventually(takes_an_object, "SeaweedFS", retry_on=(BotoCoreError, ClientError))
