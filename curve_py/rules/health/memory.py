"""The findings about chunkservers that need more memory than they can get."""

from __future__ import annotations

from collections.abc import Iterator

from curve_py.parsing.sizes import format_size
from curve_py.proto import meta_pb2 as pb
from curve_py.rules.health.findings import Draft
from curve_py.rules.health.remedies import Action, do, investigate, otherwise, placed, step
from curve_py.rules.health.survey import Survey
from curve_py.rules.health.wording import about, counted, store_id
from curve_py.rules.memory_budget import MemoryBudget, tightest_budgets


def memory_findings(survey: Survey) -> Iterator[Draft]:
    stores = survey.stores_up
    budgets = tightest_budgets({c.store_id: (c.capacity_bytes, c.memory) for c in stores})
    for store in stores:
        yield from _memory(store, budgets.get(store.store_id))


def _memory(chunkserver: pb.Chunkserver, budget: MemoryBudget | None) -> Iterator[Draft]:
    if budget is None or not (budget.is_low or budget.is_too_small):
        return
    place = "within the limit of its cgroup" if budget.is_cgroup else "on its host"
    if others := budget.chunkserver_count - 1:
        place += f", together with {counted(others, 'other chunkserver')}"
    predicate = (
        f"can get {format_size(budget.available_bytes)} of memory {place}. Of that, "
        f"{format_size(budget.used_bytes)} is in use. At its peak, the present data needs "
        f"{format_size(budget.needed_bytes)}, and the full capacity "
        f"{format_size(budget.needed_full_bytes)}"
    )
    see, subject = "see Memory in docs/guides/sizing.md", store_id(chunkserver)
    more = investigate(f"add memory to the host or move other programs away; {see}", subject)
    if budget.is_cgroup:
        more = placed(
            investigate(f"raise the limit (MemoryMax in systemd); {see}", subject),
            f"raise the limit in the chart's value chunkserver.resources; {see}",
        )
    remedies = (
        do(more),
        otherwise(step(Action.ADD_CHUNKSERVER, "on another host, so that this store holds less")),
    )
    code = "memory_low" if budget.is_low else "memory_too_small"
    yield about(chunkserver, code, predicate, *remedies)
