"""curve security rotate-ca."""

from __future__ import annotations

import time
from dataclasses import replace

from curve_py.access.anchors import first_expiry, prolonged
from curve_py.access.credential import Credential
from curve_py.access.key import Key
from curve_py.cli.authority_options import CaCertOption, CaKeyOption, read_authority
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.security.changing import carry_out
from curve_py.client import Cluster
from curve_py.client.discovery.resolve import resolve
from curve_py.errors import ConflictError, ForbiddenError
from curve_py.proto.access_pb2 import GetTrustRequest


def run(
    ca_cert: CaCertOption = None,
    ca_key: CaKeyOption = None,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Replace the certificate authority and all certificates, by a new CA or by your own.

    With a key whose CA has expired, it only fetches the CA that has replaced that one.
    """
    own = read_authority(ca_cert, ca_key)
    metaservers, credential = resolve(dir, None, None)
    if isinstance(key := credential.held(), Key) and first_expiry(key.trusted) <= time.time():
        credential.update(replace(key, trusted=_successor(metaservers, key)))
        sentence = f"The key '{key.name}' now trusts the cluster's new CA."
        Output(json).result({"key": key.name, "trusted": credential.held().trusted}, sentence)
        return
    texts = (own.certificate + own.chain, own.private_key) if own else ()
    try:
        carry_out(dir, Output(json), lambda security: security.rotate_authority(*texts))
    except ForbiddenError as error:
        if own or not (isinstance(key, Key) and key.trusted):
            raise
        raise ForbiddenError(
            f"The key '{key.name}' already trusts the cluster's current CA, so it has nothing to "
            f"fetch. {error.message}",
            "Only to replace the CA, run this command on a host with servers or as an admin.",
        ) from None


def _successor(metaservers: list[str], key: Key) -> str:
    """The expired CA has signed its successor, and is believed this once."""
    lenient = Credential(replace(key, trusted=prolonged(key.trusted)))
    with Cluster(metaservers, lenient) as cluster:
        trusted = str(cluster.client.call("GetTrust", GetTrustRequest()).trusted)
    if not trusted or first_expiry(trusted) <= time.time():
        raise ConflictError(
            "The cluster's CA has expired, and a key cannot replace it.",
            "Run `curve security rotate-ca` on a host with servers, and then repeat this command.",
        )
    return trusted
