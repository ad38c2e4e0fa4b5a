"""Every verb that creates or deletes takes --if-needed, and what the option decides."""

import pytest
import typer.main

from curve_py.cli import repeat
from curve_py.cli.output import Output
from curve_py.cli.tree import app
from curve_py.errors import ExistsError, ForbiddenError, NotFoundError, UnavailableError

# Verbs of these names create and delete nothing that a script names.
OTHER_WORDS = """
    adopt allow attachments check demote diff disallow drain flatten grow headroom label list
    maintenance move pause promote qos recover rename repair resize resume resync retry rollback
    run schedules sector-size show sync trace undrain update verify wait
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
    root, having, lacking = typer.main.get_command(app), set(), set()
    for noun in set(root.list_commands(None)) - set(OTHER_NOUNS.split()):
        group = root.get_command(None, noun)
        for word in group.list_commands(None) if hasattr(group, "list_commands") else ():
            if any("--if-needed" in each.opts for each in group.get_command(None, word).params):
                having.add(f"{noun} {word}")
            elif word not in OTHER_WORDS.split():
                lacking.add(f"{noun} {word}")
    assert lacking == OTHER_VERBS.keys()
    assert having == repeat.VERBS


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
