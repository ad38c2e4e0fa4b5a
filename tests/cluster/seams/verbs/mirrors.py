"""One mirror to a second cluster. It lasts while the other verbs work on its volumes."""

from dataclasses import replace

import pytest
from cluster.seams.content import Content
from cluster.seams.registry import (
    STEP_SECONDS_MAX,
    after_restore,
    before_emptying,
    check,
    set_up,
    verb,
)
from harness.mirror_sites import Site
from harness.wait import eventually

from curve_py.errors import ConflictError

VOLUMES_MAX = 3


class Mirroring:
    site = None
    name = ""  # of the mirror, while there is one


@set_up
def start_second_cluster(world):
    world.part(Mirroring).site = world.resources.enter_context(Site(world.directory / "second"))


def sides(world):
    """The calls of both clusters, and the name of a mirror that has a volume."""
    state = world.part(Mirroring)
    if not state.name or not members(world):
        add_volume(world)
    return world.client.mirrors(), state.site.mirrors, state.name


def members(world):
    name = world.part(Mirroring).name
    return [world.ever[each.volume_id] for each in world.client.mirrors().get(name).volumes]


def read_there(world, name):
    with world.part(Mirroring).site.volumes.open(name, "read_only") as handle:
        return Content.read(handle.read, handle.size)


def write_there(world, volume):
    world.scribble(volume, world.part(Mirroring).site.volumes.open(volume.name))


def send_round(world):
    site, name = world.part(Mirroring).site, world.part(Mirroring).name
    eventually(
        lambda: world.client.mirrors().sync(name), seconds=STEP_SECONDS_MAX, retry_on=ConflictError
    )
    site.mirrors.sync(name)
    for info in [each for each in site.volumes.list() if not each.mirror]:
        site.volumes.delete(info.name)


@verb("mirror enable", "mirror follow", weight=2)
def add_volume(world):
    state, mirrors = world.part(Mirroring), world.client.mirrors()
    loaded = {each.volume_id for each in world.client.volumes().list() if not each.load_id}
    volume = world.pick([v for v in world.volumes if v.id in loaded]) or world.create_volume()
    state.name = state.name or world.unique_name("mirror")
    world.note(f"{volume.name} into {state.name}")
    mirrors.enable(volume.name, world.url, name=state.name, every="1d", key_file=world.key_file)
    state.site.mirrors.follow(state.name, world.url, key_file=world.key_file)
    send_round(world)
    if surplus := members(world)[VOLUMES_MAX:]:
        mirrors.disable(state.name, [each.name for each in surplus])


@verb("mirror sync", "mirror show", weight=4)
def compare_standby(world):
    _, there, name = sides(world)
    world.scribble(world.pick(members(world)))
    send_round(world)
    shown = {each.name: each.snapshot for each in there.get(name).volumes if each.snapshot}
    assert shown.keys() == {each.name for each in members(world)}
    for volume in members(world):
        read_there(world, shown[volume.name]).assert_is(volume.content, volume.name)


@verb("mirror drill")
def drill(world):
    _, there, name = sides(world)
    send_round(world)
    there.drill(name)
    for volume in members(world):
        read_there(world, f"{volume.name}-drill").assert_is(volume.content, "the drill")


def switch_back(world):
    here, there, name = sides(world)
    there.demote(name)
    here.promote(name)
    for volume in members(world):
        volume.branch_points.append(None)  # a standby goes back to the snapshot of a round
        world.verify(volume)


@verb("mirror demote", "mirror promote")
def switch_and_back(world):
    here, there, name = sides(world)
    for volume in members(world):
        world.detach(volume)
        world.scribble(volume)
    here.demote(name)
    there.promote(name)
    write_there(world, world.pick(members(world)))
    switch_back(world)


@verb("mirror resync", weight=2)
def split(world):
    here, there, name = sides(world)
    send_round(world)
    there.promote(name, force=True)
    with pytest.raises(ConflictError, match="primaries"):
        there.sync(name)
    volume = world.pick(members(world))
    theirs = replace(volume, history=[])
    write_there(world, theirs)
    world.scribble(volume)
    if world.chance(0.5):
        kept = f"{volume.name}@{there.resync(name).kept_as}"
        read_there(world, kept).assert_is(theirs.content, kept)
        compare_standby(world)
        return
    for each in members(world):
        world.detach(each)
    world.heal()
    kept_as = here.resync(name).kept_as
    for each in members(world):
        world.read(f"{each.name}@{kept_as}").assert_is(each.content, kept_as)
        world.client.snapshots().delete(f"{each.name}@{kept_as}")
    volume.change(theirs.content)
    eventually(lambda: there.sync(name), seconds=STEP_SECONDS_MAX, retry_on=ConflictError)
    switch_back(world)


@before_emptying
@verb("mirror disable")
def disable(world):
    state = world.part(Mirroring)
    if name := state.name:
        state.name = ""
        for mirrors in world.random.sample([world.client.mirrors(), state.site.mirrors], 2):
            mirrors.disable(name)
        state.site.empty()
        assert not list(world.directory.glob(f"repository/mirrors/{name}/*/*"))


@after_restore
def give_up_mirrors(world):
    for each in world.client.mirrors().list():
        assert each.state == "stopped"
        world.client.mirrors().disable(each.name, force=True)
    world.part(Mirroring).name = ""
    world.part(Mirroring).site.empty()


@check
@verb("mirror list")
def check_mirrors(world):
    name = world.part(Mirroring).name
    assert [(m.name, m.role) for m in world.client.mirrors().list()] == [(name, "primary")][
        : bool(name)
    ]
