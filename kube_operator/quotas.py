"""Works out whether several Pods fit a namespace's ResourceQuotas once other Pods have ended.

The API server cannot answer that: it judges one Pod, counts the one that is to be replaced as well,
and names only the first quota that is exceeded. Objects are in their JSON form. Pure, any thread.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from decimal import Decimal
from typing import Any

from lightkube.utils.quantity import parse_quantity

Json = Mapping[str, Any]
_EXCEEDED = re.compile(r"exceeded quota: [^,]+, requested: (\S+), used: ")
_MIB = 1 << 20


@dataclass(frozen=True, slots=True)
class Share:
    """What one Pod takes from each quota that covers it."""

    spec: Json
    amounts: Mapping[str, Decimal]  # by the names of `_full_name`


def share_of(spec: Json, limit_ranges: Iterable[Json] = (), excess: str = "") -> Share:
    """`excess` is a refusal by a quota. Its amounts also cover containers that a webhook adds."""
    defaults = [
        limit
        for each in limit_ranges
        for limit in each["spec"]["limits"]
        if limit["type"] == "Container"
    ]
    running: defaultdict[str, Decimal] = defaultdict(Decimal)
    peak: defaultdict[str, Decimal] = defaultdict(Decimal)
    initial = spec.get("initContainers", [])
    for number, container in enumerate([*initial, *spec["containers"]]):
        stays = number >= len(initial) or container.get("restartPolicy") == "Always"
        for name, amount in _amounts(container, defaults).items():
            peak[name] = max(peak[name], running[name] + amount)
            if stays:
                running[name] += amount
    if found := _EXCEEDED.search(excess):
        for name, _, text in (each.partition("=") for each in found[1].split(",")):
            peak[_full_name(name)] = _number(text)
    return Share(spec, {**peak, "pods": Decimal(1)})


def is_excess(refusal: str) -> bool:
    return bool(_EXCEEDED.search(refusal))


def shortage(quotas: Iterable[Json], added: Sequence[Share], freed: Sequence[Share]) -> str:
    """Empty if the `added` Pods fit all quotas without the `freed` ones."""
    for quota in quotas:
        status = quota.get("status", {})
        for name, hard in status.get("hard", {}).items():
            needed = _total(quota, name, added)
            others = _number(status.get("used", {}).get(name, "0")) - _total(quota, name, freed)
            if needed and others + needed > _number(hard):
                free = max(_number(hard) - others, Decimal(0))
                return (
                    f"The ResourceQuota {quota['metadata']['name']} is too small: the Pods need "
                    f"{name}={_text(name, needed)}, and {_text(name, free)} of {hard} are left."
                )
    return ""


def _amounts(container: Json, defaults: Sequence[Json]) -> dict[str, Decimal]:
    given = container.get("resources", {})
    limits = given.get("limits", {})
    requests = {**limits, **given.get("requests", {})}
    for each in defaults:
        limits = {**each.get("default", {}), **limits}
        requests = {**each.get("defaultRequest", {}), **requests}
    amounts = {f"requests.{name}": _number(text) for name, text in requests.items()}
    return amounts | {f"limits.{name}": _number(text) for name, text in limits.items()}


def _full_name(name: str) -> str:
    if name in ("cpu", "memory", "ephemeral-storage") or name.startswith("hugepages-"):
        return f"requests.{name}"
    return "pods" if name == "count/pods" else name


def _total(quota: Json, name: str, shares: Sequence[Share]) -> Decimal:
    spec = quota.get("spec", {})
    scopes = [{"scopeName": each, "operator": "Exists"} for each in spec.get("scopes", ())]
    scopes += spec.get("scopeSelector", {}).get("matchExpressions", ())
    covered = (share for share in shares if all(_is_in(scope, share) for scope in scopes))
    return Decimal(sum(share.amounts.get(_full_name(name), 0) for share in covered))


def _is_in(scope: Json, share: Share) -> bool:
    if scope["scopeName"] == "PriorityClass":
        name = share.spec.get("priorityClassName")
        is_listed = name in scope.get("values", ())
        outcomes = {"In": is_listed, "NotIn": not is_listed, "Exists": bool(name)}
        return outcomes.get(scope["operator"], not name)
    has_deadline = "activeDeadlineSeconds" in share.spec
    reserves = any(n for name, n in share.amounts.items() if name.endswith((".cpu", ".memory")))
    return {
        "Terminating": has_deadline,
        "NotTerminating": not has_deadline,
        "BestEffort": not reserves,
        "NotBestEffort": reserves,
    }.get(scope["scopeName"], False)


def _number(quantity: object) -> Decimal:
    return parse_quantity(str(quantity)) or Decimal(0)


def _text(name: str, amount: Decimal) -> str:
    if name.endswith(("memory", "storage")):
        return f"{amount / _MIB:.0f}Mi"
    return f"{amount.normalize():f}"
