"""Runs the real command, and compares each object that it prints with a new read of the cluster."""

from __future__ import annotations

import json
from dataclasses import asdict
from unittest import mock

from curve_py.cli.output import Output


def _among(records, field, printed):
    return next(each for each in records if getattr(each, field) == printed[field])


# By the word under which commands print it: how to read it, and the fields that only users change.
OBJECTS = {
    "volume": (
        lambda client, it: client.volumes().get(it["name"]),
        "volume_id pool size_bytes labels qos sector_bytes publications",
    ),
    "snapshot": (lambda client, it: client.snapshots().get(it["name"]), "snapshot_id size_bytes"),
    "pool": (
        lambda client, it: _among(client.pools(), "name", it),
        "pool_id copyset_count replica_count quota_bytes trash_seconds auto_grow",
    ),
    "policy": (lambda client, it: client.policies().get(it["name"]), "labels keep paused revision"),
    "repository": (lambda client, it: client.repositories().get(it["name"]), "url recipient"),
    "mirror": (lambda client, it: client.mirrors().get(it["name"]), "mirror_id url encrypted"),
    "key": (lambda client, it: _among(client.keys().list(), "name", it), "role revoked_at_ms"),
    "task": (lambda client, it: client.transfers().get(it["task_id"]), "kind name"),
}


class Report(dict):
    """A command's JSON."""

    text = ""  # what it would have told a person; empty if it ran in a process of its own


def report(world, command, *arguments, site=None):
    """`site` is another cluster than the world's."""
    world.note(" ".join(["curve", command, *map(str, arguments)]))
    servers, client = (site, site.client) if site else (world.servers, world.client)
    with mock.patch.object(Output, "result", autospec=True, side_effect=Output.result) as result:
        said = Report(servers.curve(*command.split(), *arguments))
    said.text = " ".join(line for call in result.call_args_list for line in call.args[2:])
    for word, (read, fields) in OBJECTS.items():
        for printed in (said.get(word), *said.get(f"{word}s", ())):
            if isinstance(printed, dict):
                found = json.loads(json.dumps(asdict(read(client, printed))))
                for field in fields.split():
                    assert printed[field] == found[field], (command, word, field)
    world.reported.add(command)
    return said
