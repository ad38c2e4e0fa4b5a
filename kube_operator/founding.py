"""Creates an open cluster's secret and lets the cluster form, each exactly once (R1).

The founding record is a ConfigMap that lists the tokens of the volumes that may form the cluster
(founder.py). Invariants:

- The list is written once, and never changes. A record that has it says that the cluster is formed.
- It has tokens only if every metaserver was empty at that moment. For a cluster that is older than
  its record, the list is empty.
- The record belongs to all claims of the servers, so Kubernetes deletes it only with the last one.
  Helm does not know it, and an uninstall leaves it.

A metaserver cannot return empty under its id (R1). The record's other entries therefore map the id
that the chart gives a metaserver to that of its *successor*, which the Pod's start script reads.
The metaservers' volumes have a copy of those, because the record is deleted with its namespace.
"""

from __future__ import annotations

import base64
import contextlib
import http.client
import json
import logging
import re
import secrets
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from lightkube import ApiError
from lightkube.models.meta_v1 import OwnerReference
from lightkube.resources.core_v1 import (
    ConfigMap,
    PersistentVolume,
    PersistentVolumeClaim,
    Pod,
    Secret,
)

from curve_py.access.keyring import SECRET_BYTES
from curve_py.errors import ConfigError
from curve_py.parsing.user_files import decode_text
from kube_operator.founder import TOKEN_ROUTE
from kube_operator.objects import marks_of, meta, name_of, volume_of
from kube_operator.places import Place
from kube_operator.release import COMPONENT_LABEL, Release, unless_gone

METASERVER_HTTP_PORT = 7301
HAS_LOG = "has a log"
_FOUNDERS = "founders"
RESTORING = "restoring"  # the ids that may start with --restore (restoring.py)
_SUCCESSORS = "curve.storage/successors"  # on volumes
_log = logging.getLogger(__name__)


def ask_token(host: str, port: int = METASERVER_HTTP_PORT) -> str | None:
    """The token of an empty metaserver, HAS_LOG for one that has started, or None if unknown."""
    with contextlib.closing(http.client.HTTPConnection(host, port, timeout=2)) as connection:
        try:
            connection.request("GET", TOKEN_ROUTE)
            response = connection.getresponse()
            body = response.read(256).decode(errors="replace")
        except (OSError, http.client.HTTPException):
            return None
    if response.status == 404:
        return HAS_LOG
    return body if response.status == 200 and re.fullmatch("[0-9a-f]{32}", body) else None


def founders(answers: Sequence[str | None]) -> list[str] | None:
    """The record's list, from what all metaservers answered. None: it is too early to say."""
    if HAS_LOG in answers:
        return []
    tokens = [answer for answer in answers if answer]
    return tokens if tokens and len(tokens) == len(answers) else None


def is_formed(record: ConfigMap | None) -> bool:
    return record is not None and _FOUNDERS in (record.data or {})


@dataclass(frozen=True, slots=True)
class Record:
    """Calls block, and raise the Kubernetes client's errors."""

    release: Release
    name: str
    metaserver_ids: Sequence[str]  # the chart's, by ordinal

    def read(self) -> ConfigMap | None:
        return self.release.find(ConfigMap, self.name)

    def patch(self, patch: object) -> None:
        self.release.patch(ConfigMap, self.name, patch)

    def successors(self) -> dict[int, str]:
        """The ids of the metaservers' successors, by ordinal."""
        data = (record.data if (record := self.read()) else None) or {}
        return {n: data[given] for n, given in enumerate(self.metaserver_ids) if given in data}

    def appoint(self, place: Place) -> None:
        """The successor starts once the caller has discarded the place."""
        self.patch({"data": {self.metaserver_ids[place.ordinal]: place.successor_id}})


@dataclass(frozen=True, slots=True)
class Founding:
    """Calls block, and raise the Kubernetes client's errors."""

    release: Release
    record: Record
    secret_name: str
    creates_secret: bool
    driver_name: str
    _copies: dict[str, str] = field(default_factory=dict)  # the successors, by volume

    def secret(self) -> bytes:
        """The cluster's secret, which is created if the cluster is new. Raises ConfigError."""
        found = self.release.find(Secret, self.secret_name) or self._create_secret()
        with contextlib.suppress(ValueError):
            secret = bytes.fromhex(
                decode_text(base64.b64decode((found.data or {}).get("secret", "")))
            )
            if len(secret) == SECRET_BYTES:
                return secret
        raise ConfigError(
            f"The Secret {self.secret_name} has no key 'secret' of {2 * SECRET_BYTES} hex digits.",
            "Correct it, or name another Secret in the value existingSecret.",
        )

    def _create_secret(self) -> Secret:
        missing = f"The Secret {self.secret_name} is missing."
        if self.record.read():
            # Servers that restart with a new secret would be refused by those that still run.
            raise ConfigError(
                f"{missing} The cluster was formed with it, so it is not created again.",
                "Restore it from your copy, or from /run/curve/secret in a running server's Pod.",
            )
        if not self.creates_secret:
            raise ConfigError(missing, "Create it, or set the value createSecret to true.")
        _log.info("creating the secret", extra={"secret": self.secret_name})
        return self.release.api.create(
            Secret(
                metadata=self.release.metadata(self.secret_name),
                stringData={"secret": secrets.token_hex(SECRET_BYTES)},
                immutable=True,
            )
        )

    def recall_successors(
        self, volumes: Iterable[PersistentVolume], claims: Sequence[PersistentVolumeClaim]
    ) -> None:
        """For an installation without a record. Call it before any volume is bound."""
        noted = (marks_of(volume).get(_SUCCESSORS) for volume in volumes)
        if successors := next(filter(None, noted), None):
            self._create_record(json.loads(successors), claims)

    def settle(
        self,
        metaservers: Mapping[str, str],
        claims: Sequence[PersistentVolumeClaim],
        check_new_cluster: Callable[[], None],
    ) -> bool:
        """Writes the list if it is time to; returns whether there is one. `metaservers` has the IP
        address of each Pod. Raises ConfigError, or the error of `check_new_cluster`.
        """
        record = self.record.read()
        if record and is_formed(record):
            self._add_owners(record, _owners(claims))
            self._copy_successors(record, claims)
            return True
        tokens = founders([ask_token(ip) if ip else None for ip in metaservers.values()])
        if tokens is None:
            return False
        if tokens:
            self._refuse_if_volumes_exist()
            check_new_cluster()
        data = {_FOUNDERS: "\n".join(tokens)}
        if record:
            version = meta(record).resourceVersion
            self.record.patch({"metadata": {"resourceVersion": version}, "data": data})
        else:
            self._create_record(data, claims)
        _log.info("forming the cluster" if tokens else "the cluster was formed earlier")
        for pod in metaservers:
            # The kubelet refreshes a Pod's ConfigMaps once a minute, or when the Pod changes.
            touch = {"metadata": {"annotations": {"curve.storage/founded": "true"}}}
            with contextlib.suppress(ApiError):
                self.release.patch(Pod, pod, touch)
        return True

    def _create_record(self, data: dict[str, str], claims: Sequence[PersistentVolumeClaim]) -> None:
        metadata = self.release.metadata(self.record.name)
        metadata.ownerReferences = _owners(claims)
        self.release.api.create(ConfigMap(metadata=metadata, data=data))

    def _copy_successors(self, record: ConfigMap, claims: Sequence[PersistentVolumeClaim]) -> None:
        entries = (record.data or {}).items()
        successors = {key: each for key, each in entries if key not in (_FOUNDERS, RESTORING)}
        if not successors:
            return
        text = json.dumps(successors, sort_keys=True)
        for claim in claims:
            is_metaserver = marks_of(claim).get(COMPONENT_LABEL) == "metaserver"
            volume = volume_of(claim)
            if is_metaserver and volume and self._copies.get(volume) != text:
                with unless_gone():
                    patch = {"metadata": {"annotations": {_SUCCESSORS: text}}}
                    self.release.api.patch(PersistentVolume, volume, patch)
                self._copies[volume] = text

    def _add_owners(self, record: ConfigMap, owners: Sequence[OwnerReference]) -> None:
        known = {owner.uid for owner in meta(record).ownerReferences or ()}
        if added := [owner.to_dict() for owner in owners if owner.uid not in known]:
            self.record.patch({"metadata": {"ownerReferences": added}})  # merged by their UIDs

    def _refuse_if_volumes_exist(self) -> None:
        for volume in self.release.api.list(PersistentVolume):
            if volume.spec and volume.spec.csi and volume.spec.csi.driver == self.driver_name:
                raise ConfigError(
                    f"All metaservers are empty, but the PersistentVolume {name_of(volume)} "
                    "belongs to an earlier cluster, so no new cluster is formed.",
                    "Give the metaservers their volumes back. If that data is not needed, delete "
                    f"the PersistentVolumes of {self.driver_name}.",
                )


def _owners(claims: Sequence[PersistentVolumeClaim]) -> list[OwnerReference]:
    kind = "PersistentVolumeClaim"
    return [OwnerReference("v1", kind, name_of(each), meta(each).uid or "") for each in claims]
