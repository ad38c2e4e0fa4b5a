"""Every verb that creates or deletes takes --if-needed, and what the option decides."""

import pytest
import typer.main

from curve_py.access.token_names import token_name
from curve_py.cli import repeat
from curve_py.cli.output import Output
from curve_py.cli.tree import app
from curve_py.errors import (
    ExistsError,
    ForbiddenError,
    InvalidError,
    NotFoundError,
    UnavailableError,
)

ROOT = typer.main.get_command(app)
# Verbs of these names create and delete nothing that a script names.
OTHER_WORDS = """
    acknowledge-loss adopt allow attachments check demote diff disallow drain flatten grow headroom
    label list maintenance move pause promote qos recover rename repair resize resume resync retry
    offer offers rollback run schedules sector-size show sync trace undrain update verify wait
    withdraw
"""
# Nouns of diagnosis, and of servers and their disks, whose commands change hosts step by step.
OTHER_NOUNS = "bench chunkserver disk feature host internal metaserver node scrub security store"
OTHER_VERBS = {
    "metadata backup": "each run is meant to add a backup",
    "metadata restore": "it says `already_restored`",
    "mirror drill": "each run is meant to clone the newest round",
    "task cancel": "a task has no name that a script could know",
    "volume attach": "a second run returns the same device",
}


def test_every_verb_that_creates_or_deletes_has_the_option():
    having, lacking = set(), set()
    for noun in set(ROOT.list_commands(None)) - set(OTHER_NOUNS.split()):
        group = ROOT.get_command(None, noun)
        for word in group.list_commands(None) if hasattr(group, "list_commands") else ():
            if any("--if-needed" in each.opts for each in group.get_command(None, word).params):
                having.add(f"{noun} {word}")
            elif word not in OTHER_WORDS.split():
                lacking.add(f"{noun} {word}")
    assert lacking == OTHER_VERBS.keys()
    assert having == PARAMETERS.keys()


LIMITS = "quota used_quota volume_quota default_iops max_iops default_bandwidth max_bandwidth"
# What becomes of each parameter when the work is done already. A plain one names the thing, or is
# compared with it, or is applied to it. One with "-" says only how to do the work, or consents to
# it, so the thing is the same whatever its value.
PARAMETERS = {
    "backup create": "snapshot to key_file full rate wait",
    "backup delete": "names url -force -yes",
    "backup keygen": "file",
    "backup restore": "backup name url file key_file size pool rate wait -skip_damaged",
    "gateway export": "volume gateway allow_host any_host host_key controller_key read_only -raw "
    "private timeout wait",
    "gateway remove": "names",
    "gateway unexport": "volume -force",
    "key create": "name role output pool project subject",
    "key revoke": "names forget adopt",
    "metadata schedule": "to every keep key_file no_encryption",
    "metadata unschedule": "",
    "mirror disable": "names volumes -force",
    "mirror enable": "volumes to name every key_file rate replace",
    "mirror follow": "name url every_mirror pool key_file rate replace",
    "policy create": "name all_volumes pools namespaces labels at cron every time_zone keep "
    "backup_to keep_backups rate verify_every key_file",
    "policy delete": "names",
    "pool create": "name replicas min_replicas copysets auto_grow failure_domain -accept_risk "
    f"disk_class overcommit trash_time locality {LIMITS}",
    "pool delete": "names",
    "project create": f"name pools -adopt {LIMITS}",
    "project delete": "names",
    "repository create": "name url key_file pool credentials",
    "repository delete": "names",
    "share create": "name size allow address stripe_unit stripe_count pool",
    "share delete": "names -force skip_trash -yes",
    "share unpublish": "name node -force",
    "snapshot create": "names group",
    "snapshot delete": "names -force -yes",
    "snapshot schedule": "volume every keep name backup_to keep_backups key_file rate no_backup "
    "no_encryption",
    "snapshot unschedule": "volume names",
    "trash purge": "names volume_ids everything pool -yes",
    "trash restore": "name volume_id new_name",
    "volume clone": "source name size pool label",
    "volume create": "name size stripe_unit stripe_count pool sector_size label encrypted",
    "volume delete": "names -force skip_trash -yes",
    "volume detach": "name -force attachment",
    "volume export": "name nbd nvme vhost_user socket_owner persist allow_host any_host host_key "
    "controller_key read_only shared -migrate foreground metrics -steal raw",
    "volume import": "name source image_format sha256 size pool sector_size rate wait",
    "volume publish": "name node read_only shared -migrate -steal",
    "volume unexport": "name address -force",
    "volume unpublish": "name node -force",
}
OF_EVERY_VERB = {"dir", "json", "metaservers", "secret", "if_needed"}
DELETING_WORDS = "delete detach disable purge remove revoke unexport unpublish unschedule"


def command_of(verb):
    noun, word = verb.split()
    return ROOT.get_command(None, noun).get_command(None, word)


@pytest.mark.parametrize("verb", PARAMETERS)
def test_the_option_accounts_for_every_parameter(verb):
    """If this fails, make --if-needed compare or apply the new one, and then list it above."""
    command = command_of(verb)
    present = {each.name for each in command.params} - OF_EVERY_VERB
    assert present == {each.removeprefix("-") for each in PARAMETERS[verb].split()}
    if command.name in DELETING_WORDS.split():
        naming = present & {"name", "names", "volume", "volumes", "node", "pool"}
        assert command.marked(repeat.NameForm).keys() == naming


@pytest.mark.parametrize("name", ["a,b", "a b", "a;b", "", "a\r"])
def test_a_malformed_name_is_not_gone(name):
    for verb in PARAMETERS:
        for parameter, form in command_of(verb).marked(repeat.NameForm).items():
            if (verb, parameter) == ("snapshot unschedule", "names") and name:
                continue  # it takes a list
            with pytest.raises(InvalidError, match="not a valid name"):
                form.check([name])


def test_the_names_of_join_tokens_and_of_enrolled_keys_are_well_formed():
    form = command_of("key revoke").marked(repeat.NameForm)["names"]
    form.check([token_name("17.ab.by-init"), "node:a.example"])


def test_what_is_unfinished_resumes_only_if_it_is_the_same():
    def resume(wanted):
        def traits(found):
            return {"size": (found, wanted)}

        return repeat.create("It", lambda: "resumed", lambda: 7, traits, is_unfinished=bool)

    with repeat.command_line({"if_needed"}):
        assert resume(7) == ("resumed", True)
        with pytest.raises(ExistsError, match="size: 7, not 8"):
            resume(8)


def test_the_loser_of_a_race_compares_what_the_winner_made():
    def lose(wanted):
        made = []

        def make():
            made.append(7)
            raise ExistsError("Taken.")

        return repeat.create(
            "It", make, lambda: next(iter(made), None), lambda found: {"size": (found, wanted)}
        )

    with repeat.command_line({"if_needed"}):
        assert lose(7) == lose(None) == (7, False)
        with pytest.raises(ExistsError, match="differs in size: 7, not 8"):
            lose(8)
    with pytest.raises(ExistsError, match="Taken"):
        lose(7)


@pytest.mark.parametrize(
    ("given", "error"),
    [({"if_needed"}, ForbiddenError), ({"if_needed"}, UnavailableError), (set(), NotFoundError)],
)
def test_no_other_failure_counts_as_gone(given, error):
    with pytest.raises(error), repeat.command_line(given), repeat.unless_gone(Output(), {}):
        raise error("No.")
