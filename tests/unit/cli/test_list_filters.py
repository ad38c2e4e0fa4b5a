"""A route that lists has every filter of the command that lists the same."""

import typer.main

from curve_py.cli.tree import app
from metaserver.entrypoints.rest.app import openapi_document

ROUTE_OF = {
    "project list": "projects",
    "backup list": "backups",
    "chunkserver list": "chunkservers",
    "events": "events",
    "host list": "hosts",
    "metaserver list": "metaservers",
    "mirror list": "mirrors",
    "policy list": "policies",
    "pool list": "pools",
    "protection": "protection",
    "repository list": "repositories",
    "share list": "shares",
    "snapshot list": "snapshots",
    "task list": "tasks",
    "trash list": "trash",
    "volume list": "volumes",
}
WITHOUT_ROUTE = {"copyset", "disk", "feature", "gateway", "key", "metadata"}
# These choose the cluster or the form of the output, or have no effect.
NO_FILTERS = {"dir", "metaservers", "secret", "json", "wide", "follow", "start"}
IN_ROUTE = {
    ("backup list", "after"): "cursor",
    ("events", "text"): "search",
    ("events", "since"): "since_ms",
}
ROOT = typer.main.get_command(app)


def test_every_list_is_accounted_for():
    nouns = {noun for noun, group in ROOT.commands.items() if "list" in getattr(group, "verbs", ())}
    assert nouns - {each.split()[0] for each in ROUTE_OF} == WITHOUT_ROUTE


def test_a_route_has_the_filters_of_its_command():
    paths, lacking = openapi_document()["paths"], []
    for words, noun in ROUTE_OF.items():
        verb = ROOT
        for word in words.split():
            verb = verb.get_command(None, word)
        parameters = paths[f"/api/v1/{noun}"]["get"].get("parameters", ())
        query = {each["name"] for each in parameters if each["in"] == "query"}
        filters = {each.name for each in verb.params} - NO_FILTERS
        lacking += [(words, f) for f in filters if IN_ROUTE.get((words, f), f) not in query]
    assert not lacking
