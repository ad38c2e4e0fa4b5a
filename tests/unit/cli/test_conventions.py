"""What holds for every command, so that one learns `curve` once."""

import re

import pytest
import typer.main

from curve_py.cli.main import main
from curve_py.cli.tables import PROPERTIES, table_lines
from curve_py.cli.tree import app
from curve_py.cli.typed_values import ReadAs, reading_of
from curve_py.errors import InvalidError
from curve_py.parsing.durations import parse_duration
from curve_py.parsing.sizes import grown_size, parse_rate, parse_size

ROOT = typer.main.get_command(app)
NO_NOUNS = {"security", "scrub", "store", "bench", "node", "internal"}  # they have no instances
# By the usual names of parameters.
DURATIONS = {
    *("trash_time", "valid_for", "verify_every", "every", "since", "duration", "timeout", "within"),
    *("seconds", "interval", "burst_seconds"),
}
AMOUNTS = {"size", "store_size", "volume_size", "stripe_unit", "quota", "rate", "bandwidth"}


def children(group):
    return {name: group.get_command(None, name) for name in group.list_commands(None)}


GROUPS = {name: each for name, each in children(ROOT).items() if hasattr(each, "list_commands")}
VERBS = {name: each for name, each in children(ROOT).items() if name not in GROUPS} | {
    f"{noun} {name}": verb
    for noun, group in GROUPS.items()
    for name, verb in children(group).items()
}


def flags(verb):
    return {flag: each for each in verb.params for flag in (*each.opts, *each.secondary_opts)}


def test_every_noun_has_list_and_show():
    for noun in GROUPS.keys() - NO_NOUNS:
        assert {f"{noun} list", f"{noun} show"} <= VERBS.keys()
        assert noun == "feature" or "--wide" in flags(VERBS[f"{noun} list"]), noun
    for noun in ("volume", "snapshot", "share", "trash"):
        assert {"--pool", "--label"} <= flags(VERBS[f"{noun} list"]).keys()
    for noun in ("mirror", "copyset", "chunkserver", "key"):
        assert "--pool" in flags(VERBS[f"{noun} list"])


def test_deletions_take_several_names():
    for name, verb in VERBS.items():
        if name.split()[-1] in ("delete", "purge", "revoke", "cancel", "disable"):
            assert verb.params[0].nargs == -1, name


def test_a_verb_is_parsed_by_the_signature_that_it_really_has():
    """Versions of typer differ in what they believe of a wrapper."""
    for name, verb in VERBS.items():
        assert not hasattr(verb.callback.__wrapped__, "__signature__"), name


def test_waiting_and_durations_are_spelled_alike():
    for name, verb in VERBS.items():
        own = flags(verb)
        assert ("--wait" in own) == ("--no-wait" in own), name
        for each in verb.params:
            if each.name in DURATIONS:
                assert each.metavar == "T", (name, each.name)


def test_no_verb_forgets_to_say_how_it_reads_a_value():
    for name, verb in VERBS.items():
        kinds = verb.marked(ReadAs)
        for each in verb.params:
            is_text = each.type_descriptor.annotation is str and not each.multiple
            if each.name in kinds:
                assert is_text, (name, each.name)
            else:
                assert not (is_text and each.name in DURATIONS | AMOUNTS), (name, each.name)


def test_every_verb_that_replaces_values_refuses_increments():
    for name, verb in VERBS.items():
        if verb.name in ("update", "grow", "qos", "clone", "import", "restore", "schedule"):
            assert verb.declared.refuses_increments, name


@pytest.mark.parametrize("noun", ["", *sorted(GROUPS.keys() - {"internal"})])
def test_help_names_every_command_and_cuts_nothing(noun, capsys):
    assert main([*noun.split(), "-h"]) == 0
    printed = capsys.readouterr().out
    assert max(map(len, printed.splitlines())) <= 80
    for name, command in children(GROUPS.get(noun, ROOT)).items():
        summary = name + command.help.partition("\n\n")[0]
        assert command.hidden or "".join(summary.split()) in "".join(printed.split())


@pytest.mark.parametrize("width", [20, 40, 60, 80, 200])
def test_a_table_fits_and_breaks_no_word(width):
    rows = [["pvc-0123456789ab", "12", "hidden", "not served", "a reason in many words " * 4]] * 2
    lines = list(table_lines(("name", "#n", "+more", "state", "why"), rows, width, wide=False))
    assert max(map(len, lines)) <= width
    words = re.findall(r"[\w-]+", " ".join(lines))
    assert [words.count(each) for each in (rows[0][0], "reason", "hidden")] == [2, 8, 0]
    assert list(table_lines(PROPERTIES, [["a", "b"]], width, wide=False)) == ["a  b"]


def test_ordinary_spellings():
    durations = {"30 mins": 1800, "2hrs": 7200, "1 hour and 5 secs": 3605, "Daily": 86400}
    assert {text: parse_duration(text) for text in durations} == durations
    rates = {"80Mbit/s": 10**7, "1 Gbps": 125 * 10**6, "1MBps": 10**6, "2 MiB/sec": 2 << 20}
    assert {text: parse_rate(text) for text in rates} == rates
    sizes = {"2 gigabytes": 2 * 10**9, "2 gibibytes": 2 << 30, "1 mebibyte": 1 << 20, "7 bytes": 7}
    assert {text: parse_size(text) for text in sizes} == sizes
    assert [grown_size(1 << 30, text) >> 30 for text in ("+2G", " +2 GiB", "2G")] == [3, 3, 2]
    with pytest.raises(InvalidError, match="unit"):
        grown_size(1 << 30, "+2")


@pytest.mark.parametrize(
    ("kind", "text", "said"),
    [
        (ReadAs.SIZE, "10GB", "10,000,000,000 bytes (9.31 GiB)"),
        (ReadAs.SIZE, "10G", ""),
        (ReadAs.RATE, "100", "100 bytes per second"),
        (ReadAs.DURATION, "15m", ""),
        (ReadAs.CRON, "0 2 */2 * MON", "both */2 and MON (a Kubernetes CronJob needs only one"),
        (ReadAs.CRON, "0 2 1 * ?/2", "both 1 and */2 (a Kubernetes CronJob needs only one"),
        (ReadAs.CRON, "0 2 * * MON/2", "including Sunday"),
        (ReadAs.CRON, "0 2-2/4 * * *", "2/4, which goes on"),
        (ReadAs.CRON, "0 2 */2 * ?", ""),
        (ReadAs.CRON, "0 12-22/2 */1 * TUE/2", ""),
        (ReadAs.CRON, "0 2 * * SAT-SUN", ""),
        (ReadAs.CRON, "nightly", ""),
        (ReadAs.LONG_DURATION, "3m", "3 minutes"),
        (ReadAs.LONG_DURATION, "2 months", "60 days"),
    ],
)
def test_a_value_with_two_meanings_is_said_in_words(kind, text, said):
    reading = reading_of(kind, text)
    assert said in reading
    assert bool(reading) == bool(said)


@pytest.mark.parametrize(("parse", "text"), [(parse_rate, "100Mb/s"), (parse_duration, "1M")])
def test_a_value_with_two_usual_meanings_is_refused(parse, text):
    with pytest.raises(InvalidError, match="could mean"):
        parse(text)


@pytest.mark.parametrize("line", ["pool update --replicas +1", "volume qos v --iops=+500"])
def test_a_plus_is_refused_where_it_would_not_add(line, capsys):
    assert main(line.split()) == 1
    assert "only a resize adds" in capsys.readouterr().err


def test_gateways_wait_with_and_without_a_time():
    verb = VERBS["gateway export"]
    for words, seconds in (("--timeout 2m", 120), ("--wait --timeout 7", 7)):
        assert verb.make_context("export", ["v", *words.split()]).params["timeout"] == seconds
