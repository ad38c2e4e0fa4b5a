"""Which names the parameters of the commands take."""

import typer.main

from curve_py.cli.completion import EXCEPTIONS, kinds_of
from curve_py.cli.tree import app


def test_existing_objects_are_completed_and_new_names_are_not():
    kinds = {
        f"{noun} {verb} {each.name if each.param_type_name == 'argument' else each.opts[0]}": kind
        for noun, group in typer.main.get_command(app).commands.items()
        for verb in group.verbs
        for each, kind in kinds_of(noun, group.get_command(None, verb)).items()
    }
    assert EXCEPTIONS.items() <= kinds.items()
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
