"""What the driver refuses, so that an encrypted volume is never used as a plain one or the reverse.

The CSI id decides whether a node decrypts (handle.py). These checks compare it with the volume's
record and with the request. Each raises CsiError. Pure functions, any thread.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from csi_driver.failures import CsiError, failed_precondition, invalid, unavailable
from csi_driver.request.handle import Handle
from csi_driver.request.parameters import parse_encrypted
from curve_py.errors import InvalidError
from curve_py.linux.luks.header import LABEL, LABEL_VALUE
from curve_py.linux.luks.passphrase import Passphrase, parse_passphrase
from curve_py.proto import meta_pb2 as pb

SECRET_PASSPHRASE = "encryptionPassphrase"


def passphrase_of(secrets: Mapping[str, str]) -> Passphrase | None:
    if SECRET_PASSPHRASE not in secrets:
        return None
    try:
        given = secrets[SECRET_PASSPHRASE].encode()
        return parse_passphrase(given, f"The Secret's {SECRET_PASSPHRASE}")
    except InvalidError as error:
        raise invalid(str(error)) from None


def no_passphrase(volume: pb.Volume) -> CsiError:
    return failed_precondition(
        f"Volume '{volume.name}' is encrypted, and the request has no passphrase. Put it as "
        f"'{SECRET_PASSPHRASE}' into the Secret that the StorageClass names with "
        "csi.storage.k8s.io/node-stage-secret-name and -namespace. If the class named none "
        "when the claim was created, only a new claim gets the Secret. If the volume has lost its "
        "device here and has no node-publish Secret, delete all its Pods on this node."
    )


def check_handle(handle: Handle, volume: pb.Volume, attributes: Mapping[str, str]) -> None:
    """`attributes` are those of the PersistentVolume, which may be written by hand."""
    is_meant = volume.labels.get(LABEL) == LABEL_VALUE or parse_encrypted(attributes)
    if is_meant and not handle.encrypted:
        raise invalid(
            f"Volume '{volume.name}' is to be encrypted. Give its PersistentVolume the "
            f"volumeHandle {replace(handle, encrypted=True)} and a nodeStageSecretRef."
        )


def check_plain(volume: pb.Volume, passphrase: Passphrase | None) -> None:
    """A class that names a passphrase but lacks the parameter must not store plain text."""
    if passphrase is not None and volume.content == pb.VOLUME_CONTENT_NEW:
        raise invalid(
            f"Volume '{volume.name}' is not encrypted, but its Secret has an {SECRET_PASSPHRASE}. "
            'Add `encrypted: "true"` to the StorageClass, or remove the Secret from it, and create '
            "the claim again."
        )


def check_one_formatter(volume: pb.Volume, joining_node: str = "") -> None:
    """Two nodes that formatted a shared volume at once would write with different keys. The
    controller therefore admits one node while the volume is new, and that node checks it again.
    """
    nodes = {joining_node, *(each.node_id for each in volume.publications)} - {""}
    if volume.content == pb.VOLUME_CONTENT_NEW and len(nodes) > 1:
        raise unavailable(
            f"Volume '{volume.name}' is new, and only one of the nodes {', '.join(sorted(nodes))} "
            "may have it until it is encrypted. If this lasts, see the events of its Pods, and "
            "start one of them alone."
        )
