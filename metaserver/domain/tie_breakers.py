"""Whether the metaservers can break the tie between two replicas when a host fails (R28).

Only the leader asks this, and no command depends on it. Pure, any thread.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence, Set

from curve_py.base.command_text import command_text
from curve_py.parsing.addresses import is_loopback, split_address
from metaserver.domain.results import Reason, RefusedError
from metaserver.domain.state import MetaState
from metaserver.features.members.records import Member, staying_ids

NEED = "three metaservers on three hosts"
_METASERVERS_MIN = 3


def shortfall(members: Sequence[Member]) -> str:
    """Why the loss of one host could leave no majority, or "". An address stands for a host, and
    a cluster on loopback addresses is a trial, in which each process does.
    """
    addresses = [member.peer_address for member in members if not member.leaving]
    if len(addresses) < _METASERVERS_MIN:
        return f"only {len(addresses)}"
    host, count = Counter(split_address(each)[0] for each in addresses).most_common(1)[0]
    if 2 * count < len(addresses) or all(map(is_loopback, addresses)):
        return ""
    return f"{count} of its {len(addresses)} on {host}"


def check_change(
    state: MetaState, before: Sequence[Member], after: Sequence[Member], up: Set[bytes]
) -> None:
    """Raises RefusedError. A metaserver that is down breaks no tie, so it may always go."""
    pool = next((each for each in state.pools.values() if each.breaks_ties), None)
    old_ids, new_ids = staying_ids(before), staying_ids(after)
    if pool is None or up.isdisjoint(old_ids - new_ids) or not (lack := shortfall(after)):
        return
    if len(new_ids) < len(old_ids) or not shortfall(before):
        raise RefusedError(
            Reason.CONFLICT,
            f"Pool '{pool.name}' needs {NEED} to go on with one replica, and the cluster would "
            f"have {lack}.",
            command_text(
                "Add a metaserver on another host first, or run: curve pool update {} "
                "--min-replicas 2",
                pool.name,
            ),
        )
