"""Access to S3 through boto3: finding endpoint and credentials, and translating errors.

Importing boto3 is slow, so other modules import this one only for an S3 URL. Calls block, and
several threads may share a client.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from dataclasses import replace
from typing import TYPE_CHECKING

import boto3
import botocore.loaders
import botocore.session
import urllib3
from botocore import exceptions
from botocore.config import Config

from curve_py.backup.location import Location, checked_endpoint
from curve_py.errors import (
    ConfigError,
    ConflictError,
    CorruptError,
    CurveError,
    InvalidError,
    NotFoundError,
    UnauthenticatedError,
    UnavailableError,
    UnsupportedError,
)
from curve_py.proto.transfer_pb2 import TransferSecrets

if TYPE_CHECKING:
    from types_boto3_s3 import S3Client

# These credentials belong to a machine or a Pod and expire soon, so a worker must have its own.
_MACHINE_ROLES = ("iam-role", "container-role", "assume-role-with-web-identity")
_CREDENTIALS = "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE"
_REFUSALS = ("ExpiredToken", "InvalidToken", "InvalidTokenId", "TokenRefreshRequired")
_AWAY = (
    exceptions.ConnectionError,
    exceptions.HTTPClientError,
    exceptions.IncompleteReadError,
    urllib3.exceptions.HTTPError,
)
_CONFIG = Config(
    connect_timeout=5,
    read_timeout=20,
    retries={"mode": "standard", "total_max_attempts": 2},
    max_pool_connections=32,
    # Many servers other than Amazon's lack the newer checksums. The signature covers each upload.
    request_checksum_calculation="when_required",
    response_checksum_validation="when_required",
)
# Parsing the description of the S3 API takes time and memory, so all connections share it.
_LOADER = botocore.loaders.create_loader()


def preload() -> None:
    """Does the slow part of the first connection ahead of it."""
    _LOADER.load_data_with_path("endpoints")
    for kind in ("service-2", "endpoint-rule-set-1"):
        _LOADER.load_service_model("s3", kind, api_version=None)


class Bucket:
    """A connection to a bucket. What the arguments leave open comes from the usual AWS settings.

    `location` and `secrets` say what was found, so that a worker can reach the same bucket.
    """

    def __init__(self, location: Location, secrets: TransferSecrets | None = None) -> None:
        self.location = location
        self.secrets = TransferSecrets()
        given = secrets or self.secrets
        with self.errors():
            core = botocore.session.get_session()
            session = boto3.Session(
                given.access_key_id or None,
                given.secret_access_key or None,
                given.session_token or None,
                location.region or None,
                core,
            )
            core.register_component("data_loader", _LOADER)
            self.client: S3Client = session.client(
                "s3", endpoint_url=location.endpoint or None, config=_CONFIG
            )
            found = session.get_credentials()
            if found is not None and found.method not in _MACHINE_ROLES:
                frozen = found.get_frozen_credentials()
                self.secrets = TransferSecrets(
                    access_key_id=frozen.access_key,
                    secret_access_key=frozen.secret_key,
                    session_token=frozen.token,
                )
        endpoint, region = self.client.meta.endpoint_url, session.region_name or ""
        if endpoint in ("https://s3.amazonaws.com", f"https://s3.{region}.amazonaws.com"):
            endpoint = location.endpoint
        self.location = replace(location, endpoint=checked_endpoint(endpoint), region=region)

    @contextlib.contextmanager
    def errors(self, key: str = "") -> Iterator[None]:
        """Turns the errors of calls about the object `key` into CurveErrors."""
        try:
            yield
        except exceptions.ClientError as error:
            raise self._refusal(error, key) from None
        except exceptions.SSLError as error:
            raise UnavailableError(
                f"TLS with the S3 server of {self.location} fails: {error.kwargs['error']}.",
                "Check the endpoint's scheme, and name a private CA in AWS_CA_BUNDLE.",
            ) from None
        except _AWAY:
            raise UnavailableError(
                f"The S3 server of {self.location} does not answer.",
                "Check the endpoint, the network and the server.",
            ) from None
        except (exceptions.NoCredentialsError, exceptions.PartialCredentialsError):
            raise UnauthenticatedError(
                f"There are no credentials for {self.location}.", f"Set {_CREDENTIALS}."
            ) from None
        except (exceptions.BotoCoreError, ValueError) as error:
            raise ConfigError(
                f"The AWS settings for {self.location} cannot be used: {error}",
                "Correct the URL, the AWS_ variables or the files in ~/.aws.",
            ) from None

    def _refusal(self, error: exceptions.ClientError, key: str) -> CurveError:
        code = error.response.get("Error", {}).get("Code", "")
        status = error.response.get("ResponseMetadata", {}).get("HTTPStatusCode", 0)
        name = f"s3://{self.location.bucket}/{key}"
        text = error.response.get("Error", {}).get("Message", "").rstrip(".")
        answer = f"The S3 server of {self.location} answers {code}: {text}."
        if code == "NoSuchBucket":
            return InvalidError(
                f"The bucket of {self.location} does not exist.", "Create it, or correct the URL."
            )
        if status in (401, 403) or code in _REFUSALS:
            return UnauthenticatedError(
                answer, f"Check the credentials ({_CREDENTIALS}) and their rights in the bucket."
            )
        if (
            (status >= 500 and status != 501)
            or status in (408, 409, 429)
            or code == "RequestTimeout"
        ):
            return UnavailableError(answer, "Check the server and its free space.")
        known: dict[int, CurveError] = {
            404: NotFoundError(f"{name} is missing."),
            412: ConflictError(f"{name} has changed."),
            416: CorruptError(f"{name} is too short."),
            501: UnsupportedError(answer),
        }
        return known.get(status) or InvalidError(answer, "Check the URL, endpoint and region.")
