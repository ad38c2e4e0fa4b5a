"""Labels (KEY=VALUE) and conditions on them (KEY=VALUE, KEY!=VALUE or KEY), as people write them.

The metaservers' state machine selects the volumes of a policy with `holds`, so its meaning is a
part of the log's format (R16). A doubtful spelling is therefore refused when it is parsed, and one
that an earlier release has stored keeps its meaning. Pure, any thread.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Iterable, Mapping

from curve_py.base.types import (
    CLAIM_LABEL,
    ENCRYPTED_LABEL,
    LABELS_CHARACTERS_MAX,
    LABELS_MAX,
    LOSS_LABEL,
    REPAIR_LABEL,
)
from curve_py.errors import InvalidError

_CONDITION_FORMS = "Write KEY=VALUE, KEY!=VALUE or KEY."
_QUOTES = "\"'\u2018\u2019\u201c\u201d"
_LIST_ITEM = re.compile(rf"[\w./-]+(=[^={_QUOTES}]*|-)")
_FOREIGN = re.compile(r"!|[^=]*\s(not)?in\s*\(")
_SPACED_LIST = re.compile(r"=\s*\S+\s+[\w./-]+!?=")
_DRIVER_PREFIXES = ("csi.", "kubernetes.claim", "kubernetes.snapshot", REPAIR_LABEL, LOSS_LABEL)


def is_reserved(key: str) -> bool:
    """Whether only Curve's own programs set this label, because they rely on it (R16)."""
    return key in ("", CLAIM_LABEL, ENCRYPTED_LABEL[0]) or key.startswith("csi.")


def check_keys(keys: Iterable[str]) -> None:
    """Raises InvalidError for a key that no condition could name."""
    for key in (each for each in keys if "=" in each):
        raise InvalidError(f"The key {key!r:.80} has an =.", "Give the key and the value apart.")


def digest_name(csi_name: str) -> str:
    """What the CSI driver calls a volume or a snapshot whose name the cluster would not take."""
    return "csi-" + hashlib.sha256(csi_name.encode()).hexdigest()[:48]


def split_labels(given: Iterable[str]) -> list[str]:
    """Commas separate labels as they separate conditions, but only in a text of which each part is
    KEY=VALUE or KEY-. Thus "owners=ann,bob" is one label.
    """
    labels = []
    for text in given:
        parts = [each.strip() for each in text.split(",")]
        labels += parts if parts[1:] and all(map(_LIST_ITEM.fullmatch, parts)) else [text]
    return labels


def parse_labels(given: Iterable[str]) -> dict[str, str]:
    """Raises InvalidError, also for a label that a condition with the same text would not find."""
    labels: dict[str, str] = {}
    for text in split_labels(given):
        key, has_value, value = text.partition("=")
        if not (key and has_value):
            raise InvalidError(f"'{text}' is not a label.", "Write it as KEY=VALUE.")
        is_found = "," not in text and holds(text, {key: value}) and not key.endswith("!")
        if not is_found or _is_quoted(text) or _SPACED_LIST.search(text):
            raise InvalidError(
                f"{text} would be the key {key!r} with the value {value!r}.",
                "Write each label as KEY=VALUE, without quotes, commas or spaces around the =.",
            )
        if labels.setdefault(key, value) != value:
            raise InvalidError(
                f"The label '{key}' is given with several values.", "Give one of them."
            )
    return labels


def restored_labels(stored: Mapping[str, str], own: Mapping[str, str]) -> dict[str, str]:
    """For a volume that is restored from a backup with the labels `stored`, and is given `own`.

    The CSI driver's labels stay behind, because they would give the volume to the former claim. A
    backup also has its snapshot's labels, so those that exceed a volume's limits are left out.
    """
    labels = dict(own) | dict(stored.items() & {ENCRYPTED_LABEL})
    for key, value in sorted(stored.items()):
        wider = {key: value} | labels
        characters = sum(map(len, (*wider, *wider.values())))
        fits = len(wider) <= LABELS_MAX and characters <= LABELS_CHARACTERS_MAX
        if fits and not (is_reserved(key) or "=" in key or key.startswith(_DRIVER_PREFIXES)):
            labels = wider
    return labels


def parse_conditions(given: str | Iterable[str] | Mapping[str, object]) -> list[str]:
    """As with kubectl, commas also separate conditions. Raises InvalidError."""
    if isinstance(given, Mapping):  # YAML reads `backup: true` as a boolean
        given = [f"{k}={str(v).lower() if isinstance(v, bool) else v}" for k, v in given.items()]
    conditions: list[str] = []
    for text in [given] if isinstance(given, str) else given:
        parts = [each.strip() for each in text.split(",")]
        if not all(each.partition("=")[0].rstrip("!") for each in parts):
            raise InvalidError("A --label has no key.", _CONDITION_FORMS)
        _check_plain(text, parts)
        conditions += parts
    if reason := contradiction(conditions):
        raise InvalidError(reason)
    return conditions


def _check_plain(text: str, conditions: list[str]) -> None:
    """Refuses a text that would select other volumes than it seems to."""
    shown = f"{text!r:.80}"
    if any(map(_FOREIGN.match, conditions)):  # kubectl's "!KEY" and "KEY in (A)"
        raise InvalidError(f"{shown} is not a condition on a label.", _CONDITION_FORMS)
    if _is_quoted(text):
        raise InvalidError(f"The quotes in {shown} would be a part of the label.", "Omit them.")
    if any(map(_SPACED_LIST.search, conditions)):
        raise InvalidError(f"{shown} would be one condition.", "Separate conditions with commas.")
    if re.search(r"[*?|]", text):
        raise InvalidError(f"{shown} is a pattern, which no condition can be.", _CONDITION_FORMS)
    if "=" in conditions[0] and (keys := [each for each in conditions if "=" not in each]):
        raise InvalidError(
            f"In {shown}, {keys[0]!r:.80} would be the key of another label, not a second value.",
            "Write such a key first. For several values, give the volumes a common label.",
        )


def contradiction(conditions: Iterable[str]) -> str:
    """Why no labels can meet all of these conditions, with the remedy; empty if some can."""
    parts = {each: each.replace("==", "=", 1).partition("=") for each in conditions}
    for condition, (key, has_value, value) in parts.items():
        if not has_value or key.endswith("!"):
            continue
        for other, (other_key, _, _) in parts.items():
            is_same_key = other_key.removesuffix("!").strip() == key.strip()
            if is_same_key and not holds(other, {key.strip(): value.strip()}):
                return (
                    f"No volume can meet both {condition} and {other}, and all conditions must "
                    "hold. Select each value separately, or give the volumes a common label."
                )
    return ""


def _is_quoted(text: str) -> bool:
    return bool(re.search(rf"(^|[=,])\s*[{_QUOTES}]", text))


def holds(condition: str, labels: Mapping[str, str]) -> bool:
    key, has_value, value = condition.replace("==", "=", 1).partition("=")
    if not has_value:
        return key in labels
    return (labels.get(key.removesuffix("!").strip()) == value.strip()) != key.endswith("!")
