"""The certificate authorities that connections to S3 trust.

boto3 knows only its own list, whereas administrators add a private authority to the host's. Curve
trusts both lists, unless the AWS settings name one. Reads files. Any thread.
"""

from __future__ import annotations

import functools
import os
import re
import ssl
from pathlib import Path
from typing import BinaryIO

import botocore.httpsession
import botocore.session

from curve_py.base.files import file_in_memory

_CERTIFICATE = re.compile(rb"(?s)-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----")


def trusted_file(session: botocore.session.Session) -> str | None:
    """The argument `verify` of a client. None leaves the choice to boto3."""
    if session.get_config_variable("ca_bundle") or "REQUESTS_CA_BUNDLE" in os.environ:
        return None
    of_host = ssl.get_default_verify_paths().cafile  # SSL_CERT_FILE, if that is set
    try:
        merged = of_host and _merged(of_host, os.stat(of_host).st_mtime_ns)
    except OSError:
        return None
    return f"/proc/self/fd/{merged.fileno()}" if merged else None


@functools.cache  # The files stay open, because a client reads its file for each connection.
def _merged(of_host: str, _changed_at_ns: int) -> BinaryIO:
    paths = str(botocore.httpsession.get_cert_path(True)), of_host
    found = (each for path in paths for each in _CERTIFICATE.findall(Path(path).read_bytes()))
    return file_in_memory(b"\n".join(dict.fromkeys(found)))
