"""The finding about pools that are to go on with one replica, but could not (R28)."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator

from curve_py.proto import meta_pb2 as pb
from curve_py.rules.health.findings import Draft, finding
from curve_py.rules.health.remedies import do, investigate, placed
from curve_py.rules.health.survey import Survey
from curve_py.rules.health.wording import host_of, is_own_machine


def failover_findings(survey: Survey) -> Iterator[Draft]:
    members = survey.status.leader.members
    if not members or any(each.state != pb.MEMBER_STATE_VOTER for each in members):
        return  # `metaserver_changing` lasts until the new layout is known
    hosts = [_host_of(each, survey) for each in members]
    zones = {each.server: each.zone for each in survey.stores}
    for pool in survey.status.pools:
        stores = survey.stores_of(pool)
        # Nothing can make a pool on one machine outlast that machine.
        if pool.settings.min_replicas != 1 or len({each.server for each in stores}) < 2:
            continue
        level, counts = "host", Counter(hosts)
        domains = {each.server for each in stores}
        if pool.failure_domain == "zone":
            level, counts = "zone", Counter(zones[each] for each in hosts if each in zones)
            domains = {each.zone for each in stores}
        worst = max(sorted(domains), key=counts.__getitem__)
        if 2 * counts[worst] >= len(members):
            yield _no_failover(pool, level, worst, f"{counts[worst]} of the {len(members)}")


def _host_of(member: pb.MetaserverMember, survey: Survey) -> str:
    """The name that its host's chunkservers have, or "" if it has none or is a trial."""
    if node := survey.pod_of(member.node_id).node:
        return node
    if is_own_machine(member.grpc_address):
        return ""
    ip = host_of(member.grpc_address)
    return next((each.server for each in survey.stores if host_of(each.data_address) == ip), "")


def _no_failover(pool: pb.Pool, level: str, name: str, share: str) -> Draft:
    spread = f"so that no {level} with replicas has half of them"
    move = placed(
        investigate(
            f"add a metaserver in another {level} with `curve join --metaserver`, and remove any "
            f"surplus one with `curve metaserver remove`, {spread}"
        ),
        f"spread at least three metaservers' Pods, {spread}",
    )
    return finding(
        "pool_cannot_fail_over",
        pool.name,
        f"Pool '{pool.name}' would stop if the {level} {name} failed. It has {share} metaservers, "
        "and a replica goes on alone only with a majority of them.",
        do(move),
    ).due_to("metaservers_at_risk", "")
