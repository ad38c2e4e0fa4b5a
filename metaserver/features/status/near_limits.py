"""Finds the counts that ordinary use has brought near their limits, for `curve health`.

It reads no volume but those that it names. Space and quotas have findings of their own. Thread: the
asyncio loop.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import islice

from curve_py.base.types import MIRROR_VOLUMES_MAX, MIRRORS_MAX, SHARE_PORTS
from curve_py.proto import meta_pb2 as pb
from curve_py.rules.health.findings import NEARLY_FULL_PERCENT
from metaserver.domain.snapshot_index import By
from metaserver.domain.state import MetaState
from metaserver.features.access.commands import KEYS_MAX
from metaserver.features.gateways.commands.gateways import EXPORTS_MAX, GATEWAYS_MAX
from metaserver.features.mirrors.rpc import visible_mirrors
from metaserver.features.policies.commands.policies import POLICIES_MAX
from metaserver.features.repositories.records import PRIVATE_KEYS_MAX, REPOSITORIES_MAX
from metaserver.features.shares.commands.shares import CLIENTS_MAX, DIRECTORIES_MAX
from metaserver.features.snapshots.chain_keeper import ChainKeeper
from metaserver.service.acting_key import is_limited, is_visible


def near_limits(state: MetaState, chains: ChainKeeper, volumes_max: int) -> Iterator[pb.NearLimit]:
    """Those that the acting key may see. Each volume costs a walk of its chain."""
    of_volumes = (found for i, found in chains.near_limits() if is_visible(state, i))
    yield from islice(of_volumes, volumes_max)
    for kind, subject, used, limit in _counts(state):
        if _is_near(used, limit):
            yield pb.NearLimit(kind=kind, subject=subject, used=used, limit=limit)


def _is_near(used: int, limit: int) -> bool:
    return 100 * used >= NEARLY_FULL_PERCENT * limit


def _counts(state: MetaState) -> Iterator[tuple[str, str, int, int]]:
    for volume_id, share in state.shares.items():
        for kind, used, limit in (
            ("share_directories", len(share.directories), DIRECTORIES_MAX),
            ("share_publications", len(share.clients), CLIENTS_MAX),
        ):
            if _is_near(used, limit) and is_visible(state, volume_id):
                yield kind, state.volumes[volume_id].name, used, limit
    for mirror in visible_mirrors(state):
        members = state.snapshots.find(By.MIRROR, mirror.name)
        yield "mirror_volumes", mirror.name, len(members), MIRROR_VOLUMES_MAX
    if is_limited():
        return
    yield "shares", "", len(state.shares), len(SHARE_PORTS)
    yield "policies", "", len(state.policies), POLICIES_MAX
    yield "mirrors", "", len(state.mirrors), MIRRORS_MAX
    yield "repositories", "", len(state.repositories), REPOSITORIES_MAX
    yield "keys", "", len(state.keys), KEYS_MAX
    yield "gateways", "", len(state.gateways), GATEWAYS_MAX
    for name in state.gateways:
        yield "gateway_exports", name, state.export_count(name), EXPORTS_MAX
    for name, repository in state.repositories.items():
        yield "repository_keys", name, len(repository.private_keys), PRIVATE_KEYS_MAX
