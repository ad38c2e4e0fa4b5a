"""How the verbs name and print metaservers. Those of `curve up` also have a name."""

from __future__ import annotations

from dataclasses import asdict
from typing import Any

from curve_py.client.discovery.directory import Description
from curve_py.client.members.operations import MetaserverList
from curve_py.errors import InvalidError

ID_HELP = "Its node id or the beginning of it, its address, or its name in `curve status`."


def id_of(description: Description, given: str) -> str:
    if not given:
        raise InvalidError("The metaserver's id is empty.", "See: curve metaserver list")
    return next((m.node_id for m in description.metaservers if m.name == given), given)


def name_of(description: Description, node_id: str) -> str:
    return next((m.name for m in description.metaservers if m.node_id == node_id), "")


def list_fields(description: Description, listed: MetaserverList) -> list[dict[str, Any]]:
    return [{"name": name_of(description, m.node_id), **asdict(m)} for m in listed.members]


def tolerance(listed: MetaserverList) -> str:
    voters = [member for member in listed.members if member.state == "voter"]
    up = sum(member.is_up for member in voters)
    sentence = f"Voters up: {up} of {len(voters)}. The cluster needs {len(voters) // 2 + 1}."
    if len(voters) % 2 == 0:
        sentence += f" Add or remove one: {len(voters)} are no safer than {len(voters) - 1}."
    return sentence
