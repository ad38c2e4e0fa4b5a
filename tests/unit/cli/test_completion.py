"""Which names the parameters of the commands take."""

import typer.main

from curve_py.cli.completion import Completes
from curve_py.cli.tree import app

# The first argument of these nouns' verbs names an object, unless it is listed below.
NOUNS = """
    volume snapshot trash share gateway pool mirror policy repository task key host chunkserver
    metaserver feature
"""
NO_OBJECTS = {
    *(f"{noun} create" for noun in ("volume", "share", "pool", "policy", "repository", "key")),
    *("volume import", "mirror follow", "metaserver add", "host move", "chunkserver maintenance"),
}
NAMING_OPTIONS = """
    --volume --pool --policy --gateway --node --host --store --key --to --from --backup-to
"""
VERBS = {
    f"{noun} {name}": group.get_command(None, name)
    for noun, group in typer.main.get_command(app).commands.items()
    for name in group.verbs
}


def test_no_verb_forgets_to_complete_a_name():
    for title, verb in VERBS.items():
        completed = verb.marked(Completes)
        for each in verb.params:
            assert bool(each._custom_shell_complete) == (each.name in completed), title
            if each.opts[0] in NAMING_OPTIONS.split():
                assert each.name in completed, (title, each.name)
        if title.split()[0] in NOUNS.split() and verb.params[0].param_type_name == "argument":
            assert (verb.params[0].name in completed) == (title not in NO_OBJECTS), title


def test_existing_objects_are_completed_and_new_names_are_not():
    kinds = {}
    for title, verb in VERBS.items():
        completed = verb.marked(Completes)
        for each in verb.params:
            kinds[f"{title} {each.opts[0]}"] = (
                completed[each.name].value if each.name in completed else ""
            )
    wanted = {
        "volume create name": "",
        "volume rename name": "volume",
        "volume rename new_name": "",
        "volume clone name": "",
        "snapshot list volume": "volume",
        "mirror enable volumes": "volume",
        "mirror promote name": "mirror",
        "backup create --to": "repository",
        "task wait task_id": "task",
    }
    assert {key: kinds[key] for key in wanted} == wanted
