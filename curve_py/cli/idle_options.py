"""Finds the parts of a command line that its verb would not obey. verb.py refuses such a line.

The rules for repeated and empty values hold for every verb by themselves. An option that has no
effect beside another one, or without it, needs a row in IDLE. Pure.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple


class Idle(NamedTuple):
    verbs: tuple[str, ...]
    parameters: tuple[str, ...]  # of their function `run`
    when: Callable[[Mapping[str, Any]], object]  # gets the values of all parameters
    why: str


IDLE = (
    Idle(
        ("backup restore",),
        ("if_needed",),
        lambda v: v["file"],
        "with --output, because a file does not say which backup it holds",
    ),
    Idle(
        ("backup restore",),
        ("wait",),
        lambda v: v["file"] and not v["wait"],
        "with --output, because this command itself writes the file",
    ),
    Idle(
        ("bench run",),
        ("dir",),
        lambda v: v["system"],
        "with --system, which names what is measured",
    ),
    Idle(
        ("bench run",),
        (
            *("dir", "system", "floor", "runs", "seconds", "volume_size", "drain", "budget"),
            *("limit", "check", "html", "through", "only", "against", "round_trip"),
        ),
        lambda v: v["list_"],
        "with --list, which measures nothing",
    ),
    Idle(
        ("chunkserver maintenance",),
        ("wait",),
        lambda v: v["switch"] == "off",
        "with `off`, which ends the maintenance at once",
    ),
    Idle(
        ("host remove",),
        ("accept_loss",),
        lambda v: not v["lost"],
        "without --lost, because no store is given up then",
    ),
    Idle(
        ("copyset recover",),
        ("keep",),
        lambda v: not v["accept_loss"],
        "without --accept-loss, because nothing is recovered then",
    ),
    Idle(
        ("dashboard",),
        ("address",),
        lambda v: v["token"] and not v["json"],
        "with --token, which prints no link",
    ),
    Idle(
        ("gateway allow", "gateway export", "gateway move"),
        ("timeout",),
        lambda v: not v["wait"],
        "with --no-wait",
    ),
    Idle(
        ("init", "join"),
        ("size", "disk_class", "stores_per_disk"),
        lambda v: not (v["disk"] or v["more_disks"] or "/" in (v.get("token") or "")),
        "without --disk, because it describes new stores",
    ),
    Idle(
        ("leave",),
        ("lost",),
        lambda v: v["gateway"] or v["share_server"] or v["worker"],
        "when only a service is removed, because the disks stay",
    ),
    Idle(
        ("leave",),
        ("lost", "accept_risk"),
        lambda v: v["local"],
        "with --local, which tells no cluster",
    ),
    Idle(
        ("policy create", "policy update"),
        ("time_zone",),
        lambda v: v["every"],
        "with --every, because an interval has no time zone",
    ),
    Idle(
        ("pool update",),
        ("accept_risk",),
        lambda v: not (v["replicas"] or v["failure_domain"]),
        "without --replicas or --failure-domain, because no other setting lowers the protection",
    ),
    Idle(
        ("top",),
        ("interval",),
        lambda v: v["once"] or v["json"],
        "with --once or --json, which print one reading",
    ),
    Idle(
        ("volume attach", "volume export", "volume publish"),
        ("shared",),
        lambda v: "@" in v["name"],
        "on a snapshot, which is always read-only",
    ),
)

# Lists of KEY=VALUE in which a key has one value, by verb and parameter. Labels have their own
# reader (curve_py/rules/labels.py).
KEYED = frozenset(
    {
        ("bench run", "limit"),
        ("host move", "addresses"),
        ("metadata restore", "placement"),
        ("metadata restore", "stripes"),
    }
)
# A node agent, also of the previous release, gives an empty value to restart nothing.
MAY_BE_EMPTY = frozenset({("internal host-services", "restart")})


def idle_options(
    verb: str,
    given: Sequence[Any],
    words: Sequence[str],
    texts: Mapping[str, Any],
    values: Mapping[str, Any],
) -> Iterator[str]:
    """Yields a cause with its remedy for each fault.

    `given` has Typer's parameter for each use of an option in the command line `words`. `texts`
    has what was typed for each parameter, and `values` what Typer has made of it.
    """
    for option, count in Counter(given).items():
        text = texts.get(option.name)
        items = [text] if isinstance(text, str) else text if isinstance(text, list | tuple) else []
        if (verb, option.name) in KEYED:
            keys = Counter(each.partition("=")[0].strip() for each in set(items))
            for key in (key for key in keys if keys[key] > 1):
                yield f"'{key}' is given with several values. Give one of them."
        if not option.opts[0].startswith("-"):
            continue
        spellings = (*option.opts, *option.secondary_opts)
        flag = next((each for each in reversed(words) if each in spellings), option.opts[0])
        if option.is_flag:
            opposites = option.opts if flag in option.secondary_opts else option.secondary_opts
            if count > 1 and (lost := [each for each in opposites if each in words]):
                yield f"{lost[0]} and {flag} exclude each other. Give one of them."
        elif count > 1 and not option.multiple:
            yield f"{flag} is given {count} times, but takes one value. Give it once."
        # An unset shell variable must not widen a filter or select a default.
        if any(not each.strip() for each in items) and (verb, option.name) not in MAY_BE_EMPTY:
            yield f"{flag} is empty. Give it a value, or leave it out."
        for row in IDLE:
            if verb in row.verbs and option.name in row.parameters and row.when(values):
                yield f"{flag} has no effect {row.why}. Leave it out."
