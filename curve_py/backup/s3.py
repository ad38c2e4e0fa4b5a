"""Access to S3 through boto3: finding endpoint and credentials, and translating errors.

An answer says that an object is missing, has changed or is too short only by S3's own error code.
A bare status may come from a proxy, and proves nothing.

Importing boto3 is slow, so other modules import this one only for an S3 URL. Calls block, and
several threads may share a client.
"""

from __future__ import annotations

import base64
import contextlib
import hashlib
from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace
from typing import TYPE_CHECKING, Any

import boto3
import botocore.loaders
import botocore.session
import urllib3
from botocore import exceptions
from botocore.config import Config
from botocore.parsers import ResponseParserError

from curve_py.backup.authorities import trusted_file
from curve_py.backup.location import Location, NeedsVirtualHostError, checked_endpoint
from curve_py.backup.named import AWS_VARIABLES
from curve_py.backup.unreadable import ArchivedError, RequestFailedError
from curve_py.errors import (
    ConfigError,
    ConflictError,
    CorruptError,
    CurveError,
    InvalidError,
    NoSpaceError,
    NotFoundError,
    UnauthenticatedError,
    UnavailableError,
    UnsupportedError,
)
from curve_py.proto.transfer_pb2 import TransferSecrets

if TYPE_CHECKING:
    from types_boto3_s3 import S3Client

# Takes the HTTP method and boto3's arguments of a request, and returns its signed URL.
Sign = Callable[[str, Mapping[str, Any]], str]

# These credentials belong to a machine or a Pod and expire soon, so a worker must have its own.
_MACHINE_ROLES = ("iam-role", "container-role", "assume-role-with-web-identity")
_REFUSALS = ("ExpiredToken", "InvalidToken", "InvalidTokenId", "TokenRefreshRequired")
_PASSING = ("RequestTimeout", "SlowDown", "IncompleteBody", "BadDigest", "OperationAborted")
_FULL = ("QuotaExceeded", "XMinioAdminBucketQuotaExceeded", "XMinioStorageFull")
# Oracle's store and the gateways to Azure have codes of their own.
_ARCHIVED = ("InvalidObjectState", "NotRestored", "BlobArchived", "BlobBeingRehydrated")
# What the stores of Alibaba, Tencent, Huawei and Volcengine answer to a bucket in the path.
_WANTS_VIRTUAL_HOST = (
    "SecondLevelDomainForbidden",
    "PathStyleDomainForbidden",
    "VirtualHostDomainRequired",
    "InvalidPathAccess",
)
_NO_CREDENTIALS_NOW = (
    exceptions.CredentialRetrievalError,
    exceptions.MetadataRetrievalError,
    exceptions.TokenRetrievalError,
)
_AWAY = (
    exceptions.ConnectionError,
    exceptions.HTTPClientError,
    exceptions.IncompleteReadError,
    ResponseParserError,
    urllib3.exceptions.HTTPError,
)
_CONFIG = Config(
    connect_timeout=5,
    read_timeout=20,
    retries={"mode": "standard", "total_max_attempts": 2},
    max_pool_connections=32,
    # Many servers other than Amazon's lack the newer checksums, so uploads have a Content-MD5.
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


def content_md5(data: bytes) -> str:
    return base64.b64encode(hashlib.md5(data, usedforsecurity=False).digest()).decode()


def _add_md5(request: Any, **_: object) -> None:
    if "Content-MD5" not in request.headers:
        request.headers["Content-MD5"] = content_md5(request.body)


class Bucket:
    """A connection to a bucket. What the arguments leave open comes from the usual AWS settings.

    `location` and `secrets` say what was found, so that a worker can reach the same bucket.
    """

    def __init__(
        self, location: Location, secrets: TransferSecrets | None = None, sign: Sign | None = None
    ) -> None:
        """With `sign`, no credentials are looked for."""
        self.location = location
        self.if_refused = f"Check the credentials ({AWS_VARIABLES}) and their rights in the bucket."
        self.stated_region = ""  # the region in the answer to a listing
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
            style: Any = {"addressing_style": location.addressing} if location.addressing else None
            own = Config(s3=style, signature_version=botocore.UNSIGNED if sign else "s3v4")
            self.client: S3Client = session.client(
                "s3",
                endpoint_url=location.endpoint or None,
                verify=trusted_file(core),
                config=_CONFIG.merge(own),
            )
            self.client.meta.events.register("before-parse.s3.ListObjectsV2", self._check_listing)
            self.client.meta.events.register("before-sign.s3.DeleteObjects", _add_md5)
            if sign:
                self._delegate_signing(sign)
                return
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
        # A worker does not have the user's configuration file.
        style = getattr(self.client.meta.config, "s3", None) or {}
        is_virtual = endpoint and style.get("addressing_style") == "virtual"
        self.location = replace(
            location,
            endpoint=checked_endpoint(endpoint),
            region=region,
            addressing="virtual" if is_virtual else location.addressing,
        )

    def _delegate_signing(self, sign: Sign) -> None:
        def remember(params: Mapping[str, Any], context: dict[str, Any], **_: object) -> None:
            context["curve_arguments"] = params

        def redirect(request: Any, **_: object) -> None:
            request.url = sign(request.method, request.context["curve_arguments"])

        self.client.meta.events.register("before-parameter-build.s3", remember)
        self.client.meta.events.register("request-created.s3", redirect)

    def not_s3(self) -> UnavailableError:
        """Returns the error for a successful answer that is not one of S3, such as a proxy's
        maintenance page.
        """
        return UnavailableError(
            f"The server of {self.location} does not answer as an S3 server does.",
            "Check the endpoint, and any proxy in front of the server.",
        )

    def _check_listing(self, response_dict: Mapping[str, Any], **_: object) -> None:
        """boto3 would take any other well-formed page for an empty listing."""
        if response_dict["status_code"] < 300 and b"ListBucketResult" not in response_dict["body"]:
            raise self.not_s3()
        self.stated_region = response_dict["headers"].get("x-amz-bucket-region", "")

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
                "Check the endpoint's scheme. Add a private CA to the trust store of this host and "
                "of those with workers or metaservers, or name it in AWS_CA_BUNDLE for each.",
            ) from None
        except _AWAY as error:
            is_reached = not isinstance(error, exceptions.ConnectionError)
            raise (RequestFailedError if is_reached else UnavailableError)(
                f"The S3 server of {self.location} does not answer.",
                "Check the endpoint, the network and the server.",
            ) from None
        except (exceptions.NoCredentialsError, exceptions.PartialCredentialsError):
            raise UnauthenticatedError(
                f"There are no credentials for {self.location}.", f"Set {AWS_VARIABLES}."
            ) from None
        except _NO_CREDENTIALS_NOW as error:
            raise self._no_role(str(error)) from None
        except (exceptions.BotoCoreError, ValueError) as error:
            raise ConfigError(
                f"The AWS settings for {self.location} cannot be used: {error}",
                "Correct the URL, the AWS_ variables or the files in ~/.aws.",
            ) from None

    def _no_role(self, cause: str) -> UnavailableError:
        return UnavailableError(
            f"The credentials for {self.location} cannot be fetched: {cause.rstrip('.')}.",
            "Check the role of this machine or Pod, and the service that issues its credentials.",
        )

    def _refusal(self, error: exceptions.ClientError, key: str) -> CurveError:
        said = error.response.get("Error") or {}
        code, text = str(said.get("Code") or ""), str(said.get("Message") or "").rstrip(".")
        status = error.response.get("ResponseMetadata", {}).get("HTTPStatusCode", 0)
        said_in_full = ": ".join(filter(None, (code or str(status), text[:300])))
        if not error.operation_name.endswith(("Object", "Objects", "ObjectsV2", "Bucket")):  # STS's
            return self._no_role(said_in_full)
        name = f"s3://{self.location.bucket}/{key}"
        answer = f"The S3 server of {self.location} answers {said_in_full}."
        by_code: dict[str, CurveError] = {
            "NoSuchBucket": InvalidError(
                f"The bucket of {self.location} does not exist.", "Create it, or correct the URL."
            ),
            **dict.fromkeys(("NoSuchKey", "NoSuchVersion"), NotFoundError(f"{name} is missing.")),
            "PreconditionFailed": ConflictError(f"{name} has changed."),
            "InvalidRange": CorruptError(f"{name} is too short."),
            "NotImplemented": UnsupportedError(answer),
        }
        if code in by_code:
            return by_code[code]
        if code in _ARCHIVED:
            return ArchivedError(
                f"{name} is archived, and cannot be read.",
                "Restore it from the archive, and remove the bucket's rule that has moved it.",
            )
        if code in _WANTS_VIRTUAL_HOST:
            return NeedsVirtualHostError(answer, "Add addressing=virtual to the URL's options.")
        if code in _FULL or status == 507:
            return NoSpaceError(answer, "Delete backups, or give the bucket more space.")
        if status in (401, 403) or code in _REFUSALS:
            return UnauthenticatedError(answer, self.if_refused)
        if status == 501:
            return UnsupportedError(answer)
        is_throttled = "Throttl" in code or "Limit" in code
        is_of_proxy = code in ("", str(status))
        if status >= 500 or status in (408, 409, 429) or code in _PASSING or is_throttled:
            # MinIO answers SlowDownRead for an object that its disks cannot supply.
            may_last = status >= 500 and code != "SlowDown" and not is_throttled
            failure = RequestFailedError if may_last else UnavailableError
            return failure(answer, "Check the server and its free space.")
        kind = UnavailableError if is_of_proxy else InvalidError
        return kind(answer, "Check the URL, endpoint and region.")
