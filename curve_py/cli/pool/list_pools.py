"""curve pool list."""

from __future__ import annotations

from dataclasses import asdict

from curve_py.cli.options import DirOption, JsonOption, WideOption
from curve_py.cli.output import Output
from curve_py.cli.pool.growth_text import growth_sentence
from curve_py.cli.pool.settings import settings_sentences
from curve_py.client import Cluster
from curve_py.parsing.sizes import format_size
from curve_py.records.pools import PoolInfo

_COLUMNS = (
    *("name", "state", "#used", "#free", "#copysets", "#replicas", "+#chunkservers", "#volumes"),
    "failure domain",
)


def run(
    wide: WideOption = False,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """List pools with their used and free space."""
    with Cluster.connect(dir) as cluster:
        pools = cluster.pools()
    output = Output(json, wide)
    output.table(
        {"pools": [asdict(pool) for pool in pools]},
        _COLUMNS,
        [
            (
                pool.name,
                pool.state,
                *("?" if n is None else format_size(n) for n in (pool.used_bytes, pool.free_bytes)),
                pool.copyset_count,
                pool.replica_count,
                len(pool.store_ids),
                pool.volume_count,
                "none" if pool.replica_count == 1 else pool.failure_domain or "?",
            )
            for pool in pools
        ],
        empty="There is no pool; make one with `curve pool create`.",
    )
    if not json:
        notes = [
            (p.name, note)
            for p in pools
            for note in (p.placement_warning, _growth_note(p), " ".join(settings_sentences(p)))
        ]
        output.result({}, *(f"{name}: {note}" for name, note in notes if note))


def _growth_note(pool: PoolInfo) -> str:
    """Empty for a pool whose copyset count the operator has chosen, even if it is low."""
    return growth_sentence(pool) if pool.auto_grow or pool.copysets_forming else ""
