"""What users do on both sides of a mirror. Each verb changes the cluster and the model alike."""

from __future__ import annotations

import contextlib
from collections.abc import Callable

from cluster.seams.stories.mirrors.pair import MIRROR, VAULT, Member, Pair

from curve_py.errors import ConflictError

SECTOR, VOLUME_BYTES = 4096, 256 * 1024
Verb = Callable[[Pair], object]
VERBS: list[Verb] = []


def verb(function: Verb) -> Verb:
    VERBS.append(function)
    return function


def _join(pair: Pair, name: str) -> None:
    pair.note(f"  {name} joins")
    pair.primary.mirrors.enable(name, pair.url, name=MIRROR, every="1d")


@verb
def add(pair: Pair, name: str = "", size: int = VOLUME_BYTES) -> str:
    name, labels = name or pair.free_name(), {"app": pair.unique("app")}
    pair.primary.volumes.create(name, size, labels=labels)
    pair.members[name] = Member(bytes(size), labels)
    pair.write(name, 0, pair.random.randbytes(size))
    _join(pair, name)
    return name


@verb
def write(pair: Pair, name: str = "") -> None:
    offset = pair.random.randrange(0, VOLUME_BYTES, SECTOR)
    pair.write(name or pair.some_volume(), offset, pair.random.randbytes(SECTOR))


@verb
def grow(pair: Pair) -> None:
    size = len(pair.members[name := pair.some_volume()].content)
    pair.primary.volumes.resize(name, size + SECTOR)
    pair.write(name, size, pair.random.randbytes(SECTOR))


# --- Names and members ----------------------------------------------------------------------------


@verb
def rename(pair: Pair, name: str = "", new_name: str = "") -> str:
    name, new_name = name or pair.some_volume(), new_name or pair.free_name()
    pair.note(f"  {name} becomes {new_name}")
    pair.primary.volumes.rename(name, new_name)
    pair.members[new_name] = pair.members.pop(name)
    return new_name


@verb
def swap_names(pair: Pair) -> None:
    first, second = pair.random.sample(pair.volume_names(), 2)
    aside = rename(pair, first)
    rename(pair, second, first)
    rename(pair, aside, second)


def _leave(pair: Pair, name: str) -> Member:
    pair.note(f"  {name} leaves")
    pair.primary.mirrors.disable(MIRROR, [name])
    return pair.members.pop(name)


def _dispensable(pair: Pair) -> str:
    """Two volumes always stay."""
    name = pair.some_volume()
    if len(pair.volume_names()) <= 2:
        add(pair)
    return name


@verb
def delete(pair: Pair, name: str = "") -> None:
    _leave(pair, name := name or _dispensable(pair))
    pair.primary.volumes.delete(name, skip_trash=True)


@verb
def take_out(pair: Pair) -> None:
    member = _leave(pair, name := _dispensable(pair))
    pair.bystanders[pair.primary, pair.primary.volumes.get(name).volume_id] = member.content


@verb
def replace_by_renames(pair: Pair) -> None:
    name, successor = pair.some_volume(), add(pair)
    aside = rename(pair, name)
    rename(pair, successor, name)
    delete(pair, aside)


@verb
def reuse_name(pair: Pair) -> None:
    delete(pair, name := pair.some_volume())
    add(pair, name)


@verb
def return_from_trash(pair: Pair) -> None:
    member = _leave(pair, name := pair.some_volume())
    volume_id = pair.primary.volumes.get(name).volume_id
    pair.primary.volumes.delete(name)
    pair.nudge(pair.primary)
    pair.primary.client.trash().restore(volume_id)
    pair.members[name] = member
    write(pair, name)
    _join(pair, name)


# --- Settings -------------------------------------------------------------------------------------


@verb
def toggle_limit(pair: Pair) -> None:
    name = pair.volume_names()[0]
    iops = 0 if pair.members[name].iops else pair.random.randrange(5000, 9000)
    pair.primary.volumes.set_qos(name, iops=iops)
    pair.change(name, iops=iops)


@verb
def toggle_backups(pair: Pair) -> None:
    """The other cluster gets its repository only when health asks for it."""
    pair.create_vault(pair.primary)
    _toggle_schedule(pair, "backups", VAULT)


@verb
def toggle_snapshots(pair: Pair) -> None:
    _toggle_schedule(pair, "snapshots", "")


def _toggle_schedule(pair: Pair, schedule: str, url: str) -> None:
    name, keep = pair.volume_names()[0], pair.random.randint(2, 9)
    schedules = dict(pair.members[name].schedules)
    if schedules.pop(schedule, None):
        pair.primary.snapshots.unschedule(name, schedule)
    else:
        pair.primary.snapshots.schedule(name, "1d", keep, name=schedule, backup_to=url)
        schedules[schedule] = keep, url
    pair.change(name, schedules=schedules)


@verb
def change_networks(pair: Pair) -> None:
    shares, networks = pair.primary.client.shares(), [f"127.{pair.random.randrange(256)}.0.0/16"]
    if known := pair.members.get("files"):
        shares.update("files", allow=networks, disallow=sorted(known.networks - set(networks)))
    else:
        shares.create("files", "512MiB", allow=networks)
        _join(pair, "files")
    pair.members["files"] = Member(b"", networks=frozenset(networks))


# --- In the standby's cluster ---------------------------------------------------------------------


@verb
def take_name_first(pair: Pair) -> None:
    site, name = pair.standby, pair.unique("taken")
    volume_id = site.volumes.create(name, VOLUME_BYTES).volume_id
    site.write(name, size=VOLUME_BYTES)
    pair.bystanders[site, volume_id] = site.read(name)
    add(pair, name) if pair.random.random() < 0.5 else rename(pair, new_name=name)


@verb
def drill(pair: Pair) -> None:
    with contextlib.suppress(ConflictError):
        for name in pair.standby.mirrors.drill(MIRROR, pair.unique("-drill")).names:
            pair.standby.volumes.delete(name, force=True, skip_trash=True)
