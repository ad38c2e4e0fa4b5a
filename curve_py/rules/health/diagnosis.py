"""Applies the rules of every subject to a survey, and gives the verdict.

The rules give drafts, causes.py links them, and platforms.py words them. Does no I/O; any thread.
"""

from __future__ import annotations

from collections.abc import Iterator

from curve_py.rules.health.checkpoints import checkpoint_findings
from curve_py.rules.health.clocks import judge_clocks
from curve_py.rules.health.copysets import copyset_findings
from curve_py.rules.health.devices import device_findings
from curve_py.rules.health.failover import failover_findings
from curve_py.rules.health.features import feature_findings
from curve_py.rules.health.findings import Draft, HealthReport, finding
from curve_py.rules.health.gateways import gateway_findings
from curve_py.rules.health.limits import limit_findings
from curve_py.rules.health.losses import loss_findings
from curve_py.rules.health.memory import memory_findings
from curve_py.rules.health.metaservers import metaserver_findings
from curve_py.rules.health.migrations import migration_findings
from curve_py.rules.health.mirrors import mirror_findings
from curve_py.rules.health.one_copy import one_copy_findings
from curve_py.rules.health.operator import operator_findings, reported_findings
from curve_py.rules.health.platforms import site_of
from curve_py.rules.health.policies import policy_findings
from curve_py.rules.health.pools import pool_findings
from curve_py.rules.health.quorum import quorum_findings
from curve_py.rules.health.remedies import do, investigate, otherwise, wait
from curve_py.rules.health.scrubs import scrub_findings
from curve_py.rules.health.security import security_findings
from curve_py.rules.health.servers import server_findings
from curve_py.rules.health.services import service_findings
from curve_py.rules.health.shares import share_findings
from curve_py.rules.health.snapshots import snapshot_findings
from curve_py.rules.health.space import space_findings
from curve_py.rules.health.stalls import stall_findings
from curve_py.rules.health.stores import store_findings
from curve_py.rules.health.survey import Survey
from curve_py.rules.health.transfers import transfer_findings
from curve_py.rules.health.unreadable import data_loss_findings, unreadable_findings
from curve_py.rules.health.wording import in_their_logs


def diagnose(survey: Survey) -> HealthReport:
    reported = reported_findings(survey.status.operator_report)
    return site_of(survey).report(_findings(survey), reported)


def unknown(what: str, cause: str) -> Draft:
    """Missing evidence is a finding, because it may hide any other."""
    return finding(
        "health_unknown",
        "",
        f"The state of {what} is unknown. {cause}",
        do(wait("a moment and ask again")),
        otherwise(in_their_logs("see the log of the leading metaserver", "metaserver")),
    )


def not_permitted(refusal: str) -> Draft:
    """For a valid key whose role may not read the health, such as that of a node."""
    return finding(
        "health_unknown",
        "",
        f"The metaservers answer, but the state of the cluster is unknown here. {refusal}",
        do(investigate("ask again with the key of a viewer or an admin")),
    )


def _findings(survey: Survey) -> Iterator[Draft]:
    yield from (unknown(*gap) for gap in survey.gaps.items())
    clocks = judge_clocks(survey)
    yield from clocks.findings
    yield from server_findings(survey, clocks)
    yield from store_findings(survey)
    yield from checkpoint_findings(survey)
    yield from copyset_findings(survey)
    yield from device_findings(survey.status)
    yield from failover_findings(survey)
    yield from feature_findings(survey)
    yield from limit_findings(survey.status.near_limits)
    yield from loss_findings(survey)
    yield from memory_findings(survey)
    yield from metaserver_findings(survey)
    yield from migration_findings(survey)
    yield from one_copy_findings(survey)
    yield from operator_findings(survey.status.operator_report)
    yield from pool_findings(survey)
    yield from quorum_findings(survey)
    yield from scrub_findings(survey)
    yield from service_findings(survey)
    yield from space_findings(survey)
    yield from stall_findings(survey)
    yield from unreadable_findings(survey.status)
    yield from data_loss_findings(survey.status.data_losses)
    yield from snapshot_findings(survey.status.snapshots)
    yield from policy_findings(survey.status.policy_troubles)
    yield from transfer_findings(survey.status.transfers)
    yield from mirror_findings(survey.status.troubled_mirrors)
    if survey.shares:
        yield from share_findings(survey.shares, is_one_machine=survey.is_one_machine)
    if survey.gateways:
        yield from gateway_findings(survey.gateways, is_one_machine=survey.is_one_machine)
    if survey.security:
        yield from security_findings(survey.security, survey.now_ms)
