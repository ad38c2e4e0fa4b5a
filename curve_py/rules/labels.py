"""Conditions on labels, as in `--label`: KEY=VALUE, KEY!=VALUE or KEY.

The metaservers' state machine selects the volumes of a policy with `holds`, so its meaning is a
part of the log's format (R16). Pure, any thread.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from curve_py.errors import InvalidError


def parse_conditions(given: str | Iterable[str]) -> list[str]:
    """As with kubectl, commas also separate conditions. Raises InvalidError."""
    texts = [given] if isinstance(given, str) else given
    conditions = [each.strip() for text in texts for each in text.split(",")]
    if not all(each.partition("=")[0].rstrip("!") for each in conditions):
        raise InvalidError("A --label has no key.", "Write KEY=VALUE, KEY!=VALUE or KEY.")
    return conditions


def holds(condition: str, labels: Mapping[str, str]) -> bool:
    key, has_value, value = condition.replace("==", "=", 1).partition("=")
    if not has_value:
        return key in labels
    return (labels.get(key.removesuffix("!").strip()) == value.strip()) != key.endswith("!")
