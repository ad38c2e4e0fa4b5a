"""The finding about metaservers that all work, but could not bear the loss of one host."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator

from curve_py.base.chart import RECOVERING
from curve_py.proto import meta_pb2 as pb
from curve_py.rules.health.findings import Draft, finding
from curve_py.rules.health.remedies import Advice, do, investigate, placed, run
from curve_py.rules.health.survey import Survey
from curve_py.rules.health.wording import OWN_MACHINE, counted, host_of

_WANTED = 3


def quorum_findings(survey: Survey) -> Iterator[Draft]:
    members = survey.status.leader.members
    if not members or any(each.state != pb.MEMBER_STATE_VOTER for each in members):
        return  # `metaserver_changing` lasts until the new number is known
    hosts = Counter(host_of(each.grpc_address) for each in members)
    [(host, most)] = hosts.most_common(1)
    count = len(members)
    # Nothing can make a cluster on one machine outlast that machine.
    is_spread = len({each.server for each in survey.stores}) > 1 and host not in OWN_MACHINE
    # A single metaserver that was only moved to another host has one predecessor.
    has_shrunk = survey.status.former_metaserver_count >= _WANTED - 1
    if count == 2:
        cause = "The cluster has two metaservers, and needs both."
    elif count == 1 and has_shrunk and is_spread:
        cause = "The cluster has only one metaserver left."
    elif count > 2 and 2 * most >= count and is_spread:
        cause = f"{most} of the {count} metaservers are on the host {host}."
    else:
        return
    yield finding(
        "metaservers_at_risk",
        "",
        f"{cause} After one failure, nothing could be attached, changed or rebuilt.",
        _remedy(survey, hosts),
    )


def _remedy(survey: Survey, hosts: Counter[str]) -> Advice:
    """Leads to one metaserver on each of at least three hosts."""
    members = survey.status.leader.members
    if hosts.keys() <= OWN_MACHINE:
        return do(investigate("add a third with `curve metaserver add`"))
    free = {host_of(each.data_address): each.server for each in survey.stores_up}
    names = sorted({name for host, name in free.items() if host not in hosts})
    missing = max(_WANTED - len(hosts), 1 - len(hosts) % 2)  # an even number is no safer
    steps = [placed(run("join --metaserver", host=name), "") for name in names[:missing]]
    if lacking := missing - len(steps):
        more = counted(lacking, "more host")
        steps.append(placed(investigate(f"add {more} with `curve join --metaserver`"), ""))
    kept = {host_of(each.grpc_address): each for each in members}.values()
    crowded = (each.grpc_address for each in members if each not in kept)
    steps += [placed(run("metaserver remove", address), "") for address in crowded]
    values = (
        "raise the chart's value metaserver.replicas to 3, as at the end of 'Replacing a "
        f"metaserver' in {RECOVERING}"
    )
    return do(*steps, placed(None, values))
