"""Creates, changes and deletes projects.

Invariants: a new project takes over existing names only with consent, and a project goes only when
it owns nothing and has no valid key. A later project of its name therefore inherits nothing.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from itertools import islice

from curve_py.base.command_text import command_text
from curve_py.records.projects import NEEDS_ADOPT
from metaserver.domain import fates, io_limits, tenant_settings
from metaserver.domain.command import Command, handles
from metaserver.domain.event_texts import Text, changes
from metaserver.domain.limits import check_name
from metaserver.domain.log_version import LOG_0_7, since
from metaserver.domain.projects import RECORD_KINDS, need_project, owned_names
from metaserver.domain.results import Done, Reason, RefusedError, refuse_invalid
from metaserver.domain.state import MetaState
from metaserver.domain.touches import NOTHING
from metaserver.features.projects.adoption import check_adoptable
from metaserver.features.projects.records import PROJECTS_MAX, Project, ProjectSettings

NAME_CHARACTERS_MAX = 63  # so that its volumes' names have room
_NAMED_MAX = 5


@since(LOG_0_7)
@dataclass(frozen=True, slots=True)
class PutProject(Command[Done]):
    request_id: bytes
    at_ms: int
    name: str
    settings: ProjectSettings
    changed: tuple[str, ...]  # the fields of `settings` to set
    create: bool = False
    adopt: bool = False


def _put(_: MetaState, command: PutProject) -> Text:
    action = "project.create" if command.create else "project.update"
    return Text(action, command.name, changes(command.settings, command.changed))


@handles(PutProject, NOTHING, fates.PROJECTS, _put)
def put_project(state: MetaState, command: PutProject) -> Done:
    known = _new(state, command) if command.create else need_project(state, command.name)
    settings = tenant_settings.merged(known.settings, command.settings, command.changed)
    refuse_invalid(tenant_settings.complaint_about(settings))
    wanted = replace(known, settings=settings)
    if "pools" in command.changed:
        _check_pools(state, wanted)
    if wanted == state.projects.get(wanted.name):
        return Done(changed=False)
    state.projects[wanted.name] = wanted
    ids = (each for by in RECORD_KINDS for each in state.snapshots.find(by, wanted.name))
    io_limits.renew_maps(state, known.settings, settings, ids)
    state.next_version()
    return Done(changed=True)


def _new(state: MetaState, command: PutProject) -> Project:
    name = command.name
    refuse_invalid(check_name(name, "project"))
    if "." in name or len(name) > NAME_CHARACTERS_MAX:
        refuse_invalid(
            f"A project's name has no dot, and at most {NAME_CHARACTERS_MAX} characters.",
            "The dot separates it from the names that it owns, as in shop.db.",
        )
    if name in state.projects:
        remedy = command_text("Change it with `curve project update {}`.", name)
        raise RefusedError(Reason.EXISTS, f"There is a project '{name}' already.", remedy)
    if len(state.projects) >= PROJECTS_MAX:
        message = f"A cluster has at most {PROJECTS_MAX} projects."
        raise RefusedError(Reason.FULL, message, "Delete one first.")
    check_adoptable(state, name)
    if not command.adopt and (owned := _owned_text(state, name)):
        raise RefusedError(
            Reason.CONFLICT,
            f"Project '{name}' would take over {owned}, and its keys could use them.",
            NEEDS_ADOPT,
        )
    return Project(name, command.at_ms)


def _owned_text(state: MetaState, project: str) -> str:
    found = list(islice(owned_names(state, project), _NAMED_MAX + 1))
    text = ", ".join(f"{kind} '{name}'" for kind, name in found[:_NAMED_MAX])
    return f"{text} and more" if found[_NAMED_MAX:] else text


def _check_pools(state: MetaState, project: Project) -> None:
    for name in project.settings.pools:
        if state.pool_of_name(name) is None:
            message = f"There is no pool {name!r:.130}."
            raise RefusedError(Reason.NOT_FOUND, message, "See: curve pool list")
    ids = (i for by in RECORD_KINDS for i in state.snapshots.find(by, project.name))
    for record in map(state.volumes.__getitem__, ids):
        pools = [state.pools[record.pool_id].name]
        if (task := state.transfers.moves.get(record.volume_id)) and task.move:
            pools.append(task.move.pool_name)
        for pool in pools:
            if not project.may_use(pool):
                raise RefusedError(
                    Reason.CONFLICT,
                    f"Project '{project.name}' has '{record.name}' in pool '{pool}'.",
                    "Keep that pool in the list, or first move or delete what the project has "
                    "there, with its snapshots and trash.",
                )


@since(LOG_0_7)
@dataclass(frozen=True, slots=True)
class DeleteProject(Command[Done]):
    request_id: bytes
    name: str


@handles(DeleteProject, NOTHING, fates.PROJECTS, lambda _, c: Text("project.delete", c.name))
def delete_project(state: MetaState, command: DeleteProject) -> Done:
    name = need_project(state, command.name).name
    if owned := _owned_text(state, name):
        message = f"Project '{name}' still owns {owned}."
        raise RefusedError(Reason.CONFLICT, message, "Delete or rename them first.")
    for key in state.keys.values():
        if key.project == name and key.public_keys:
            raise RefusedError(
                Reason.CONFLICT,
                f"Project '{name}' still has the key '{key.name}'.",
                command_text("Revoke it first: curve key revoke {}", key.name),
            )
    del state.projects[name]
    state.next_version()
    return Done(changed=True)
