"""The operations that list and enable the features of a cluster."""

from __future__ import annotations

from curve_py.client.core.calls import Operation, Rpc
from curve_py.client.status import health
from curve_py.proto import meta_pb2 as pb
from curve_py.rules.health.features import FeatureState, feature_states
from curve_py.service.meta_client import DEFAULT_TIMEOUT_SECONDS

_ENABLE_SECONDS = 120.0  # every store may have to write a checkpoint


def list_features() -> Operation[list[FeatureState]]:
    return feature_states((yield from health.survey(DEFAULT_TIMEOUT_SECONDS)))


def enable_feature(name: str | None) -> Operation[None]:
    request = pb.EnableFeatureRequest(name=name and name.encode(errors="replace").decode())
    yield Rpc("EnableFeature", request, _ENABLE_SECONDS)
