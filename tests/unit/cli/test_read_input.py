"""Labels, selectors and keys are read alike everywhere, and an option without effect is refused."""

import base64
import itertools

import pytest
import typer.main
from lightkube.resources.core_v1 import Secret

from csi_driver.request.backup_parameters import credentials_of
from curve_py.backup.keys import new_key, parse_key
from curve_py.base.types import LABELS_MAX
from curve_py.cli.tree import app
from curve_py.cli.typed_values import ReadAs, reading_of
from curve_py.client.policies.options import request_of
from curve_py.errors import InvalidError
from curve_py.records import nvme
from curve_py.rules.labels import (
    contradiction,
    holds,
    parse_conditions,
    parse_labels,
    restored_labels,
)
from kube_operator.main import main as operator_main
from kube_operator.security import secret_items

ROOT = typer.main.get_command(app)


def refusal_of(line):
    """Parses the command line, and runs nothing."""
    words, command = line.split(), ROOT
    context = typer.Context(ROOT, info_name="curve")
    while hasattr(command := command.get_command(context, name := words.pop(0)), "list_commands"):
        context = typer.Context(command, context, name)
    try:
        command.make_context(name, words, context)
    except typer.TyperException as error:
        return error.format_message()
    return ""


@pytest.mark.parametrize(
    ("line", "said"),
    [
        ("volume create v 1G --pool a --pool=b --json", "--pool is given 2 times"),
        ("backup create v@s --to r --wait --no-wait", "--wait and --no-wait exclude"),
        ("backup create v@s --to r --full --full", ""),
        ("backup restore v@s --output f --no-wait", "--no-wait has no effect with --output"),
        ("backup restore v@s --output f", ""),
        ("bench run s --system f --dir d", "--dir has no effect"),
        ("chunkserver maintenance off a --no-wait", "--no-wait has no effect"),
        ("chunkserver maintenance on a --no-wait", ""),
        ("copyset recover --keep a", "--keep has no effect"),
        ("copyset recover --keep a --accept-loss", ""),
        ("dashboard --token --address a", "--address has no effect"),
        ("gateway allow v h --timeout 5 --no-wait", "--timeout has no effect"),
        ("gateway export v --timeout 5 --no-wait", "--timeout has no effect"),
        ("gateway move v --timeout 5 --no-wait", "--timeout has no effect"),
        ("gateway move v --no-wait", ""),
        ("gateway move v --wait --no-wait", "--wait and --no-wait exclude"),
        ("init --size 1G", "--size has no effect"),
        ("join token --size 1G", "--size has no effect"),
        ("join /disk --size 1G", ""),
        ("leave --worker --lost", "--lost has no effect"),
        ("leave --local --accept-risk", "--accept-risk has no effect"),
        ("policy create p --every 1h --time-zone UTC", "--time-zone has no effect"),
        ("policy update p --every 1h --time-zone UTC", "--time-zone has no effect"),
        ("top --once --interval 5", "--interval has no effect"),
        ("volume attach v@s --shared", "--shared has no effect"),
        ("volume export v@s --shared", "--shared has no effect"),
        ("volume publish v@s --node n --shared", "--shared has no effect"),
        ("bench run --list --runs 2", "--runs has no effect"),
        ("pool update --quota 1T --accept-risk", "--accept-risk has no effect"),
        ("pool update --replicas 2 --accept-risk", ""),
        ("host move a=b a=c", "'a' is given with several values"),
        ("host move a=b a=b c=d", ""),
        ("metadata restore --placement 1=2 --placement 1=3", "'1' is given with several values"),
        ("volume list -l a!=1 -l a!=2", ""),
    ],
)
def test_a_command_refuses_what_it_would_not_obey(line, said):
    refusal = refusal_of(line)
    assert said in refusal
    assert bool(refusal) == bool(said)


@pytest.mark.parametrize(
    ("parse", "texts", "said"),
    [
        (parse_labels, ["a=1", "a=2"], "several values"),
        (parse_labels, ["a=1,a=2"], "several values"),
        (parse_labels, ["a=1,2"], "the value '1,2'"),
        (parse_labels, ["a==1"], "the value '=1'"),
        (parse_labels, ["a!=1"], "the key 'a!'"),
        (parse_labels, ['a="1"'], "without quotes"),
        (parse_labels, ["tier=gold env=prod"], "the value 'gold env=prod'"),
        (parse_conditions, ["a=1,2"], "'2' would be the key of another label"),
        (parse_conditions, ["a=g*"], "is a pattern"),
        (parse_conditions, ["!a"], "not a condition"),
        (parse_conditions, ['a!="no"'], "The quotes"),
        (parse_conditions, ["tier!=gold env=prod"], "one condition"),
        (parse_conditions, ["a=1", "a=2"], "No volume can meet both"),
    ],
)
def test_a_doubtful_label_or_condition_is_refused(parse, texts, said):
    with pytest.raises(InvalidError) as refusal:
        parse(texts)
    assert said in str(refusal.value)


def test_plain_labels_and_conditions_pass():
    labels = parse_labels(["env=prod, tier=db", "env=prod", "b=", "owner=Ada King"])
    assert labels == {"env": "prod", "tier": "db", "b": "", "owner": "Ada King"}
    texts = ["c,a=1", "b!=2", "owner=Ada King, d=1"]
    assert parse_conditions(texts) == ["c", "a=1", "b!=2", "owner=Ada King", "d=1"]


def test_a_cron_line_with_two_kinds_of_days_is_refused():
    with pytest.raises(InvalidError, match="either 1-7 or SUN") as refusal:
        request_of("p", {"cron": "0 2 1-7 * SUN"}, None)
    advised = refusal.value.remedy.rpartition(": ")[2]
    for line in (advised, "0 2 1-7 * ?", "0 2 * * SUN", "@weekly"):
        assert request_of("p", {"cron": line}, None).cron == line


def test_the_operator_refuses_a_repeated_option(capsys):
    with pytest.raises(SystemExit):
        operator_main(["move-in", "a/b", "--timeout", "10m", "--size", "1G", "--size", "2G"])
    assert "--size is given several times" in capsys.readouterr().err


def test_a_contradiction_is_found_exactly_where_no_labels_match():
    conditions = ["a", "a=1", "a==1", "a = 2", "a!=1", "a!=2", "a=", "b=1"]
    volumes = [{"a": value, "b": "1"} for value in ("", "1", "2", "3")]
    for chosen in itertools.combinations(conditions, 3):
        can_match = any(all(holds(each, labels) for each in chosen) for labels in volumes)
        assert bool(contradiction(chosen)) != can_match, chosen


def test_a_mapping_selects_by_its_values_too():
    request = request_of("p", {"labels": {"env": "prod", "backup": True}}, None)
    assert request.selector.labels == ["env=prod", "backup=true"]


def test_a_zone_with_the_opposite_sign_is_said_in_words():
    assert "read as UTC-2" in reading_of(ReadAs.TIME_ZONE, "Etc/GMT+2")
    assert not reading_of(ReadAs.TIME_ZONE, "Europe/Berlin")


def test_a_restored_volume_gets_no_former_owner_and_no_more_labels_than_fit():
    owner = dict.fromkeys(
        ("csi.name", "csi.backup", "kubernetes.claim", "kubernetes.snapshot"), "a"
    )
    assert restored_labels(owner | {"tier": "gold", "a=b": ""}, {}) == {"tier": "gold"}
    many = {f"a{number}": "" for number in range(LABELS_MAX)} | {"encryption": "luks2"}
    labels = restored_labels(owner | many, {"csi.name": "new"})
    assert (len(labels), labels["csi.name"], labels["encryption"]) == (LABELS_MAX, "new", "luks2")


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_a_secret_from_a_windows_file_is_read_like_the_file(encoding):
    key = new_key()
    content = f"# backups\r\n{key.identities[0]}\r\n".encode(encoding)
    items = secret_items(Secret(data={"privateKey": base64.b64encode(content).decode()}))
    assert parse_key(items["privateKey"]) == key


def test_a_byte_order_mark_in_a_request_is_no_part_of_a_key():
    key = new_key()
    assert parse_key(f"\ufeff{key.identities[0]}\r\n") == key
    found = credentials_of({"AWS_ACCESS_KEY_ID": "\ufeffa\r\n", "AWS_SECRET_ACCESS_KEY": "\ufeffb"})
    assert (found.access_key_id, found.secret_access_key) == ("a", "b")
    host_key = "DHHC-1:00:" + base64.b64encode(nvme._with_checksum(bytes(32))).decode() + ":"
    assert nvme.parse_key(f"\ufeff# host a\r\n{host_key}\r\n") == host_key


def test_an_agent_may_ask_for_its_hosts_services_without_restarting_one():
    assert not refusal_of("internal host-services --restart=")
    assert "--pool is empty" in refusal_of("volume list --pool=")
