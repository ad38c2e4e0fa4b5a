"""The routes of policies and of the protection list. Thread: the asyncio loop."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Annotated, cast

from pydantic import Field

from curve_py.base.types import URL_CHARACTERS_MAX
from curve_py.client.policies import operations
from curve_py.client.policies.options import PolicyOptions, request_of
from curve_py.proto.transfer_pb2 import TransferSecrets
from curve_py.records.policies import PolicyInfo, ProtectionPage
from metaserver.api.rest import shapes
from metaserver.api.rest.backend import Cluster
from metaserver.api.rest.identity import accepting, only_if, only_same
from metaserver.api.rest.permissions import needs
from metaserver.api.rest.routers import api_router
from metaserver.api.rest.shapes import PAGE_DEFAULT, After, Filter, Limit, PathName
from metaserver.features.backups.repositories import access_to, target_at
from metaserver.features.backups.rest import Credentials, Rate

router = api_router(tag="policies")
_SAME = only_same("policy", "revision", operations.get)
_SAME_REACH = [*_SAME, *only_if("policy", "volume_count")]

Texts = Annotated[list[shapes.Name], Field(max_length=1000)]


@dataclass(frozen=True)
class PolicyPage(shapes.Page):
    policies: Sequence[PolicyInfo]


class PolicyChange(shapes.Body):
    """What is left out stays. Any of the first four fields replaces the whole selector."""

    all_volumes: bool = False
    pools: Texts | None = None
    namespaces: Texts | None = None
    labels: Texts | None = Field(None, description="KEY=VALUE, KEY!=VALUE or KEY.")
    at: shapes.Text = Field("", examples=["02:00"])
    cron: shapes.Text = ""
    every: shapes.Duration | None = None
    time_zone: shapes.Text = ""
    keep: shapes.Count | None = None
    backup_to: Annotated[str, Field(max_length=URL_CHARACTERS_MAX)] = ""
    keep_backups: shapes.Count | None = None
    rate: Rate | None = None
    verify_every: shapes.Duration | None = None
    no_backup: bool = False
    no_encryption: bool = False
    refuse_deletions: shapes.RefuseDeletions = False
    accepted_loss: shapes.AcceptedLoss = None


class NewPolicy(PolicyChange):
    """It needs a selector, and one of `at`, `cron` and `every`."""

    name: shapes.Name


async def _set(
    cluster: Cluster, credentials: TransferSecrets | None, name: str, body: PolicyChange
) -> PolicyInfo:
    given = body.model_dump(exclude={"name", "refuse_deletions", "accepted_loss"})
    options = cast(PolicyOptions, given)
    request = request_of(name, options, exists=not isinstance(body, NewPolicy))
    request.refuse_deletions = body.refuse_deletions
    if body.backup_to:
        state = await cluster.current_state()
        access = await access_to(cluster, state, body.backup_to, credentials)
        request.backup.CopyFrom(await target_at(cluster, access, keep=1))
    with accepting(body.accepted_loss):
        return await cluster.run(operations.send(request))


@router.get("/policies")
@needs("ListPolicies")
async def list_policies(
    cluster: Cluster, after: After = 0, limit: Limit = PAGE_DEFAULT
) -> PolicyPage:
    page, following = shapes.page_of(await cluster.run(operations.list_policies()), after, limit)
    return PolicyPage(page, next=following)


@router.post("/policies", status_code=201)
@needs("SetPolicy")
async def create_policy(cluster: Cluster, credentials: Credentials, body: NewPolicy) -> PolicyInfo:
    """The backups are encrypted if `backup_to` names a repository that has a key."""
    return await _set(cluster, credentials, body.name, body)


@router.get("/policies/{name}")
@needs("ListPolicies")
async def get_policy(cluster: Cluster, name: PathName) -> PolicyInfo:
    return await cluster.run(operations.get(name))


@router.patch("/policies/{name}", dependencies=_SAME)
@needs("SetPolicy")
async def update_policy(
    cluster: Cluster, credentials: Credentials, name: PathName, body: PolicyChange
) -> PolicyInfo:
    return await _set(cluster, credentials, name, body)


@router.delete("/policies/{name}", status_code=204, dependencies=_SAME_REACH)
@needs("DeletePolicy")
async def delete_policy(cluster: Cluster, name: PathName) -> None:
    """Its snapshots and backups stay."""
    await cluster.run(operations.delete(name))


@router.post("/policies/{name}/run", dependencies=_SAME_REACH)
@needs("RunPolicy")
async def run_policy(cluster: Cluster, name: PathName) -> PolicyInfo:
    """Begins a run now."""
    return await cluster.run(operations.run_now(name))


@router.post("/policies/{name}/pause", dependencies=_SAME_REACH)
@needs("PausePolicy")
async def pause_policy(cluster: Cluster, name: PathName) -> PolicyInfo:
    """It then takes and deletes nothing. Its unfinished backups are cancelled."""
    return await cluster.run(operations.pause(name))


@router.post("/policies/{name}/resume", dependencies=_SAME)
@needs("ResumePolicy")
async def resume_policy(cluster: Cluster, name: PathName) -> PolicyInfo:
    """If it has missed runs, it runs once now."""
    return await cluster.run(operations.resume(name))


@router.get("/protection")
@needs("ListProtection")
async def list_protection(
    cluster: Cluster,
    volume: Filter = "",
    pool: Filter = "",
    policy: Filter = "",
    state: Filter = "",
    search: Filter = "",
    after: After = 0,
    limit: Limit = PAGE_DEFAULT,
) -> ProtectionPage:
    """The newest snapshot, backup and standby of each volume, with unprotected volumes first."""
    page = operations.protection(volume, pool, policy, state, search, after, limit)
    return await cluster.run(page)
